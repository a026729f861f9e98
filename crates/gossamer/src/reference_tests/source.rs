//! Reads comments, strings and the fields of structs from the product's source, in the layout that rustfmt gives it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

/// The source files of all crates without their tests, in the order of their paths.
pub(super) static SOURCES: LazyLock<Vec<Source>> = LazyLock::new(read_sources);

pub(super) struct Source {
    /// Below `crates/`.
    pub(super) path: String,
    pub(super) text: String,
}

/// A comment of the form ``Label `name`: text``. It ends with its paragraph, or where the next such comment begins.
pub(super) struct Note {
    pub(super) source: &'static Source,
    pub(super) label: String,
    pub(super) name: String,
    pub(super) text: String,
}

/// A field of a struct that serde reads.
pub(super) struct Field {
    pub(super) name: String,
    /// The name in a file.
    pub(super) key: String,
    pub(super) rust_type: String,
    pub(super) is_required: bool,
    /// The first paragraph of the doc comment.
    pub(super) doc: String,
}

pub(super) fn root() -> PathBuf {
    PathBuf::from("../..")
}

/// The notes with one of these labels.
pub(super) fn notes(labels: &[&str]) -> Vec<Note> {
    let opening = Regex::new(&format!("^({}) `([^`]+)`: (.*)", labels.join("|"))).unwrap();
    let mut notes: Vec<Note> = Vec::new();
    let mentions_label =
        |source: &&Source| labels.iter().any(|label| source.text.contains(&format!("{label} `")));
    for source in SOURCES.iter().filter(mentions_label) {
        let mut is_in_note = false;
        for line in source.text.lines() {
            let comment = comment(line);
            if let Some(found) = opening.captures(comment) {
                let [label, name, text] = found.extract::<3>().1.map(str::to_owned);
                notes.push(Note { source, label, name, text });
                is_in_note = true;
            } else if comment.is_empty() {
                is_in_note = false;
            } else if is_in_note {
                notes.last_mut().unwrap().text += &format!(" {comment}");
            }
        }
    }
    notes
}

/// The fields of the struct `name` in the file at `path`, without those that serde skips.
pub(super) fn fields(path: &str, name: &str) -> Vec<Field> {
    let source = SOURCES.iter().find(|source| source.path == path);
    let source = source.unwrap_or_else(|| panic!("there is no crates/{path}"));
    let split = source.text.split_once(&format!("struct {name} {{\n"));
    let (before, after) = split.unwrap_or_else(|| panic!("crates/{path} has no struct {name}"));
    let head: Vec<_> = before.lines().rev().take_while(|line| !line.is_empty()).collect();
    let has_defaults = serde_attributes(&head).contains("default");

    let mut fields = Vec::new();
    let mut above = Vec::new();
    for line in after.lines().take_while(|line| *line != "}").map(str::trim) {
        if line.is_empty() || line.starts_with(['/', '#']) {
            above.push(line);
        } else {
            fields.extend(field(line, &above, has_defaults));
            above.clear();
        }
    }
    fields
}

impl Source {
    pub(super) fn has_string(&self, string: &str) -> bool {
        self.text.contains(&format!("\"{string}\""))
    }

    /// The string literals that `is_wanted` accepts. It must refuse punctuation, since it also sees the code between them.
    pub(super) fn strings(&self, is_wanted: fn(&str) -> bool) -> Vec<&str> {
        self.text.split('"').filter(|text| is_wanted(text)).collect()
    }
}

fn field(declaration: &str, above: &[&str], struct_has_defaults: bool) -> Option<Field> {
    let attributes = serde_attributes(above);
    if attributes.contains("(skip)") {
        return None;
    }
    let (visibility_and_name, rust_type) = declaration.split_once(": ").unwrap();
    let name = visibility_and_name.rsplit(' ').next().unwrap();
    let renamed = attributes.split_once("rename = \"").and_then(|(_, rest)| rest.split('"').next());
    let has_default = struct_has_defaults || attributes.contains("default");
    let doc_lines = above.iter().filter_map(|line| line.strip_prefix("///")).map(str::trim);
    let first_paragraph: Vec<_> = doc_lines.take_while(|line| !line.is_empty()).collect();
    Some(Field {
        name: name.to_owned(),
        key: renamed.unwrap_or(name).to_owned(),
        rust_type: rust_type.trim_end_matches(',').to_owned(),
        is_required: !has_default && !rust_type.starts_with("Option<"),
        doc: first_paragraph.join(" "),
    })
}

fn serde_attributes(lines: &[&str]) -> String {
    lines.iter().copied().filter(|line| line.starts_with("#[serde(")).collect()
}

/// The text of a line that is a comment. Empty for any other line.
fn comment(line: &str) -> &str {
    let text = line.trim().strip_prefix("//").unwrap_or_default();
    text.trim_start_matches('/').trim()
}

fn read_sources() -> Vec<Source> {
    let crates = root().join("crates");
    let mut sources = Vec::new();
    for file in files_below(&crates) {
        let path = file.strip_prefix(&crates).unwrap().to_str().unwrap().to_owned();
        if path.ends_with(".rs") && path.contains("/src/") && !path.contains("tests") {
            let whole = fs::read_to_string(&file).unwrap();
            let text = whole.split("#[cfg(test)]\nmod tests {").next().unwrap().to_owned();
            sources.push(Source { path, text });
        }
    }
    sources.sort_by(|one, other| one.path.cmp(&other.path));
    sources
}

fn files_below(place: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(place) else { return vec![place.to_owned()] };
    entries.flat_map(|entry| files_below(&entry.unwrap().path())).collect()
}
