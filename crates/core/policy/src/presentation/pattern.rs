//! A small regular expression that matches whole names. Pure.

use regex_automata::PatternID;
use regex_automata::meta::Regex;
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Hir, Look};
use serde::Deserialize;

const BYTES_MAX: usize = 512;

/// A stranger's pattern runs in the core, for each name of a list.
const COMPILED_BYTES_MAX: usize = 32 * 1024;

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Pattern {
    text: String,
    regex: Regex,
}

impl Pattern {
    pub(crate) fn matches(&self, name: &str) -> bool {
        self.regex.is_match(name)
    }

    pub(super) fn has_group(&self, group: &str) -> bool {
        self.regex.group_info().to_index(PatternID::ZERO, group).is_some()
    }

    /// What these groups match, unless it is empty.
    pub(super) fn groups<'n>(&self, name: &'n str, groups: [&str; 2]) -> [Option<&'n str>; 2] {
        let mut found = self.regex.create_captures();
        self.regex.captures(name, &mut found);
        groups.map(|group| name.get(found.get_group_by_name(group)?.range()).filter(|text| !text.is_empty()))
    }
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.len() > BYTES_MAX {
            return Err(format!("a pattern can have at most {BYTES_MAX} bytes"));
        }
        let mut parser = ParserBuilder::new().unicode(false).utf8(false).nest_limit(32).build();
        let parsed = parser.parse(&text).map_err(|error| {
            let message = error.to_string();
            format!("it is no regular expression: {}", message.rsplit("error: ").next().unwrap_or_default())
        })?;
        let whole = Hir::concat(vec![Hir::look(Look::Start), parsed, Hir::look(Look::End)]);
        let config = Regex::config().utf8_empty(false).nfa_size_limit(Some(COMPILED_BYTES_MAX));
        let regex = Regex::builder().configure(config).build_from_hir(&whole);
        Ok(Self {
            text,
            regex: regex.map_err(|_| "the pattern is too complex: use smaller counts and classes")?,
        })
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Pattern {}
