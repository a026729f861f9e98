//! Tests of what `/v2` allows in the parts of a format, under the real access policy.

use gossamer_events::owner_key;
use gossamer_oci::RepositoryName;
use gossamer_oci::files::Naming;
use gossamer_policy::parts::{Part, Parts};
use gossamer_server_access::access::settings::{Right, Rule};
use gossamer_server_access::access::{User, UserKind};
use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

use super::*;

const FILES: &str = "artifacts/notes/team/files";
const FETCHED: &str = "artifacts/notes/team/upstream";
const SETTINGS: &str = "artifacts/notes/team/settings";

/// A plugin `notes` with the parts of a format, and with nested repositories. Users are named after their rights.
async fn notes() -> Client {
    use Right::{All, Create, Delete, Pull, Push};
    let rule = |user: &str, repositories: &str, actions: &[Right]| Rule {
        principals: vec![format!("user/{user}")],
        repositories: vec![repositories.to_owned()],
        actions: actions.to_vec(),
    };
    let rules = vec![
        rule("pull", "**", &[Pull]),
        rule("create", "**", &[Pull, Create]),
        rule("push", "**", &[Pull, Push]),
        rule("delete", "**", &[Pull, Push, Delete]),
        rule("all", "**", &[All]),
        rule("nested", "artifacts/notes/team/files/**", &[Pull, Push, Delete]),
        rule("nested", "artifacts/other/team/files/**", &[Pull]),
    ];
    let access = crate::testing::access_by(rules).await;
    let written =
        serde_json::from_str(include_str!("../../../../../../../policies/format.parts.json")).unwrap();
    let declared = Arc::new(Parts::read(&written).unwrap());
    access.find_parts_by(move |stored: &RepositoryName| {
        let repository = owner_key(stored);
        let name = stored.as_str().strip_prefix(repository)?.strip_prefix('/')?.to_owned();
        let declared = repository.starts_with("artifacts/notes/").then(|| Arc::clone(&declared))?;
        Some(Part { repository: repository.parse().ok()?, name, is_ambiguous: true, declared })
    });
    Client::new(access, Principal::Admin).await
}

/// A file of the version `app` 1.0.
struct File {
    name: &'static str,
    content: &'static str,
    facts: Value,
}

impl File {
    fn new(name: &'static str, content: &'static str, facts: Value) -> Self {
        Self { name, content, facts }
    }

    fn published(name: &'static str, content: &'static str, days_ago: i64) -> Self {
        let time = OffsetDateTime::now_utc() - Duration::days(days_ago);
        Self::new(name, content, json!({ "published": time.format(&Rfc3339).unwrap() }))
    }

    fn manifest(&self) -> Value {
        let mut manifest = artifact(None, "application/vnd.gossamer.notes.file.v1");
        manifest["layers"] = json!([{
            "mediaType": "application/octet-stream",
            "digest": Digest::sha256(self.content.as_bytes()),
            "size": self.content.len(),
            "annotations": {
                "org.opencontainers.image.title": self.name,
                "dev.gossamer.file.package": "app",
                "dev.gossamer.file.version": "1.0",
                "dev.gossamer.file.facts": self.facts.to_string(),
            },
        }]);
        manifest
    }
}

impl Client {
    fn log_in(&mut self, name: &str) -> &Self {
        let user = User { kind: UserKind::Password, name: name.to_owned(), groups: Vec::new() };
        self.principal = Principal::User(Arc::new(user));
        self
    }

    async fn push_at(&self, part: &str, reference: &str, file: &File) -> Answer {
        self.push_blob(part, "{}").await;
        self.push_blob(part, file.content).await;
        self.put_manifest(&format!("/v2/{part}/manifests/{reference}"), &file.manifest()).await
    }

    async fn push(&self, part: &str, file: &File) -> Answer {
        self.push_at(part, Naming::Sha256.tag(file.name).as_str(), file).await
    }

    async fn manifest_of(&self, part: &str, name: &str) -> Answer {
        self.get(&format!("/v2/{part}/manifests/{}", Naming::Sha256.tag(name))).await
    }

    async fn blob_of(&self, part: &str, content: &str) -> Answer {
        self.get(&format!("/v2/{part}/blobs/{}", Digest::sha256(content.as_bytes()))).await
    }
}

