//! Reads XML, and writes it without attributes. Pure.

use std::io::Read;

use encoding_rs::{Encoding, UTF_8};
use quick_xml::escape::{escape, unescape};
use quick_xml::events::{BytesStart, Event};

use crate::{Error, Result};

const TEXT_BYTES_MAX: u64 = 16 << 20;
/// Those of an element that are kept.
const ATTRIBUTES_MAX: usize = 16;
const DEPTH_MAX: usize = 200;
const EVENTS_MAX: usize = 2_000_000;
/// Each takes up to 350 bytes. The largest POMs and lists of versions have a few ten thousand.
const ELEMENTS_MAX: usize = 250_000;

#[derive(Default)]
pub struct Element {
    name: String,
    text: String,
    attributes: Box<[(String, String)]>,
    children: Vec<Element>,
}

impl Element {
    /// Empty if it has none of that name.
    pub fn attribute(&self, name: &str) -> &str {
        self.attributes.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value.trim())
    }

    /// Its children of that name.
    pub fn named(&self, name: &str) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    pub fn find(&self, path: &str) -> Option<&Self> {
        path.split('/').try_fold(self, |at, name| at.children.iter().find(|child| child.name == name))
    }

    pub fn children(&self, path: &str) -> &[Self] {
        self.find(path).map_or(&[], |found| &found.children)
    }

    /// That of a descendant, or with an empty path its own. Empty if there is none.
    pub fn text(&self, path: &str) -> &str {
        if path.is_empty() { self.text.trim() } else { self.find(path).map_or("", |found| found.text.trim()) }
    }
}

/// Entities other than XML's own stay as they are written. Maven allows those of HTML.
pub fn parse(text: &str, root: &str) -> Result<Element> {
    let invalid = |cause: &str| Error::invalid(format!("the content is no XML <{root}>: {cause}"));
    let mut reader = quick_xml::Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let (mut parents, mut open) = (Vec::new(), Element::default());
    let mut elements = 0;
    for _ in 0..EVENTS_MAX {
        match reader.read_event().map_err(|error| invalid(&error.to_string()))? {
            Event::Start(_) if parents.len() == DEPTH_MAX || elements >= ELEMENTS_MAX => break,
            Event::Start(tag) => {
                parents.push(std::mem::take(&mut open));
                open.name = tag.local_name().as_ref().into();
                open.attributes = attributes(&tag);
                elements += 1 + open.attributes.len();
            }
            Event::End(_) if parents.len() > 1 => {
                let child = std::mem::replace(&mut open, parents.pop().unwrap_or_default());
                open.children.push(child);
            }
            Event::End(_) if open.name == root => return Ok(open),
            Event::End(_) | Event::Eof => return Err(invalid("it is cut off, or something else")),
            Event::Text(text) => open.text.push_str(&text),
            Event::CData(text) => open.text.push_str(&text),
            Event::GeneralRef(name) => {
                let written = format!("&{};", &*name);
                open.text.push_str(unescape(&written).as_deref().unwrap_or(&written));
            }
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::DocType(_) => {}
        }
    }
    Err(invalid(&format!(
        "it has too many elements or levels: the limits are {ELEMENTS_MAX} and {DEPTH_MAX}"
    )))
}

fn attributes(tag: &BytesStart<'_>) -> Box<[(String, String)]> {
    let read = tag.attributes().take(ATTRIBUTES_MAX).flatten().map(|attribute| {
        let name = attribute.key.as_ref().to_owned();
        let written = attribute.value;
        (name, unescape(&written).as_deref().unwrap_or(&written).to_owned())
    });
    read.collect()
}

/// An element with those of the fields that have a text, and then `more` XML. Nothing if it would be empty.
pub fn element(name: &str, fields: &[(&str, &str)], more: &str) -> String {
    let is_illegal = |letter: char| letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}');
    let fields = fields.iter().filter(|(_, text)| !text.is_empty());
    let fields =
        fields.map(|(name, text)| format!("<{name}>{}</{name}>", escape(text.replace(is_illegal, " "))));
    let lines = Vec::from_iter(fields.chain(more.lines().map(String::from))).join("\n  ");
    if lines.is_empty() { lines } else { format!("<{name}>\n  {lines}\n</{name}>\n") }
}

/// Decodes by the byte order mark, or else by the declaration, or else as UTF-8.
pub fn decode(content: impl Read) -> Result<String> {
    let mut bytes = Vec::new();
    if content.take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > TEXT_BYTES_MAX {
        return Err(Error::invalid("a file of metadata has at most 16 MiB"));
    }
    Ok(declared_encoding(&bytes).unwrap_or(UTF_8).decode(&bytes).0.into_owned())
}

fn declared_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    let Ok(Event::Decl(declaration)) = quick_xml::Reader::from_reader(bytes).read_event() else {
        return None;
    };
    // .NET declares UTF-16 in files that it saves as UTF-8. In real UTF-16, the declaration would not have been found.
    Encoding::for_label(declaration.encoding()?.ok()?.as_bytes()).map(Encoding::output_encoding)
}
