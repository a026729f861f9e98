//! The user's `NuGet.Config`.

use std::path::PathBuf;

use anyhow::Context as _;
use quick_xml::escape::escape;

use super::xml::{Element, append, elements};
use super::{Client, place};

const SOURCES: &str = "configuration/packageSources/add";

pub(super) fn file() -> anyhow::Result<PathBuf> {
    Ok(place("DOTNET_CLI_HOME", "")?.join(".nuget/NuGet/NuGet.Config"))
}

impl Client<'_> {
    pub(super) async fn nuget(&mut self) -> anyhow::Result<()> {
        let file = file()?;
        let has_others = self.has_others().await?;
        let password = self.secret();
        let Self { id, url, .. } = self;
        let text = self.files.open(&file, password.is_some())?;
        let unusable = || format!("cannot use {}", file.display());
        add(text, id, &format!("{url}/v3/index.json"), password.as_deref()).with_context(unusable)?;

        let others = other_sources(text, id)?;
        if self.options.replace {
            for other in &others {
                put(
                    text,
                    "disabledPackageSources",
                    other,
                    &format!(r#"<add key="{other}" value="true" />"#),
                )?;
            }
        }
        if !others.is_empty() && !self.options.replace {
            self.notes.push(format!(
                "dotnet also asks {}, whose packages can take the place of yours. --replace disables those sources.",
                others.join(", ")
            ));
        } else if !has_others {
            self.notes.push(format!(
                "All packages now come from {}, so public ones need an upstream or a group.",
                self.repository
            ));
        }
        self.notes.push(format!("Publish with `dotnet nuget push FILE --source {id}`."));
        let bundle = self.bundle()?;
        self.notes.extend(
            bundle.map(|bundle| format!("dotnet must trust the registry: export SSL_CERT_FILE={bundle:?}")),
        );
        Ok(())
    }
}

fn add(text: &mut String, id: &str, url: &str, password: Option<&str>) -> anyhow::Result<()> {
    if text.trim().is_empty() {
        "<configuration>\n</configuration>\n".clone_into(text);
    }
    let plain = if url.starts_with("http:") { r#" allowInsecureConnections="true""# } else { "" };
    put(text, "packageSources", id, &format!(r#"<add key="{id}" value="{}"{plain} />"#, escape(url)))?;
    remove(text, "disabledPackageSources", id)?;
    let Some(password) = password.map(escape) else { return Ok(()) };
    let login =
        format!(r#"<add key="Username" value="token" /><add key="ClearTextPassword" value="{password}" />"#);
    put(text, "packageSourceCredentials", id, &format!("<{id}>{login}</{id}>"))
}

/// The names of those that are enabled.
fn other_sources(text: &str, id: &str) -> anyhow::Result<Vec<String>> {
    let all = elements(text)?;
    let is_disabled = |name: &String| all.iter().any(|entry| is_entry(entry, "disabledPackageSources", name));
    let names = all.iter().filter(|entry| entry.path == SOURCES).map(|entry| entry.key.clone());
    Ok(names.filter(|name| name != id && !is_disabled(name)).collect())
}

/// Replaces the entry for a source. It comes last, since `<clear />` removes what is before it.
fn put(text: &mut String, section: &str, source: &str, entry: &str) -> anyhow::Result<()> {
    let path = format!("configuration/{section}");
    remove(text, section, source)?;
    if elements(text)?.iter().all(|element| element.path != path) {
        append(text, "configuration", &format!("\n  <{section}>\n  </{section}>"))?;
    }
    append(text, &path, &format!("\n    {entry}"))
}

fn remove(text: &mut String, section: &str, source: &str) -> anyhow::Result<()> {
    if let Some(old) = elements(text)?.iter().find(|entry| is_entry(entry, section, source)) {
        old.remove_from(text);
    }
    Ok(())
}

fn is_entry(element: &Element, section: &str, source: &str) -> bool {
    let name = element.path.strip_prefix(&format!("configuration/{section}/"));
    name == Some(source) || (name == Some("add") && element.key == source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_comes_after_the_others_and_only_once() {
        let others = r#"<!-- ours --><packageSources><clear /><add key="a" value="b" />"#;
        let mut text =
            format!("<configuration>{others}</packageSources><packageSourceCredentials/></configuration>");
        for password in ["old", "new"] {
            add(&mut text, "team", "https://r.test/index.json", Some(password)).unwrap();
        }
        assert!(
            text.contains(others) && !text.contains("old") && text.matches("r.test").count() == 1,
            "{text}"
        );
        assert_eq!(other_sources(&text, "team").unwrap(), ["a"]);
    }
}