impl Answer {
    #[track_caller]
    fn assert_created(&self) {
        assert_eq!(self.status, StatusCode::CREATED, "{}", String::from_utf8_lossy(&self.body));
    }

    #[track_caller]
    fn assert_lacks(&self, right: &str) {
        let said = String::from_utf8_lossy(&self.body);
        assert_eq!(self.status, StatusCode::FORBIDDEN, "{said}");
        assert!(said.contains(&format!("lacks the right `{right}`")), "{said}");
    }
}

#[tokio::test]
async fn replacing_a_published_file_needs_delete_as_well_as_update() {
    let mut client = notes().await;
    let first = File::new("app-1.0", "first", json!({ "kind": "once", "facts": { "needs": ["lib"] } }));
    let others = [
        File::new("app-1.0", "second", first.facts.clone()),
        File::new("app-1.0", "first", json!({ "kind": "mutable", "facts": { "needs": ["lib"] } })),
        File::new("app-1.0", "first", json!({ "kind": "once", "facts": { "needs": ["other"] } })),
    ];
    for part in [FILES, FETCHED, "artifacts/notes/team/index"] {
        client.log_in("create").push(part, &first).await.assert_created();
        for other in &others {
            client.log_in("create").push(part, other).await.assert_lacks("update");
            client.log_in("push").push(part, other).await.assert_lacks("delete");
            let digest = Digest::sha256(other.manifest().to_string().as_bytes());
            let by_digest = format!("{digest}?tag={}", Naming::Sha256.tag(other.name));
            client.push_at(part, &by_digest, other).await.assert_lacks("delete");
        }
        assert_eq!(client.manifest_of(part, first.name).await.json(), first.manifest());
        client.log_in("delete").push(part, &others[0]).await.assert_created();
    }
}

#[tokio::test]
async fn the_same_file_pointers_signatures_and_other_plugins_need_no_delete() {
    let mut client = notes().await;
    let client = client.log_in("push");
    let again =
        json!({ "published": "2026-01-15T12:00:00Z", "facts": { "deprecated": "old", "yanked": true } });
    for facts in [json!({ "facts": {} }), again] {
        client.push(FILES, &File::new("app-1.0", "first", facts)).await.assert_created();
    }
    let signature = format!("sha256-{}.sig", Digest::sha256(b"").hex());
    for content in ["1.0", "2.0"] {
        client
            .push(FILES, &File::new("latest", content, json!({ "kind": "pointer" })))
            .await
            .assert_created();
        client.push(FILES, &File::new("build", content, json!({ "kind": "mutable" }))).await.assert_created();
        let plain = File::new("plain", content, json!({}));
        client.push_at(FILES, &signature, &plain).await.assert_created();
        client.push("artifacts/other/team/files", &plain).await.assert_created();
    }
}

#[tokio::test]
async fn the_name_of_a_deleted_file_takes_only_its_former_content() {
    let mut client = notes().await;
    let tombstone = |name, content: &str| {
        File::new(name, "", json!({ "checksums": { "sha256": Digest::sha256(content.as_bytes()).hex() } }))
    };
    client.push(FILES, &tombstone("app-1.0/.deleted", "first")).await.assert_created();
    let client = client.log_in("push");
    client.push(FILES, &File::new("app-1.0", "second", json!({}))).await.assert_lacks("delete");
    client.push(FILES, &tombstone("app-1.0/.deleted", "second")).await.assert_lacks("delete");
    let mutable = json!({ "kind": "mutable" });
    client.push(FILES, &File::new("app-1.0", "first", mutable.clone())).await.assert_lacks("delete");

    // Neither a layer that no list has, nor a first push of something else to the tag, gets around that.
    let tag = Naming::Sha256.tag("app-1.0");
    let second = File::new("app-1.0", "second", json!({}));
    let decoy = File::new("decoy", "second", mutable);
    let mut hidden = decoy.manifest();
    let mut layers = vec![hidden["layers"][0].clone(); 120];
    layers.push(second.manifest()["layers"][0].clone());
    hidden["layers"] = layers.into();
    client.put_manifest(&format!("/v2/{FILES}/manifests/{tag}"), &hidden).await.assert_lacks("delete");
    client.push_at(FILES, tag.as_str(), &decoy).await.assert_created();
    client.push(FILES, &second).await.assert_lacks("delete");
    client.push(FILES, &File::new("app-1.0", "first", json!({}))).await.assert_created();
}

