//! Generates `settings.md`. The source of a struct gives keys and descriptions, and the real parser is asked for the rest.
//!
//! The first paragraph of a field's doc comment is its description. It ends in ``Example: `VALUE`.`` unless the default
//! shows what to write.

mod file;
mod printed;

use std::collections::BTreeSet;

use gossamer_server::Settings;
use toml::{Table, Value};

use super::page::{Row, Rows, assert_current, code_list};
use super::variables;
use file::{File, Setting, Struct, literal};

const CORE: &[Struct] = &[
    ("", "core/server/src/settings.rs", "Settings"),
    ("ca.", "core/server/src/settings.rs", "Ca"),
    ("join.", "core/server/src/settings.rs", "Join"),
    ("join.issuers[].", "core/access/src/oidc/config.rs", "Issuer"),
    ("join.rules[].", "core/server-issuer/src/issuer/workloads/rules.rs", "Written"),
    ("cluster.", "core/server/src/settings.rs", "Cluster"),
    ("cluster.tuning.", "gossamer-cluster/src/config.rs", "Tuning"),
    ("tls.", "core/server-gateway/src/listeners/tls.rs", "Config"),
    ("connections.", "core/server-gateway/src/listeners.rs", "Config"),
    ("access.", "core/server-access/src/access/settings.rs", "Settings"),
    ("access.tokens.", "core/server-access/src/access/config.rs", "TokensConfig"),
    ("access.issuers[].", "core/access/src/oidc/config.rs", "Issuer"),
    ("access.sso[].", "core/server-access/src/access/sso/config.rs", "Config"),
    ("access.ldap[].", "core/access/src/ldap/config.rs", "Config"),
    ("admission.", "core/server-admission/src/admission.rs", "Config"),
    ("gateway.", "core/server/src/settings.rs", "Gateway"),
    ("gateway.mounts[].", "core/policy/src/table/mounts.rs", "Mount"),
    ("policies.", "core/server/src/settings.rs", "Policies"),
    ("policies.tuning.", "core/policy/src/policies.rs", "Tuning"),
    ("proxy.", "core/server-routing/src/proxy.rs", "Config"),
    ("proxy.limits.", "core/server-routing/src/proxy/limits.rs", "Limits"),
    ("proxy.retries.", "core/server-routing/src/proxy/budget.rs", "Config"),
    ("proxy.ejection.", "core/server-routing/src/proxy/breakers.rs", "Config"),
    ("decisions.", "core/server-routing/src/decisions/config.rs", "Config"),
    ("decisions.log.", "core/server-routing/src/decisions/log.rs", "Config"),
    ("decisions.log.rates.", "core/server-routing/src/decisions/log.rs", "Rates"),
    ("registry.", "core/server/src/settings.rs", "Registry"),
    ("registry.postgres.", "core/registry/src/config.rs", "SharedCatalog"),
    ("registry.objects.", "core/registry/src/config.rs", "ObjectsConfig"),
    ("registry.limits.", "core/registry/src/config.rs", "Limits"),
    ("registry.quotas[].", "core/registry/src/quota.rs", "Quota"),
    ("registry.collection.", "core/registry/src/retention/plan.rs", "CollectionPolicy"),
    ("delivery.", "gossamer-events/src/delivery/config.rs", "Config"),
    ("retention.", "core/server-delivery/src/fanout/retention.rs", "Config"),
    ("nats[].", "core/sinks/src/nats/config.rs", "NatsConfig"),
    ("nats[].retry.", "core/sinks/src/retry.rs", "RetryPolicy"),
];

const AGENT: &[Struct] = &[
    ("", "running/agent/src/config.rs", "Config"),
    ("", "running/agent/src/confinement.rs", "Keys"),
    ("process[].", "running/agent/src/config.rs", "Process"),
    ("process[].", "running/agent/src/confinement.rs", "ProcessKeys"),
];

