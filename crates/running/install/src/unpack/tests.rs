//! Archives that people make, and archives that attackers make.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{Builder, EntryType, Header};
use tempfile::TempDir;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::*;

/// What to put into a tar: a name, its type, and the content or the target of a link.
type Item<'a> = (&'a str, EntryType, &'a str);

const FILE: EntryType = EntryType::Regular;
const LINK: EntryType = EntryType::Symlink;

fn tar(items: &[Item<'_>]) -> Vec<u8> {
    let mut builder = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, kind, content) in items {
        let mut header = Header::new_gnu();
        // Written as they are, because the library refuses to write some of these names.
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(*kind);
        header.set_mode(0o755);
        let is_link = matches!(kind, EntryType::Symlink | EntryType::Link);
        if is_link {
            header.as_old_mut().linkname[..content.len()].copy_from_slice(content.as_bytes());
        }
        let content = if is_link { "" } else { *content };
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap().finish().unwrap()
}

fn zip(items: &[(&str, u32, &str)]) -> Vec<u8> {
    let mut writer = ZipWriter::new(io::Cursor::new(Vec::new()));
    for (name, mode, content) in items {
        writer.start_file(*name, SimpleFileOptions::default().unix_permissions(*mode)).unwrap();
        writer.write_all(content.as_bytes()).unwrap();
    }
    writer.finish().unwrap().into_inner()
}

/// Unpacks into a directory between others, which must stay as they are.
fn unpack_with(content: &[u8], name: &str, limits: Limits) -> Result<(TempDir, PathBuf), InvalidArchive> {
    let outside = tempfile::tempdir().unwrap();
    let (artifact, root) = (outside.path().join("artifact"), outside.path().join("root"));
    fs::write(&artifact, content).unwrap();
    fs::create_dir(&root).unwrap();
    let unpacked = unpack(&artifact, name, &root, limits);
    let names = fs::read_dir(outside.path()).unwrap().count();
    assert_eq!(names, 2, "something was written outside");
    assert_eq!(fs::read(&artifact).unwrap(), content);
    unpacked.map(|root| (outside, root))
}

fn unpacked(content: &[u8]) -> Result<(TempDir, PathBuf), InvalidArchive> {
    unpack_with(content, "name", Limits::default())
}

fn is_executable(path: &Path) -> bool {
    path.metadata().unwrap().permissions().mode() & 0o111 != 0
}

#[test]
fn ordinary_archives_and_single_programs_are_unpacked() {
    let items = [
        ("./", EntryType::Directory, ""),
        ("./plugin", FILE, "#!/bin/sh"),
        ("./lib/a.so.1", FILE, "a"),
        ("./lib/a.so", LINK, "a.so.1"),
        ("./deep/er/link", LINK, "../../lib/a.so"),
    ];
    let (_outside, root) = unpacked(&tar(&items)).unwrap();
    assert_eq!(fs::read_to_string(root.join("deep/er/link")).unwrap(), "a");
    assert!(is_executable(&root.join("plugin")));

    let (_outside, root) =
        unpacked(&tar(&[("bq-1.0/plugin", FILE, "x"), ("bq-1.0/l", LINK, "plugin")])).unwrap();
    assert!(
        root.ends_with("bq-1.0") && root.join("l").exists(),
        "the directory around everything is dropped"
    );

    let (_outside, root) = unpacked(&zip(&[("a/b.txt", 0o644, "b"), ("run", 0o644, "#!/bin/sh")])).unwrap();
    assert_eq!(fs::read_to_string(root.join("a/b.txt")).unwrap(), "b");
    assert!(is_executable(&root.join("run")) && !is_executable(&root.join("a/b.txt")));

    let (_outside, root) = unpack_with(b"\x7fELF...", "optimus-task-bq", Limits::default()).unwrap();
    assert!(is_executable(&root.join("optimus-task-bq")));
    let (_outside, root) = unpack_with(b"name: bq", "optimus-plugin-bq.yaml", Limits::default()).unwrap();
    assert!(!is_executable(&root.join("optimus-plugin-bq.yaml")));
}

#[test]
fn nothing_leads_out_of_the_directory() {
    let rows: &[&[Item<'_>]] = &[
        &[("../evil", FILE, "x")],
        &[("/tmp/evil", FILE, "x")],
        &[("a/../../evil", FILE, "x")],
        &[("a", LINK, "/etc")],
        &[("a", LINK, "..")],
        &[("a/b", LINK, "../../artifact")],
        &[("a", LINK, "")],
        // Each link alone stays inside; followed one after the other, they would not.
        &[("a/b/up", LINK, "../../c"), ("c/x", FILE, "x"), ("out", LINK, "a/b/up/../..")],
        // A file must not be written through a link, in any order.
        &[("a", LINK, "c"), ("c/d", FILE, "x"), ("a/evil", FILE, "x")],
        &[("a/evil", FILE, "x"), ("c/d", FILE, "x"), ("a", LINK, "c")],
        // The directory around everything is dropped, so this leads out.
        &[("top/file", FILE, "x"), ("top/link", LINK, "../artifact")],
        &[("hard", EntryType::Link, "/etc/passwd")],
        &[("device", EntryType::Char, "")],
        &[("pipe", EntryType::Fifo, "")],
        &[("twice", FILE, "1"), ("twice", FILE, "2")],
        &[(".", FILE, "x")],
        &[],
    ];
    for items in rows {
        let result = unpacked(&tar(items));
        assert!(result.is_err(), "{items:?} was unpacked");
    }
    for name in ["../evil", "/tmp/evil", "a/../../evil"] {
        assert!(unpacked(&zip(&[(name, 0o644, "x")])).is_err(), "{name} was unpacked");
    }
    let mut writer = ZipWriter::new(io::Cursor::new(Vec::new()));
    writer.add_symlink("link", "../artifact", SimpleFileOptions::default()).unwrap();
    let link = writer.finish().unwrap().into_inner();
    assert!(matches!(unpacked(&link), Err(InvalidArchive::Link { .. })));
    for name in ["../evil", "a/b", "/evil", "..", "", "."] {
        assert!(unpack_with(b"x", name, Limits::default()).is_err(), "{name:?} was written");
    }
}

#[test]
fn archives_cannot_grow_beyond_the_limits() {
    let zeros = "0".repeat(1 << 20);
    let limits = Limits { bytes: (1 << 20) - 1, entries: 3 };
    let large = [("a", FILE, &zeros[..])];
    assert!(matches!(unpack_with(&tar(&large), "", limits), Err(InvalidArchive::TooLarge(_))));
    let large = zip(&[("a", 0o644, &zeros)]);
    assert!(matches!(unpack_with(&large, "", limits), Err(InvalidArchive::TooLarge(_))));
    let many: Vec<_> = ["a", "b", "c", "d"].map(|name| (name, FILE, "")).into();
    assert!(matches!(unpack_with(&tar(&many), "", limits), Err(InvalidArchive::TooMany(3))));
    let many = zip(&["a", "b", "c", "d"].map(|name| (name, 0o644, "")));
    assert!(matches!(unpack_with(&many, "", limits), Err(InvalidArchive::TooMany(3))));
    let nested = [("a/b/c/d", FILE, "")];
    assert!(matches!(unpack_with(&tar(&nested), "", limits), Err(InvalidArchive::TooMany(3))));
    let deep = "d/".repeat(1500) + "f";
    assert!(matches!(unpacked(&zip(&[(&deep[..], 0o644, "")])), Err(InvalidArchive::TooDeep)));
    // Directories have no content that would count.
    let full = "0".repeat(2 << 20);
    let full = tar(&[("a", EntryType::Directory, &full), ("b", FILE, "")]);
    assert!(unpacked(&full).is_err());
    // The library keeps long names in memory.
    let name = "n".repeat(2 << 20);
    let long = tar(&[("././@LongLink", EntryType::GNULongName, &name), ("a", FILE, "")]);
    let error = unpacked(&long).map(drop).unwrap_err();
    assert!(format!("{error:?}").contains("header is too large"), "{error:?}");
}

#[test]
fn damaged_archives_and_other_formats_are_refused() {
    let whole = tar(&[("a", FILE, &"content ".repeat(1000))]);
    assert!(unpacked(&whole[..whole.len() / 2]).is_err());
    assert!(unpacked(&[&whole[..20], b"damage", &whole[26..]].concat()).is_err());
    for magic in [&b"\x28\xb5\x2f\xfd..."[..], b"\xfd7zXZ\0", b"BZh9..."] {
        assert!(matches!(unpacked(magic), Err(InvalidArchive::Format(_))));
    }
}
