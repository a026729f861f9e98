//! Runs a stock go-plugin program as a plugin of the mesh.
//!
//! ```text
//! POST /artifacts/NAME/call/SERVICE/METHOD ─► core ──HTTP/2, mutual TLS──► bridge ──gRPC──► program
//! ```
//!
//! The bridge starts the program, asks it which services it has, and is a member of the mesh while the program is
//! healthy. A program that exits is restarted after pauses of increasing length.

mod calls;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Either, LocalBoxFuture, select};
use gossamer_goplugin::host::{Cookie, Launch, Plugin};
use gossamer_oci::{InvalidPluginName, PluginName};
use gossamer_sdk::{Chain, Declaration, Ending, FailurePolicy, Options, Policy, RunError, run_declared};
use semver::Version;

use crate::discovery::Found;
use crate::restarts::{GivenUp, RETRY_POLICY, RunOutcome, Stop, now, run_with_restarts};
use crate::supervision::{End, EndKind};
use calls::Callable;

/// Sends everything below `/artifacts/NAME/` to any instance.
const FORWARD: &str =
    "package router\n\noutput := {\"repository\": \"\", \"redirect_url\": \"\", \"found\": true}\n";

/// How often the health of the program is checked.
const PING_EVERY: Duration = Duration::from_secs(10);

/// The environment variable that a plugin of Optimus expects. (optimus `plugin/plugin.go`, all generations)
const OPTIMUS: (&str, &str) =
    ("OP_PLUGIN_MAGIC_COOKIE", "ksxR4BqCT81whVF2dVEUpYZXwM3pazSkP4IbVc6f2Kns57ypp2c0z0GzQNMdHSUk");

/// The version of programs for which none is known.
const UNVERSIONED: Version = Version::new(0, 0, 0);

/// A program, and its role in the mesh.
#[derive(Clone, Debug)]
pub struct Bridge {
    pub launch: Launch,
    pub name: PluginName,
    pub version: Version,
    /// For example `task`.
    pub kinds: Vec<String>,
}

/// What the caller specifies about a program. Missing values are taken from the file name of an Optimus plugin.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    pub name: Option<String>,
    pub version: Option<Version>,
    /// `KEY=VALUE`.
    pub cookie: Option<String>,
}

/// Why the plugin did not start, or why it ended.
#[derive(Debug, thiserror::Error)]
pub enum BridgeError {
    #[error("{0} is missing: it can be left out only for a file that is named like an Optimus plugin")]
    Missing(&'static str),
    #[error("{0:?} is not a valid plugin name")]
    Name(String, #[source] InvalidPluginName),
    #[error("the cookie {0:?} is not KEY=VALUE")]
    Cookie(String),
    #[error(transparent)]
    GivenUp(#[from] GivenUp),
    #[error(transparent)]
    Run(#[from] RunError),
}

// === impl Bridge ===

impl Bridge {
    /// Describes the program at `path` without starting it.
    pub fn new(path: &Path, overrides: Overrides) -> Result<Self, BridgeError> {
        let named = Found::named(path).ok().flatten();
        let name = overrides.name.or_else(|| named.as_ref().map(Found::announced));
        let name = name.ok_or(BridgeError::Missing("the plugin's name"))?;
        let name = name.parse().map_err(|error| BridgeError::Name(name, error))?;
        let cookie = match overrides.cookie {
            Some(cookie) => cookie
                .split_once('=')
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .ok_or(BridgeError::Cookie(cookie))?,
            None if named.is_some() => (OPTIMUS.0.to_owned(), OPTIMUS.1.to_owned()),
            None => return Err(BridgeError::Missing("the cookie")),
        };
        Ok(Self {
            launch: Launch::new(path, Cookie { key: cookie.0, value: cookie.1 }, [1]),
            name,
            version: overrides
                .version
                .or_else(|| named.as_ref().map(|found| found.version.clone()))
                .unwrap_or(UNVERSIONED),
            kinds: named.iter().map(|found| found.kind.to_string()).collect(),
        })
    }

    /// Runs the program and represents it in the mesh, until `stop` is ready or the program is given up.
    pub async fn run(
        self,
        options: Options,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), BridgeError> {
        self.run_boxed(options, stop.boxed()).await
    }

    /// The compiler cannot prove that the async closure of the restarts is `Send`.
    fn run_boxed(
        self,
        options: Options,
        stop: BoxFuture<'static, ()>,
    ) -> LocalBoxFuture<'static, Result<(), BridgeError>> {
        Box::pin(self.keep_running(options, stop.shared()))
    }

    async fn keep_running(self, options: Options, stop: Stop) -> Result<(), BridgeError> {
        run_with_restarts(self.name.as_str(), RETRY_POLICY, stop.clone(), async |_| {
            self.run_once(&options, stop.clone()).await
        })
        .await
    }

    /// Runs the program once, in the only valid order.
    async fn run_once(&self, options: &Options, stop: Stop) -> Result<RunOutcome, BridgeError> {
        // 1. Start the program, and wait until it responds.
        let plugin = match select(std::pin::pin!(self.launch.start()), stop.clone()).await {
            Either::Left((Ok(plugin), _)) => Arc::new(plugin),
            Either::Left((Err(error), _)) => {
                let end = End { reason: format!("did not start: {}", Chain(&error)), kind: EndKind::Failed };
                return Ok(RunOutcome::Ended { end, ready: None });
            }
            Either::Right(_) => return Ok(RunOutcome::Stopped),
        };
        // 2. Run the plugin for as long as the program is healthy.
        let ready = now();
        let mut outcome = RunOutcome::Stopped;
        let ending = async {
            match select(std::pin::pin!(until_unwell(&plugin)), stop).await {
                Either::Left((end, _)) => {
                    outcome = RunOutcome::Ended { end, ready: Some(ready) };
                    Ending::AtOnce
                }
                Either::Right(_) => Ending::Drained,
            }
        };
        let callable = Callable(plugin.clone());
        run_declared(self.declaration(), options.clone(), async move |_| Ok(callable), ending).await?;
        // 3. Stop the program, which gets no more requests.
        if let Some(plugin) = Arc::into_inner(plugin) {
            plugin.stop().await;
        }
        Ok(outcome)
    }

    fn declaration(&self) -> Declaration {
        Declaration {
            name: self.name.clone(),
            version: self.version.clone(),
            media_types: Vec::new(),
            kinds: self.kinds.clone(),
            repositories: Vec::new(),
            backfill: false,
            failures: FailurePolicy::default(),
            policy: Policy { module: FORWARD.to_owned(), data: "{}".to_owned() },
        }
    }
}

/// Waits until the program has exited or no longer reports that it serves.
async fn until_unwell(plugin: &Plugin) -> End {
    let exited = async { End { reason: plugin.exited().await, kind: EndKind::Failed } };
    let unwell = async {
        loop {
            tokio::time::sleep(PING_EVERY).await;
            if let Err(said) = plugin.ping().await {
                return End { reason: format!("does not serve: {said}"), kind: EndKind::Failed };
            }
        }
    };
    match select(std::pin::pin!(exited), std::pin::pin!(unwell)).await {
        Either::Left((end, _)) | Either::Right((end, _)) => end,
    }
}
