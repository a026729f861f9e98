//! Each format on the real host in the test's own process, with a registry and an upstream in memory. The clock stands
//! still unless a test moves it. What only a core does, such as rights and quotas, is tested in `tests/it/formats`.

mod apt;
mod cargo;
mod editions;
mod gems;
mod go;
mod groups;
mod helm;
mod maven;
mod npm;
mod nuget;
mod orders;
mod outages;
mod publishing;
mod withdrawn;
mod withholding;

use std::marker::PhantomData;
use std::net::Ipv4Addr;
use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::{HeaderMap, Request};
use gossamer_egress::{Client, Guard};
use gossamer_format::{Format, Host};
use gossamer_sdk::testing::{InProcess, Registry};
use gossamer_sdk::{Context, Effect, Event, Handlers, LogId, Plugin, PluginError, Retry};
use gossamer_test_stores::{Reply, Upstream, hold_clock};
use serde_json::{Value, json};
use sha2::Digest as _;
use tempfile::TempDir;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tower::ServiceExt as _;

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// One instance of a format, with an empty disk. Paths begin with the repository, as in `team/app`.
struct Instance {
    name: String,
    plugin: InProcess,
    registry: Registry,
    _directory: TempDir,
    _clock: mpsc::Sender<()>,
}

/// The host as a plugin that may reach the loopback interface, and that tells its findings at `/findings`.
struct Hosted<F>(Arc<Host>, PhantomData<F>);

#[must_use]
struct Answer {
    request: String,
    status: u16,
    headers: HeaderMap,
    body: Bytes,
}

// === impl Instance ===

impl Instance {
    async fn start<F: Format + Default>() -> Self {
        Self::start_on::<F>(&Registry::default()).await
    }

    async fn start_on<F: Format + Default>(registry: &Registry) -> Self {
        let _clock = hold_clock();
        let _directory = tempfile::tempdir().unwrap();
        let plugin = InProcess::start::<Hosted<F>>(_directory.path(), registry.router()).await.unwrap();
        Self { name: F::default().describe().name, plugin, registry: registry.clone(), _directory, _clock }
    }

    async fn get(&self, path: &str) -> Answer {
        self.send("GET", path, &[], "").await
    }

    async fn put(&self, path: &str, body: impl AsRef<[u8]>) -> Answer {
        self.send("PUT", path, &[], body).await
    }

