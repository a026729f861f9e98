//! What a file may say, and what it is told if that is wrong.

use std::path::Path;

use serde_json::json;

use super::file::parse;
use super::*;
use crate::access::settings::Right;

const EXAMPLE: &str = include_str!("../../../../../config/core.toml");

fn with(keys: &str) -> Result<Settings, String> {
    parse(&format!("mesh = \"m\"\ndata = \"d\"\n{keys}")).map_err(|error| error.to_string())
}

#[test]
fn the_example_shows_the_defaults() {
    let defaults = Settings::new("example".parse().unwrap(), "/var/lib/gossamer".into());
    assert_eq!(format!("{:?}", parse::<Settings>(EXAMPLE).unwrap()), format!("{defaults:?}"));
}

#[test]
fn the_commented_keys_of_the_example_can_be_parsed() {
    let is_toml = |text: &&str| text.parse::<toml::Table>().is_ok();
    let lines = EXAMPLE.lines().map(|line| line.strip_prefix("# ").filter(is_toml).unwrap_or(line));
    let lines: Vec<_> = lines.collect();
    let settings: Settings = parse(&lines.join("\n")).unwrap();
    assert_eq!([settings.access.issuers.len(), settings.nats.len()], [1; 2]);
    let left: Vec<_> = lines.iter().filter(|line| line.starts_with('#') && line.contains(" = ")).collect();
    assert!(left.is_empty(), "these are not TOML: {left:?}");
}

#[test]
fn an_error_names_the_key_and_its_line() {
    let issuer = "[[access.issuers]]\nname = 'a'\nissuer = 'https://a.test'\naudience = ['a']";
    for (keys, says) in [
        ("[gateway]\nbodyLimit = 1".to_owned(), ["line 4", "unknown field `bodyLimit`"]),
        ("[admission]\npolcy = 'a.rego'".to_owned(), ["line 4", "unknown field `polcy`"]),
        ("[admission]\ndata = 'a.json'".to_owned(), ["line 3", "missing field `policy`"]),
        ("program = {}".to_owned(), ["line 3", "unknown field `program`"]),
        ("listen = 'core'".to_owned(), ["line 3", "is not an address"]),
        (format!("{issuer}\ntoken_fiel = 'a'"), ["line 7", "`token_file`"]),
        (format!("{issuer}\ntoken_file = 1"), ["line 7", "expected path"]),
        (format!("{issuer}\nleeway_seconds = 'a'"), ["line 7", "expected u64"]),
        ("[[join.issuers]]\ntoken_file = 'a'".to_owned(), ["line 3", "missing field `name`"]),
    ] {
        let error = with(&keys).unwrap_err();
        assert!(says.iter().all(|part| error.contains(part)), "{error}");
    }
}

#[test]
fn an_error_quotes_no_secret() {
    let error = with("registry.postgres = { url = 'postgresql://ann:hunter2@db/a', typo = 1 }").unwrap_err();
    assert!(error.contains("`typo`") && !error.contains("hunter2"), "{error}");
    let error = with("[[webhooks]]\nurl = 'https://chat.test/hunter2").unwrap_err();
    assert!(error.contains("line 4") && !error.contains("hunter2"), "{error}");
}

#[test]
fn a_file_may_have_a_byte_order_mark_and_crlf() {
    let text = "\u{feff}mesh = \"m\"\r\ndata = \"d\"\r\n[admission]\r\npolicy = \"a.rego\"";
    assert_eq!(parse::<Settings>(text).unwrap().admission.unwrap().policy, Path::new("a.rego"));
}

#[test]
fn deploy_implies_push_and_pull() {
    let rule: crate::access::settings::Rule =
        toml::from_str("principals = []\nactions = ['deploy', 'delete']").unwrap();
    assert_eq!(rule.actions, [Right::Push, Right::Delete, Right::Pull, Right::Deploy]);
}

#[test]
fn a_path_that_leads_nowhere_leads_from_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let [file, token] = ["core.toml", "keys.token"].map(|name| directory.path().join(name));
    let issuer = "{ name = 'a', issuer = 'https://a.test', audience = ['a'], token_file = 'keys.token' }";
    std::fs::write(&file, format!("mesh = 'm'\ndata = 'd'\njoin_file = 'absent'\njoin.issuers = [{issuer}]"))
        .unwrap();
    std::fs::write(&token, "").unwrap();
    let settings = Settings::read(&file).unwrap();
    assert_eq!(settings.join.workloads().issuers[0].token_file.as_ref(), Some(&token));
    assert_eq!(settings.join_file.as_deref(), Some(Path::new("absent")));
    assert!(settings.private_paths().hidden.is_superset(&[file, token].into()));
}

#[test]
fn a_plugin_has_its_own_limit_of_subscriptions_or_else_that_of_all_others() {
    let limit_of = |keys: &str, plugin: &str| {
        let limits = with(keys).unwrap().gateway.subscriptions;
        serde_json::to_value(limits.of(&plugin.parse().unwrap())).unwrap()
    };
    let keys = "gateway.subscriptions = { scan = { media_types = ['text/*'] }, '*' = { repositories = [] } }";
    assert_eq!(limit_of(keys, "scan"), json!({ "media_types": ["text/*"], "repositories": null }));
    assert_eq!(limit_of(keys, "other"), json!({ "media_types": null, "repositories": [] }));
    assert_eq!(limit_of("", "other"), json!({ "media_types": null, "repositories": null }));
}

#[test]
fn a_wrong_limit_of_subscriptions_is_refused() {
    for (limits, says) in [
        ("{ Scan = {} }", "\"Scan\" is neither the name of a plugin nor \"*\""),
        ("{ scan = { repositories = ['Team'] } }", "\"Team\": a pattern is a repository name"),
        ("{ scan = { media_types = ['text'] } }", "\"text\": a media type must have"),
        ("{ scan = { derived = false } }", "unknown field `derived`"),
    ] {
        let error = with(&format!("gateway.subscriptions = {limits}")).unwrap_err();
        assert!(error.contains("line 3") && error.contains(says), "{error}");
    }
}

#[test]
fn a_sink_gets_derived_content_unless_it_says_otherwise() {
    let nats = "[[nats]]\nurl = 'nats://a.test'";
    let keys = [format!("{nats}\nname = 'audit'"), format!("{nats}\nname = 'bus'\nderived = false")];
    let sinks = with(&keys.join("\n")).unwrap().sink_config();
    assert_eq!(Vec::from_iter(sinks.nats.iter().map(|nats| nats.derived)), [true, false]);

    for (key, says) in [("derived = 'no'", "expected a boolean"), ("derive = false", "`derived`")] {
        let error = with(&format!("{nats}\nname = 'chat'\n{key}")).unwrap_err();
        assert!(error.contains("line 6") && error.contains(says), "{error}");
    }
}
