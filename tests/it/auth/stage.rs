//! A private core with a directory of its own, and helpers for its clients.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use gossamer_tests::oci::digest;
use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::tool;
use gossamer_tests::usage::Usage;
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The administrator in these tests.
pub(super) const ADMIN: &str = "the-administrator-of-the-test";

/// A directory for the data of cores, and for the files of their clients.
pub(super) struct Stage {
    directory: TempDir,
    /// The process in whose network namespace cores run, if not in the test's.
    network: Option<u32>,
    log_filter: &'static str,
}

/// A running core, and a client without credentials.
pub(super) struct Core {
    inner: StandaloneCore,
    pub(super) client: Client,
}

impl Stage {
    pub(super) fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap(), network: None, log_filter: "trace" }
    }

    /// For tests with many requests, which do not read the log.
    pub(super) fn quiet() -> Self {
        Self { log_filter: "warn", ..Self::new() }
    }

    pub(super) fn start_cores_in_network_of(&mut self, process: u32) {
        self.network = Some(process);
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Like [`Core::with`], also for a core in another network, which only a process can enter.
    pub(super) fn apply(&self, core: &Core, resources: &Value) {
        let Some(process) = self.network else { return core.inner.apply(resources) };
        std::fs::write(self.path("resources.toml"), toml::to_string(resources).unwrap()).unwrap();
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{process}/ns/net")).arg(crate::PROGRAMS.gossamer);
        command.args(["apply", "-f"]).arg(self.path("resources.toml"));
        tool::run(command.env("GOSSAMER_ADDRESS", core.url("")).env("GOSSAMER_TOKEN", ADMIN));
    }

    /// A private core with these lines in `[access]`.
    pub(super) fn start(&self, access: &str) -> Core {
        self.start_with(access, "")
    }

    /// Like `start`, with a token server and these lines in `[access.tokens]`.
    pub(super) fn start_with_tokens(&self, access: &str, tokens: &str) -> Core {
        let core = self.prepare("core", &[]);
        let settings = format!("[access]\n{access}\n{}{tokens}\n", token_server(&core));
        Core::start(core, &settings)
    }

    /// A private core with these lines in `[access]` and these additional tables.
    pub(super) fn start_with(&self, access: &str, tables: &str) -> Core {
        Core::start(self.prepare("core", &[]), &format!("[access]\n{access}\n{tables}\n"))
    }

    /// An additional core in the mesh of `core`, with a registry of its own.
    pub(super) async fn start_further(&self, core: &Core) -> Core {
        let token = core.join_token(&json!({ "core": true, "media_types": [], "ttl_seconds": 600 })).await;
        let further =
            self.prepare("further", &[&format!("GOSSAMER_JOIN={token}"), "GOSSAMER_OWN_REGISTRY=true"]);
        let seeds = format!("cluster.seeds = [{:?}]\n", core.inner.cluster());
        let settings = seeds + &token_server(&further);
        Core::start(further, &settings)
    }

    /// A core with these variables that is not started yet. Its data, in the directory `name`, outlasts it.
    fn prepare(&self, name: &str, variables: &[&str]) -> StandaloneCore {
        let data = self.path(name);
        std::fs::create_dir_all(&data).unwrap();
        std::fs::write(data.join("admin.token"), ADMIN).unwrap();
        let filter = self.log_filter;
        let mut enter =
            vec!["env".to_owned(), format!("GOSSAMER_LOG={filter}"), format!("RUST_LOG={filter}")];
        enter.extend(variables.iter().map(|variable| (*variable).to_owned()));
        if let Some(process) = self.network {
            enter.extend(["nsenter".to_owned(), format!("--net=/proc/{process}/ns/net")]);
        }
        StandaloneCore::at(crate::PROGRAMS.gossamer, "", &data, enter)
    }
}

/// The beginning of the table `[access.tokens]`.
fn token_server(core: &StandaloneCore) -> String {
    format!("[access.tokens]\nrealm = \"{}/token\"\n", core.base())
}

impl Core {
    fn start(mut inner: StandaloneCore, settings: &str) -> Self {
        inner.configure(settings);
        inner.start();
        Self { inner, client: Client::builder().tls_certs_only([]).build().unwrap() }
    }

    /// Adds users and rules, as `gossamer apply` does.
    #[track_caller]
    pub(super) fn with(self, resources: &Value) -> Self {
        self.inner.apply(resources);
        self
    }

