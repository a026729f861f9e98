//! Finds PEM blocks as Go does: text around them and malformed blocks are skipped.

use crate::builtins::encoding;

pub(crate) struct Block<'a> {
    pub(crate) label: &'a str,
    pub(crate) bytes: Vec<u8>,
}

/// The first block, and the text after its last line.
pub(crate) fn first(text: &str) -> Option<(Block<'_>, &str)> {
    let (mut open, mut body, mut offset) = (None, String::new(), 0);
    for whole in text.split_inclusive('\n') {
        offset += whole.len();
        let line = whole
            .strip_suffix('\n')
            .map_or(whole, |line| line.strip_suffix('\r').unwrap_or(line))
            .trim_end_matches([' ', '\t']);
        if let Some(label) = line.strip_prefix("-----BEGIN ") {
            (open, body) = (label.strip_suffix("-----"), String::new());
        } else if let Some(label) = line.strip_prefix("-----END ") {
            if let Some(label) = open.take().filter(|open| label.strip_suffix("-----") == Some(open))
                && let Ok(bytes) = encoding::base64(&body.replace([' ', '\t'], ""))
            {
                return Some((Block { label, bytes }, text.split_at(offset).1));
            }
        } else if !(body.is_empty() && line.contains(':')) {
            body += whole;
        }
    }
    None
}

pub(crate) fn all(mut text: &str) -> impl Iterator<Item = Block<'_>> {
    std::iter::from_fn(move || {
        let block;
        (block, text) = first(text)?;
        Some(block)
    })
}
