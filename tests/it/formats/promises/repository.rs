//! One repository of any format, as a client sees it through a core.

use std::collections::BTreeSet;
use std::io::Read as _;

use flate2::read::MultiGzDecoder;
use gossamer_tests::mesh::TestMesh;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};

use super::formats::{Format, Upload};
use super::{DIFFERENCES, Difference};

/// The suite uses the versions 1.1.0 to 1.10.0, and names each by its middle number.
const MINOR_MAX: u8 = 10;

#[derive(Clone, Copy)]
pub(super) struct Repository<'a> {
    pub(super) mesh: &'a TestMesh,
    pub(super) format: &'a Format,
    pub(super) name: &'a str,
}

#[must_use]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) body: Vec<u8>,
}

// === impl Repository ===

impl<'a> Repository<'a> {
    /// Another repository of the same format.
    pub(super) fn beside(self, name: &'a str) -> Self {
        Self { name, ..self }
    }

    pub(super) fn differs(self, difference: Difference) -> bool {
        DIFFERENCES.iter().any(|(known, formats)| *known == difference && formats.contains(&self.format.name))
    }

    pub(super) fn full_name(self) -> String {
        format!("artifacts/{}/{}", self.format.name, self.name)
    }

    pub(super) fn version(self, minor: u8) -> String {
        format!("{}1.{minor}.0", self.format.version_prefix)
    }

    pub(super) fn content(self, minor: u8, note: &str) -> Vec<u8> {
        (self.format.content)(&self.version(minor), note)
    }

    pub(super) async fn upload(self, minor: u8, note: &str) -> Answer {
        self.upload_content(minor, self.content(minor, note)).await
    }

    pub(super) async fn upload_content(self, minor: u8, content: Vec<u8>) -> Answer {
        self.send((self.format.upload)(&self.version(minor), content)).await
    }

    pub(super) async fn send(self, Upload { method, path, content_type, body }: Upload) -> Answer {
        Answer::to(self.request(method, &path).header("content-type", content_type).body(body)).await
    }

    /// A request for the file of a version.
    pub(super) fn file(self, method: Method, minor: u8) -> RequestBuilder {
        self.request(method, &(self.format.file)(&self.version(minor)))
    }

    pub(super) async fn download(self, minor: u8) -> Answer {
        Answer::to(self.file(Method::GET, minor)).await
    }

    /// Downloads a version of the upstream, and returns once it is stored.
    pub(super) async fn fetch(self, minor: u8) {
        // pypi sends a file while it stores it, and only a stored file has an entity tag.
        let is_stored =
            async || self.file(Method::GET, minor).send().await.unwrap().headers().contains_key("etag");
        self.mesh.until("the file is stored", is_stored).await;
    }

    /// Whether a download brings the content that has this note.
    pub(super) async fn serves(self, minor: u8, note: &str) -> bool {
        self.download(minor).await.ok() == self.content(minor, note)
    }

    /// The versions in the index. An index may be missing if it has none, or refused if all are withheld.
    pub(super) async fn listed(self) -> Vec<u8> {
        let index = Answer::to(self.request(Method::GET, self.format.index)).await;
        if matches!(index.status, StatusCode::NOT_FOUND | StatusCode::FORBIDDEN) {
            return Vec::new();
        }
        let mut text = String::from_utf8(index.ok().to_vec()).unwrap();
        if let Some(path) = (self.format.list_in_index)(&text) {
            text.clear();
            let list = Answer::to(self.request(Method::GET, &path)).await;
            MultiGzDecoder::new(list.ok()).read_to_string(&mut text).unwrap();
        }
        (1..=MINOR_MAX).filter(|minor| text.contains(&self.version(*minor))).collect()
    }

    /// The versions that its events name. Each event that is not derived must be a new file of this kind.
    pub(super) async fn announced(self, kind: &str) -> Vec<u8> {
        let path = format!("/api/v1/events?derived=false&name={}/{}", self.format.name, self.name);
        let page = self.mesh.api(&path).await;
        let mut minors = BTreeSet::new();
        for event in page["events"].as_array().unwrap() {
            assert_eq!([&event["action"], &event["kind"]], ["manifest-put", kind], "{event}");
            assert!(event["package"].is_string() && event["file"].is_string(), "{event}");
            let version = event["version"].as_str().unwrap_or_default();
            let minor = (1..=MINOR_MAX).find(|minor| version.starts_with(&self.version(*minor)));
            minors.insert(minor.unwrap_or_else(|| panic!("no version in {event}")));
        }
        minors.into_iter().collect()
    }

