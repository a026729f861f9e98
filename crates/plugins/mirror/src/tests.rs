//! The plugin with its real inbox and scheduler, a registry and a web server in memory, and a paused clock.

mod syncs;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request};
use gossamer_egress::{Client, Guard};
use gossamer_sdk::files::FileFormat as _;
use gossamer_sdk::testing::{InProcess, Registry};
use gossamer_sdk::{Context, Effect, Event, Plugin, PluginError, Retry};
use gossamer_test_stores::{Reply, Upstream, hold_clock};
use serde_json::{Value, json};
use tempfile::TempDir;
use tower::ServiceExt as _;

use crate::Mirror;
use crate::plugin::{Format, Repository};

const OS: &str = "artifacts/mirror/os";

thread_local! {
    /// The plugin that was started last, which [`InProcess`] does not hand out.
    static STARTED: Cell<Option<Arc<Mirror>>> = const { Cell::new(None) };
}

/// The plugin, with the right to reach the loopback interface.
struct Local(Arc<Mirror>);

/// The plugin as the owner of the mirror `os`.
struct Instance {
    upstream: Upstream,
    registry: Registry,
    process: InProcess,
    plugin: Arc<Mirror>,
    directory: TempDir,
}

impl Plugin for Local {
    const NAME: &'static str = Mirror::NAME;
    const VERSION: &'static str = Mirror::VERSION;
    const GROUP_COMMIT: bool = Mirror::GROUP_COMMIT;

    async fn start(context: Context) -> Result<Self, PluginError> {
        let client = Client::new(Guard::default().and([Ipv4Addr::LOCALHOST.into()]))?;
        let plugin = Arc::new(Mirror::start_with(context, client).await?);
        STARTED.set(Some(Arc::clone(&plugin)));
        Ok(Self(plugin))
    }

    fn router(self: Arc<Self>) -> Router {
        Arc::clone(&self.0).router()
    }

    async fn on_start(&self, key: &str) {
        self.0.on_start(key).await;
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        self.0.on_event(event).await
    }
}

impl Instance {
    /// The mirror follows the root of the upstream.
    async fn start() -> Self {
        let this = Self::start_on(Upstream::start(), Registry::default(), tempfile::tempdir().unwrap()).await;
        let properties = json!({ "mirror": true, "mirror_configs": [{ "url": this.upstream.url("") }] });
        this.call(Method::POST, "", json!({ "properties": properties })).await.unwrap();
        this
    }

    async fn start_on(upstream: Upstream, registry: Registry, directory: TempDir) -> Self {
        let _held = hold_clock();
        let process = InProcess::start::<Local>(directory.path(), registry.router()).await.unwrap();
        registry.tell(process.service());
        assert_eq!(process.own(OS, 1).await, 200);
        let plugin = STARTED.take().unwrap();
        let database = plugin.files.context().database.clone();
        upstream.run_clock(move || {
            let database = database.clone();
            async move { database.write(|_| Ok(())).await }
        });
        Self { upstream, registry, process, plugin, directory }
    }

    /// The new plugin has the files of the old one, but receives no events.
    async fn restart(self) -> Self {
        self.process.stop().await;
        Self::start_on(self.upstream, self.registry, self.directory).await
    }

    /// The answer to a call of the API for `os`, or the message of its error.
    async fn call(&self, method: Method, call: &str, mut fields: Value) -> Result<Value, String> {
        fields["repository"] = OS.into();
        let request =
            Request::builder().method(method).uri(format!("/artifacts/mirror/api/v1/repository{call}"));
        let request = request.body(Body::from(fields.to_string())).unwrap();
        let answer = self.process.service().oneshot(request).await.unwrap();
        let answer: Value =
            serde_json::from_slice(&to_bytes(answer.into_body(), usize::MAX).await.unwrap()).unwrap();
        match answer["error"]["message"].as_str() {
            Some(message) => Err(message.to_owned()),
            None => Ok(answer),
        }
    }

    async fn set(&self, properties: Value) {
        self.call(Method::PUT, "", json!({ "properties": properties })).await.unwrap();
    }

    /// Syncs with these flags of the API. Returns the names that were skipped, or the error.
    async fn sync(&self, flags: &[&str]) -> Result<Vec<String>, String> {
        let fields = flags.iter().chain(&["wait"]).map(|flag| (*flag, true)).collect();
        self.call(Method::GET, "/sync", fields).await?;
        let status = self.call(Method::GET, "/sync:status", json!({})).await?;
        let skipped = status["sync_status"]["skipped"].as_array().into_iter().flatten();
        Ok(skipped.map(|line| line.as_str().unwrap().split_once(": ").unwrap().0.to_owned()).collect())
    }

    /// What the registry has under these names, and `-` for each that it lacks. Both are separated by blanks.
    async fn contents(&self, names: &str) -> String {
        let client = self.registry.client();
        let repository: Repository = OS.parse().unwrap();
        let mut contents = Vec::new();
        for name in names.split(' ') {
            let tag = Format::tag(name).unwrap().into();
            let Some((_, manifest)) = client.manifest(repository.content(), &tag).await.unwrap() else {
                contents.push("-".to_owned());
                continue;
            };
            let blob =
                client.blob(repository.content(), &manifest.layers()[0].digest).await.unwrap().unwrap();
            contents.push(String::from_utf8(to_bytes(blob, usize::MAX).await.unwrap().into()).unwrap());
        }
        contents.join(" ")
    }

    /// What `gossamer doctor` is told: each cause with its evidence.
    fn findings(&self) -> String {
        let findings = self.plugin.findings();
        findings
            .iter()
            .map(|finding| format!("{}: {}\n", finding.cause(), finding.evidence().join("\n")))
            .collect()
    }
}

#[track_caller]
fn assert_refused(outcome: Result<Vec<String>, String>, cause: &str) {
    assert!(outcome.as_ref().is_err_and(|error| error.contains(cause)), "expected {cause:?} in {outcome:?}");
}

/// The files of a web server with the pages of their directories. Each word of `entries` is a file such as `a/b=2`,
/// an empty directory such as `a/`, or a dangling link such as `a/b`.
fn site(entries: &str) -> BTreeMap<String, Reply> {
    let mut replies = BTreeMap::new();
    let mut directories = BTreeMap::<&str, BTreeSet<&str>>::new();
    for entry in entries.split_whitespace() {
        let (path, version) = entry.split_once('=').unwrap_or((entry, ""));
        if !version.is_empty() {
            replies.insert(path.to_owned(), file(version, version.parse().unwrap()));
        }
        let mut start = 0;
        for name in path.split_inclusive('/') {
            directories.entry(&path[..start]).or_default().insert(name);
            start += name.len();
        }
        if path.ends_with('/') {
            directories.entry(path).or_default();
        }
    }
    for (directory, names) in directories {
        let links: String = names.iter().map(|name| format!("<a href=\"{name}\">{name}</a>\n")).collect();
        replies.insert(
            directory.to_owned(),
            page(200, &format!("<h1>Index of /{directory}</h1><pre>{links}</pre>")),
        );
    }
    replies
}

/// A file that was changed years ago. A greater `version` was changed later.
fn file(content: &str, version: u64) -> Reply {
    let modified = UNIX_EPOCH + Duration::from_secs(1_000_000_000 + version);
    Reply::ok(content).header("last-modified", &httpdate::fmt_http_date(modified))
}

fn page(status: u16, html: &str) -> Reply {
    Reply::status(status).header("content-type", "text/html").body(html)
}