#[tokio::test]
async fn replacing_an_index_or_the_annotations_of_a_file_needs_delete() {
    let mut client = notes().await;
    let client = client.log_in("push");
    let index = |content| File::new("Packages", content, json!({ "kind": "mutable" }));
    client.push("artifacts/notes/team/index", &index("first")).await.assert_created();
    client.push("artifacts/notes/team/index", &index("second")).await.assert_lacks("delete");

    let file = File::new("app-1.0", "first", json!({}));
    client.push(FILES, &file).await.assert_created();
    let uri = format!("/v2/{FILES}/manifests/{}", Naming::Sha256.tag(file.name));
    let mut manifest = file.manifest();
    manifest["annotations"] = json!({ "vnd.gossamer.pypi.yanked": "broken" });
    client.put_manifest(&uri, &manifest).await.assert_created();
    manifest["annotations"] = json!({ "vnd.gossamer.pypi.requires-python": "<0" });
    client.put_manifest(&uri, &manifest).await.assert_lacks("delete");
}

#[tokio::test]
async fn settings_need_configure_also_the_first_time() {
    let mut client = notes().await;
    let settings =
        |seconds: u32| File::new("settings", "", json!({ "facts": { "minimum_age_seconds": seconds } }));
    for seconds in [1, 2] {
        client.log_in("push").push(SETTINGS, &settings(seconds)).await.assert_lacks("configure");
        client.log_in("all").push(SETTINGS, &settings(seconds)).await.assert_created();
    }
}

#[tokio::test]
async fn a_young_file_is_refused_like_a_missing_one_except_to_those_who_may_change_the_settings() {
    let mut client = notes().await;
    let young = File::published("young", "young content", 1);
    for file in [&young, &File::published("old", "old content", 9)] {
        client.push(FETCHED, file).await.assert_created();
    }
    assert_eq!(client.log_in("pull").blob_of(FETCHED, young.content).await.status, StatusCode::OK);
    let settings = File::new("settings", "", json!({ "facts": { "minimum_age_seconds": 3 * 86_400 } }));
    client.log_in("all").push(SETTINGS, &settings).await.assert_created();
    assert_eq!(client.blob_of(FETCHED, young.content).await.body, young.content.as_bytes());

    // A manifest with an earlier date does not release the content.
    client.log_in("create").push(FETCHED, &File::published("copy", young.content, 9)).await.assert_created();
    let mount = format!("/v2/mine/blobs/uploads/?mount={}", Digest::sha256(young.content.as_bytes()));
    for uri in [format!("{mount}&from={FETCHED}"), mount] {
        assert_eq!(client.post(&uri, "").await.status, StatusCode::ACCEPTED, "{uri}");
    }
    let look_up = format!("/v2/{FETCHED}/blobs/{}", Digest::sha256(b"missing"));
    assert_eq!(client.send(Method::HEAD, &look_up, &[], "").await.status, StatusCode::NOT_FOUND);

    let client = client.log_in("pull");
    let refused = client.blob_of(FETCHED, young.content).await;
    refused.assert_lacks("configure");
    assert_eq!(client.blob_of(FETCHED, "missing").await.body, refused.body);
    for name in ["young", "missing"] {
        assert_eq!(client.manifest_of(FETCHED, name).await.body, refused.body, "{name}");
    }
    assert_eq!(client.manifest_of(FETCHED, "old").await.status, StatusCode::OK);
    for content in ["old content", "{}"] {
        assert_eq!(client.blob_of(FETCHED, content).await.body, content.as_bytes());
    }
}

