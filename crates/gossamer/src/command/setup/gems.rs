//! The settings of `gem` and Bundler. Their files are YAML, which newer clients read only in its plainest form.

use std::ops::Range;
use std::path::PathBuf;

use super::{Client, config, home, named_by, place};

/// `gem`'s settings, its keys for publishing, and Bundler's settings.
pub(super) fn files() -> anyhow::Result<[PathBuf; 3]> {
    // The older place counts if it has the file. Creating it there would hide the newer one.
    let either = |older: PathBuf, newer: PathBuf| if older.exists() { older } else { newer };
    Ok([
        either(home(".gemrc")?, config("gem/gemrc")?),
        either(home(".gem/credentials")?, place("XDG_DATA_HOME", ".local/share")?.join("gem/credentials")),
        named_by("BUNDLE_USER_CONFIG").unwrap_or(place("BUNDLE_USER_HOME", ".bundle")?.join("config")),
    ])
}

impl Client<'_> {
    pub(super) async fn gems(&mut self) -> anyhow::Result<()> {
        let [gemrc, keys, bundler] = files()?;
        let url = self.url.to_string();
        let mut source = format!("{url}/");
        if let Some(secret) = self.secret() {
            let key = source.replace('.', "__").replace('-', "___").to_uppercase();
            set(self.files.secret(&bundler)?, &format!("BUNDLE_{key}"), &format!(" \"token:{secret}\""));
            set(self.files.secret(&keys)?, &url, &format!(" {secret}"));
            source = source.replacen("://", &format!("://token:{secret}@"), 1);
        }

        let own = format!("{}{}/", self.url.authority(), self.url.path());
        let login = if self.token.is_some() { "token:$TOKEN@" } else { "" };
        let by_hand = format!("gem install --source {}://{login}{own}", self.url.scheme());
        let present = get(self.files.public(&gemrc)?, ":sources");
        let others = present.filter(|sources| sources.lines().any(|line| !line.ends_with(&own)));
        if self.may_be_default(("gem's :sources", others), &url, &by_hand).await? {
            set(self.files.open(&gemrc, self.token.is_some())?, ":sources", &format!("\n- {source}"));
        }

        // Bundler takes it from there too.
        if let Some(bundle) = self.bundle()? {
            let text = self.files.public(&gemrc)?;
            match get(text, ":ssl_ca_cert") {
                Some(present) => {
                    self.note_other_authorities(Some(present.as_str()).filter(|file| *file != bundle))
                }
                None => set(text, ":ssl_ca_cert", &format!(" \"{bundle}\"")),
            }
        }
        self.notes
            .push(format!("A Gemfile needs `source \"{url}/\"`. Publish with `gem push FILE --host {url}`."));
        Ok(())
    }
}

fn get(text: &str, key: &str) -> Option<String> {
    let lines: Vec<_> = text.lines().collect();
    let entry = lines.get(find(&lines, key)?)?.join("\n");
    Some(entry.get(key.len() + 1..)?.trim().trim_matches('"').to_owned())
}

/// `value` is all that follows the colon.
fn set(text: &mut String, key: &str, value: &str) {
    // Bundler leaves `--- {}` when its last setting is removed.
    let mut lines: Vec<_> =
        text.lines().filter(|line| !["{}", "--- {}", "..."].contains(&line.trim_end())).collect();
    let entry = format!("{key}:{value}");
    lines.splice(find(&lines, key).unwrap_or(lines.len()..lines.len()), [entry.as_str()]);
    *text = lines.join("\n") + "\n";
}

/// The lines of a key at the top level, with those of its value.
fn find(lines: &[&str], key: &str) -> Option<Range<usize>> {
    let start = lines.iter().position(|line| line.starts_with(&format!("{key}:")))?;
    let below = lines
        .iter()
        .enumerate()
        .skip(start + 1)
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let last = below.take_while(|(_, line)| line.starts_with([' ', '-'])).last();
    Some(start..last.map_or(start, |(number, _)| number) + 1)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_one_entry_changes() {
        let mut text = "---\n:sources:\n- a\n# b\n\n- c\n# quiet\ngem: --no-document".to_owned();
        super::set(&mut text, ":sources", "\n- d");
        super::set(&mut text, ":e", " f");
        assert_eq!(text, "---\n:sources:\n- d\n# quiet\ngem: --no-document\n:e: f\n");
    }
}