    /// A call of the management API. `call` is what follows `repository` in its path.
    pub(super) async fn call(self, method: Method, call: &str, mut fields: Value) -> Answer {
        fields["repository"] = json!(self.full_name());
        let path = format!("/artifacts/{}/api/v1/repository{call}", self.format.name);
        Answer::to(self.mesh.request(method, &path).json(&fields)).await
    }

    pub(super) async fn delete(self, minor: u8) -> Answer {
        if self.differs(Difference::HasBeskarsApi) {
            return Answer::to(self.file(Method::DELETE, minor)).await;
        }
        let version = json!({ "package": self.format.package, "version": self.version(minor) });
        self.call(Method::DELETE, "/packages", version).await
    }

    /// Deletes a version and frees its name. Without one, the whole package. An RPM must be deleted before.
    pub(super) async fn forget(self, minor: Option<u8>) -> Answer {
        let version = minor.map(|minor| self.version(minor));
        if self.differs(Difference::HasBeskarsApi) {
            let version = version.map(|version| format!("{version}-1"));
            let fields = json!({ "package": self.format.package, "version": version });
            return self.call(Method::DELETE, "/released", fields).await;
        }
        let fields = json!({ "package": self.format.package, "version": version, "forget": true });
        self.call(Method::DELETE, "/packages", fields).await
    }

    /// The part with the own files, and their tags.
    async fn own_tags(self) -> (String, Vec<String>) {
        let part = match self.format.name {
            "pypi" => self.format.package,
            "yum" => "packages",
            _ => "files",
        };
        let part = format!("{}/{part}", self.full_name());
        let list = Answer::to(self.mesh.request(Method::GET, &format!("/v2/{part}/tags/list"))).await.json();
        let tags = list["tags"].as_array().unwrap().iter().filter_map(Value::as_str);
        // The tag of a file is a hash, unlike that of a Python project's page.
        (part, tags.filter(|tag| tag.len() >= 32).map(str::to_owned).collect())
    }

    /// Deletes every own file, as a client of the registry API does.
    pub(super) async fn delete_through_v2(self) {
        let (part, tags) = self.own_tags().await;
        for tag in tags {
            Answer::to(self.mesh.request(Method::DELETE, &format!("/v2/{part}/manifests/{tag}"))).await.ok();
        }
    }

    /// Pushes the manifest of one of the source's files, without its blobs.
    pub(super) async fn push_through_v2(self, source: Self) -> Answer {
        let (part, tags) = source.own_tags().await;
        let path = format!("/v2/{part}/manifests/{}", tags[0]);
        let manifest = Answer::to(self.mesh.request(Method::GET, &path)).await.ok().to_vec();
        let request = self.mesh.request(Method::PUT, &path.replace(&source.full_name(), &self.full_name()));
        Answer::to(
            request.header("content-type", "application/vnd.oci.image.manifest.v1+json").body(manifest),
        )
        .await
    }

    pub(super) async fn delete_whole(self) -> Answer {
        let is_beskars = self.differs(Difference::HasBeskarsApi);
        self.call(Method::DELETE, "", if is_beskars { json!({ "delete_packages": true }) } else { json!({}) })
            .await
    }

    pub(super) async fn keep(self, versions: u8) -> Answer {
        self.call(Method::PUT, "/retention", json!({ "keep_versions": versions })).await
    }

    /// Replaces the settings with these, an upstream, and no time for which the upstream's indexes are cached.
    pub(super) async fn follow(self, upstream: Self, mut settings: Value) -> Answer {
        let url = format!("{}/{}/{}", upstream.mesh.base(), upstream.full_name(), self.format.root);
        settings["upstream"] = json!(url);
        settings["refresh_seconds"] = json!(0);
        self.call(Method::PUT, "/settings", json!({ "settings": settings })).await
    }

    pub(super) fn request(self, method: Method, path: &str) -> RequestBuilder {
        self.mesh.request(method, &format!("/{}/{path}", self.full_name()))
    }
}

// === impl Answer ===

impl Answer {
    pub(super) async fn to(request: RequestBuilder) -> Self {
        let response = request.send().await.unwrap();
        Self { status: response.status(), body: response.bytes().await.unwrap().into() }
    }

    /// The body of an answer that must be a success.
    #[track_caller]
    pub(super) fn ok(&self) -> &[u8] {
        assert!(self.status.is_success(), "{} {}", self.status, String::from_utf8_lossy(&self.body));
        &self.body
    }

    #[track_caller]
    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(self.ok()).unwrap()
    }

    #[track_caller]
    pub(super) fn is_refused(&self, status: u16, cause: &str) {
        let said = String::from_utf8_lossy(&self.body);
        assert!(
            self.status == status && said.contains(cause),
            "{} {said}, not {status} {cause}",
            self.status
        );
    }
}
