//! Says what a rule will not do, although its author may expect it.

use gossamer_oci::RepositoryName;

use super::pattern::Pattern;
use super::plan::{CollectionPolicy, Rule};
use super::records::PLUGINS;

impl CollectionPolicy {
    /// What each rule leaves alone. Unlike [`warnings`](Self::warnings), these need not be mistakes.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (place, rule) in self.rules.iter().enumerate() {
            let earlier = self.rules.get(..place).unwrap_or_default();
            let pattern = Pattern::of(&rule.repositories).text();
            let number = place + 1;
            if let Some(note) = note(rule, earlier) {
                notes.push(format!("rule {number} of registry.collection.rules (`{pattern}`) {note}"));
            }
        }
        notes
    }
}

fn note(rule: &Rule, earlier: &[Rule]) -> Option<String> {
    let pattern = Pattern::of(&rule.repositories);
    let hides =
        |other: &Rule| [".*", ".+", pattern.text()].contains(&Pattern::of(&other.repositories).text());
    if let Some(place) = earlier.iter().position(hides) {
        return Some(format!(
            "never applies, because rule {} matches first; put it before that rule",
            place + 1
        ));
    }
    // `warnings` says what becomes of such a rule.
    if rule.patterns().any(|pattern| pattern.is_glob) {
        return None;
    }
    let note = if is_plugins_repository(pattern.text()) {
        Some("removes nothing, because a plugin stores its repository below that name; add `/.*`")
    } else if !rule.limits_tags() {
        (!rule.keep.is_empty()).then_some("removes no tags, because it has neither keep_newest nor keep_days")
    } else if !pattern.may_begin_with(PLUGINS) {
        None
    } else if rule.names_plugins() {
        Some(
            "removes no settings, indexes or files of pypi and package formats, and counts any other file as a tag; \
             `gossamer repo keep` removes whole versions",
        )
    } else {
        Some(
            "removes no tags below artifacts/, where plugins keep packages and files, because its pattern lacks \
             the word `artifacts`",
        )
    };
    note.map(str::to_owned)
}

/// Whether the pattern is just a name such as `artifacts/static/docs`, of a plugin that stores parts below it.
fn is_plugins_repository(pattern: &str) -> bool {
    let mut components = pattern.strip_prefix(PLUGINS).unwrap_or_default().split('/');
    let is_bundled = matches!(components.next(), Some("static" | "yum" | "ostree" | "mirror"));
    is_bundled && components.count() <= 1 && pattern.parse::<RepositoryName>().is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_note_says_what_a_rule_leaves_alone() {
        let newest = |pattern| json!({ "repositories": pattern, "keep_newest": 1 });
        for (rules, expected) in [
            (json!([newest("ci/.*"), newest("[^/]+"), newest("art/.*")]), None),
            (json!([{ "repositories": ".*", "untagged_days": 1 }]), None),
            (json!([newest("artifacts/**")]), None),
            (json!([newest("artifacts/static/team")]), Some("add `/.*`")),
            (json!([newest(".*")]), Some("(`.*`) removes no tags below artifacts/")),
            (json!([newest(".+/nightly/.+")]), Some("removes no tags below artifacts/")),
            (json!([newest("artifacts/static/.*")]), Some("removes no settings, indexes or files")),
            (
                json!([{ "repositories": "ci/.*", "keep": ["v.*"] }]),
                Some("neither keep_newest nor keep_days"),
            ),
            (json!([{ "repositories": ".*" }, newest("artifacts/.*")]), Some("because rule 1 matches first")),
        ] {
            let policy: CollectionPolicy = serde_json::from_value(json!({ "rules": rules })).unwrap();
            let notes = policy.notes();
            assert_eq!(notes.len(), usize::from(expected.is_some()), "{rules}: {notes:?}");
            assert!(notes.concat().contains(expected.unwrap_or_default()), "{notes:?}");
        }
    }
}
