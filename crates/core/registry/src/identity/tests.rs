//! Tests of what is recorded of files, with real stores.

use std::sync::Arc;

use gossamer_oci::Digest;
use gossamer_oci::files::{FACTS, PACKAGE, VERSION};
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::files::tests::tag;
use crate::files::{Put, Write};
use crate::testing::{CONFIG, Fixture, IMAGE, descriptor, name};

const TITLE: &str = "org.opencontainers.image.title";
const RPM: &str = "application/vnd.ciq.rpm.package.v1.rpm";
const WHEEL: &str = "application/vnd.gossamer.pypi.file.v1";
const PACKAGES: &str = "artifacts/yum/os/packages";

/// The headers of `xz-libs`, with `gap` bytes before the name of the source RPM.
fn rpm(gap: usize) -> Vec<u8> {
    let filler = "x".repeat(gap);
    let entries =
        [(1000, "xz-libs"), (1001, "5.6"), (1002, "1"), (1005, &filler), (1044, "xz-utils-5.7-2.src.rpm")];
    let mut index = Vec::new();
    let mut data = String::new();
    for (tag, text) in entries {
        index.extend([tag, 6, data.len() as u32, 1]);
        data.extend([text, "\0"]);
    }
    let introductions = [0x8ead_e801, 0, 0, 0, 0x8ead_e801, 0, entries.len() as u32, data.len() as u32];
    let words = introductions.into_iter().chain(index).flat_map(u32::to_be_bytes);
    [0; 96].into_iter().chain(words).chain(data.bytes()).collect()
}

fn xz(origin: Origin) -> Identity {
    Identity {
        package: Some(Release::new("xz-libs", "5.6-1")),
        source: Some(Release::new("xz-utils", "5.7-2")),
        origin,
    }
}

fn manifest(media_type: &str, content: &[u8], annotations: Value) -> Value {
    let mut layer = descriptor(media_type, content);
    layer["annotations"] = annotations;
    json!({ "schemaVersion": 2, "mediaType": IMAGE, "config": descriptor(CONFIG, b""), "layers": [layer] })
}

fn stated(repository: &str, manifest: &Value) -> Identity {
    let content = manifest.to_string().into_bytes();
    let manifest = gossamer_oci::Manifest::parse(&content, IMAGE.parse().ok().as_ref()).unwrap();
    let stored = StoredManifest { digest: Digest::sha256(&content), content: content.into(), manifest };
    Identity::of_manifest(&name(repository), &stored).0
}

impl Fixture {
    /// The manifest states another package than the header.
    async fn push_rpm(&self, repository: &str, content: &[u8]) -> Digest {
        self.blob(repository, b"").await;
        let blob = self.blob(repository, content).await;
        let manifest = manifest(RPM, content, json!({ TITLE: "a-1-1.rpm", PACKAGE: "a", VERSION: "1-1" }));
        self.put(repository, &blob.hex(), IMAGE, &manifest).await.unwrap().digest
    }

    async fn copy_manifest(&self, from: &str, to: &str, digest: Digest) {
        let manifest: Arc<_> = self.registry.manifest(&name(from), &digest.into()).await.unwrap();
        let put = Some(Put { manifest, from: Some(name(from)), may_replace: true, is_upkeep: false });
        self.commit(to, vec![Write { tag: tag("copy"), expected: None, put }]).await.unwrap();
    }

    async fn record_of(&self, repository: &str, digest: Digest) -> Option<Identity> {
        self.registry.recorded(&name(repository), vec![digest]).await.unwrap().remove(&digest)
    }

    async fn identity_of(&self, repository: &str, digest: Digest) -> Result<Identity, IdentityError> {
        self.registry.identities(&name(repository), vec![digest]).await.unwrap().remove(&digest).unwrap()
    }
}

#[tokio::test]
async fn an_rpm_is_recorded_by_its_header_whatever_its_manifest_states() {
    let fixture = Fixture::new().await;
    for gap in [0, (80 << 10) - 120, 200_000] {
        let digest = fixture.push_rpm(PACKAGES, &rpm(gap)).await;
        assert_eq!(fixture.record_of(PACKAGES, digest).await, Some(xz(Origin::Own)), "{gap}");
    }
    let other_format = "artifacts/static/os/files";
    let digest = fixture.push_rpm(other_format, &rpm(1)).await;
    assert_eq!(
        fixture.record_of(other_format, digest).await.unwrap().package,
        Some(Release::new("a", "1-1"))
    );
    fixture.copy_manifest(other_format, PACKAGES, digest).await;
    assert_eq!(fixture.record_of(PACKAGES, digest).await, Some(xz(Origin::Own)));
}

