//! Leaves only the origins of the URLs in a text. A vendor may put a token into the path of an upstream's URL. Pure.

use std::borrow::Cow;

/// In the place of a path. Settings refuse it, so that a shortened URL is not taken for the real one.
const OMITTED: &str = "/…";

pub fn shortened(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return Cow::Borrowed(text);
    }
    let mut short = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("://") {
        let end = after.find(|letter: char| letter.is_whitespace() || "\"\\<>".contains(letter));
        let url = after.split_at(end.unwrap_or(after.len())).0.trim_end_matches([':', ',', ';', '.', ')']);
        let (host, path) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
        let is_kept = path.len() <= 1;
        short.extend([before, "://", host, if is_kept { path } else { OMITTED }]);
        rest = after.split_at(url.len()).1;
    }
    short.push_str(rest);
    if short == text { Cow::Borrowed(text) } else { Cow::Owned(short) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_paths_and_queries_go() {
        for (text, expected) in [
            (
                r#"{"a":"https://h:1/token/npm/","b":"rsync://h/x"}"#,
                r#"{"a":"https://h:1/…","b":"rsync://h/…"}"#,
            ),
            (r#""cannot reach \"http://h?token=1\": refused""#, r#""cannot reach \"http://h/…\": refused""#),
            ("(http://h/token): see https://h/.", "(http://h/…): see https://h/."),
            ("://", "://"),
        ] {
            assert_eq!(super::shortened(text), expected);
        }
    }
}
