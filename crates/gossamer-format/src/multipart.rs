//! Finds the parts of a `multipart/form-data` body (RFC 7578). They stay where they are, so any size costs no memory.

use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom, Take};
use std::os::unix::fs::FileExt as _;

use memchr::memmem;

use crate::{Content, Error, Request, Result};

const PARTS_MAX: usize = 1000;
const HEAD_BYTES_MAX: u64 = 8 << 10;
const CHUNK_BYTES: u64 = 64 << 10;
/// RFC 2046 allows 70.
const BOUNDARY_BYTES_MAX: usize = 200;

/// A field of a form, and where its content is in the body.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Part {
    pub name: String,
    pub filename: String,
    pub start: u64,
    pub length: u64,
}

impl Part {
    /// A body that is no form.
    pub fn whole(body: &fs::File) -> Result<Self> {
        Ok(Self { length: body.metadata()?.len(), ..Self::default() })
    }

    /// For a new file that consists of it.
    pub fn content(&self) -> Content {
        Content::Range { start: self.start, length: self.length }
    }

    pub fn open<'a>(&self, mut body: &'a fs::File) -> Result<Take<&'a fs::File>> {
        body.seek(SeekFrom::Start(self.start))?;
        Ok(body.take(self.length))
    }

    /// At most this many of its first bytes.
    pub fn beginning(&self, body: &fs::File, bytes: u64) -> Result<Vec<u8>> {
        read(body, self.start, self.start + self.length.min(bytes))
    }
}

/// The parts in their order. A body that is no form is one part without a name.
pub fn parts(request: &Request, body: &fs::File) -> Result<Vec<Part>> {
    let whole = Part::whole(body)?;
    let content_type = request.header("content-type");
    if !content_type.to_ascii_lowercase().starts_with("multipart/") {
        return Ok(vec![whole]);
    }
    let boundary = parameter(content_type, "boundary");
    if !(1..=BOUNDARY_BYTES_MAX).contains(&boundary.len()) {
        return Err(Error::invalid("the Content-Type of the form names no boundary"));
    }
    let size = whole.length;
    let first = format!("--{boundary}");
    let delimiter = format!("\r\n{first}");
    let mut position = find(body, 0, size, &first)? + first.len() as u64;
    let mut parts = Vec::new();
    while read(body, position, size.min(position + 2))? != b"--" {
        if parts.len() == PARTS_MAX {
            return Err(Error::invalid(format!("the form has more than {PARTS_MAX} parts")));
        }
        let start = find(body, position, size.min(position + HEAD_BYTES_MAX), "\r\n\r\n")? + 4;
        let end = find(body, start, size, &delimiter)?;
        let head = String::from_utf8_lossy(&read(body, position, start)?).into_owned();
        let is_disposition = |line: &&str| line.to_ascii_lowercase().starts_with("content-disposition:");
        let disposition = head.lines().find(is_disposition).unwrap_or_default();
        parts.push(Part {
            name: parameter(disposition, "name"),
            filename: parameter(disposition, "filename"),
            start,
            length: end - start,
        });
        position = end + delimiter.len() as u64;
    }
    Ok(parts)
}

/// The one part that a client sends its package in: the first file, or else the first field.
pub fn first_file(request: &Request, body: &fs::File) -> Result<Part> {
    let first = parts(request, body)?.into_iter().min_by_key(|part| part.filename.is_empty());
    first.ok_or_else(|| Error::invalid("the form is empty"))
}

/// Of a header such as `form-data; name="chart"`. Empty if there is none.
fn parameter(header: &str, name: &str) -> String {
    let mut is_quoted = false;
    let items = header.split(|letter| {
        is_quoted ^= letter == '"';
        letter == ';' && !is_quoted
    });
    let found =
        items.filter_map(|item| item.split_once('=')).find(|(key, _)| key.trim().eq_ignore_ascii_case(name));
    found.map_or("", |(_, value)| value.trim().trim_matches('"')).to_owned()
}

/// Where a text first begins between two positions.
fn find(body: &fs::File, start: u64, end: u64, text: &str) -> Result<u64> {
    for position in (start..end).step_by(CHUNK_BYTES as usize) {
        let chunk = read(body, position, end.min(position + CHUNK_BYTES + text.len() as u64))?;
        if let Some(offset) = memmem::find(&chunk, text.as_bytes()) {
            return Ok(position + offset as u64);
        }
    }
    Err(Error::invalid("the multipart form is cut off or damaged"))
}

fn read(body: &fs::File, start: u64, end: u64) -> Result<Vec<u8>> {
    let mut bytes = vec![0; (end - start) as usize];
    body.read_exact_at(&mut bytes, start)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn parts_come_back_whole_or_the_form_is_refused(short in "[-\r\nb]{0,9}", gap in 0..12_usize, cut in 1..200_u64) {
            let contents = ["x".repeat(CHUNK_BYTES as usize - gap), short];
            let head = "--b;c\r\ncontent-disposition: form-data; filename=\"a; name=b\"; name=chart\r\n\r\n";
            let form = format!("{head}{}\r\n{head}{}\r\n--b;c--", contents[0], contents[1]);
            let body = tempfile::tempfile().unwrap();
            body.write_all_at(form.as_bytes(), 0).unwrap();
            let headers = [("content-type".into(), "Multipart/Form-Data; boundary=\"b;c\"".into())].into();
            let request = Request { headers, ..Request::default() };

            let found = parts(&request, &body).unwrap();
            let read: Vec<_> = found.iter().map(|part| part.beginning(&body, u64::MAX).unwrap()).collect();
            prop_assert_eq!(read, contents.map(String::into_bytes));
            prop_assert_eq!([&found[1].name, &found[1].filename], ["chart", "a; name=b"]);

            body.set_len(form.len() as u64 - cut).unwrap();
            prop_assert_eq!(parts(&request, &body).unwrap_err().status(), 400);
        }
    }
}