    /// Runs the administrator's `gossamer user` with `input` on its standard input, whatever its exit code.
    pub(super) fn user_output(&self, arguments: &[&str], input: &str) -> Output {
        let mut command = self.inner.command(&["user"]);
        command.args(arguments).env("GOSSAMER_TOKEN_FILE", self.inner.data().join("admin.token"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // Some commands exit without reading it.
        drop(writeln!(child.stdin.take().unwrap(), "{input}"));
        child.wait_with_output().unwrap()
    }

    pub(super) fn user(&self, arguments: &[&str], input: &str) -> String {
        let output = self.user_output(arguments, input);
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// A token to join the mesh, as `wish` describes it to the API.
    pub(super) async fn join_token(&self, wish: &Value) -> String {
        let answer = self.request(Method::POST, "/api/v1/tokens", &bearer(ADMIN)).json(wish).send().await;
        let answer: Value = answer.unwrap().json().await.unwrap();
        answer["token"].as_str().unwrap().to_owned()
    }

    pub(super) fn logged(&self) -> String {
        self.inner.logged()
    }

    pub(super) fn address(&self) -> &str {
        self.inner.address()
    }

    pub(super) fn usage(&self) -> Usage {
        Usage::of(self.inner.id())
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.inner.base())
    }

    pub(super) fn request(&self, method: Method, path: &str, authorization: &str) -> RequestBuilder {
        self.client.request(method, self.url(path)).header("authorization", authorization)
    }

    pub(super) async fn get(&self, path: &str) -> Response {
        self.client.get(self.url(path)).send().await.unwrap()
    }

    pub(super) async fn get_as(&self, path: &str, authorization: &str) -> Response {
        self.request(Method::GET, path, authorization).send().await.unwrap()
    }

    pub(super) async fn put_as(&self, path: &str, authorization: &str, manifest: &Value) -> Response {
        let request = self.request(Method::PUT, path, authorization);
        let request = request.header("content-type", "application/vnd.oci.image.manifest.v1+json");
        request.body(manifest.to_string()).send().await.unwrap()
    }

    /// Pushes the blobs of an image whose layer is `content`. Returns its manifest.
    pub(super) async fn manifest(&self, repository: &str, content: &str, who: (&str, &str)) -> Value {
        for blob in ["{}", content] {
            let path = format!("/v2/{repository}/blobs/uploads/?digest={}", digest(blob.as_bytes()));
            let answer =
                self.request(Method::POST, &path, &basic(who)).body(blob.to_owned()).send().await.unwrap();
            assert_eq!(answer.status(), StatusCode::CREATED, "{}", answer.text().await.unwrap());
        }
        let descriptor = |media_type: &str, content: &str| json!({ "mediaType": media_type, "digest": digest(content.as_bytes()), "size": content.len() });
        json!({
            "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": descriptor("application/vnd.oci.image.config.v1+json", "{}"),
            "layers": [descriptor("application/vnd.oci.image.layer.v1.tar", content)],
        })
    }

    /// Pushes an image. Returns its manifest.
    pub(super) async fn push(&self, repository: &str, tag: &str, who: (&str, &str)) -> Value {
        let manifest = self.manifest(repository, &format!("{repository} {tag}"), who).await;
        let path = format!("/v2/{repository}/manifests/{tag}");
        let answer = self.put_as(&path, &basic(who), &manifest).await;
        assert_eq!(answer.status(), StatusCode::CREATED, "{}", answer.text().await.unwrap());
        manifest
    }

    /// The token server's answer to a GET.
    pub(super) async fn ask_token(&self, scope: &str, who: Option<(&str, &str)>) -> Value {
        let mut request = self.client.get(self.url("/token")).query(&[("service", "test"), ("scope", scope)]);
        if let Some(who) = who {
            request = request.header("authorization", basic(who));
        }
        request.send().await.unwrap().json().await.unwrap()
    }

    /// The token server's answer to a POST.
    pub(super) async fn post_token(&self, form: &[(&str, impl AsRef<str>)]) -> (StatusCode, Value) {
        let mut body = url::form_urlencoded::Serializer::new(String::new());
        for (name, value) in form {
            body.append_pair(name, value.as_ref());
        }
        let request = self.client.post(self.url("/token")).body(body.finish());
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let answer = request.send().await.unwrap();
        (answer.status(), answer.json().await.unwrap())
    }

    /// The sum over all series of a counter.
    pub(super) fn metric(&self, name: &str) -> f64 {
        let text = self.inner.send("GET", "/metrics", &[], b"").text();
        let lines = text.lines().filter(|line| line.starts_with(name));
        lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
    }

    /// Checks that the log, at its most verbose level, contains none of these secrets.
    pub(super) fn said_nothing_of(&self, secrets: &[&str]) {
        let said = self.logged();
        assert!(said.len() > 1_000, "the log is too short to prove anything: {said}");
        for secret in secrets.iter().copied().chain([ADMIN]) {
            let encoded = STANDARD.encode(secret);
            for text in [secret, encoded.trim_end_matches('=')] {
                assert!(!said.contains(text), "the log shows {secret:?}");
            }
        }
    }
}

pub(super) fn basic((name, password): (&str, &str)) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
}

pub(super) fn bearer(token: &str) -> String {
    format!("Bearer {token}")
}

/// Realm, service and scope that a refusal asks for. The bearer challenge comes first, the basic one second.
pub(super) fn challenge(refusal: &Response) -> (String, String, String) {
    assert_eq!(refusal.status(), StatusCode::UNAUTHORIZED);
    let all: Vec<_> =
        refusal.headers().get_all("www-authenticate").iter().map(|value| value.to_str().unwrap()).collect();
    assert!(all[0].starts_with("Bearer ") && all[1].starts_with("Basic "), "{all:?}");
    let field = |name: &str| {
        let from = all[0].find(&format!("{name}=\"")).unwrap() + name.len() + 2;
        all[0][from..].split('"').next().unwrap().to_owned()
    };
    (field("realm"), field("service"), field("scope"))
}

/// Decodes the JSON in a part of a token.
pub(super) fn open(part: &str) -> Value {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).unwrap()).unwrap()
}

/// Encodes this JSON as a part of a token.
pub(super) fn close(json: &Value) -> String {
    URL_SAFE_NO_PAD.encode(json.to_string())
}
