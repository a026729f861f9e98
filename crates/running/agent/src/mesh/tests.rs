//! Checks when a process can keep using the certificate of an earlier revision.

use std::time::Duration;

use gossamer_identity::{Authority, Grant, Identity, NodeKey};
use gossamer_wire::Role;
use time::OffsetDateTime;

use super::{has_certificate, node};
use crate::workload::PluginClaim;

fn claim(plugin: &str, media_types: &[&str]) -> PluginClaim {
    let media_types = media_types.iter().map(ToString::to_string).collect();
    PluginClaim { plugin: plugin.parse().unwrap(), media_types }
}

#[test]
fn a_certificate_is_of_use_if_it_grants_what_the_plugin_is_now() {
    let home = tempfile::tempdir().unwrap();
    let authority = Authority::open_or_create(home.path(), &"example".parse().unwrap()).unwrap();
    let identity = home.path().join("mesh/identity");
    let grant = Grant {
        role: Role::Plugin("notes".parse().unwrap()),
        media_types: vec!["application/vnd.notes.*".parse().unwrap(), "text/plain".parse().unwrap()],
    };
    let key = NodeKey::load_or_create(&identity).unwrap();
    let issued = authority.enrol(key, &grant, Duration::from_secs(3600), OffsetDateTime::now_utc()).unwrap();
    issued.store(&identity).unwrap();

    let data = home.path().join("mesh");
    for (plugin, media_types, is_enough) in [
        ("notes", &["application/vnd.notes.*"][..], true),
        ("notes", &["application/vnd.notes.v1+json", "text/plain"], true),
        ("notes", &["application/vnd.notes.v1+json", "text/html"], false),
        ("notes", &["application/vnd.*"], false),
        ("books", &["text/plain"], false),
    ] {
        assert_eq!(
            has_certificate(&data, &claim(plugin, media_types)),
            is_enough,
            "{plugin} {media_types:?}"
        );
    }

    let before = node(&data);
    Identity::forget(&identity).unwrap();
    assert!(!has_certificate(&data, &claim("notes", &["text/plain"])));
    assert_eq!((node(&data), before), (before, Some(issued.node())), "it stays the same node");
}
