//! A format answers alike from the cores' catalog and from its table, and makes few calls.

mod attachments;

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, Request};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use gossamer_oci::files::CALLS_HEADER;
use gossamer_oci::refusal::Code;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::event::tests::{Repository, Sample};
use super::{FileFormat, Files};
use crate::beskar::ApiError;
use crate::layout::{self, Layout, TITLE};
use crate::lifecycle::{Hosted, Item, Lifecycle, Newest, Role};
use crate::testing::{InProcess, Registry};
use crate::{Context, Digest, Image, Plugin, PluginError, RepositoryName, TagEntry, escape};

const DOCS: &str = "artifacts/static/docs/files";
const COMMIT: &str = "POST /v2/_gossamer/files/";
const CHECK: &str = "?check=true";

/// Like [`Sample`], but it answers from its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Tabled;

impl Layout for Tabled {
    const PLUGIN: &'static str = Sample::PLUGIN;
    const CONTENT: &'static str = Sample::CONTENT;
}

impl FileFormat for Tabled {
    const CONFIG_TYPE: &'static str = Sample::CONFIG_TYPE;
    const FILE_TYPE: &'static str = Sample::FILE_TYPE;
}

/// It ignores events, so its table has only what it has compared.
struct Format<F: FileFormat>(Files<F>);

impl<F: FileFormat> Plugin for Format<F> {
    const NAME: &'static str = "static";
    const VERSION: &'static str = "1.0.0";

    async fn start(context: Context) -> Result<Self, PluginError> {
        Ok(Self(Files::start(&context).await?))
    }

    fn router(self: Arc<Self>) -> Router {
        let files = self.0.clone();
        let find = move |Path(key): Path<String>| async move {
            let docs = layout::Repository::<F>::from_path("docs")?;
            let found = [files.by_name(&docs, &key).await?, files.by_tag(&docs, &key).await?];
            Ok::<_, ApiError>(json!(found.map(|file| file.map(|file| file.name))).to_string())
        };
        let lifecycle = Lifecycle::start(self.0.context(), Self(self.0.clone()));
        self.0.router().merge(lifecycle.router()).route("/artifacts/static/find/{key}", get(find))
    }
}

impl<F: FileFormat> Hosted for Format<F> {
    type Layout = F;
    type Version = String;

    fn role(_: &str, entry: &TagEntry) -> Role {
        match entry.manifest.layers().first().map(|layer| layer.annotations[TITLE].as_str()) {
            Some("index") => Role::Index,
            Some("pointer") => Role::Pointer,
            _ => Role::Content,
        }
    }

    async fn settle(&self, repository: &layout::Repository<F>, _: &[RepositoryName]) -> Result<(), ApiError> {
        self.0.recheck(repository).await
    }

    async fn versions(
        &self,
        repository: &layout::Repository<F>,
        newest: &mut Newest<String>,
    ) -> Result<(), ApiError> {
        let add = |file: super::File| {
            let item =
                Item { name: file.name.clone(), part: repository.content().clone(), manifest: file.manifest };
            newest.add(String::new(), file.name, item);
        };
        self.0.each(repository, "", add).await
    }
}

struct World {
    plugin: InProcess,
    registry: Registry,
    calls: Arc<Mutex<Vec<String>>>,
    _directory: tempfile::TempDir,
}

/// Answers the last of the calls so far in place of the registry, or not.
type Core = fn(&[String]) -> Option<Response>;

const NEW: Core = |_| None;

fn refusal(status: StatusCode, code: &str, message: &str) -> Response {
    let body = json!({ "errors": [{ "code": code, "message": message }] });
    (status, [(CALLS_HEADER, "1")], body.to_string()).into_response()
}

fn count(calls: &[String], part: &str) -> usize {
    calls.iter().filter(|call| call.contains(part)).count()
}

