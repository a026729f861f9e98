//! What a grant lists and what it implies.

use std::time::Duration;

use gossamer_identity::{JoinToken, NodeKey};
use gossamer_wire::{EnrolRequest, EnrolResponse};
use time::OffsetDateTime;

use super::*;
use crate::issuer::{Lifetimes, Settings, tokens};

const HOUR: Duration = Duration::from_secs(60 * 60);

fn bundled() -> Bundled {
    let plugin = |name: &str| (name.parse().unwrap(), vec![format!("{name}/*").parse().unwrap()]);
    ["helm", "npm", "yum"].map(plugin).into()
}

/// A grant with `own` media types of the operator's.
fn grant(role: Role, plugins: &[&str], own: usize) -> Grant {
    let plugins: Vec<_> = plugins.iter().map(ToString::to_string).collect();
    let media_types: Vec<_> = (0..own).map(|number| format!("own/t{number}")).collect();
    tokens::grant(role, &plugins, &media_types).unwrap()
}

fn lists(grant: &Grant, plugin: &str) -> bool {
    grant.allows(&format!("{plugin}/file").parse().unwrap())
}

#[test]
fn the_media_types_of_bundled_plugins_take_no_room() {
    let helm = Role::Plugin("helm".parse().unwrap());
    for full in [grant(Role::Agent, &["helm", "npm", "yum"], 29), grant(helm, &[], 32)] {
        let completed = complete(full.clone(), &bundled()).unwrap();
        assert_eq!(completed, full);
    }
    let refused = complete(grant(Role::Agent, &["*"], 32), &bundled()).unwrap_err();
    assert!(refused.contains("at most 32"), "{refused}");
}

#[test]
fn where_there_is_room_an_agents_other_plugins_may_claim_them_too() {
    let completed = complete(grant(Role::Agent, &["yum", "indexer"], 1), &bundled()).unwrap();
    assert!(lists(&completed, "yum") && !lists(&completed, "npm"));
}

#[tokio::test]
async fn in_a_full_grant_a_name_gives_an_agent_the_media_types_of_that_plugin_for_that_plugin_only() {
    let directory = tempfile::tempdir().unwrap();
    let settings = Settings { bundled: bundled(), ..Settings::default() };
    let mesh = "dev".parse().unwrap();
    let issuer = Issuer::open_with(directory.path(), &mesh, Lifetimes::of(HOUR), settings).unwrap();
    issuer.advertise(vec!["192.0.2.1:7946".parse().unwrap()]);
    let granted = issuer.completed(grant(Role::Agent, &["helm", "npm", "notes"], 29)).unwrap();
    let (key, now) = (NodeKey::generate().unwrap(), OffsetDateTime::now_utc());
    let agent = issuer.state.authority.load().enrol(key, &granted, HOUR, now).unwrap().peer();
    let enrol = async |plugin: &str, claimed: &[&str]| {
        let media_types = claimed.iter().map(ToString::to_string).collect();
        let request = EnrolRequest { plugin: plugin.parse().unwrap(), media_types }.encode();
        let answer = issuer.enrol(&agent, &request).await.ok()?;
        let token: JoinToken = EnrolResponse::decode(&answer).unwrap().token.parse().unwrap();
        Some(token.grant().media_types.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
    };

    assert_eq!(enrol("helm", &[]).await.unwrap(), "helm/*");
    assert_eq!(enrol("helm", &["helm/file", "own/t0"]).await.unwrap(), "helm/file own/t0");
    assert_eq!(enrol("notes", &["own/t0"]).await.unwrap(), "own/t0");
    assert_eq!(enrol("notes", &["helm/file"]).await, None);
    assert_eq!(enrol("npm", &["helm/file"]).await, None);
    assert_eq!(enrol("yum", &[]).await, None);
}
