//! The released types show the settings as they always did, and what a program changes in them takes effect.

use std::path::Path;

use super::*;
use crate::access::RuleAction;
use crate::access::settings::Right;

const MINIMAL: &str = "mesh = 'm'\ndata = 'd'";

/// Every key that the released types keep apart from its table.
const SPLIT: &str = "
mesh = 'm'
data = 'd'
listen = 'front.test:1'
mesh_listen = '10.0.0.1:2'
mesh_advertise = 'mesh.test:3'
ca = { certificate = 'ca.crt', key = 'ca.key' }
admission = { policy = 'a.rego' }
caches = [{ prefix = 'hub', url = 'https://hub.test' }]
cluster = { listen = 'own.test:4', advertise = '10.0.0.1:5', seeds = ['10.0.0.2:6', 'cores.test:7'] }
join.issuers = [{ name = 'b', issuer = 'https://b.test', audience = ['b'], token_file = 'b.token' }]
join.rules = [{ issuer = 'b', require = { job = 'yum' }, plugin = 'yum' }]
[access]
admin_token_file = 'admin.token'
issuers = [{ name = 'a', issuer = 'https://a.test', audience = ['a'], token_file = 'a.token' }]
rules = [{ principals = ['user/a'], actions = ['list'] }, { principals = ['user/b'], actions = ['deploy'] }]
";

fn debug(value: &impl std::fmt::Debug) -> String {
    format!("{value:#?}")
}

#[test]
fn a_file_shows_names_token_files_and_deploy_among_the_additions() {
    let ConfigFile { config, additions, .. } = ConfigFile::parse(SPLIT).unwrap();
    assert_eq!(config.listen, settings::LISTEN);
    assert_eq!(additions.names.listen, "front.test:1".parse().ok());
    assert_eq!(config.mesh_listen.to_string(), "10.0.0.1:2");
    assert_eq!(additions.names.mesh_listen, None);
    assert_eq!(config.cluster.seeds, ["10.0.0.2:6".parse().unwrap()]);
    assert_eq!(additions.names.seeds, ["cores.test:7".parse().unwrap()]);
    assert_eq!(config.access.rules[1].actions, [RuleAction::Push, RuleAction::Pull]);
    assert_eq!(additions.deploying_rules, [1].into());
    assert_eq!(additions.issuer_token_files["a"], Path::new("a.token"));
    assert_eq!(additions.join.token_files["b"], Path::new("b.token"));
}

#[test]
fn the_released_fields_alone_carry_every_released_key() {
    let read: Settings = settings::parse(SPLIT).unwrap();
    let file = ConfigFile::from(read.clone());
    assert_eq!(debug(&Settings::from(file.clone())), debug(&read));

    let mut built = ConfigFile::from(file.config);
    built.additions = file.additions;
    assert_eq!(debug(&Settings::from(built)), debug(&read));
}

#[test]
fn what_a_program_changes_replaces_what_was_read() {
    let mut file = ConfigFile::parse(SPLIT).unwrap();
    file.config.grace_ms = 7;
    file.config.access.rules[0].actions = vec![RuleAction::Delete];
    file.additions.deploying_rules = [0].into();
    file.additions.issuer_token_files.clear();
    file.additions.names.listen = None;
    let settings = Settings::from(file);
    assert_eq!(settings.grace_ms, 7);
    assert_eq!(settings.access.rules[0].actions, [Right::Delete, Right::Deploy]);
    assert_eq!(settings.access.rules[1].actions, [Right::Push, Right::Pull]);
    assert_eq!(settings.access.issuers[0].extra.token_file, None);
    assert_eq!(settings.listen, settings::LISTEN.into());
}

#[test]
fn config_reads_the_same_defaults_and_refuses_keys_that_it_would_lose() {
    assert_eq!(debug(&Config::parse(MINIMAL).unwrap()), debug(&ConfigFile::parse(MINIMAL).unwrap().config));
    for keys in [
        "admission.policy = 'a.rego'",
        "listen = 'front.test:1'",
        "access.rules = [{ principals = [], actions = ['deploy'] }]",
    ] {
        let text = format!("{MINIMAL}\n{keys}");
        assert!(ConfigFile::parse(&text).is_ok() && Config::parse(&text).is_err(), "{keys}");
    }
}

#[test]
fn the_released_type_reads_the_example() {
    let example = Config::parse(include_str!("../../../../../../config/core.toml"));
    assert!(example.is_ok(), "{example:?}");
}
