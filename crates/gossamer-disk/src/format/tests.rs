//! A missing version is 1, and a newer or unreadable one is refused.

use super::*;

const FIRST: Format = Format::new("the shelf", 1);
const SECOND: Format = Format::new("the shelf", 2);

#[test]
fn a_directory_that_a_newer_program_has_opened_is_refused_and_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    assert_eq!(SECOND.check_directory(path).unwrap(), 1);
    FIRST.open_directory(path).unwrap();
    assert_eq!(fs::read_to_string(path.join(FILE)).unwrap(), "1\n");
    SECOND.open_directory(path).unwrap();
    let refusal = FIRST.open_directory(path).unwrap_err().to_string();
    assert!(refusal.starts_with("the shelf has format version 2, but"), "{refusal}");
    assert_eq!(SECOND.check_directory(path).unwrap(), 2);
}

#[test]
fn a_damaged_version_is_not_guessed() {
    let directory = tempfile::tempdir().unwrap();
    for text in ["", "two", "-1", "1.5", "99999999999"] {
        fs::write(directory.path().join(FILE), text).unwrap();
        assert!(FIRST.open_directory(directory.path()).is_err(), "{text:?}");
    }
}

#[test]
fn the_version_of_a_document_is_read_before_the_rest() {
    #[derive(Debug, Default, Deserialize)]
    #[serde(default)]
    struct Shelf {
        books: u8,
    }
    let read = |text: &str| FIRST.from_json::<Shelf>(text.as_bytes());
    assert_eq!(read(r#"{"books": 3}"#).unwrap().books, 3);
    assert_eq!(read(r#" {"books": 3, "format": 1}"#).unwrap().books, 3);
    assert!(read(r#"{"books": [], "format": 2}"#).unwrap_err().to_string().contains("format version 2"));
    for text in ["", "[]", "[1]", "null", r#"{"format": "2"}"#] {
        assert!(read(text).is_err(), "{text}");
    }
}
