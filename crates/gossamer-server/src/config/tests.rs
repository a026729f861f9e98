//! The shipped example is complete and shows the defaults.

use super::*;

const EXAMPLE: &str = include_str!("../../../../config/core.toml");

#[test]
fn the_example_can_be_parsed() {
    let config = Config::parse(EXAMPLE).unwrap();
    assert_eq!(config.mesh.to_string(), "example");
    assert_eq!(config.data, Path::new("/var/lib/gossamer"));
}

#[test]
fn the_example_shows_the_defaults() {
    let minimal = Config::parse("mesh = \"example\"\ndata = \"/var/lib/gossamer\"").unwrap();
    assert_eq!(format!("{:?}", Config::parse(EXAMPLE).unwrap()), format!("{minimal:?}"));
}

#[test]
fn the_example_names_every_key() {
    for key in keys(&format!("{:#?}", Config::parse(EXAMPLE).unwrap())) {
        let is_shown = EXAMPLE.contains(&format!("{key} =")) || EXAMPLE.contains(&format!("{key}_ms ="));
        assert!(is_shown, "config/core.toml does not show {key}");
    }
}

/// Each commented setting on its own, in place of the default above it, and the tables of an issuer and a cache.
#[test]
fn the_commented_settings_can_be_parsed() {
    let (settings, _) = EXAMPLE.split_once("# [[webhooks]]").unwrap();
    let (settings, cache) = settings.split_once("# [[caches]]").unwrap();
    let cache = cache.split_once("\n\n").unwrap().0.replace("\n# ", "\n");
    let caches = ConfigFile::parse(&format!("{settings}[[caches]]{cache}")).unwrap().additions.caches;
    assert_eq!(caches.iter().map(|cache| cache.prefix.as_str()).collect::<Vec<_>>(), ["hub"]);

    let (before, rest) = settings.split_once("# [[access.issuers]]").unwrap();
    let (issuer, after) = rest.split_once("\n\n").unwrap();
    let (others, issuer) = (before.replace("issuers = []", ""), issuer.replace("\n# ", "\n"));
    let file = ConfigFile::parse(&format!("{others}[[access.issuers]]{issuer}\n\n{after}")).unwrap();
    assert_eq!(file.config.access.issuers.len(), 1);
    assert_eq!(file.additions.issuer_token_files.keys().collect::<Vec<_>>(), ["github"]);

    let settings = format!("{before}\n\n{after}");
    let lines: Vec<&str> = settings.lines().collect();
    let mut parsed = 0;
    for (number, line) in lines.iter().enumerate() {
        let Some(setting) = line.strip_prefix("# ") else { continue };
        let Ok(table) = setting.parse::<toml::Table>() else { continue };
        let key = table.keys().next().unwrap();
        let mut changed = lines.clone();
        changed[number] = setting;
        if changed[number - 1].starts_with(&format!("{key} = ")) {
            changed[number - 1] = "";
        }
        let config = ConfigFile::parse(&changed.join("\n"));
        assert!(config.is_ok(), "{setting}: {config:?}");
        parsed += 1;
    }
    assert!(parsed > 20, "only {parsed} commented settings found");
}

#[test]
fn an_unknown_key_is_an_error_that_names_it() {
    let error = Config::parse("mesh = \"m\"\ndata = \"d\"\n[gateway]\nbodyLimit = 1").unwrap_err();
    assert!(error.to_string().contains("bodyLimit"), "{error}");
}

#[test]
fn additions_are_read_as_strictly_as_other_keys_and_never_ignored() {
    let text = |table: &str| format!("\u{feff}mesh = \"m\"\r\ndata = \"d\"\r\n[admission]\r\n{table}");
    let admission = ConfigFile::parse(&text("policy = \"a.rego\"")).unwrap().additions.admission.unwrap();
    assert_eq!(admission.policy, Path::new("a.rego"));
    for (table, says) in [("polcy = \"a.rego\"", "line 4"), ("data = \"a.json\"", "missing field `policy`")] {
        let error = ConfigFile::parse(&text(table)).unwrap_err().to_string();
        assert!(error.contains(says), "{error}");
    }
    assert!(Config::parse(&text("policy = \"a.rego\"")).is_err());
}

/// The leaf fields in a pretty `Debug` rendering: those whose value is on the same line.
fn keys(debug: &str) -> Vec<&str> {
    let pairs = debug.lines().filter_map(|line| line.trim().split_once(": "));
    pairs.filter(|(_, value)| !value.ends_with('{')).map(|(key, _)| key).collect()
}
