//! Which files are accepted as distributions.

use std::fs::File;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{Builder, EntryType, Header};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::{Flaw, Inspected, facts, is_inside, look};

const METADATA: &str = "Metadata-Version: 2.1\nName: Demo\nVersion: 1.0\nRequires-Python: >=3.8\nSummary: a\n  b\n\nName: other\n";

/// A wheel with these files. Its RECORD lists all but those that begin with `hidden`.
fn wheel(files: &[(&str, &str)]) -> Vec<u8> {
    let listed = files.iter().filter(|(name, _)| !name.starts_with("hidden"));
    let record: String = listed.map(|(name, _)| format!("{name},,\n")).collect();
    let mut zip = ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (name, content) in files.iter().chain([&("demo-1.0.dist-info/RECORD", &*record)]) {
        zip.start_file(*name, SimpleFileOptions::default()).unwrap();
        zip.write_all(content.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

const GOOD: [(&str, &str); 3] =
    [("demo.py", "x = 1"), ("demo-1.0.dist-info/METADATA", METADATA), ("demo-1.0.dist-info/WHEEL", "")];

fn source(files: &[(&str, &str)]) -> Vec<u8> {
    let mut tar = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, content) in files {
        let mut header = Header::new_gnu();
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, name, content.as_bytes()).unwrap();
    }
    tar.into_inner().unwrap().finish().unwrap()
}

fn inspect(name: &str, content: &[u8]) -> Result<Inspected, Flaw> {
    let mut file: File = tempfile::tempfile().unwrap();
    file.write_all(content).unwrap();
    look(&mut file, content.len() as u64, &name.parse().unwrap())
}

const WHEEL: &str = "demo-1.0-py3-none-any.whl";
const SOURCE: &str = "demo-1.0.tar.gz";

#[test]
fn a_wheel_tells_its_metadata() {
    let inspected = inspect(WHEEL, &wheel(&GOOD)).unwrap();
    assert_eq!(inspected.requires_python.as_deref(), Some(">=3.8"));
    assert_eq!(inspected.metadata.unwrap(), METADATA);
}

#[test]
fn a_source_distribution_tells_which_python_it_wants() {
    let long = format!("demo-1.0/{}", "x".repeat(150));
    let content = source(&[("demo-1.0/PKG-INFO", METADATA), (&long, "")]);
    let inspected = inspect(SOURCE, &content).unwrap();
    assert_eq!((inspected.requires_python.as_deref(), inspected.metadata), (Some(">=3.8"), None));
    assert!(inspected.facts.contains(r#""description":"a\nb""#), "{}", inspected.facts);
}

#[test]
fn facts_have_the_most_exact_licence_and_say_what_they_leave_out() {
    for headers in [
        "License: other\nLicense-Expression: MIT",
        "Summary: a\r\n License: other\r\nlicense: MIT\r\n",
        "License: UNKNOWN\nClassifier: License :: OSI Approved :: MIT\n\nLicense: other",
    ] {
        assert!(facts::of(headers, None).contains(r#""license":"MIT""#), "{headers}");
    }
    let long = "\u{1}".repeat(3000);
    let huge = format!("Summary: {long}\nLicense: {long}\n{}", "Requires-Dist: a\n".repeat(20_000));
    let facts = facts::of(&huge, Some(&long));
    assert!(facts.contains("… and 2000 more characters") && facts.contains("… and 9760 more"));
    facts.parse::<gossamer_sdk::files::calls::Facts>().unwrap();
}

#[test]
fn a_wheel_that_is_another_one_is_refused() {
    let other = METADATA.replace("Version: 1.0", "Version: 1.1");
    let other = [GOOD[0], ("demo-1.0.dist-info/METADATA", &*other), GOOD[2]];
    assert!(matches!(inspect(WHEEL, &wheel(&other)), Err(Flaw::Metadata(_))));
    assert!(matches!(inspect("other-1.0-py3-none-any.whl", &wheel(&GOOD)), Err(Flaw::Structure(_))));
    assert!(matches!(inspect("demo-1.1-py3-none-any.whl", &wheel(&GOOD)), Err(Flaw::Structure(_))));
    let twice = [&GOOD[..], &[("other-1.0.dist-info/METADATA", "")]].concat();
    assert!(matches!(inspect(WHEEL, &wheel(&twice)), Err(Flaw::Structure(_))));
}

#[test]
fn what_is_in_a_wheel_and_not_in_its_record_is_refused() {
    let hidden = [&GOOD[..], &[("hidden.pth", "import os")]].concat();
    assert!(matches!(inspect(WHEEL, &wheel(&hidden)), Err(Flaw::Record(name)) if name == "hidden.pth"));
}

#[test]
fn bombs_and_climbing_paths_are_refused() {
    let zeros = "\0".repeat(70 * 1024 * 1024);
    let bomb = [&GOOD[..], &[("zeros", &*zeros)]].concat();
    assert!(matches!(inspect(WHEEL, &wheel(&bomb)), Err(Flaw::Bomb)));
    assert!(matches!(inspect(SOURCE, &source(&[("demo-1.0/zeros", &zeros)])), Err(Flaw::Bomb)));
    for path in ["../x", "/etc/passwd", "a/../../x", "C:x", "a/C:x", "a\\..\\x", "a//b"] {
        let climbing = [&GOOD[..], &[(path, "")]].concat();
        assert!(matches!(inspect(WHEEL, &wheel(&climbing)), Err(Flaw::Path(_))), "{path}");
        assert!(!is_inside(path), "{path}");
    }
    assert!(is_inside("demo/migrations/2026-01-01T10:00.py"));
}

#[test]
fn links_in_a_source_distribution_stay_inside() {
    let linking = |target: &str| {
        let mut tar = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        let mut header = Header::new_gnu();
        header.set_size(METADATA.len() as u64);
        tar.append_data(&mut header, "demo-1.0/PKG-INFO", METADATA.as_bytes()).unwrap();
        let mut link = Header::new_gnu();
        link.set_entry_type(EntryType::Symlink);
        link.set_size(0);
        tar.append_link(&mut link, "demo-1.0/docs/link", target).unwrap();
        inspect(SOURCE, &tar.into_inner().unwrap().finish().unwrap())
    };
    assert!(linking("../PKG-INFO").is_ok());
    for target in ["/etc/passwd", "../../x", "../../demo-1.0/../../x"] {
        assert!(matches!(linking(target), Err(Flaw::Path(_))), "{target}");
    }
}

#[test]
fn what_is_damaged_or_incomplete_is_refused() {
    assert!(inspect(WHEEL, b"PK").is_err());
    assert!(inspect(WHEEL, &wheel(&GOOD[..1])).is_err());
    assert!(inspect(SOURCE, b"no gzip").is_err());
    assert!(inspect(SOURCE, &source(&[("demo-1.0/setup.py", "")])).is_err());
    assert!(inspect(SOURCE, &source(&[("demo-1.0/PKG-INFO", METADATA), ("other/x", "")])).is_err());
    let whole = wheel(&GOOD);
    assert!(inspect(WHEEL, &whole[..whole.len() - 30]).is_err());
    for wrong in ["Name: Demo", "Version: 1.0", ">=3.8"] {
        let metadata = METADATA.replace(wrong, "Nothing: x");
        let files = [GOOD[0], ("demo-1.0.dist-info/METADATA", &*metadata), GOOD[2]];
        assert!(matches!(inspect(WHEEL, &wheel(&files)), Err(Flaw::Metadata(_))), "{wrong}");
    }
}

/// As in nltk 3.6.2, selenium 4.1.0 and source distributions from before PEP 625.
#[test]
fn what_old_tools_made_and_pip_installs_is_accepted() {
    let metadata = METADATA.replace(">=3.8", ">=3.5.*");
    let legacy = GOOD.map(|(name, text)| (name, if text == METADATA { metadata.as_str() } else { text }));
    assert_eq!(inspect(WHEEL, &wheel(&legacy)).unwrap().requires_python.as_deref(), Some(">=3.5.*"));

    let zip = |files: &[(&str, &str)]| {
        let mut zip = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
        for (name, text) in files {
            zip.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
            zip.write_all(text.as_bytes()).unwrap();
        }
        zip.finish().unwrap().into_inner()
    };
    let record = "/demo.py,,\n./demo-1.0.dist-info/WHEEL,,\ndemo-1.0.dist-info\\METADATA,,\ndemo/,,\n";
    let files = [
        ("demo.py", ""),
        ("demo-1.0.dist-info/WHEEL", ""),
        ("demo-1.0.dist-info/METADATA", METADATA),
        ("demo-1.0.dist-info/RECORD", record),
    ];
    assert!(inspect(WHEEL, &zip(&files)).is_ok());
    assert!(inspect("demo-1.0.zip", &zip(&[("demo-1.0/PKG-INFO", METADATA)])).is_ok());
    assert!(matches!(
        inspect("demo-1.0.zip", &zip(&[("demo-1.0/PKG-INFO", METADATA), ("../x", "")])),
        Err(Flaw::Path(_))
    ));
}

#[test]
fn a_source_distribution_may_repeat_a_size_but_not_state_another() {
    let stating = |sizes: &[&str]| {
        let mut tar = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        tar.append_pax_extensions(sizes.iter().map(|size| ("size", size.as_bytes()))).unwrap();
        let mut header = Header::new_ustar();
        header.set_size(METADATA.len() as u64);
        tar.append_data(&mut header, "demo-1.0/PKG-INFO", METADATA.as_bytes()).unwrap();
        inspect(SOURCE, &tar.into_inner().unwrap().finish().unwrap())
    };
    let own = METADATA.len().to_string();
    assert!(stating(&[&own]).is_ok());
    for sizes in [&["0"][..], &["512"], &["many"], &["0", &own], &[&own, "0"]] {
        assert!(matches!(stating(sizes), Err(Flaw::Structure(_))), "{sizes:?}");
    }
}
