//! The plugin with its real inbox and scheduler, a registry and a web server in memory, and a paused clock.

mod archive;
mod promotions;
mod pushes;
mod syncs;

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use gossamer_egress::{Client, Guard};
use gossamer_openpgp::{Keyring, SigningKeys};
use gossamer_sdk::testing::{InProcess, Registry};
use gossamer_sdk::{Context, Effect, Event, Plugin, PluginError, Retry};
use gossamer_test_stores::{Upstream, hold_clock};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::{RwLock, RwLockReadGuard};
use tower::ServiceExt as _;

use self::archive::{Archive, PLUGIN_KEY, UPSTREAM_KEY, public_key};
use crate::Ostree;
use crate::format::Repository;
use crate::keys::Signer;
use crate::signature::packets;
use crate::store::tag;
use crate::summaries::{SIGNATURE, SUMMARY};
use crate::summary::Summary;
use crate::variant::Dictionary;

/// All tests of this process share one budget of memory, so the test that uses it up runs alone.
static BUDGET: RwLock<()> = RwLock::const_new(());

thread_local! {
    /// The plugin that was started last, which [`InProcess`] does not hand out.
    static STARTED: Cell<Option<Arc<Ostree>>> = const { Cell::new(None) };
}

/// The plugin, with the right to reach the loopback interface, and with the signing keys in its own directory.
struct Local(Arc<Ostree>);

/// The plugin has a key for the repository `keyed`, and the repository `waived` may go without a signature.
struct Instance {
    upstream: Upstream,
    registry: Registry,
    process: InProcess,
    plugin: Arc<Ostree>,
    directory: TempDir,
    _budget: Option<RwLockReadGuard<'static, ()>>,
}

/// The answer to a call, or the message of its error.
type Outcome = Result<Value, String>;

impl Plugin for Local {
    const NAME: &'static str = Ostree::NAME;
    const VERSION: &'static str = Ostree::VERSION;
    const GROUP_COMMIT: bool = Ostree::GROUP_COMMIT;