/// A name such as `v1.zip` is a file of the version `v1`.
fn image(name: &str) -> Image {
    let mut image = Sample::image(name, (Digest::sha256(b""), 0)).unwrap().1;
    if let Some((version, _)) = name.split_once('.').filter(|_| name.starts_with('v')) {
        image.layers[0].annotations.extend(
            [("package", "p"), ("version", version)]
                .map(|(key, text)| (format!("dev.gossamer.file.{key}"), text.into())),
        );
    }
    image
}

impl World {
    async fn with(core: Core, names: impl IntoIterator<Item: AsRef<str>>) -> Self {
        Self::of::<Sample>(core, names).await
    }

    /// One that answers from the catalog, and one that answers from its table.
    async fn both(names: &[&str]) -> [Self; 2] {
        [Self::with(NEW, names).await, Self::of::<Tabled>(NEW, names).await]
    }

    async fn of<F: FileFormat>(core: Core, names: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let (registry, calls) = (Registry::default(), Arc::new(Mutex::new(Vec::new())));
        for name in names {
            registry.keep_untold(
                DOCS,
                Sample::tag(name.as_ref()).unwrap().as_str(),
                image(name.as_ref()).manifest(),
            );
        }
        let seen = Arc::clone(&calls);
        let router = registry.router().layer(from_fn(move |request: Request, next: Next| {
            let mut seen = seen.lock().unwrap();
            seen.push(format!("{} {}", request.method(), request.uri()));
            let answer = core(&seen);
            async move { if let Some(answer) = answer { answer } else { next.run(request).await } }
        }));
        let directory = tempfile::tempdir().unwrap();
        let plugin = InProcess::start::<Format<F>>(directory.path(), router).await.unwrap();
        Self { plugin, registry, calls, _directory: directory }
    }

    async fn ask(&self, method: &str, path: &str, body: impl Into<Body>) -> (u16, Value) {
        let request = Request::builder().method(method).uri(format!("/artifacts/static/{path}"));
        let answer = self.plugin.service().oneshot(request.body(body.into()).unwrap()).await.unwrap();
        let status = answer.status().as_u16();
        (
            status,
            serde_json::from_slice(&to_bytes(answer.into_body(), usize::MAX).await.unwrap())
                .unwrap_or_default(),
        )
    }

    /// The entries of all pages. In each, directories come first.
    async fn list(&self, path: &str, size: u32) -> Vec<String> {
        let (mut names, mut token) = (Vec::new(), String::new());
        loop {
            let (_, page) = self.ask("GET", &format!("{path}?page_size={size}&page_token={token}"), "").await;
            let all = |key: &str| page[key].as_array().cloned().unwrap_or_default();
            names.extend(all("directories").iter().map(|name| format!("{}/", name.as_str().unwrap())));
            names
                .extend(all("repository_files").iter().map(|file| file["name"].as_str().unwrap().to_owned()));
            let Some(next) = page["next_page_token"].as_str() else { return names };
            token = escape::component(next).to_string();
        }
    }

    async fn copy(&self, call: &str) -> (u16, Value) {
        let body = json!({ "from": "artifacts/static/docs", "repository": "artifacts/static/copy" });
        self.ask("POST", &format!("api/v1/repository/{call}"), body.to_string()).await
    }

    async fn tags(&self, repository: &str) -> std::collections::BTreeMap<crate::Tag, Digest> {
        self.registry
            .client()
            .digests(Repository::from_path(repository).unwrap().content(), None)
            .await
            .unwrap()
    }

    fn calls(&self, part: &str) -> usize {
        count(&self.calls.lock().unwrap(), part)
    }
}

fn numbers(files: u32) -> impl Iterator<Item = String> {
    (0..files).map(|number| format!("{number:04}"))
}