    async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl AsRef<[u8]>,
    ) -> Answer {
        let base = format!("/artifacts/{}", self.name);
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{base}/{path}"))
            .header("gossamer-user", "user/ada")
            .header("gossamer-base-url", format!("https://registry.example.org{base}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.answer(request.body(body.as_ref().to_vec().into()).unwrap()).await
    }

    /// A call of the management API.
    async fn call(&self, method: &str, call: &str, repository: &str, mut fields: Value) -> Answer {
        fields["repository"] = json!(format!("artifacts/{}/{repository}", self.name));
        self.send(method, format!("api/v1/repository/{call}").trim_end_matches('/'), &[], fields.to_string())
            .await
    }

    /// Changes these settings and keeps the others, as `gossamer repo set` does.
    async fn set(&self, repository: &str, changes: Value) {
        self.try_set(repository, changes).await.ok();
    }

    async fn try_set(&self, repository: &str, changes: Value) -> Answer {
        let mut settings =
            self.call("GET", "settings", repository, json!({})).await.json()["settings"].take();
        settings.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        // The host answers once other instances have had time to notice.
        as_time_passes(self.call("PUT", "settings", repository, json!({ "settings": settings }))).await
    }

    async fn promote(&self, from: &str, to: &str, names: &[&str]) -> Answer {
        let from = format!("artifacts/{}/{from}", self.name);
        self.call("POST", "promote", to, json!({ "from": from, "names": names })).await
    }

    async fn keep(&self, repository: &str, versions: u32) {
        self.call("PUT", "retention", repository, json!({ "keep_versions": versions })).await.ok();
    }

    async fn delete(&self, repository: &str, fields: Value) -> Answer {
        self.call("DELETE", "packages", repository, fields).await
    }

    async fn purge(&self, repository: &str, package: &str) {
        self.call("DELETE", "fetched", repository, json!({ "package": package })).await.ok();
    }

    /// What `gossamer doctor` would get.
    async fn findings(&self) -> String {
        self.answer(Request::get("/findings").body(Body::empty()).unwrap()).await.text()
    }

    /// Lets time pass until the findings have this text.
    async fn until_found(&self, text: &str) {
        let waiting = async {
            while !self.findings().await.contains(text) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let found = as_time_passes(tokio::time::timeout(Duration::from_secs(70), waiting)).await;
        assert!(found.is_ok(), "{}", self.findings().await);
    }

    async fn answer(&self, request: Request<Body>) -> Answer {
        let line = format!("{} {}", request.method(), request.uri());
        let (head, body) = self.plugin.service().oneshot(request).await.unwrap().into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        Answer { request: line, status: head.status.as_u16(), headers: head.headers, body }
    }
}

impl<F: Format + Default> Plugin for Hosted<F> {
    const NAME: &'static str = "hosted";
    const VERSION: &'static str = "0.0.0";

    async fn start(context: Context) -> Result<Self, PluginError> {
        let client = Client::new(Guard::default().and([Ipv4Addr::LOCALHOST.into()]))?;
        let host = Host::with_client(&context, Arc::new(F::default()), client);
        Ok(Self(Arc::new(host), PhantomData))
    }

    fn router(self: Arc<Self>) -> Router {
        let host = Arc::clone(&self.0);
        let findings = axum::routing::get(move || std::future::ready(format!("{:?}", host.findings())));
        Arc::clone(&self.0).router().route("/findings", findings)
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        self.0.on_event(LogId::UNNAMED, event).await
    }
}

// === impl Answer ===

impl Answer {
    /// The body of an answer that must be a success.
    #[track_caller]
    fn ok(&self) -> &[u8] {
        let Self { request, status, body, .. } = self;
        assert!((200..300).contains(status), "{request}: {status} {}", String::from_utf8_lossy(body));
        body
    }

    #[track_caller]
    fn text(&self) -> String {
        String::from_utf8(self.ok().to_vec()).unwrap()
    }

    #[track_caller]
    fn json(&self) -> Value {
        serde_json::from_slice(self.ok()).unwrap()
    }

    #[track_caller]
    fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }

    #[track_caller]
    fn is_refused(&self, expected: u16, cause: &str) {
        let Self { request, status, body, .. } = self;
        let said = String::from_utf8_lossy(body);
        assert!(
            *status == expected && said.contains(cause),
            "{request}: {status} {said}, not {expected} {cause}"
        );
    }
}

/// Moves the clock in small steps until `work` is done. It is for work that pauses, as between two attempts.
async fn as_time_passes<T>(work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        let tick = tokio::task::spawn_blocking(|| std::thread::sleep(Duration::from_millis(1)));
        tokio::select! {
            biased;
            result = &mut work => return result,
            _ = tick => tokio::time::advance(Duration::from_millis(10)).await,
        }
    }
}

/// The age of a version is measured by the system's clock, which no test can move.
fn grow_a_second_older() {
    std::thread::sleep(Duration::from_secs(1));
}

/// The time that lies `age` back, as indexes write it.
fn ago(age: Duration) -> String {
    (OffsetDateTime::now_utc() - age).format(&Rfc3339).unwrap()
}

/// A file of an upstream that was last modified `age` ago.
fn aged(content: impl AsRef<[u8]>, age: Duration) -> Reply {
    Reply::ok(content).header("last-modified", &httpdate::fmt_http_date(SystemTime::now() - age))
}

fn checksum(algorithm: &str, content: impl AsRef<[u8]>) -> String {
    match algorithm {
        "md5" => hex::encode(md5::Md5::digest(content)),
        "sha1" => hex::encode(sha1::Sha1::digest(content)),
        "sha256" => hex::encode(sha2::Sha256::digest(content)),
        "sha512" => hex::encode(sha2::Sha512::digest(content)),
        other => panic!("{other} is no algorithm"),
    }
}

#[track_caller]
fn assert_never_asked(upstream: &Upstream, words: &[&str]) {
    for asked in upstream.requests() {
        assert!(
            !words.iter().any(|word| asked.path.contains(word)),
            "the upstream has heard of {}",
            asked.path
        );
    }
}