#[tokio::test]
async fn a_rule_for_a_nested_repository_opens_no_part_of_its_parent() {
    let mut client = notes().await;
    let file = File::new("app-1.0", "first", json!({}));
    for part in [FILES, "artifacts/other/team/files"] {
        client.push(part, &file).await.assert_created();
    }
    let client = client.log_in("nested");
    let refused = client.blob_of(FILES, file.content).await;
    refused.assert_lacks("pull");
    assert_eq!(client.blob_of(FILES, "missing").await.body, refused.body);
    let blob = format!("/v2/{FILES}/blobs/{}", Digest::sha256(file.content.as_bytes()));
    client.send(Method::DELETE, &blob, &[], "").await.assert_lacks("delete");
    client.post(&format!("/v2/{FILES}/blobs/uploads/"), "").await.assert_lacks("push");

    client.push("artifacts/notes/team/files/files", &file).await.assert_created();
    assert_eq!(client.blob_of("artifacts/other/team/files", file.content).await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_replaced_file_and_earlier_settings_go_but_an_artifact_under_another_tag_stays() {
    let client = notes().await;
    let settings = Naming::Sha256.tag("settings");
    let file = Naming::Sha256.tag("app-1.0");
    let other = "artifacts/other/team/files";
    for (part, tag, stays) in [
        (SETTINGS, settings.as_str(), false),
        (other, file.as_str(), false),
        (other, "latest", true),
        ("app", file.as_str(), true),
    ] {
        let [first, second] =
            ["first", "second"].map(|content| File::new("app-1.0", content, json!({ "facts": tag })));
        client.push_at(part, tag, &first).await.assert_created();
        client.push_at(part, tag, &second).await.assert_created();
        client.send(Method::DELETE, &format!("/v2/{part}/manifests/{tag}"), &[], "").await;
        let checked = if part == SETTINGS { vec![first] } else { vec![first, second] };
        for file in checked {
            let digest = Digest::sha256(file.manifest().to_string().as_bytes());
            let found = client.get(&format!("/v2/{part}/manifests/{digest}")).await;
            assert_eq!(found.status == StatusCode::OK, stays, "{} under {part}:{tag}", file.content);
        }
    }
}

/// A guard that forbids deleting signatures.
struct Signed;

impl Guard for Signed {
    fn allows<'a>(&'a self, _: &'a Principal, action: Action, target: Target<'a>) -> BoxFuture<'a, bool> {
        let is_signature = matches!(target, Target::Tag(_, tag) if tag.as_str().ends_with(".sig"));
        Box::pin(ready(!(action == Action::Delete && is_signature)))
    }
}

#[tokio::test]
async fn deleting_the_tag_of_a_file_needs_the_right_to_delete_its_signature() {
    let client = Client::new(Signed, Principal::Admin).await;
    let file = File::new("app-1.0", "first", json!({}));
    let signature = format!("sha256-{}.sig", Digest::sha256(file.manifest().to_string().as_bytes()).hex());
    let tag = Naming::Sha256.tag(file.name);
    client.push_at(FILES, &signature, &File::new("signature", "signed", json!({}))).await.assert_created();
    for (tag, status) in [(tag.as_str(), StatusCode::FORBIDDEN), ("latest", StatusCode::ACCEPTED)] {
        client.push_at(FILES, tag, &file).await.assert_created();
        let deleted = client.send(Method::DELETE, &format!("/v2/{FILES}/manifests/{tag}"), &[], "").await;
        assert_eq!(deleted.status, status, "{tag}");
    }
}

#[tokio::test]
async fn deleting_a_file_needs_the_right_to_delete_the_signature_of_its_earlier_manifest() {
    let client = Client::new(Signed, Principal::Admin).await;
    let [signed, yanked] =
        [false, true].map(|is_yanked| File::new("app-1.0", "first", json!({ "yanked": is_yanked })));
    let signature = format!("sha256-{}.sig", Digest::sha256(signed.manifest().to_string().as_bytes()).hex());
    let tag = Naming::Sha256.tag(signed.name);
    client.push_at(FILES, tag.as_str(), &signed).await.assert_created();
    client.push_at(FILES, &signature, &File::new("signature", "signed", json!({}))).await.assert_created();
    client.push_at(FILES, tag.as_str(), &yanked).await.assert_created();
    let deleted = client.send(Method::DELETE, &format!("/v2/{FILES}/manifests/{tag}"), &[], "").await;
    assert_eq!(deleted.status, StatusCode::FORBIDDEN);
}