#[tokio::test]
async fn a_directory_is_paged_and_what_is_below_it_is_skipped() {
    // With the character that skips it, this is no name.
    let longest = "x".repeat(255) + "/";
    let below = ["1", "2"].map(|name| format!("c/{longest}{name}"));
    let names = ["a", "b/1", "b/2/x", "b/2/y", "b/3", "b-side", "b0", "c/1/2/3", &below[0], &below[1], "c/y"];
    for world in World::both(&names).await {
        world.registry.keep_untold(DOCS, "other-tag", image("unreachable").manifest());
        assert_eq!(world.list("docs/file/", 1).await, ["a", "b-side", "b/", "b0", "c/"]);
        assert_eq!(world.list("docs/file/", 2).await, ["a", "b-side", "b/", "b0", "c/"]);
        assert_eq!(world.list("docs/file/", 100).await, ["b/", "c/", "a", "b-side", "b0"]);
        assert_eq!(world.list("docs/file/b/", 1).await, ["b/1", "2/", "b/3"]);
        for size in [1, 2, 100] {
            assert_eq!(world.list("docs/file/c/", size).await, ["1/", &longest, "c/y"]);
            assert_eq!(world.list("docs/file/c/1/", size).await, ["2/"]);
        }
        assert_eq!(world.ask("GET", "docs/file/d/", "").await.0, 404);
    }
}

#[tokio::test]
async fn neither_many_files_nor_many_subdirectories_cost_many_calls() {
    let world = World::with(NEW, numbers(1_100).map(|name| format!("all/{name}/file"))).await;
    let (_, first) = world.ask("GET", "docs/?page_size=1", "").await;
    assert_eq!(first["next_page_token"], format!("{}:all/0000/file", Sample::tag("all/0000/file").unwrap()));
    assert_eq!(world.calls(""), 2);
    assert_eq!(world.list("docs/file/", 0).await, ["all/"]);
    assert_eq!(world.calls(""), 2 + 3);
    assert_eq!(world.list("docs/file/all/", 0).await, Vec::from_iter(numbers(1_100).map(|name| name + "/")));
    assert_eq!(world.calls(""), 2 + 3 + 4);
}

#[tokio::test]
async fn only_the_first_layer_of_the_formats_type_is_a_file() {
    for world in World::both(&["b"]).await {
        let mut mixed = image("a");
        mixed.layers[0].media_type = "text/plain".parse().unwrap();
        world.registry.keep_untold(DOCS, "foreign", mixed.manifest());
        mixed.layers.extend([image("b").layers, image("c").layers].concat());
        world.registry.keep_untold(DOCS, "mixed", mixed.manifest());
        assert_eq!(world.list("docs/", 1).await, ["b", "b"]);
        assert_eq!(world.ask("GET", "find/b", "").await.1, json!(["b", null]));
        assert_eq!(world.ask("GET", "find/mixed", "").await.1, json!([null, "b"]));
        for key in ["a", "c", "foreign", "-"] {
            assert_eq!(world.ask("GET", &format!("find/{key}"), "").await.1, json!([null, null]));
        }
    }
}

#[tokio::test]
async fn under_a_tag_of_its_own_a_file_is_shown_by_the_last_component_of_its_title() {
    let world = World::with(NEW, ["c/d"]).await;
    world.registry.keep_untold(DOCS, "v1", image("build/app").manifest());
    assert_eq!(world.list("docs/", 1).await, ["app", "c/d"]);
    assert_eq!(world.ask("GET", "find/v1", "").await.1, json!([null, "app"]));
}

#[tokio::test]
async fn an_upload_is_its_content_and_one_commit_with_the_manifest_of_a_push() {
    let world = World::with(NEW, numbers(0)).await;
    world.registry.tell(world.plugin.service());
    assert_eq!(world.ask("PUT", "docs/file/a/b", "").await.0, 201);
    assert_eq!(world.calls(""), 2);
    let expected = (Sample::tag("a/b").unwrap(), Digest::sha256(&image("a/b").manifest()));
    assert_eq!(world.tags("docs").await, [expected].into());
}

