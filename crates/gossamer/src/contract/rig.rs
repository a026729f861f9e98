//! A core in this process, the plugin under test, and what the checks need to talk to both.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use gossamer_identity::Identity;
use gossamer_oci::Digest;
use gossamer_oci::media_type::IMAGE_MANIFEST;
use gossamer_server::Server;
use gossamer_server::api::{self, calls};
use reqwest::{Method, StatusCode};
use serde_json::json;
use tempfile::TempDir;
use tokio::process::Child;
use tokio::time::{Instant, sleep};

use super::Verdict;
use crate::api::Api;
use crate::cli::PluginTest;
use crate::exit::{Class, Failure};
use crate::instance::{self, Instance};
use crate::program::Program;
use crate::{bundled, command, dev};

/// How long a plugin that we started may take for one step, even on a machine that is busy compiling.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long the user may take to start a plugin.
const PATIENCE_BY_HAND: Duration = Duration::from_secs(600);

/// The pause between two checks of a condition.
const PAUSE: Duration = Duration::from_millis(50);

/// How long a direct request to the plugin may take.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(10);

/// How many lines of a log are shown.
const LAST_WORDS: usize = 20;

/// A core and the plugin under test.
pub(super) struct Rig {
    pub(super) api: Api,
    pub(super) plugin: String,
    /// None if the user started the plugin; then it cannot be stopped either.
    own: Option<StartedPlugin>,
    server: Server,
    /// Sends requests directly to the plugin, with the core's certificate.
    as_core: reqwest::Client,
    _data: TempDir,
}

/// Where a check pushes to cause an event, and with which type.
pub(super) struct Artifact {
    pub(super) repository: String,
    pub(super) media_type: String,
}

struct StartedPlugin {
    instance: Instance,
    process: Child,
}

// === impl Rig ===

impl Rig {
    /// Starts the core and the plugin, or asks the user to start the plugin.
    pub(super) async fn start(options: PluginTest) -> anyhow::Result<Self> {
        let PluginTest { program, arguments, name, samples: _ } = options;
        let program = match (&program, &name) {
            (Some(program), _) => Some(find(name.as_deref(), program, &arguments).await?),
            (None, Some(_)) => None,
            (None, None) => {
                let failure = Failure::new(Class::Failed, "there is nothing to test");
                return Err(failure
                    .advise("Give the program to run, or --name for a plugin that you start yourself.")
                    .into());
            }
        };
        let data = tempfile::tempdir().context("cannot create a temporary directory")?;
        let server = dev::core(([127, 0, 0, 1], 0).into(), data.path(), &[]).await?;
        let api = Api::anonymous(&format!("http://{}", server.addresses().http))?;
        let plugin = program.as_ref().map(|program| program.plugin.clone()).or(name).unwrap_or_default();
        let ttl = if program.is_some() { PATIENCE } else { PATIENCE_BY_HAND };
        let token = command::create_token(&api, Some(&plugin), &["*".to_owned()], ttl.as_secs()).await?.token;
        let own = match program {
            Some(program) => {
                let (data, log) = (data.path().join("plugin"), data.path().join("plugin.log"));
                let instance = Instance {
                    program,
                    data,
                    log,
                    token: Some(token),
                    core: None,
                    defaults: &[("GOSSAMER_EGRESS_ALLOW", "127.0.0.1")],
                };
                let process = instance.spawn()?;
                Some(StartedPlugin { instance, process })
            }
            None => {
                eprintln!(
                    "Start {plugin} within ten minutes, with this in its environment:\n\nGOSSAMER_JOIN={token}\n"
                );
                None
            }
        };
        let as_core = client(&data.path().join("core/identity"))?;
        Ok(Self { api, plugin, own, server, as_core, _data: data })
    }

