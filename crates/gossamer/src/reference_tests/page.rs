//! Puts generated tables into a page, and compares the result with the page's file.
//!
//! A table follows a comment such as `<!-- metrics: cache_ sync_ -->`, which names a kind of rows and
//! prefixes. Each row goes to the comment with the longest prefix of its subject. A comment without prefixes takes the rest.

use std::fs;

use super::source::root;

/// All rows of one kind.
pub(super) struct Rows {
    pub(super) kind: &'static str,
    pub(super) columns: &'static [&'static str],
    pub(super) rows: Vec<Row>,
}

pub(super) struct Row {
    /// Decides which table of the page gets the row.
    pub(super) subject: String,
    pub(super) cells: Vec<String>,
}

/// Fails if `generate` changes the text of the page. With `GOSSAMER_RECORD`, rewrites the page instead.
pub(super) fn assert_current(name: &str, generate: impl FnOnce(&str) -> String) {
    let path = root().join("docs/reference").join(name);
    let written = fs::read_to_string(&path).unwrap();
    let says_so = written.lines().take(3).any(|line| line.starts_with("<!-- Generated"));
    assert!(says_so, "{name} does not say in its first lines that it is generated");

    let generated = generate(&written);
    if generated == written {
        return;
    }
    let difference = written.lines().zip(generated.lines()).find(|(old, new)| old != new);
    assert!(
        std::env::var_os("GOSSAMER_RECORD").is_some(),
        "docs/reference/{name} differs from the code; run this test with GOSSAMER_RECORD=1: {difference:#?}"
    );
    fs::write(path, generated).unwrap();
}

pub(super) fn table(columns: &[&str], rows: &[Vec<String>]) -> String {
    let mut text = format!("| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()));
    for row in rows {
        let cells: Vec<_> = row.iter().map(|cell| cell.replace('|', "\\|")).collect();
        text += &format!("\n| {} |", cells.join(" | "));
    }
    text
}

/// The texts as code, separated by commas.
pub(super) fn code_list(texts: impl IntoIterator<Item = impl ToString>) -> String {
    let spans: Vec<_> = texts.into_iter().map(|text| format!("`{}`", text.to_string())).collect();
    spans.join(", ")
}

impl Rows {
    /// The page with a new table after each comment of this kind.
    pub(super) fn fill(&self, page: &str) -> String {
        let prefixes: Vec<_> = page.lines().filter_map(|line| self.prefixes(line)).flatten().collect();
        let mut placed = Vec::new();
        for row in &self.rows {
            let matching = prefixes.iter().filter(|prefix| row.subject.starts_with(**prefix));
            let longest = matching.max_by_key(|prefix| prefix.len());
            let prefix = longest.unwrap_or_else(|| panic!("no table of the page takes {}", row.subject));
            placed.push((*prefix, row));
        }

        let mut paragraphs = Vec::new();
        for paragraph in page.trim_end().split("\n\n") {
            let comment = paragraph.lines().next().unwrap_or_default();
            paragraphs.push(match self.prefixes(comment) {
                Some(prefixes) => format!("{comment}\n{}", self.table_for(&prefixes, &placed)),
                None => paragraph.to_owned(),
            });
        }
        paragraphs.join("\n\n") + "\n"
    }

    /// What a comment of this kind names. `None` for any other line.
    fn prefixes<'a>(&self, line: &'a str) -> Option<Vec<&'a str>> {
        let named = line.strip_prefix(&format!("<!-- {}:", self.kind))?.strip_suffix("-->")?;
        Some(named.trim().split(' ').collect())
    }

    fn table_for(&self, prefixes: &[&str], placed: &[(&str, &Row)]) -> String {
        let mut rows = Vec::new();
        for prefix in prefixes {
            let taken: Vec<_> = placed.iter().filter(|(place, _)| place == prefix).collect();
            assert!(!taken.is_empty(), "the page asks for {} of {prefix:?}, and there are none", self.kind);
            rows.extend(taken.iter().map(|(_, row)| row.cells.clone()));
        }
        table(self.columns, &rows)
    }
}

fn letters(subjects: &[&str]) -> Rows {
    let row = |subject: &&str| Row { subject: subject.to_string(), cells: vec![format!("{subject}|")] };
    Rows { kind: "letters", columns: &["name"], rows: subjects.iter().map(row).collect() }
}

#[test]
fn a_row_goes_to_the_table_with_its_longest_prefix_and_the_text_stays() {
    let page = "Text.\n\n<!-- letters: -->\n| outdated |\n\nMore.\n\n<!-- letters: ab -->\n";
    let filled = letters(&["abc", "ax"]).fill(page);
    let expected = "Text.\n\n<!-- letters: -->\n| name |\n|---|\n| ax\\| |\n\n\
                    More.\n\n<!-- letters: ab -->\n| name |\n|---|\n| abc\\| |\n";
    assert_eq!(filled, expected);
}

#[test]
#[should_panic(expected = "no table of the page takes x")]
fn a_row_is_never_left_out() {
    letters(&["abc", "x"]).fill("<!-- letters: ab -->\n");
}
