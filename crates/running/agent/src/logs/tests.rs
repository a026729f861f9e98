//! Checks that a log stays small and that its offsets stay valid.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::{From, Line, Lines, Reader, bound};

const BYTES_MAX: u64 = 64 * 1024;

fn append(path: &Path, lines: std::ops::Range<u32>) {
    let mut file = OpenOptions::new().append(true).create(true).open(path).unwrap();
    for number in lines {
        writeln!(file, "line {number:08}").unwrap();
    }
}

fn rest(reader: &mut Reader) -> String {
    let mut text = Vec::new();
    loop {
        let piece = reader.next().unwrap();
        if piece.is_empty() {
            return String::from_utf8(text).unwrap();
        }
        text.extend(piece);
    }
}

#[test]
fn a_log_keeps_its_end_and_gives_back_the_rest() {
    let home = tempfile::tempdir().unwrap();
    let log = home.path().join("log");
    for round in 0..20 {
        append(&log, round * 5_000..(round + 1) * 5_000);
        bound(&log, BYTES_MAX).unwrap();
    }
    let about = std::fs::metadata(&log).unwrap();
    assert!(about.blocks() * 512 <= BYTES_MAX * 2, "{} blocks", about.blocks());
    let text = rest(&mut Reader::open(&log, From::Offset(0)).unwrap());
    assert!(text.starts_with("line ") && text.ends_with("line 00099999\n"));
    assert!(text.len() as u64 >= BYTES_MAX / 2);
}

#[test]
fn a_reader_goes_on_where_it_was_also_when_its_place_is_gone() {
    let home = tempfile::tempdir().unwrap();
    let log = home.path().join("log");
    append(&log, 0..10);
    let mut reader = Reader::open(&log, From::Offset(0)).unwrap();
    assert_eq!(rest(&mut reader).lines().count(), 10);
    let offset = reader.offset();
    append(&log, 10..12);
    assert_eq!(rest(&mut reader), "line 00000010\nline 00000011\n");
    assert_eq!(
        rest(&mut Reader::open(&log, From::Offset(offset)).unwrap()),
        "line 00000010\nline 00000011\n"
    );
    append(&log, 12..50_000);
    bound(&log, BYTES_MAX).unwrap();
    let text = rest(&mut reader);
    assert!(!text.contains('\0') && text.ends_with("line 00049999\n"));
}

#[test]
fn the_end_begins_with_a_whole_line() {
    let home = tempfile::tempdir().unwrap();
    let log = home.path().join("log");
    append(&log, 0..100);
    assert_eq!(rest(&mut Reader::open(&log, From::End(20)).unwrap()), "line 00000099\n");
    assert_eq!(rest(&mut Reader::open(&log, From::End(1_000_000)).unwrap()).lines().count(), 100);
}

#[test]
fn every_line_is_told_with_where_it_begins() {
    let told = |lines: Vec<Line>| lines.into_iter().map(|line| (line.offset, line.line)).collect::<Vec<_>>();
    let mut lines = Lines::default();
    assert_eq!(told(lines.push(10, b"one\ntw")), [(10, "one".to_owned())]);
    assert_eq!(told(lines.push(16, b"o\n\nthr")), [(14, "two".to_owned()), (18, String::new())]);
    // The text in between was discarded.
    assert_eq!(told(lines.push(100, b"four\n")), [(19, "thr".to_owned()), (100, "four".to_owned())]);
    lines.push(105, b"five");
    assert_eq!(told(lines.rest().into_iter().collect()), [(105, "five".to_owned())]);
    assert_eq!(lines.rest(), None);
}