    async fn start(context: Context) -> Result<Self, PluginError> {
        let signer =
            Signer { keys: Some(SigningKeys::new(&context.directory)), unsigned: "other, waived".into() };
        let client = Client::new(Guard::default().and([Ipv4Addr::LOCALHOST.into()]))?;
        let plugin = Arc::new(Ostree::start_with(context, signer, client).await?);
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
    async fn start() -> Self {
        Self::start_with(Some(BUDGET.read().await)).await
    }

    async fn start_with(budget: Option<RwLockReadGuard<'static, ()>>) -> Self {
        let _held = hold_clock();
        let directory = tempfile::tempdir().unwrap();
        let registry = Registry::default();
        let process = InProcess::start::<Local>(directory.path(), registry.router()).await.unwrap();
        registry.tell(process.service());
        let plugin = STARTED.take().unwrap();
        let database = plugin.files.context().database.clone();
        let upstream = Upstream::start();
        upstream.run_clock(move || {
            let database = database.clone();
            async move { database.write(|_| Ok(())).await }
        });
        let this = Self { upstream, registry, process, plugin, directory, _budget: budget };
        this.give_key("keyed", PLUGIN_KEY);
        this
    }

    fn give_key(&self, repository: &str, key: &str) {
        std::fs::write(self.directory.path().join(format!("{repository}.asc")), key).unwrap();
    }

    /// `path` is below `/artifacts/ostree/`.
    async fn ask(&self, method: Method, path: &str, body: impl Into<Body>) -> Response {
        let request = Request::builder().method(method).uri(format!("/artifacts/ostree/{path}"));
        self.process.service().oneshot(request.body(body.into()).unwrap()).await.unwrap()
    }

    async fn call(&self, method: Method, call: &str, repository: &str, mut fields: Value) -> Outcome {
        fields["repository"] = full_name(repository).into();
        outcome(self.ask(method, &format!("api/v1/repository{call}"), fields.to_string()).await).await
    }

    async fn upload(&self, repository: &str, path: &str, content: &Bytes) {
        let answer = self.ask(Method::PUT, &format!("{repository}/repo/{path}"), content.clone()).await;
        assert_eq!(answer.status(), 201, "{path}");
    }

    /// Pushes as `gossamer push ostree` does: objects go to their places, and all else waits for the last call.
    async fn push(&self, repository: &str, archive: &Archive) -> Outcome {
        let mut waiting = 0;
        for (path, content) in &archive.files {
            if !path.starts_with("objects/") && !path.ends_with("/0") {
                self.upload(repository, &format!("incoming/id/{path}"), content).await;
                waiting += 1;
            } else if self.file(repository, path).await.is_none() {
                self.upload(repository, path, content).await;
            }
        }
        self.call(
            Method::POST,
            "/push",
            repository,
            json!({ "properties": { "id": "id", "files": waiting } }),
        )
        .await
    }

    async fn promote(&self, from: &str, to: &str, mut fields: Value) -> Outcome {
        fields["from"] = full_name(from).into();
        self.call(Method::POST, "/promote", to, fields).await
    }

    async fn snapshot(&self, from: &str, to: &str) {
        self.call(Method::POST, "/snapshot", to, json!({ "from": full_name(from) })).await.unwrap();
    }

    /// Makes the upstream serve this archive, and nothing else.
    fn offer(&self, archive: &Archive) {
        self.upstream.put_all(archive.replies());
    }

    /// Makes the upstream, with its key, the remote of a repository, and syncs that.
    async fn mirror(&self, repository: &str, options: Value) -> Outcome {
        self.follow(repository, json!({ "gpg_key": BASE64.encode(public_key(UPSTREAM_KEY)) })).await;
        self.sync(repository, options).await
    }

    async fn follow(&self, repository: &str, mut remote: Value) {
        assert_eq!(self.process.own(&full_name(repository), 1).await, 200);
        remote["name"] = "origin".into();
        remote["remote_url"] = self.upstream.url("").into();
        let added = if self.file(repository, "config").await.is_some() {
            self.call(Method::POST, "/remote", repository, json!({ "properties": remote })).await
        } else {
            self.call(Method::POST, "", repository, json!({ "properties": { "remotes": [remote] } })).await
        };
        added.unwrap();
    }

    /// Returns the status of the sync once it has ended, or its error.
    async fn sync(&self, repository: &str, mut options: Value) -> Outcome {
        options["remote"] = "origin".into();
        self.call(Method::POST, "/sync", repository, json!({ "properties": options })).await?;
        loop {
            tokio::time::sleep(Duration::from_millis(100)).await;
            let status = self.call(Method::GET, "/sync", repository, json!({})).await?["sync_status"].take();
            match status["sync_error"].as_str().unwrap() {
                _ if status["syncing"] == true => {}
                "" => return Ok(status),
                error => return Err(error.to_owned()),
            }
        }
    }

    /// What a core would serve. It is read from the registry, and not through the plugin.
    async fn file(&self, repository: &str, path: &str) -> Option<Bytes> {
        let client = self.registry.client();
        let repository: Repository = full_name(repository).parse().unwrap();
        let (_, manifest) =
            client.manifest(repository.content(), &tag(path).unwrap().into()).await.unwrap()?;
        let blob = client.blob(repository.content(), &manifest.layers()[0].digest).await.unwrap().unwrap();
        Some(to_bytes(blob, usize::MAX).await.unwrap())
    }

    /// Asserts that a repository has every file of the archive, its summary and signatures included.
    async fn assert_is_copy(&self, repository: &str, archive: &Archive) {
        for (path, content) in &archive.files {
            assert_eq!(self.file(repository, path).await.as_ref(), Some(content), "{path} of {repository}");
        }
    }

    /// Asserts that a client finds a ref of the archive in a repository, with its objects and its static deltas.
    async fn assert_serves(&self, repository: &str, archive: &Archive, name: &str) {
        let summary = Summary::read(&self.file(repository, SUMMARY).await.unwrap()).unwrap();
        let path = format!("refs/heads/{name}");
        assert_eq!(
            summary.refs.get(&path),
            Some(&archive.refs[name]),
            "{name} in the summary of {repository}"
        );
        if !summary.has_delta_indexes() {
            let listed = summary.deltas();
            assert!(archive.deltas_of(name).iter().all(|(delta, id)| listed.get(delta) == Some(id)));
        }
        for path in archive.paths_of(name).into_iter().chain([path]) {
            let expected = archive.files.get(&path);
            assert_eq!(self.file(repository, &path).await.as_ref(), expected, "{path} of {repository}");
        }
    }

    /// Whether the summary of a repository has a valid signature by this key.
    async fn is_signed_by(&self, repository: &str, key: &str) -> bool {
        let summary = self.file(repository, SUMMARY).await.unwrap();
        let detached = Dictionary::read(&self.file(repository, SIGNATURE).await.unwrap()).unwrap();
        let signature = gossamer_openpgp::signature(packets(&detached)[0]).unwrap();
        Keyring::parse(&public_key(key)).unwrap().verify(&signature, &summary[..]).is_ok()
    }

    /// Asserts that `gossamer doctor` is told of this cause, with these words in the evidence.
    #[track_caller]
    fn assert_finding(&self, cause: &str, words: &str) {
        let findings = self.plugin.findings();
        let found = findings.iter().find(|finding| finding.cause() == cause);
        assert!(found.is_some_and(|finding| finding.evidence().concat().contains(words)), "{findings:#?}");
    }
}

fn full_name(repository: &str) -> String {
    format!("artifacts/ostree/{repository}")
}

async fn outcome(answer: Response) -> Outcome {
    let answer: Value =
        serde_json::from_slice(&to_bytes(answer.into_body(), usize::MAX).await.unwrap()).unwrap();
    match answer["error"]["message"].as_str() {
        Some(message) => Err(message.to_owned()),
        None => Ok(answer),
    }
}

#[track_caller]
fn assert_refused(outcome: Outcome, cause: &str) {
    assert!(outcome.as_ref().is_err_and(|error| error.contains(cause)), "expected {cause:?} in {outcome:?}");
}

#[track_caller]
fn assert_warns(outcome: Outcome, words: &str) {
    let answer = outcome.unwrap();
    assert!(
        answer["warning"].as_str().is_some_and(|warning| warning.contains(words)),
        "{words:?} in {answer}"
    );
}
