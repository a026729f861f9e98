//! Packages are read however they are split into chunks, and other files are rejected.

use rpm::{BuildConfig, Dependency, FileOptions, IndexTag, PackageBuilder};

use super::{Inspection, NotAnRpm, RpmFile};

/// The bytes of a package with two files and some dependencies.
pub(crate) fn rpm(name: &str, version: &str) -> Vec<u8> {
    let mut builder = PackageBuilder::new(name, version, "MIT", "x86_64", "Says <hello> & goodbye");
    builder
        .using_config(BuildConfig::default().source_date(1_700_000_000))
        .epoch(3)
        .with_file_contents("hello", FileOptions::new(format!("/usr/bin/{name}")).permissions(0o755))
        .unwrap()
        .with_file_contents("help", FileOptions::new(format!("/usr/share/{name}/help")))
        .unwrap()
        .requires(Dependency::greater_eq("libc", "2:2.36-1"))
        .requires(Dependency::any(format!("/usr/bin/{name}")))
        .conflicts(Dependency::less("goodbye", "1"))
        .add_changelog_entry("A Tester <t@example.org>", "- newer", 1_700_000_000)
        .add_changelog_entry("A Tester <t@example.org>", "- older", 1_700_000_000);
    let mut content = Vec::new();
    builder.build().unwrap().write(&mut content).unwrap();
    content
}

pub(crate) fn read(content: &[u8]) -> Result<RpmFile, NotAnRpm> {
    let mut inspection = Inspection::default();
    inspection.take(content)?;
    inspection.read()
}

#[test]
fn a_package_is_read_byte_by_byte_and_no_further_than_its_headers() {
    let content = rpm("hello", "1.0");
    let mut inspection = Inspection::default();
    let taken = content.iter().position(|byte| inspection.take(&[*byte]).unwrap()).unwrap() + 1;
    let file = inspection.read().unwrap();
    assert_eq!((file.text(IndexTag::RPMTAG_NAME), file.architecture()), ("hello", "x86_64"));
    assert_eq!(file.header_range.1, taken as u64);
    assert!(taken < content.len());
    assert_eq!((file.installed_size(), file.number(IndexTag::RPMTAG_EPOCH)), (9, Some(3)));
}

#[test]
fn a_file_that_ends_too_early_is_no_package() {
    let content = rpm("hello", "1.0");
    let end = read(&content).unwrap().header_range.1 as usize;
    for length in (0..end).step_by(7) {
        assert!(matches!(read(&content[..length]), Err(NotAnRpm::Truncated)), "{length}");
    }
}

#[test]
fn what_is_something_else_is_refused_at_its_first_bytes() {
    for content in ["<html>", "PK\u{3}\u{4}", "not an RPM"] {
        assert!(matches!(read(content.as_bytes()), Err(NotAnRpm::Magic)), "{content}");
    }
}

#[test]
fn no_damage_to_the_headers_ends_more_than_the_reading() {
    let content = rpm("hello", "1.0");
    let end = read(&content).unwrap().header_range.1 as usize;
    for place in 96..end {
        for byte in [0x00, 0x7f, 0xff] {
            let mut damaged = content.clone();
            damaged[place] = byte;
            if let Ok(file) = read(&damaged) {
                // Whatever the headers contain now, describing them must not panic.
                crate::metadata::tests::elements(&file).ok();
            }
        }
    }
}

/// The headers of a package whose main header has these further entries: tag, type, count and data.
fn headers_with(more: &[(IndexTag, u32, usize, Vec<u8>)]) -> Vec<u8> {
    let content = rpm("hello", "1.0");
    let start = read(&content).unwrap().header_range.0 as usize;
    let names = [IndexTag::RPMTAG_NAME, IndexTag::RPMTAG_VERSION, IndexTag::RPMTAG_RELEASE];
    let names = names.map(|tag| (tag, 6, 1, b"abc\0".to_vec()));
    let mut index = Vec::new();
    let mut data = Vec::new();
    for (tag, kind, count, bytes) in names.iter().chain(more) {
        // An entry without data of its own reads that of the next.
        index.extend([*tag as u32, *kind, data.len() as u32, *count as u32].map(u32::to_be_bytes).concat());
        data.extend_from_slice(bytes);
    }
    let lengths = [index.len() as u32 / 16, data.len() as u32].map(u32::to_be_bytes).concat();
    [&content[..start + 8], &lengths, &index, &data].concat()
}

#[test]
fn headers_that_would_grow_without_bound_are_refused() {
    use IndexTag::*;
    let text = |bytes| [vec![b'a'; bytes], vec![0]].concat();
    let files = |directory_bytes| {
        vec![
            (RPMTAG_DIRINDEXES, 4, 1000, vec![0; 4000]),
            (RPMTAG_BASENAMES, 8, 1000, b"a\0".repeat(1000)),
            (RPMTAG_DIRNAMES, 8, 1, text(directory_bytes)),
        ]
    };
    read(&headers_with(&files(20))).unwrap();
    for (more, reason) in [
        (files(10_000), "it has paths of more than"),
        (vec![(RPMTAG_REQUIRENAME, 8, 250_001, vec![0; 250_001])], "250 000 dependencies"),
        (vec![(RPMTAG_CHANGELOGTEXT, 8, 1_000_001, vec![0; 1_000_001])], "more than a million"),
        (vec![(RPMTAG_LICENSE, 6, 1, Vec::new()), (RPMTAG_URL, 6, 1, text(1000))], "inconsistent"),
    ] {
        let said = read(&headers_with(&more)).unwrap_err().to_string();
        assert!(said.contains(reason), "{reason}: {said}");
    }
}