/// The units in which a large default is repeated: a word of the key, and the units from the largest down.
const UNITS: [(&str, &[(i64, &str)]); 3] = [
    ("_ms", &[(3_600_000, "h"), (60_000, "min"), (1_000, "s")]),
    ("bytes", &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")]),
    ("seconds", &[(86_400, "d"), (3_600, "h"), (60, "min")]),
];

#[test]
fn the_page_of_settings_is_current() {
    let all = [rows("core", &core()), rows("agent", &agent()), variables::described(), variables::of_flags()];
    assert_current("settings.md", |page| all.iter().fold(page.to_owned(), |page, rows| rows.fill(&page)));
}

/// That the parser knows each listed key follows from its default or its example, which are parsed.
#[test]
fn every_key_that_the_parser_knows_is_listed() {
    for file in [core(), agent()] {
        let listed: BTreeSet<_> = file.settings().map(|setting| setting.key.clone()).collect();
        let known = BTreeSet::from_iter(file.keys_below("").unwrap());
        let missing: Vec<_> = known.difference(&listed).collect();
        assert!(missing.is_empty(), "CORE or AGENT lacks the struct with {missing:?}");
    }
}

#[test]
fn a_key_is_called_required_exactly_if_a_file_without_it_is_refused() {
    for file in [core(), agent()] {
        for setting in file.settings() {
            let omitted = file.read_with(setting, None);
            assert_eq!(omitted.is_err(), setting.is_required(), "{}: {omitted:?}", setting.key);
        }
    }
}

#[test]
fn every_example_can_be_parsed() {
    for file in [core(), agent()] {
        for setting in file.settings() {
            let examples = setting.example.as_deref().map(literal).into_iter().chain(file.choices(setting));
            for example in examples {
                assert_eq!(file.read_with(setting, Some(example)).err(), None, "{}", setting.key);
            }
        }
    }
}

fn core() -> File {
    File::new(CORE, read_core, ("join.rules[].plugin", "agent"))
}

fn agent() -> File {
    File::new(AGENT, read_agent, ("process[].manifest", "installed"))
}

fn read_core(table: Table) -> Result<String, String> {
    let settings: Settings = toml::from_str(&table.to_string()).map_err(|error| error.to_string())?;
    Ok(format!("{settings:#?}"))
}

fn read_agent(table: Table) -> Result<String, String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("agent.toml");
    std::fs::write(&path, table.to_string()).unwrap();
    let config = gossamer_agent::Config::read(&path).map_err(|error| error.to_string())?;
    Ok(format!("{config:#?}").replace(directory.path().to_str().unwrap(), ""))
}

fn rows(kind: &'static str, file: &File) -> Rows {
    let rows = file.settings().map(|setting| row(file, setting)).collect();
    Rows { kind, columns: &["key", "type or example", "default", "meaning"], rows }
}

fn row(file: &File, setting: &Setting) -> Row {
    let key = &setting.key;
    assert!(!setting.meaning.is_empty(), "{key} needs a doc comment");
    let default = if setting.is_required() { None } else { file.default_of(setting) };
    let choices = file.choices(setting);
    let what_to_write = match (&setting.example, &default) {
        (Some(example), _) => format!("`{example}`"),
        (None, _) if !choices.is_empty() => code_list(choices),
        (None, Some(default)) => type_of(default).to_owned(),
        (None, None) => panic!("the doc comment of {key} needs an example"),
    };
    let without_key = match (default, setting.replaced_by) {
        (Some(default), _) => format!("`{default}`{}", in_larger_unit(key, &default).unwrap_or_default()),
        (None, Some(other)) => format!("required without `{other}`"),
        (None, None) if setting.is_required() => "required".to_owned(),
        (None, None) => "not set".to_owned(),
    };
    let cells = vec![format!("`{key}`"), what_to_write, without_key, setting.meaning.clone()];
    Row { subject: key.clone(), cells }
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) | Value::Float(_) => "number",
        Value::String(_) => "text",
        Value::Array(_) => "list",
        Value::Boolean(_) | Value::Datetime(_) | Value::Table(_) => value.type_str(),
    }
}

/// Such as ` (256 MiB)`, if the number is a whole multiple of a unit.
fn in_larger_unit(key: &str, value: &Value) -> Option<String> {
    let number = value.as_integer().filter(|number| *number > 0)?;
    let (_, units) = UNITS.iter().find(|(word, _)| key.contains(word))?;
    let (size, unit) = units.iter().find(|(size, _)| number % size == 0)?;
    Some(format!(" ({} {unit})", number / size))
}
