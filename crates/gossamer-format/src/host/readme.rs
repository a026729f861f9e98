//! Turns a README into tags and texts, from which the console builds the few elements that it allows. Pure.

use std::collections::BTreeMap;

use html5gum::{DefaultEmitter, Tokenizer};
use pulldown_cmark::{Event, Options, Parser, html};
use serde::Serialize;

use crate::Readme;

const ATTRIBUTES: [&str; 4] = ["href", "src", "alt", "start"];
/// A short text can describe a huge table.
const EVENTS_MAX: usize = 50_000;

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Token {
    Open(String, BTreeMap<&'static str, String>),
    Close(String),
    Text(String),
}

#[derive(Debug, Serialize)]
pub(super) struct Parsed {
    tokens: Vec<Token>,
    is_cut: bool,
}

pub(super) fn parse(Readme { text, is_markdown, is_cut }: Readme) -> Parsed {
    if !is_markdown {
        return Parsed {
            tokens: vec![Token::Open("pre".to_owned(), BTreeMap::new()), Token::Text(text)],
            is_cut,
        };
    }
    let options = Options::ENABLE_TABLES
        | Options::ENABLE_STRIKETHROUGH
        | Options::ENABLE_TASKLISTS
        | Options::ENABLE_GFM;
    let mut events = Parser::new_ext(&text, options).map(|event| {
        let Event::TaskListMarker(is_done) = event else { return event };
        Event::Text(if is_done { "☑ " } else { "☐ " }.into())
    });
    // Through HTML, because READMEs mix the two freely.
    let mut markup = String::new();
    html::push_html(&mut markup, events.by_ref().take(EVENTS_MAX));
    Parsed { tokens: tokens(&markup), is_cut: is_cut || events.next().is_some() }
}

fn tokens(markup: &str) -> Vec<Token> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut emitter = DefaultEmitter::default();
    emitter.naively_switch_states(true);
    let mut tokens = Vec::new();
    for Ok(token) in Tokenizer::new_with_emitter(markup, emitter) {
        if let html5gum::Token::StartTag(tag) = token {
            let attribute = |name: &'static str| Some((name, text(tag.attributes.get(name.as_bytes())?)));
            tokens.push(Token::Open(text(&tag.name), ATTRIBUTES.into_iter().filter_map(attribute).collect()));
        } else if let html5gum::Token::EndTag(tag) = token {
            tokens.push(Token::Close(text(&tag.name)));
        } else if let html5gum::Token::String(content) = token {
            tokens.push(Token::Text(text(&content)));
        }
    }
    tokens
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parsed(text: &str) -> Parsed {
        parse(Readme::read(text.as_bytes(), true).unwrap())
    }

    #[test]
    fn markdown_and_html_become_the_same_tokens() {
        let expected = json!([
            { "open": ["p", {}] }, { "open": ["a", { "href": "u" }] }, { "text": "1 < 2" }, { "close": "a" }, { "close": "p" }, { "text": "\n" },
        ]);
        for text in ["[1 < 2](u)", "\u{feff}[1 < 2](u)\r\n", "<A onclick=x href=u>1 &lt; 2</a><!-- note -->"]
        {
            assert_eq!(json!(parsed(text).tokens), expected, "{text}");
        }
    }

    #[test]
    fn a_huge_readme_is_cut_and_says_so() {
        assert!(!parsed(&"word ".repeat(40_000)).is_cut);
        assert!(parsed(&"wörd ".repeat(50_000)).is_cut);
        assert!(parsed(&"- a\n".repeat(20_000)).is_cut);
    }
}
