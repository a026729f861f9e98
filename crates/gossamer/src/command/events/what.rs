//! What an event is about, in the words of users. The console's `event.js` has the same rules.

use gossamer_server::api::Event;

/// The lengths of an MD5 and of a SHA-256 in hex. Formats tag a file with such a hash of its name.
const HASH_DIGITS: [usize; 2] = [32, 64];

/// Such as `npm/shop left 1.2.0 by user/dev`. Empty if the event cannot be read.
pub(super) fn describe(event: &Event) -> String {
    let Some(repository) = &event.repository_name else { return String::new() };
    let mut words = vec![match &event.tag {
        Some(tag) if !has_hashed_tag(event) => format!("{repository}:{tag}"),
        Some(_) | None => repository.clone(),
    }];
    match &event.package {
        Some(package) => {
            if event.kind.as_deref() == Some("attached") {
                words.extend(event.file.clone());
                words.push("for".to_owned());
            }
            words.push(package.clone());
            words.extend(event.version.clone());
        }
        None => words.extend(event.file.clone()),
    }
    let plugin = event.origin.as_ref().and_then(|origin| origin.plugin.as_ref());
    let author = event.user.clone().or_else(|| plugin.map(|plugin| format!("plugin/{plugin}")));
    words.extend(author.map(|author| format!("by {author}")));
    let kind = event.kind.as_ref().filter(|kind| kind.as_str() != "published");
    words.extend(kind.map(|kind| format!("({kind})")));
    words.join(" ")
}

fn has_hashed_tag(event: &Event) -> bool {
    let is_hash =
        |tag: &str| HASH_DIGITS.contains(&tag.len()) && tag.bytes().all(|byte| byte.is_ascii_hexdigit());
    event.file.is_some() && event.tag.as_deref().is_some_and(is_hash)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn event(fields: &Value) -> Event {
        serde_json::from_value(fields.clone()).unwrap()
    }

    #[test]
    fn an_event_is_described_in_the_words_of_users() {
        let hash = "ab".repeat(32);
        let version = json!({ "repository_name": "npm/shop", "tag": hash, "kind": "published", "package": "left",
            "version": "1.2.0", "file": "left-1.2.0.tgz", "user": "user/dev", "origin": { "plugin": "npm" } });
        let index = json!({ "repository_name": "yum/epel", "tag": hash, "kind": "derived", "file": "repomd.xml",
            "origin": { "plugin": "yum" } });
        let image =
            json!({ "repository_name": "team/app", "tag": "v1", "kind": "published", "user": "robot/ci" });
        let report = json!({ "repository_name": "npm/shop", "kind": "attached", "package": "left", "version": "1.2.0",
            "file": "sbom.json" });

        assert_eq!(describe(&event(&report)), "npm/shop sbom.json for left 1.2.0 (attached)");
        assert_eq!(describe(&event(&version)), "npm/shop left 1.2.0 by user/dev");
        assert_eq!(describe(&event(&index)), "yum/epel repomd.xml by plugin/yum (derived)");
        assert_eq!(describe(&event(&image)), "team/app:v1 by robot/ci");
    }

    #[test]
    fn an_event_of_an_older_core_is_not_described() {
        let hash = "ab".repeat(32);
        let older = event(&json!({ "repository": "artifacts/npm/shop/files", "tag": hash }));
        assert_eq!(describe(&older), "");
    }
}
