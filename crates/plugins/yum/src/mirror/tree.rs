//! The files of an upstream besides packages and metadata: those of an installation tree, licences and keys. Pure.

use std::collections::BTreeMap;

use gossamer_sdk::Checksum;
use gossamer_sdk::layout::FileName;
use serde_json::Value;

/// The files that name others.
pub(super) const TREEINFO: [&str; 2] = [".treeinfo", "treeinfo"];
pub(super) const EXTRA_FILES: &str = "extra_files.json";

/// What an installer looks for in a tree, although nothing names it.
const UNLISTED: [&str; 4] = [".discinfo", "media.repo", "images/product.img", "images/updates.img"];

/// Real trees have about twenty.
const FILES_MAX: usize = 256;

/// Paths that the upstream may have, with their checksums where it states them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Tree(pub(super) BTreeMap<String, Option<Checksum>>);

impl Tree {
    /// What leads out of the repository belongs to another one.
    pub(super) fn add(&mut self, path: &str, checksum: Option<Checksum>) {
        let path = path.trim_start_matches("./");
        if path.parse::<FileName>().is_ok() && self.0.len() < FILES_MAX {
            let known = self.0.entry(path.to_owned()).or_default();
            *known = checksum.or(known.take());
        }
    }

    pub(super) fn add_treeinfo(&mut self, name: &str, text: &str) {
        let mut section = "";
        for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
            if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
                section = name;
            } else if let Some((key, value)) =
                line.split_once('=').map(|(key, value)| (key.trim(), value.trim()))
            {
                match section {
                    "checksums" => self.add(
                        key,
                        value.split_once(':').and_then(|(kind, hex)| Checksum::new(kind, hex).ok()),
                    ),
                    _ if section == "stage2" || section.starts_with("images-") => self.add(value, None),
                    _ => {}
                }
            }
        }
        // Some servers answer every path with a page.
        if !section.is_empty() {
            UNLISTED.into_iter().chain([name]).for_each(|path| self.add(path, None));
        }
    }

    pub(super) fn add_extra_files(&mut self, text: &str) {
        let document: Value = serde_json::from_str(text).unwrap_or_default();
        let Some(entries) = document.get("data").and_then(Value::as_array) else { return };
        self.add(EXTRA_FILES, None);
        for entry in entries {
            let checksum = entry
                .pointer("/checksums/sha256")
                .and_then(|hex| Checksum::new("sha256", hex.as_str()?).ok());
            self.add(entry.get("file").and_then(Value::as_str).unwrap_or_default(), checksum);
        }
    }

    /// Adds the keys that the server's page of the directory links to.
    pub(super) fn add_keys(&mut self, page: &str) {
        let links = page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
        links.for_each(|link| self.add_key(link.trim_start_matches("./")));
    }

    /// Adds a name if it looks like that of a key.
    pub(super) fn add_key(&mut self, name: &str) {
        let lower = name.to_ascii_lowercase();
        let is_key =
            lower.contains("gpg") || [".asc", ".key", ".pub"].iter().any(|ending| lower.ends_with(ending));
        if is_key && !name.contains(['/', '?', '%']) {
            self.add(name, None);
        }
    }
}
