//! A minimal XML writer for metadata: elements with attributes and texts, indented by two spaces.

use std::fmt::Write as _;

pub(crate) const DECLARATION: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

type Attributes<'a> = &'a [(&'a str, &'a str)];

/// A document that grows line by line, and its open elements.
#[derive(Debug, Default)]
pub(crate) struct Xml {
    text: String,
    open: Vec<&'static str>,
}

// === impl Xml ===

impl Xml {
    pub(crate) fn document() -> Self {
        Self { text: DECLARATION.to_owned(), open: Vec::new() }
    }

    /// Begins an element that contains others.
    pub(crate) fn open(&mut self, name: &'static str, attributes: Attributes<'_>) {
        self.tag(name, attributes);
        self.text.push_str(">\n");
        self.open.push(name);
    }

    /// Ends the element that was opened last.
    pub(crate) fn close(&mut self) {
        if let Some(name) = self.open.pop() {
            self.indent();
            self.text.extend(["</", name, ">\n"]);
        }
    }

    /// Writes an element without content.
    pub(crate) fn empty(&mut self, name: &str, attributes: Attributes<'_>) {
        self.tag(name, attributes);
        self.text.push_str("/>\n");
    }

    /// Writes an element that contains text.
    pub(crate) fn text(&mut self, name: &str, attributes: Attributes<'_>, content: &str) {
        self.tag(name, attributes);
        self.text.push('>');
        self.escape(content, false);
        self.text.extend(["</", name, ">\n"]);
    }

    /// The document or element, once everything in it is closed.
    pub(crate) fn finish(mut self) -> String {
        while !self.open.is_empty() {
            self.close();
        }
        self.text
    }

    fn tag(&mut self, name: &str, attributes: Attributes<'_>) {
        self.indent();
        self.text.extend(["<", name]);
        for (name, value) in attributes {
            self.text.extend([" ", name, "=\""]);
            self.escape(value, true);
            self.text.push('"');
        }
    }

    fn indent(&mut self) {
        self.text.extend(self.open.iter().map(|_| "  "));
    }

    /// Omits characters that XML 1.0 cannot represent.
    fn escape(&mut self, content: &str, is_attribute: bool) {
        for letter in content.chars() {
            match letter {
                '&' => self.text.push_str("&amp;"),
                '<' => self.text.push_str("&lt;"),
                '>' => self.text.push_str("&gt;"),
                '"' if is_attribute => self.text.push_str("&quot;"),
                '\t' | '\n' if !is_attribute => self.text.push(letter),
                '\t' | '\n' | '\r' => drop(write!(self.text, "&#{};", u32::from(letter))),
                '\0'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => {}
                _ => self.text.push(letter),
            }
        }
    }
}
