//! Generates `findings.md` from the comments at the places where `gossamer doctor` gets its findings.

use super::page::{Row, Rows, assert_current};
use super::source::{Note, SOURCES, notes};

/// The code whose findings `doctor` takes as they are. All other findings are reported by members.
const OF_DOCTOR: [&str; 2] = ["core/server-http/src/http/admin/doctor", "gossamer-cluster/"];

/// Strings in the same files that only look like the name of a finding.
const OTHER_STRINGS: [&str; 4] = ["build-steps", "events-damaged", "events-missed", "kebab-case"];

#[test]
fn the_page_of_findings_is_current() {
    let rows = findings().iter().map(row).collect();
    let rows = Rows { kind: "findings", columns: &["name", "kind", "meaning"], rows };
    assert_current("findings.md", |page| rows.fill(page));
}

#[test]
fn exactly_the_findings_that_the_code_makes_are_described() {
    let findings = findings();
    for Note { source, name, .. } in &findings {
        assert!(source.has_string(name), "{} describes {name}, and does not make it", source.path);
    }
    let signs = ["Finding::new", "finding(", "finding_of(", "enum Cause"];
    for source in SOURCES.iter().filter(|source| signs.iter().any(|sign| source.text.contains(sign))) {
        for name in source.strings(is_name) {
            let is_described = findings.iter().any(|finding| finding.name == name);
            assert!(
                is_described,
                "{} needs a comment that begins with Fault or Warning `{name}`:",
                source.path
            );
        }
    }
}

#[test]
fn what_a_member_reports_is_described_as_a_fault_exactly_if_doctor_counts_it_as_one() {
    let after_signature = SOURCES.iter().find_map(|source| source.text.split_once("fn is_fault(reported"));
    let (is_fault, _) = after_signature.unwrap().1.split_once("\n}\n").unwrap();
    for Note { source, label, name, .. } in findings() {
        if !OF_DOCTOR.iter().any(|place| source.path.starts_with(place)) {
            assert_eq!(is_fault.contains(&format!("\"{name}\"")), label == "Fault", "{name}");
        }
    }
}

fn findings() -> Vec<Note> {
    notes(&["Fault", "Warning"])
}

fn row(Note { source, label, name, text }: &Note) -> Row {
    Row { subject: source.path.clone(), cells: vec![format!("`{name}`"), label.to_lowercase(), text.clone()] }
}

/// Whether this looks like the name of a finding: lower-case words with hyphens between them.
fn is_name(text: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.chars().all(|letter| letter.is_ascii_lowercase());
    text.contains('-') && text.split('-').all(is_word) && !OTHER_STRINGS.contains(&text)
}
