//! What a crate says of its version.

use std::fs;
use std::io::Seek as _;

use gossamer_format::{About, Readme, Result, archive};
use toml::{Table, Value};

const KINDS: [(&str, &str); 3] = [
    ("dependencies", "Dependencies"),
    ("build-dependencies", "For building"),
    ("dev-dependencies", "For development"),
];

pub(super) fn read(body: &mut fs::File) -> Result<About> {
    let manifest = find(body, "Cargo.toml")?.unwrap_or_default();
    let manifest: Table = String::from_utf8_lossy(&manifest).parse().unwrap_or_default();
    let field = |key: &str| manifest.get("package")?.get(key);
    let text = |key: &str| field(key).and_then(Value::as_str).unwrap_or_default();
    let keywords = ["keywords", "categories"].into_iter().filter_map(|key| field(key)?.as_array()).flatten();
    let mut about = About {
        description: text("description").to_owned(),
        license: text("license").to_owned(),
        keywords: keywords.filter_map(Value::as_str).map(str::to_owned).collect(),
        ..About::default()
    };
    for (title, key) in
        [("Homepage", "homepage"), ("Documentation", "documentation"), ("Source", "repository")]
    {
        about.link(title, text(key));
    }
    add_dependencies(&mut about, &manifest, "");
    for (platform, table) in manifest.get("target").and_then(Value::as_table).into_iter().flatten() {
        table
            .as_table()
            .inspect(|table| add_dependencies(&mut about, table, &format!(", on {platform:.200}")));
    }
    let name = field("readme").and_then(Value::as_str).unwrap_or("README.md").trim_start_matches(['.', '/']);
    if let Some(content) = find(body, name)? {
        about.readme = Some(Readme::read(&*content, !name.ends_with(".rst") && !name.ends_with(".txt"))?);
    }
    Ok(about)
}

fn add_dependencies(about: &mut About, table: &Table, condition: &str) {
    for (key, kind) in KINDS {
        for (alias, wanted) in table.get(key).and_then(Value::as_table).into_iter().flatten() {
            let name = wanted.get("package").and_then(Value::as_str).unwrap_or(alias);
            let version = wanted.get("version").unwrap_or(wanted).as_str().unwrap_or_default();
            let optional =
                if wanted.get("optional") == Some(&Value::Boolean(true)) { ", optional" } else { "" };
            about.depend(kind, &format!("{name} {version}{optional}{condition}"));
        }
    }
}

fn find(body: &mut fs::File, name: &str) -> Result<Option<Vec<u8>>> {
    let mut found = None;
    let size = body.metadata()?.len();
    body.rewind()?;
    archive::tar(body, size, &mut |mut member| {
        if member.path.split_once('/').is_some_and(|(_, below)| below == name) {
            found = Some(member.bytes()?);
        }
        Ok(())
    })?;
    Ok(found)
}
