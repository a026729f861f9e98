//! The commands that do what older settings in a core's file do. Pure.

mod retention;

use std::fmt;

use toml::{Table, Value};

use crate::names;

#[derive(serde::Serialize)]
pub(super) struct Replacement {
    /// Which setting, or which entry of it.
    pub(super) setting: String,
    pub(super) command: String,
    /// The keys of the entry for which the command has no equal.
    pub(super) without: Vec<String>,
    /// The command stores nothing while the core's file has the entry.
    pub(super) remove_first: bool,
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
    let rules: Vec<_> = entries("registry.collection.rules").collect();
    all.extend(retention::of(&rules).unwrap_or_default());
    all
}

impl Replacement {
    fn new(setting: &str, arguments: &str) -> Self {
        let command = format!("gossamer {arguments}");
        Self { setting: setting.to_owned(), command, without: Vec::new(), remove_first: false }
    }

    fn add(&mut self, flag: &str, value: &str) {
        if !value.is_empty() {
            self.command = format!("{} {flag} {}", self.command, quoted(value));
        }
    }
}

impl fmt::Display for Replacement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { setting, command, without, remove_first } = self;
        let first = if *remove_first { "remove it, restart the core, and " } else { "" };
        write!(f, "{setting} still works. To replace it, {first}run `{command}`")?;
        if without.is_empty() { Ok(()) } else { write!(f, ", which has no flag for {}", without.join(", ")) }
    }
}

fn rule(entry: &Table, number: usize) -> Option<Replacement> {
    // In the file, the rule of the administrators cannot be deleted by mistake.
    if items(entry, "actions").any(|right| right == "administer") {
        return None;
    }
    // The command would split such a name in two.
    if items(entry, "principals").chain(items(entry, "repositories")).any(|name| name.contains(',')) {
        return None;
    }
    let mut rule =
        Replacement::new(&format!("rule {number} of access.rules"), &format!("rule set rule-{number}"));
    rule.add("--principals", &text(entry, "principals"));
    rule.add("--repositories", &patterns(entry));
    rule.add("--rights", &text(entry, "actions"));
    Some(rule)
}

fn cache(entry: &Table) -> Replacement {
    let prefix = text(entry, "prefix");
    let mut cache =
        Replacement::new(&format!("the cache {prefix}"), &format!("repo set {}", quoted(&prefix)));
    cache.remove_first = true;
    cache.add("--upstream", &text(entry, "url"));
    for (key, value) in entry {
        match (key.as_str(), value) {
            ("prefix" | "url", _) => {}
            ("allow", Value::Array(networks)) => {
                networks.iter().for_each(|network| cache.add("--upstream-allow", &plain(network)));
            }
            ("credentials_file", _) => {
                cache.add("--upstream-user", "USER");
                cache.add("--upstream-password-file", "PASSWORD-FILE");
            }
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
    webhook.remove_first = true;
    // Any part of a URL may be its secret.
    webhook.add("--url-file", "URL-FILE");
    for (key, value) in entry {
        match key.as_str() {
            "backfill" if value.as_bool() == Some(true) => webhook.command += " --backfill",
            "name" | "url" | "backfill" | "derived" => {}
            "repositories" => webhook.add("--repositories", &patterns(entry)),
            "ca_file" => webhook.add("--authority", &plain(value)),
            "secret_file" | "media_types" | "mode" | "allow" => {
                webhook.add(&format!("--{}", key.replace('_', "-")), &plain(value));
            }
            _ => webhook.without.push(key.clone()),
        }
    }
    // The command has another default.
    webhook.add("--derived", &entry.get("derived").map_or("true".to_owned(), plain));
    // Otherwise the event log would keep growing for the file's webhook.
    webhook.add("&& gossamer events forget", &format!("sink:{name}"));
    webhook
}

/// In the file, `npm/shop` is an image. A command would take it for a repository of npm.
fn patterns(entry: &Table) -> String {
    let literal = items(entry, "repositories").map(names::literal_anywhere);
    literal.collect::<Vec<_>>().join(",")
}

fn items<'a>(entry: &'a Table, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    entry.get(key).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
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

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn commands(file: &str) -> Vec<String> {
        of(&file.parse().unwrap()).into_iter().map(|replacement| replacement.command).collect()
    }

    #[test]
    fn a_pattern_for_images_stays_one_whichever_formats_there_are() {
        let file = "access.rules = [{ principals = ['anonymous'], repositories = ['helm/**', 'artifacts/go/**'], actions = ['pull'] }]";
        let arguments = "--principals anonymous --repositories '/helm/**,artifacts/go/**' --rights pull";
        assert_eq!(commands(file), [format!("gossamer rule set rule-1 {arguments}")]);
    }

    #[test]
    fn a_rule_whose_names_a_command_would_split_gets_none() {
        let file = "access.rules = [{ principals = ['oidc/x/CN=a,OU=b'], repositories = ['**'], actions = ['pull'] }]";
        assert_eq!(commands(file), [""; 0]);
    }
}
