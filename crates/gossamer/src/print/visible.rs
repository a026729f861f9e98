//! Shows the characters that could disguise a name. The console's `dom.js` has the same rules.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

/// First the sequences in which such characters are part of the spelling, then the characters themselves.
const PATTERN: &str = r"(?x)
    # The flags of England, Scotland and Wales.
      \u{1F3F4} \u{E0067} \u{E0062} [\u{E0061}-\u{E007A}]{3} \u{E007F}
    | \p{Extended_Pictographic} [\u{FE0E}\u{FE0F}\p{Emoji_Modifier}]?
      (?: \u{200D} \p{Extended_Pictographic} [\u{FE0F}\p{Emoji_Modifier}]? )*
    | [0-9\#*] \u{FE0F} \u{20E3}
    # Arabic, Syriac and the scripts of India.
    | [\u{0620}-\u{0DFF}] [\u{200C}\u{200D}]
    | ( [\p{Cc}\p{Default_Ignorable_Code_Point}\u{2028}\u{2029}\u{2800}\u{FFF9}-\u{FFFB}] )";

static HIDDEN: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(PATTERN).ok());

/// One line, with `<U+202E>` for each character that is invisible, reverses text or controls a terminal.
pub(crate) fn visible(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text.into();
    }
    let Some(hidden) = &*HIDDEN else { return text.escape_default().to_string().into() };
    hidden.replace_all(text, |found: &Captures<'_>| {
        match found.get(1).and_then(|one| one.as_str().chars().next()) {
            Some('\t' | '\n') => " ".to_owned(),
            Some(letter) => format!("<U+{:04X}>", u32::from(letter)),
            None => found.get(0).map(|whole| whole.as_str().to_owned()).unwrap_or_default(),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::visible;

    /// The console's test reads the same names.
    #[test]
    fn disguises_are_shown_and_honest_names_stay() {
        let names = include_str!("../../../../tests/fixtures/disguised-names.json");
        for (name, shown) in serde_json::from_str::<Vec<(String, Option<String>)>>(names).unwrap() {
            assert_eq!(visible(&name), shown.as_deref().unwrap_or(&name));
        }
    }

    #[test]
    fn no_neighbour_hides_a_control() {
        let neighbours =
            ["", "a", "1", "\u{628}", "\u{5d0}", "\u{1f3f4}", "\u{1f469}\u{200d}", "\u{200c}", "\u{fe0f}"];
        let marks = ['\u{61c}', '\u{200b}', '\u{200e}', '\u{200f}', '\u{1b}', '\u{9b}', '\r', '\n'];
        for control in ('\u{202a}'..='\u{202e}').chain('\u{2066}'..='\u{2069}').chain(marks) {
            for (before, after) in
                neighbours.iter().flat_map(|before| neighbours.map(|after| (before, after)))
            {
                let name = format!("{before}{control}{after}");
                let shown = visible(&name);
                assert!(!shown.contains(control) && visible(&shown) == shown, "{name:?}");
            }
        }
    }
}
