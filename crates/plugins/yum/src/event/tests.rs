//! What events mean, and how pushed names are checked.

use bytes::Bytes;
use gossamer_sdk::{Action, Digest, Event, Occasion, Origin, Sequence};
use serde_json::json;
use time::OffsetDateTime;

use super::{Change, Gone, change};
use crate::media_types::{PACKAGE_CONFIG_TYPE, RPM_TYPE};
use crate::repository::{FileName, Part};

const PACKAGES: &str = "artifacts/yum/epel/9/packages";
const REPODATA: &str = "artifacts/yum/epel/9/repodata";

fn event(repository: &str, action: Action, tag: Option<&str>, payload: &str) -> Event {
    Event {
        sequence: Sequence::new(1),
        repository: repository.parse().unwrap(),
        digest: Digest::sha256(payload.as_bytes()),
        tag: tag.map(|tag| tag.parse().unwrap()),
        media_type: Some(PACKAGE_CONFIG_TYPE.parse().unwrap()),
        payload: Bytes::from(payload.to_owned()),
        action,
        origin: Origin::External { principal: "tester".to_owned() },
        time: OffsetDateTime::UNIX_EPOCH,
        traceparent: None,
        occasion: Occasion::Live,
    }
}

fn manifest(layer_type: &str, title: &str) -> String {
    json!({
        "schemaVersion": 2,
        "config": { "mediaType": PACKAGE_CONFIG_TYPE, "digest": Digest::sha256(b""), "size": 0 },
        "layers": [{
            "mediaType": layer_type, "digest": Digest::sha256(b"content"), "size": 7,
            "annotations": { "org.opencontainers.image.title": title },
        }],
    })
    .to_string()
}

fn put(repository: &str, tag: &str, manifest: &str) -> Change {
    change(&event(repository, Action::ManifestPut, Some(tag), manifest)).unwrap().1
}

fn tag(name: &str) -> String {
    name.parse::<FileName>().unwrap().tag().unwrap().to_string()
}

#[test]
fn a_package_is_what_its_tag_names() {
    let name = "hello-1.0-1.noarch.rpm";
    let Change::Package(pushed) = put(PACKAGES, &tag(name), &manifest(RPM_TYPE, name)) else { panic!() };
    assert_eq!((pushed.file.as_str(), pushed.size, pushed.id), (name, 7, Digest::sha256(b"content")));
    // Pushing a path has no effect on the name.
    assert!(matches!(
        put(PACKAGES, &tag(name), &manifest(RPM_TYPE, &format!("../{name}"))),
        Change::Package(_)
    ));
    for (tag, title) in [("latest", name), (&tag(name), "other.rpm"), (&tag(name), ".."), (&tag(name), "")] {
        let change = put(PACKAGES, tag, &manifest(RPM_TYPE, title));
        assert!(matches!(change, Change::Invalid { .. }), "{tag} {title}");
    }
}

#[test]
fn further_metadata_is_known_by_its_type_and_ours_is_no_news() {
    let comps = manifest("application/vnd.ciq.rpm.repomd.extra.v1.comps", "comps.xml");
    let Change::Extra(extra) = put(REPODATA, "comps", &comps) else { panic!() };
    assert_eq!((extra.tag.as_str(), extra.file.as_str()), ("comps", "comps.xml"));
    assert!(matches!(put(REPODATA, "comps", &manifest(RPM_TYPE, "comps.xml")), Change::Invalid { .. }));
    assert!(matches!(put(REPODATA, &"x".repeat(100), &comps), Change::Invalid { .. }));
    assert_eq!(change(&event(REPODATA, Action::ManifestPut, Some("repomdxml"), &comps)), None);
}

#[test]
fn what_leaves_is_told_apart() {
    let gone = |action, tag| change(&event(PACKAGES, action, tag, "x")).map(|(_, change)| change);
    let digest = Digest::sha256(b"x");
    let expected = [
        (Action::TagDelete, Some("t"), Gone::Tag("t".parse().unwrap(), digest)),
        (Action::ManifestDelete, None, Gone::Manifest(digest)),
        (Action::RepositoryDelete, None, Gone::Everything),
    ];
    for (action, tag, what) in expected {
        assert_eq!(gone(action, tag), Some(Change::Gone(Part::Packages, what)));
    }
    assert_eq!(gone(Action::ManifestPut, None), None);
    assert_eq!(change(&event("artifacts/static/docs/files", Action::ManifestDelete, None, "x")), None);
}