#[tokio::test]
async fn the_files_of_a_mirror_stay_mirrored_in_copies() {
    let fixture = Fixture::new().await;
    let restored = fixture.push_rpm(PACKAGES, &rpm(1)).await;
    let mut settings = manifest("a/b", b"", json!({}));
    settings["annotations"] = json!({ "dev.gossamer.yum.properties": r#"{"mirror":true}"# });
    fixture.blob("artifacts/yum/os/repodata", b"").await;
    fixture.put("artifacts/yum/os/repodata", "properties", IMAGE, &settings).await.unwrap();
    assert_eq!(fixture.identity_of(PACKAGES, restored).await.unwrap(), xz(Origin::Mirrored));

    let mut from = "artifacts/yum/os/packages.staged";
    let digest = fixture.push_rpm(from, &rpm(0)).await;
    for to in [PACKAGES, "artifacts/yum/test/packages", "artifacts/yum/prod/packages"] {
        fixture.copy_manifest(from, to, digest).await;
        assert_eq!(fixture.record_of(to, digest).await, Some(xz(Origin::Mirrored)), "{to}");
        from = to;
    }
}

#[tokio::test]
async fn what_an_older_core_has_stored_is_recorded_later_despite_a_malformed_file() {
    let fixture = Fixture::new().await;
    let forget = || fixture.database().execute("DELETE FROM identities").unwrap();
    let count = || fixture.database().integer("SELECT count(*) FROM identities").unwrap();
    let malformed = fixture.push_rpm(PACKAGES, &rpm(0)[..130]).await;
    let first = fixture.push_rpm(PACKAGES, &rpm(0)).await;
    let names: Vec<_> = (0..300).map(|number| format!("a/{number}")).collect();
    fixture.store_files("artifacts/npm/shop/files", &names, "abc").await;
    fixture.image("shop/web", "1", b"layer").await;
    assert_eq!(count(), 301);
    forget();
    fixture.registry.record_missing().await.unwrap();
    assert_eq!(count(), 301);
    assert!(matches!(fixture.identity_of(PACKAGES, malformed).await, Err(IdentityError::Malformed)));

    let later = fixture.push_rpm(PACKAGES, &rpm(1)).await;
    forget();
    fixture.registry.record_missing().await.unwrap();
    assert_eq!(fixture.record_of(PACKAGES, later).await, Some(xz(Origin::Own)));
    assert_eq!(count(), 1, "a later pass looks only at what is new");
    assert_eq!(fixture.identity_of(PACKAGES, first).await.unwrap(), xz(Origin::Own));
    assert_eq!(count(), 2, "a reader records what it misses");
}

#[test]
fn any_format_states_its_source_and_that_it_mirrors_but_not_what_is_fetched() {
    for (part, claim, origin) in [
        ("files", "mirrored", Origin::Mirrored),
        ("files", "fetched", Origin::Own),
        ("upstream", "own", Origin::Fetched),
        ("upstream", "mirrored", Origin::Fetched),
    ] {
        let own = json!({ ORIGIN_FACT: claim, SOURCE_FACT: { "name": "xz-utils", "version": "5.7-2" } });
        for facts in [json!({ "format": 1, "facts": own }), own] {
            let layer = json!({ TITLE: "a", PACKAGE: "xz-libs", VERSION: "5.6-1", FACTS: facts.to_string() });
            assert_eq!(stated(&format!("artifacts/apk/os/{part}"), &manifest("a/b", b"", layer)), xz(origin));
        }
    }
}

fn python_version(named: &str, claim: &str) -> String {
    let layer = json!({ TITLE: format!("a_b-{named}.tar.gz"), PACKAGE: "other", VERSION: claim });
    let package = stated("artifacts/pypi/shop/a-b", &manifest(WHEEL, b"", layer)).package.unwrap();
    assert_eq!(package.name, "a-b");
    package.version
}

#[test]
fn a_python_file_can_state_only_another_spelling_of_its_version() {
    for (named, normal) in [("1.0-Beta1", "1.0b1"), ("v1.02-3", "1.2.post3"), ("1c.dev+a_b", "1rc0.dev0+a.b")]
    {
        assert_eq!(python_version(named, normal), normal);
    }
    assert_eq!(python_version("1.0-1", "1.0.1"), "1.0-1");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_normal_python_version_passes_for_another(
        [named, claim] in prop::array::uniform2(r"1(\.[01])?((a|rc)[01])?(\.post[01])?(\.dev[01])?"),
    ) {
        prop_assert_eq!(python_version(&named, &claim), named);
    }
}
