//! Promotions and snapshots take along what is attached to their files.

use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use gossamer_oci::attachments::name_of;
use gossamer_oci::refusal::Code;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::{Core, DOCS, NEW, Sample, World, count, image, is_commit, numbers, refusal};
use crate::Digest;
use crate::files::FileFormat as _;

const COPY: &str = "artifacts/static/copy/files";
const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
const REPORT: &str = "application/vnd.gossamer.report.v1+json";

fn file(name: &str) -> Digest {
    Digest::sha256(&image(name).manifest())
}

fn empty() -> Value {
    json!({ "mediaType": "a/b", "digest": Digest::sha256(b""), "size": 0 })
}

fn signature_tag(subject: Digest) -> String {
    format!("{}.sig", name_of(&subject))
}

impl World {
    /// With the empty blob, which all attachments name.
    async fn for_attachments(core: Core, names: &[&str]) -> Self {
        let world = Self::with(core, names).await;
        world.registry.client().put_blob(&DOCS.parse().unwrap(), bytes::Bytes::new()).await.unwrap();
        world
    }

    fn refer(&self, subject: Digest, artifact_type: &str) -> Digest {
        let subject = json!({ "mediaType": "a/b", "digest": subject, "size": 1 });
        let manifest = json!({ "schemaVersion": 2, "artifactType": artifact_type, "config": empty(), "subject": subject });
        let digest = Digest::sha256(manifest.to_string().as_bytes());
        self.registry.keep_untold(DOCS, &digest.to_string(), manifest.to_string());
        digest
    }

    /// Stores cosign's tag with a layer for each signer.
    fn sign(&self, part: &str, subject: Digest, signers: &[&str]) -> Digest {
        let mut layers = Vec::new();
        for signer in signers {
            let mut layer = empty();
            layer["annotations"] = json!({ "signer": signer });
            layers.push(layer);
        }
        let manifest = json!({ "schemaVersion": 2, "config": empty(), "layers": layers, "annotations": { "of": subject } });
        self.registry.keep_untold(part, &signature_tag(subject), manifest.to_string());
        Digest::sha256(manifest.to_string().as_bytes())
    }

    async fn has_copied(&self, digest: Digest) -> bool {
        let request = Request::builder().uri(format!("/v2/{COPY}/manifests/{digest}"));
        let answer = self.registry.router().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        answer.status() == StatusCode::OK
    }

    async fn promote(&self, mut fields: Value) -> (u16, Value) {
        fields["from"] = json!("artifacts/static/docs");
        fields["repository"] = json!("artifacts/static/copy");
        self.ask("POST", "api/v1/repository/promote", fields.to_string()).await
    }
}

#[tokio::test]
async fn a_named_file_follows_its_own_attachments_at_any_depth() {
    let world = World::for_attachments(NEW, &["a", "b"]).await;
    let sbom = world.refer(file("a"), "application/spdx+json");
    let own = [sbom, world.refer(sbom, BUNDLE), world.sign(DOCS, file("a"), &["ann"])];
    let others = [world.refer(file("b"), BUNDLE), world.sign(DOCS, file("b"), &["ann"])];
    let expected = (200, json!({ "copied": 1, "present": 0, "attachments": 3 }));
    assert_eq!(world.promote(json!({ "names": ["a"], "dry_run": true })).await, expected);
    assert_eq!(world.calls("PUT "), 0);
    assert_eq!(world.promote(json!({ "names": ["a"] })).await, expected);
    for digest in own {
        assert!(world.has_copied(digest).await);
    }
    for digest in others {
        assert!(!world.has_copied(digest).await);
    }
    let calls = world.calls.lock().unwrap().clone();
    let first_commit = calls.iter().position(|call| is_commit(call)).unwrap();
    assert_eq!(count(&calls[..first_commit], "PUT "), 3);
}

#[tokio::test]
async fn a_repeated_promotion_brings_new_signatures_and_loses_none() {
    let world = World::for_attachments(NEW, &["a"]).await;
    world.sign(DOCS, file("a"), &["ann"]);
    assert_eq!(world.promote(json!({})).await.1["attachments"], 1);
    world.refer(file("a"), BUNDLE);
    world.sign(DOCS, file("a"), &["ann", "bob"]);
    assert_eq!(world.promote(json!({})).await.1, json!({ "copied": 0, "present": 1, "attachments": 2 }));

    let of_target = world.sign(COPY, file("a"), &["ann", "bob", "eve"]);
    assert_eq!(world.promote(json!({})).await.1, json!({ "copied": 0, "present": 1 }));
    let of_source = world.sign(DOCS, file("a"), &["ann", "bob", "sam"]);
    assert_eq!(world.promote(json!({})).await.0, 409);
    assert!(world.has_copied(of_target).await);
    assert_eq!(world.promote(json!({ "force": true })).await.0, 200);
    assert!(world.has_copied(of_source).await);
}

#[tokio::test]
async fn a_snapshot_has_the_attachments_of_all_files() {
    let world = World::for_attachments(NEW, &["a", "index"]).await;
    let attached = [world.refer(file("index"), BUNDLE), world.sign(DOCS, file("a"), &["ann"])];
    assert_eq!(world.copy("snapshot").await, (200, json!({ "copied": 2, "attachments": 2 })));
    for digest in attached {
        assert!(world.has_copied(digest).await);
    }
}

#[tokio::test]
async fn a_refused_signature_stops_a_promotion_and_a_refused_report_is_a_warning() {
    let refusing: Core = |calls| {
        let reason = "refused by the admission policy: not from you";
        calls
            .last()?
            .starts_with("PUT ")
            .then(|| Code::Policy.mark(refusal(StatusCode::FORBIDDEN, "DENIED", reason)))
    };
    let world = World::for_attachments(refusing, &["a", "b"]).await;
    world.refer(file("a"), BUNDLE);
    world.refer(file("b"), REPORT);
    assert_eq!(world.promote(json!({})).await.0, 403);
    assert!(world.tags("copy").await.is_empty());
    let (status, answer) = world.promote(json!({ "names": ["b"] })).await;
    assert_eq!((status, answer.get("attachments")), (200, None));
    assert!(answer["warning"].as_str().unwrap().contains("refused 1 reports"), "{answer}");
}

#[tokio::test]
async fn a_signature_that_does_not_name_the_targets_manifest_stays_behind_only_on_request() {
    let world = World::for_attachments(NEW, &["a", "b"]).await;
    let twin = image("a").annotated("uploaded", "again");
    world.registry.keep_untold(COPY, Sample::tag("a").unwrap().as_str(), twin.manifest());
    let signature = world.refer(file("a"), BUNDLE);
    for dry_run in [true, false] {
        let (status, answer) = world.promote(json!({ "dry_run": dry_run })).await;
        assert!(status == 409 && answer.to_string().contains("--allow-incomplete"), "{answer}");
    }
    assert!(!world.has_copied(file("b")).await);
    let (_, answer) = world.promote(json!({ "allow_incomplete": true })).await;
    assert!(answer["warning"].as_str().unwrap().contains("sign it there"), "{answer}");
    assert!(world.has_copied(file("b")).await);
    assert!(!world.has_copied(signature).await);
}

#[tokio::test]
async fn files_without_attachments_cost_no_call_each() {
    let world = World::with(NEW, numbers(300)).await;
    assert_eq!(world.copy("promote").await.0, 200);
    assert_eq!((world.calls("?subjects="), world.calls("/referrers/")), (1, 0));
}
