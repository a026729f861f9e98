//! Reads the page of a directory, and tells a list of its files from other pages. Pure.

use std::collections::BTreeSet;

use html5gum::{StartTag, Token, Tokenizer};
use percent_encoding::percent_decode_str;
use url::Url;

/// How servers begin the title of a list.
const TITLES: [&str; 3] = ["index of", "directory listing", "listing of"];

/// How the link to the rest of a list begins.
const NEXT: [&str; 2] = ["next", "more"];

#[derive(Debug, Default)]
pub(super) struct Page {
    /// What it links to in its own directory; directories with their slash.
    pub(super) names: BTreeSet<String>,
    /// Where the list goes on.
    pub(super) next: Option<Url>,
    /// It has the title of a list, or its link to the directory above.
    has_marks_of_list: bool,
    /// It has more than the frame of a list.
    has_content: bool,
    asks_for_password: bool,
    /// Elements that hold lists and have not ended.
    open_lists: isize,
    has_list: bool,
    has_ended: bool,
    /// How many times of day it shows.
    times: usize,
}

impl Page {
    /// Fails with the reason if the page at `url` is not a whole list.
    pub(super) fn read(html: &[u8], url: &Url) -> Result<Self, &'static str> {
        let mut page = Self::default();
        let mut link = None;
        let mut is_title = false;
        for token in Tokenizer::new(html).flatten() {
            match token {
                Token::StartTag(tag) => {
                    is_title = matches!(tag.name.as_slice(), b"title" | b"h1");
                    link = page.open(&tag, url).or(link);
                }
                Token::String(text) => {
                    let text = String::from_utf8_lossy(&text).trim().to_lowercase();
                    page.has_content |= !text.is_empty();
                    page.times += text
                        .as_bytes()
                        .windows(4)
                        .filter(|four| matches!(four, [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']))
                        .count()
                        .min(1);
                    let is_path = text.ends_with(&decoded(url).to_lowercase()) && !text.contains(": ");
                    page.has_marks_of_list |= is_title && is_path
                        || text == ".."
                        || text == "../"
                        || text.contains("parent directory")
                        || TITLES.iter().any(|title| text.starts_with(title));
                    if NEXT.iter().any(|next| text.starts_with(next)) {
                        page.next = page.next.or(link.take());
                    }
                }
                Token::EndTag(tag) => {
                    is_title = false;
                    link = link.filter(|_| tag.name.as_slice() != b"a");
                    page.open_lists -= isize::from(is_list(&tag.name));
                    page.has_ended |= matches!(tag.name.as_slice(), b"body" | b"html");
                }
                Token::Comment(_) | Token::ProcessingInstruction(_) | Token::Doctype(_) | Token::Error(_) => {
                }
            }
        }
        let ends_in_tag = html.iter().rfind(|byte| b"<>".contains(byte)) == Some(&b'<');
        if !page.has_ended && (ends_in_tag || page.open_lists > 0) {
            Err("its list is cut off")
        } else if page.asks_for_password && !page.has_marks_of_list {
            Err("it has a login page in place of a list")
        } else if page.names.is_empty() && page.has_content && !page.has_marks_of_list {
            Err("it has another page, such as an index.html, in place of a list")
        } else {
            Ok(page)
        }
    }

    /// Whether nothing shows that it is a list, or that it is none.
    pub(super) fn is_blank(&self) -> bool {
        self.names.is_empty() && !self.has_marks_of_list && !self.has_list
    }

    /// Whether it changes when one of its files does.
    pub(super) fn is_dated(&self) -> bool {
        self.times >= self.names.len()
    }

    /// Returns the target of a link to another page of the same directory.
    fn open(&mut self, tag: &StartTag<()>, page: &Url) -> Option<Url> {
        let attribute =
            |name: &str| tag.attributes.get(name.as_bytes()).map(|value| String::from_utf8_lossy(value));
        self.has_list |= is_list(&tag.name);
        self.open_lists += isize::from(is_list(&tag.name));
        self.has_content |= matches!(tag.name.as_slice(), b"script" | b"form" | b"img");
        self.asks_for_password |= attribute("type").is_some_and(|kind| kind == "password");
        let url = page.join(&attribute("href")?).ok().filter(|url| url.origin() == page.origin())?;
        let name = decoded(&url).strip_prefix(&decoded(page))?.to_owned();
        let component = name.strip_suffix('/').unwrap_or(&name);
        if tag.name.as_slice() == b"a" && !component.is_empty() && !component.contains('/') {
            self.names.insert(name);
            return None;
        }
        let other = Some(url).filter(|url| name.is_empty() && url.query() != page.query())?;
        if attribute("rel").is_some_and(|relation| relation == "next") {
            self.next = Some(other.clone());
        }
        Some(other)
    }
}

fn is_list(element: &[u8]) -> bool {
    matches!(element, b"pre" | b"table" | b"ul")
}

fn decoded(url: &Url) -> String {
    percent_decode_str(url.path()).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(html: &str) -> Result<Page, &'static str> {
        Page::read(html.as_bytes(), &"https://a.example/pub/x/".parse().unwrap())
    }

    #[test]
    fn a_dated_page_has_a_time_for_each_name() {
        assert!(read("<a href=a>a</a> 01-May-2026 10:15 7").unwrap().is_dated());
        assert!(!read("<a href=a>a</a><a href=b>b</a> made at 10:15:20").unwrap().is_dated());
    }

    #[test]
    fn only_links_into_the_directory_itself_count() {
        let page = r#"<a href="?C=N;O=D">Name</a><a href="../">up</a><A HREF="a%20b&amp;c.rpm">a b..&gt;</A><a href="/pub/x/sub/">
            <a href="sub/deep"><a href="https://other.example/pub/x/y"><a href="..%2Fz"><a href="./c:d">"#;
        assert_eq!(Vec::from_iter(read(page).unwrap().names), ["a b&c.rpm", "c:d", "sub/"]);
    }

    #[test]
    fn an_empty_list_is_told_from_other_pages() {
        for list in [
            "<h1>Index of /pub/x/</h1><pre></pre>",
            "<pre>\n</pre>",
            "<title>/pub/x/</title>Name",
            "<a href=../>../</a>",
        ] {
            assert!(!read(list).expect(list).is_blank());
        }
        assert!(["", "<html></html>"].iter().all(|page| read(page).unwrap().is_blank()));
        for other in [
            "<h1>Releases</h1><a href=../>Home</a>",
            "Try later",
            "<a href=help>Help</a><input type=password>",
            "<pre><a href=a>a</a>",
            "<a href=a>a</a><a hr",
        ] {
            read(other).expect_err(other);
        }
    }

    #[test]
    fn only_a_link_that_says_so_continues_a_list() {
        for (link, next) in [
            ("<a rel=next href=?p=2>2</a>", Some("p=2")),
            ("<a href=?p=2><b>Next page</b></a>", Some("p=2")),
            ("<a href=?C=N>Name</a>", None),
        ] {
            assert_eq!(
                read(&format!("{link}<a href=next>next</a>")).unwrap().next.as_ref().and_then(Url::query),
                next
            );
        }
    }
}