    /// Stops the plugin and the core. Returns the end of the plugin's log.
    pub(super) async fn stop(self) -> String {
        let mut log = String::new();
        if let Some(StartedPlugin { instance, mut process }) = self.own {
            instance::stop(&mut process, PATIENCE).await;
            let said = std::fs::read_to_string(&instance.log).unwrap_or_default();
            let lines: Vec<_> = said.lines().collect();
            log = lines.get(lines.len().saturating_sub(LAST_WORDS)..).unwrap_or_default().join("\n");
        }
        self.server.stop().await;
        log
    }

    /// Waits until the core routes to the plugin.
    pub(super) async fn announced(&mut self) -> anyhow::Result<Verdict> {
        let patience = if self.own.is_some() { PATIENCE } else { PATIENCE_BY_HAND };
        let deadline = Instant::now() + patience;
        loop {
            let plugin = self.described().await?;
            let instance = plugin.instances.first().cloned().unwrap_or_default();
            if instance.state == "admitted" {
                let api::ActiveVersion { version, media_types, .. } = plugin.active.unwrap_or_default();
                let types =
                    if media_types.is_empty() { "no media type".to_owned() } else { media_types.join(", ") };
                return Ok(Verdict::Passed(format!("{} {version}, which claims {types}", self.plugin)));
            }
            if let Some(reason) = instance.reason {
                ensure!(instance.state == "retrying", "the core refused it: {reason}");
            }
            if let Some(StartedPlugin { process, .. }) = &mut self.own
                && let Some(status) = process.try_wait()?
            {
                bail!("the process has exited: {status}");
            }
            ensure!(
                Instant::now() < deadline,
                "the core still does not route to {} after {patience:?}",
                self.plugin
            );
            sleep(PAUSE).await;
        }
    }

    /// The plugin as reported by the core's API; empty while the core does not know it.
    pub(super) async fn described(&self) -> anyhow::Result<api::Plugin> {
        let plugins = self.api.ask(calls::PLUGINS).await?.typed.plugins;
        Ok(plugins.into_iter().find(|plugin| plugin.name == self.plugin).unwrap_or_default())
    }

