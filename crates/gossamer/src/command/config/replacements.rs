//! The commands that do what older settings in a core's file do. Pure.

use std::fmt;

use toml::{Table, Value};

/// Such a part of a URL is probably its secret.
const SECRET_CHARACTERS_MIN: usize = 16;

#[derive(serde::Serialize)]
pub(super) struct Replacement {
    /// Which setting, or which entry of it.
    pub(super) setting: String,
    pub(super) command: String,
    /// The keys of the entry for which the command has no equal.
    pub(super) without: Vec<String>,
}

/// What `gossamer init` writes has none.
pub(super) fn of(core: &Table) -> Vec<Replacement> {
    let core = Value::Table(core.clone());
    let find = |path: &str| path.split('.').try_fold(&core, |table, key| table.get(key));
    let entries =
        |path| find(path).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_table);
    let mut all = Vec::new();
    if find("access.accounts").is_some() && find("access.first_user").is_none() {
        all.push(Replacement::new("access.accounts", "user import"));
    }
    if find("access.anonymous_pull") == Some(&Value::Boolean(true)) {
        let command = "rule set public --principals anonymous --repositories '**' --rights pull";
        all.push(Replacement::new("access.anonymous_pull", command));
    }
    all.extend(entries("access.rules").zip(1..).filter_map(|(entry, number)| rule(entry, number)));
    all.extend(entries("caches").map(cache));
    all.extend(entries("webhooks").map(webhook));
    all.extend(entries("registry.collection.rules").zip(1..).map(|(entry, number)| retention(entry, number)));
    all
}

impl Replacement {
    fn new(setting: &str, arguments: &str) -> Self {
        Self { setting: setting.to_owned(), command: format!("gossamer {arguments}"), without: Vec::new() }
    }

    fn add(&mut self, flag: &str, value: &str) {
        if !value.is_empty() {
            self.command = format!("{} {flag} {}", self.command, quoted(value));
        }
    }
}

impl fmt::Display for Replacement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { setting, command, without } = self;
        write!(f, "{setting} still works. In its place, you can run `{command}`")?;
        if without.is_empty() { Ok(()) } else { write!(f, ", which has no flag for {}", without.join(", ")) }
    }
}

/// None for a rule of administrators. In the file, it cannot be deleted by mistake.
fn rule(entry: &Table, number: usize) -> Option<Replacement> {
    if text(entry, "actions").split(',').any(|right| right == "administer") {
        return None;
    }
    let mut rule =
        Replacement::new(&format!("rule {number} of access.rules"), &format!("rule set rule-{number}"));
    rule.add("--principals", &text(entry, "principals"));
    rule.add("--repositories", &text(entry, "repositories"));
    rule.add("--rights", &text(entry, "actions"));
    Some(rule)
}

fn cache(entry: &Table) -> Replacement {
    let prefix = text(entry, "prefix");
    let mut cache =
        Replacement::new(&format!("the cache {prefix}"), &format!("repo set {}", quoted(&prefix)));
    cache.add("--upstream", &text(entry, "url"));
    for (key, value) in entry {
        match (key.as_str(), value) {
            ("prefix" | "url", _) => {}
            ("allow", Value::Array(networks)) => {
                networks.iter().for_each(|network| cache.add("--upstream-allow", &plain(network)));
            }
            ("credentials_file", _) => cache.command += " --upstream-user NAME --upstream-password-file FILE",
            (_, Value::Array(_)) => cache.add("--option", &format!("{key}={}", serde_json::json!(value))),
            _ => cache.add("--option", &format!("{key}={}", plain(value))),
        }
    }
    cache
}

fn webhook(entry: &Table) -> Replacement {
    let name = text(entry, "name");
    let mut webhook =
        Replacement::new(&format!("the webhook {name}"), &format!("webhook set {}", quoted(&name)));
    let url = text(entry, "url");
    let has_secret =
        url.contains('?') || url.split('/').skip(3).any(|part| part.len() >= SECRET_CHARACTERS_MIN);
    if has_secret {
        webhook.add("--url-file", "FILE");
    } else {
        webhook.add("--url", &url);
    }
    for (key, value) in entry {
        match key.as_str() {
            "name" | "url" | "backfill" | "derived" => {}
            "ca_file" => webhook.add("--authority", &plain(value)),
            "secret_file" | "repositories" | "media_types" | "mode" | "allow" => {
                webhook.add(&format!("--{}", key.replace('_', "-")), &plain(value));
            }
            _ => webhook.without.push(key.clone()),
        }
    }
    // The command has another default.
    webhook.add("--derived", &entry.get("derived").map_or("true".to_owned(), plain));
    webhook
}

/// The rule has regular expressions, which cannot be turned into patterns. So the command deletes nothing yet.
fn retention(entry: &Table, number: usize) -> Replacement {
    let arguments = format!("repo keep PATTERN {}", text(entry, "keep_newest"));
    let mut keep =
        Replacement::new(&format!("rule {number} of registry.collection.rules"), arguments.trim_end());
    for (key, flag) in [("keep_days", "--older-than"), ("untagged_days", "--untagged-for")] {
        keep.add(flag, &entry.get(key).map(|days| format!("{days}d")).unwrap_or_default());
    }
    if !text(entry, "keep").is_empty() {
        keep.add("--protect", "PATTERN");
    }
    keep.command += " --dry-run";
    keep
}

fn text(entry: &Table, key: &str) -> String {
    entry.get(key).map(plain).unwrap_or_default()
}

/// As it is typed after a flag.
fn plain(value: &Value) -> String {
    if let Some(values) = value.as_array() {
        return values.iter().map(plain).collect::<Vec<_>>().join(",");
    }
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// One word of a shell.
fn quoted(text: &str) -> String {
    let is_safe = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_./:,=@".contains(letter));
    if is_safe { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
