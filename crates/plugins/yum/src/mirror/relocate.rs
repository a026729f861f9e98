//! Gives the packages of a primary list locations in the mirror, where the upstream's would lead clients away. Pure.

use std::io::{BufReader, Read, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_sdk::Digest;
use quick_xml::events::{BytesDecl, BytesStart, Event};
use quick_xml::{Reader, Writer};

use super::index::PRIMARY_BYTES_MAX;
use super::location::Location;
use super::walk::{Unreadable, decoded};
use crate::compressed;

/// The path at which the mirror serves a package.
pub(super) fn path(location: &Location) -> String {
    location.inside().unwrap_or_else(|| {
        let origin = Digest::sha256(location.identity().as_bytes()).hex();
        format!("Packages/{origin:.16}/{}", location.name())
    })
}

/// Copies a list that has been read once already, into gzip.
pub(super) fn rewrite(primary: impl Read, to: impl Write) -> Result<(), Unreadable> {
    let mut reader =
        Reader::from_reader(BufReader::new(decoded(compressed::open(primary)?.0.take(PRIMARY_BYTES_MAX))?));
    let (mut writer, mut buffer) = (Writer::new(GzEncoder::new(to, Compression::default())), Vec::new());
    let relocated = |element: &BytesStart<'_>| {
        Location::of(element)
            .map(|location| BytesStart::new("location").with_attributes([("href", path(&location).as_str())]))
    };
    loop {
        let mut event = reader.read_event_into(&mut buffer)?;
        if event == Event::Eof {
            return Ok(writer.into_inner().finish()?.flush()?);
        }
        if let Event::Decl(declaration) = &mut event {
            *declaration = BytesDecl::new("1.0", Some("UTF-8"), None);
        }
        if let Event::Empty(element) | Event::Start(element) = &mut event
            && element.name().as_ref() == "location"
        {
            *element = relocated(element)?;
        }
        writer.write_event(event)?;
        buffer.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::index;

    #[test]
    fn a_list_with_a_byte_of_latin_1_is_read_and_copied() {
        let checksum = format!("<checksum type=\"sha256\">{}</checksum>", "ab".repeat(32));
        let end = b"<packager>Ren\xe9</packager><location href=\"../a.rpm\"/></package></metadata>";
        let primary = [b"<metadata><package>", checksum.as_bytes(), end].concat();
        let paths = |list: &[u8]| {
            let mut paths = Vec::new();
            index::packages(list, |listed| {
                paths.push(path(&listed.location));
                Ok(())
            })
            .unwrap();
            paths
        };
        let mut copy = Vec::new();
        rewrite(primary.as_slice(), &mut copy).unwrap();
        assert_eq!(paths(&primary).len(), 1);
        assert_eq!(paths(&copy), paths(&primary));

        let declared = [br#"<?xml version="1.0" encoding="ISO-8859-1"?>"#, primary.as_slice()].concat();
        let mut copy = Vec::new();
        rewrite(declared.as_slice(), &mut copy).unwrap();
        let text = std::io::read_to_string(compressed::open(copy.as_slice()).unwrap().0).unwrap();
        assert!(text.contains(r#"encoding="UTF-8""#) && text.contains("René"), "{text}");
    }
}
