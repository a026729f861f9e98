//! The paragraphs of fields that control files, Release, Packages and Sources consist of.

use std::io::{BufRead, Read as _};

use gossamer_format::{Error, Result};

/// The largest are Release files, with some 300 KiB.
pub(super) const BYTES_MAX: u64 = 8 << 20;

#[derive(Default)]
pub(super) struct Paragraph {
    /// A value's further lines keep their indentation. A line that is no field has an empty name.
    pub(super) fields: Vec<(String, String)>,
}

impl Paragraph {
    /// The next one, if there is one. As for apt, only an empty line ends it.
    pub(super) fn read(input: &mut dyn BufRead) -> Result<Option<Self>> {
        let (mut input, mut bytes, mut paragraph) = (input.take(BYTES_MAX), Vec::new(), None::<Self>);
        while input.read_until(b'\n', &mut bytes)? > 0 {
            let latin_1 = |_| bytes.iter().copied().map(char::from).collect::<String>();
            let line = str::from_utf8(&bytes).map_or_else(latin_1, str::to_owned);
            match line.trim_start_matches('\u{feff}').trim_ascii_end() {
                "" if paragraph.is_none() => {}
                "" if line.starts_with(['\r', '\n']) => break,
                comment if comment.starts_with('#') => {}
                line => paragraph.get_or_insert_default().push(line),
            }
            bytes.clear();
        }
        (input.limit() > 0).then_some(paragraph).ok_or_else(|| Error::invalid("a paragraph exceeds 8 MiB"))
    }

    fn push(&mut self, line: &str) {
        let (name, value) = line.split_once(':').unwrap_or(("", line));
        match self.fields.last_mut() {
            Some((_, last)) if line.is_empty() || line.starts_with([' ', '\t']) => last.extend(["\n", line]),
            Some(_) | None => self.fields.push((name.trim_ascii_end().into(), value.trim_start().into())),
        }
    }

    /// A field's value, or nothing.
    pub(super) fn get(&self, name: &str) -> &str {
        let field = self.fields.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        field.map_or("", |(_, value)| value.trim_ascii_end())
    }
}
