//! Users and rules as the admin API takes them, so that a test sets them up without starting a process.

use std::collections::BTreeMap;
use std::sync::Mutex;

use gossamer_access::password::{HashedPassword, Scheme};
use serde_json::{Value, json};

/// Each password is hashed once for all tests, since that takes a while.
pub(crate) fn hash(password: &str) -> String {
    static HASHES: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let hash = || HashedPassword::of(password, Scheme::Argon2id).unwrap().as_str().to_owned();
    HASHES.lock().unwrap().entry(password.to_owned()).or_insert_with(hash).clone()
}

pub(crate) fn user(name: &str, password: &str, groups: &[&str]) -> Value {
    json!({ "name": name, "password_hash": hash(password), "groups": groups })
}

/// The rules in a list of TOML's inline tables, named by their places.
pub(crate) fn rules(tables: &str) -> Value {
    let mut parsed: Value = toml::from_str(&format!("rules = [{tables}]")).unwrap();
    for (place, rule) in parsed["rules"].as_array_mut().unwrap().iter_mut().enumerate() {
        rule["name"] = json!(format!("rule-{}", place + 1));
    }
    parsed["rules"].take()
}
