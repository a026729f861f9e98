//! Streams through an untrusted XML document of any length, with bounded memory.

use std::cell::Cell;
use std::io::{self, Read};

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

/// The longest text, tag or comment, in bytes. Package descriptions have a few thousand.
const PART_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The maximum number of elements within each other. Metadata has about six.
const DEPTH_MAX: usize = 64;

const DECLARATION_BYTES_MAX: u64 = 256;

/// A step through the document. Names have no prefix.
pub(crate) enum Visit<'a> {
    Open(&'a BytesStart<'a>),
    /// With the text in it, if it contains no element.
    Close(&'a str, &'a str),
}

/// The document is malformed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("not valid XML")]
    Xml(#[from] quick_xml::Error),
    #[error("cannot be read to the end")]
    Read(#[from] io::Error),
    #[error("{0}")]
    Content(String),
    /// A URL has a variable without a value.
    #[error("{0}")]
    Variable(String),
}

/// Content with a limit on the length of each part, all of which is held in memory.
struct InParts<'a, R> {
    content: R,
    /// Bytes read since the last part ended.
    length: &'a Cell<usize>,
}

// === impl InParts ===

impl<R: Read> Read for InParts<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.content.read(buffer)?;
        self.length.set(self.length.get() + length);
        if self.length.get() > PART_BYTES_MAX {
            return Err(io::Error::other("a text, tag or comment is too long"));
        }
        Ok(length)
    }
}

/// Decodes by the byte order mark, or else by the declaration, or else as UTF-8. Old lists have stray bytes of Latin-1,
/// at which the parser would stop.
pub(crate) fn decoded(mut document: impl Read) -> io::Result<impl Read> {
    let mut beginning = Vec::new();
    document.by_ref().take(DECLARATION_BYTES_MAX).read_to_end(&mut beginning)?;
    let mut encoding = None;
    if let Ok(Event::Decl(declaration)) = Reader::from_reader(beginning.as_slice()).read_event()
        && let Some(Ok(label)) = declaration.encoding()
    {
        encoding = Encoding::for_label(label.as_bytes()).map(Encoding::output_encoding);
    }
    Ok(DecodeReaderBytesBuilder::new()
        .encoding(encoding.or(Some(UTF_8)))
        .build(io::Cursor::new(beginning).chain(document)))
}

/// Visits every element of a document, in order.
pub(crate) fn walk(
    document: impl Read,
    mut visit: impl FnMut(Visit<'_>) -> Result<(), Unreadable>,
) -> Result<(), Unreadable> {
    let length = Cell::new(0);
    let document =
        io::BufReader::with_capacity(64 * 1024, InParts { content: decoded(document)?, length: &length });
    let mut reader = Reader::from_reader(document);
    reader.config_mut().expand_empty_elements = true;
    let (mut buffer, mut text, mut depth) = (Vec::new(), String::new(), 0_usize);
    loop {
        match reader.read_event_into(&mut buffer)? {
            Event::Start(element) => {
                depth += 1;
                text.clear();
                visit(Visit::Open(&element))?;
            }
            Event::End(element) => {
                depth = depth.saturating_sub(1);
                visit(Visit::Close(element.local_name().as_ref(), text.trim()))?;
                text.clear();
            }
            Event::Text(part) => text.push_str(&part),
            Event::GeneralRef(reference) => {
                let letter = reference.resolve_char_ref()?.or_else(|| predefined(&reference));
                text.extend(letter);
            }
            Event::Eof if depth > 0 => {
                return Err(Unreadable::Content("it ends within an element".to_owned()));
            }
            Event::Eof => return Ok(()),
            Event::Empty(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_) => {}
        }
        buffer.clear();
        length.set(0);
        // Comments divide a text into several parts, and the reader remembers every open element.
        if text.len() > PART_BYTES_MAX || depth > DEPTH_MAX {
            return Err(Unreadable::Content("a text is too long or an element too deep".to_owned()));
        }
    }
}

fn predefined(name: &str) -> Option<char> {
    match name {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => None,
    }
}

/// The value of an attribute; none if it is missing.
pub(crate) fn attribute(element: &BytesStart<'_>, name: &str) -> Result<Option<String>, Unreadable> {
    let found = element.try_get_attribute(name).map_err(quick_xml::Error::from)?;
    let value = found.map(|attribute| attribute.normalized_value(XmlVersion::Implicit1_0));
    Ok(value.transpose()?.map(Into::into))
}