    /// Waits until `holds` returns a value. `what` completes the error "waiting for …".
    pub(super) async fn until<T>(
        &self,
        what: &str,
        mut holds: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<T> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(found) = holds().await? {
                return Ok(found);
            }
            ensure!(Instant::now() < deadline, "timed out after {PATIENCE:?}, waiting for {what}");
            sleep(PAUSE).await;
        }
    }

    // === the plugin's own listener ===

    async fn service(&self) -> anyhow::Result<String> {
        let plugin = self.described().await?;
        let service = plugin.instances.into_iter().next().and_then(|instance| instance.service);
        service.context("the plugin does not announce a service address")
    }

    /// Sends the plugin a request as the core, and returns the status of the answer.
    pub(super) async fn ask(&self, method: Method, path: &str, body: Vec<u8>) -> anyhow::Result<StatusCode> {
        let url = format!("https://{}{path}", self.service().await?);
        let answer = self.as_core.request(method, url).body(body).send().await;
        Ok(answer.with_context(|| format!("no answer to {path}"))?.status())
    }

    /// Whether a client without a certificate gets an answer.
    pub(super) async fn answers_strangers(&self) -> anyhow::Result<bool> {
        let stranger =
            reqwest::Client::builder().no_proxy().timeout(ANSWER_MAX).tls_danger_accept_invalid_certs(true);
        let stranger = stranger.build()?;
        let service = self.service().await?;
        for scheme in ["https", "http"] {
            if stranger.get(format!("{scheme}://{service}/livez")).send().await.is_ok() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    // === events ===

    /// Pushes a small artifact. Returns the sequence of its event.
    pub(super) async fn push(&self, artifact: &Artifact, tag: &str) -> anyhow::Result<u64> {
        let Artifact { repository, media_type } = artifact;
        let config = b"{}";
        let layer = b"a test of the contract\n";
        let describe = |blob: &[u8]| json!({ "mediaType": media_type, "digest": Digest::sha256(blob), "size": blob.len() });
        let manifest = json!({
            "schemaVersion": 2, "mediaType": IMAGE_MANIFEST, "config": describe(config), "layers": [describe(layer)],
            "annotations": { "org.opencontainers.image.title": tag },
        });
        let blobs = vec![config.to_vec(), layer.to_vec()];
        let answer = self.api.push_image(repository, tag, blobs, manifest.to_string().into()).await?;
        let sequence =
            answer.headers().get("gossamer-sequence").and_then(|value| value.to_str().ok()?.parse().ok());
        sequence.context("the core did not report the event of the push")
    }

    /// How far the plugin has come with its events.
    pub(super) async fn lanes(&self) -> anyhow::Result<api::Lanes> {
        let mut query = api::LanesQuery::default();
        query.subscriber = Some(self.plugin.clone());
        Ok(self.api.ask_with(calls::LANES, &query).await?.typed)
    }

    /// The state of an event's delivery to the plugin; none if the plugin does not receive it.
    pub(super) async fn delivery(&self, sequence: u64) -> anyhow::Result<Option<String>> {
        let event = self.api.ask(calls::EVENT.of(sequence)).await?.typed;
        Ok(event.subscribers.into_iter().find(|one| one.subscriber == self.plugin).map(|own| own.state))
    }

    // === the process ===

    pub(super) fn is_ours(&self) -> bool {
        self.own.is_some()
    }

    /// Kills the process without warning.
    pub(super) async fn kill(&mut self) -> anyhow::Result<()> {
        let own = self.own.as_mut().context("the test did not start the process")?;
        instance::kill(&mut own.process).await;
        Ok(())
    }

    /// Starts the process again, with the data that it left behind.
    pub(super) fn start_again(&mut self) -> anyhow::Result<()> {
        let own = self.own.as_mut().context("the test did not start the process")?;
        own.instance.token = None;
        own.process = own.instance.spawn()?;
        Ok(())
    }

    /// Replaces the process by another node with an empty disk, and waits until the core routes to that.
    pub(super) async fn replace(&mut self) -> anyhow::Result<()> {
        self.drain().await?;
        let has_left = async || Ok(self.described().await?.instances.is_empty().then_some(()));
        self.until("the instance to leave the mesh", has_left).await?;
        let any = ["*".to_owned()];
        let token =
            command::create_token(&self.api, Some(&self.plugin), &any, PATIENCE.as_secs()).await?.token;
        let own = self.own.as_mut().context("the test did not start the process")?;
        own.instance.data.set_file_name("replacement");
        own.instance.token = Some(token);
        own.process = own.instance.spawn()?;
        self.announced().await.map(drop)
    }

    /// Asks the process to stop. Returns its exit status, if it exits in time.
    pub(super) async fn drain(&mut self) -> anyhow::Result<Option<std::process::ExitStatus>> {
        let own = self.own.as_mut().context("the test did not start the process")?;
        Ok(instance::stop(&mut own.process, PATIENCE).await)
    }
}

async fn find(
    name: Option<&str>,
    program: &Path,
    arguments: &[std::ffi::OsString],
) -> anyhow::Result<Program> {
    match program.to_str().filter(|name| !program.exists() && bundled::find(name).is_ok()) {
        Some(bundled) => Program::bundled(bundled),
        None => Program::find(name, program, arguments).await,
    }
}

/// A client with the certificate from a core's directory. It verifies the plugin's identity, not its host name.
fn client(identity: &Path) -> anyhow::Result<reqwest::Client> {
    let identity = Identity::load(identity)?.context("the core has no certificate")?;
    let tls = identity.client_config(&[b"http/1.1"]).as_ref().clone();
    let client = reqwest::Client::builder().no_proxy().timeout(ANSWER_MAX).tls_backend_preconfigured(tls);
    client.build().context("cannot create an HTTP client")
}