#[tokio::test]
async fn an_incomplete_list_deletes_nothing_and_a_name_is_still_found() {
    let incomplete: Core = |calls| {
        let call = calls.last()?;
        (call.contains("&after=") || call.contains("prefix=0001"))
            .then(|| refusal(StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", "still being listed"))
    };
    let world = World::with(incomplete, numbers(1_001)).await;
    let keep = json!({ "repository": "artifacts/static/docs", "keep_versions": 1 });
    let (status, answer) = world.ask("PUT", "api/v1/repository/retention", keep.to_string()).await;
    assert_eq!((status, &answer["error"]["message"]), (503, &json!("still being listed")));
    assert_eq!(world.calls("GET "), world.calls(""));
    assert_eq!(world.ask("GET", "find/0001", "").await.1, json!(["0001", null]));
}

fn is_commit(call: &str) -> bool {
    call.contains(COMMIT) && !call.contains(CHECK)
}

#[tokio::test]
async fn files_are_promoted_in_bulk_if_the_commit_fits_and_the_rest_singly() {
    let slow: Core =
        |calls| is_commit(calls.last()?).then(|| refusal(StatusCode::BAD_REQUEST, "UNSUPPORTED", "split it"));
    for (core, pushes) in [(NEW, 1), (slow, 301)] {
        let world = World::with(core, numbers(300)).await;
        world.registry.keep_untold(
            DOCS,
            "sha256-0.sig",
            Image { layers: Vec::new(), ..image("") }.manifest(),
        );
        assert_eq!(world.copy("promote").await, (200, json!({ "copied": 301, "present": 0 })));
        assert_eq!((world.calls(COMMIT) - world.calls(CHECK), world.calls("PUT ")), (2, pushes));
        assert_eq!(world.tags("copy").await, world.tags("docs").await);
    }
}

#[tokio::test]
async fn a_refused_copy_says_why_has_no_index_and_is_continued() {
    const QUOTA: &str = "the quota of 250 tags is used up";
    let full: Core = |calls| {
        (is_commit(calls.last()?) && count(calls, COMMIT) - count(calls, CHECK) == 2)
            .then(|| Code::Quota.mark(refusal(StatusCode::FORBIDDEN, "DENIED", QUOTA)))
    };
    for (call, rest) in [("promote", 51), ("snapshot", 52)] {
        let world = World::with(full, numbers(300).chain(["index", "pointer"].map(String::from))).await;
        assert_eq!(
            world.copy(call).await,
            (403, json!({ "error": { "code": "PermissionDenied", "message": QUOTA } }))
        );
        let names = world.list("copy/", 0).await;
        assert_eq!((names.len(), count(&names, "0")), (250, 250));
        assert_eq!(world.copy(call).await.1["copied"], rest);
        assert_eq!(world.tags("copy").await.len(), 250 + rest);
    }
}

#[tokio::test]
async fn an_interrupted_copy_leaves_only_whole_versions() {
    let full: Core = |calls| {
        (is_commit(calls.last()?) && count(calls, COMMIT) - count(calls, CHECK) == 2)
            .then(|| refusal(StatusCode::FORBIDDEN, "DENIED", "the quota is used up"))
    };
    let names = || (0..100).flat_map(|number| ["info", "mod", "zip"].map(|end| format!("v{number}.{end}")));
    for call in ["promote", "snapshot"] {
        let world = World::with(full, names()).await;
        assert_eq!(world.copy(call).await.0, 403);
        let copied = world.list("copy/", 0).await;
        assert_eq!([".info", ".mod", ".zip"].map(|end| count(&copied, end)), [83; 3]);
        assert_eq!(world.copy(call).await.1["copied"], 51);
    }
}

#[tokio::test]
async fn a_promotion_whose_files_vanish_after_the_check_is_no_success() {
    let emptied: Core = |calls| {
        let is_first_page = |call: &&String| call.ends_with(DOCS);
        (is_first_page(&calls.last()?) && calls.iter().filter(is_first_page).count() > 1)
            .then(|| StatusCode::NOT_FOUND.into_response())
    };
    assert_eq!(World::with(emptied, ["a"]).await.copy("promote").await.0, 404, "as it would be afterwards");
}
