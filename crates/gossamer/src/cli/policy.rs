//! What can be typed after `gossamer policy`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Policy {
    /// List the plugins with their policy versions and rollouts.
    List,
    /// Show a plugin's versions and rollout, the canary's figures and the shadow's differences.
    Show {
        /// Name of the plugin.
        plugin: String,
    },
    /// Compare two versions: their text, and recent requests that they decide differently.
    Diff(PolicyDiff),
    /// Evaluate a version beside the active one and record where it differs, without using its decisions.
    Shadow(PolicyVersion),
    /// Use a version for a share of the repositories. It is rolled back automatically if it does worse.
    Canary(PolicyCanary),
    /// Use the canary's version for all repositories.
    Promote {
        /// Name of the plugin.
        plugin: String,
    },
    /// End the canary or, without one, return to the previous version.
    Rollback {
        /// Name of the plugin.
        plugin: String,
        /// Reason to record.
        #[arg(long)]
        reason: Option<String>,
    },
    /// Stay with one version, even when newer ones are announced.
    Pin(PolicyVersion),
    /// Run a policy's tests, or evaluate one request, without a core.
    Test(PolicyTest),
}

#[derive(Debug, Args)]
pub(crate) struct PolicyVersion {
    /// Name of the plugin.
    pub plugin: String,
    /// A version of the plugin that the cores have admitted.
    #[arg(id = "wanted", value_name = "VERSION", required_unless_present = "off")]
    pub version: Option<String>,
    /// Turn this off again, instead of naming a version.
    #[arg(long, conflicts_with = "wanted")]
    pub off: bool,
}

#[derive(Debug, Args)]
pub(crate) struct PolicyDiff {
    /// Name of the plugin.
    pub plugin: String,
    /// The version to compare with the active one.
    pub to: String,
    /// Compare with this version instead of the active one.
    #[arg(long)]
    pub from: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PolicyCanary {
    /// Name of the plugin.
    pub plugin: String,
    /// An admitted version that is not the active one.
    #[arg(id = "wanted", value_name = "VERSION")]
    pub version: String,
    /// Percentage of the repositories that get the canary.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u8).range(1..=100))]
    pub percent: u8,
    /// Time window over which the two versions are compared.
    #[arg(long, default_value_t = 60)]
    pub window_seconds: u64,
    /// Minimum number of requests and events before the versions are compared.
    #[arg(long, default_value_t = 20)]
    pub requests_min: u64,
    /// Roll back if the share of failed evaluations exceeds the active version's by more than this, in percentage
    /// points.
    #[arg(long, default_value_t = 1)]
    pub evaluation_failures_percent_max: u8,
    /// Roll back if the share of 5xx responses, or of failed events, exceeds the active version's by more than this,
    /// in percentage points.
    #[arg(long, default_value_t = 5)]
    pub server_errors_percent_max: u8,
    /// Also count requests without credentials. In a public registry they may be all there are, but then anybody can
    /// bring about a rollback.
    #[arg(long)]
    pub count_anonymous: bool,
    /// Promote the canary automatically after this time without a rollback. Default: never.
    #[arg(long)]
    pub promote_after_seconds: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct PolicyTest {
    /// The files of a policy, or its directory. Tests are the rules `test_…` of the `…_test.rego` files beside them.
    #[arg(required = true, value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// The data document. Default: `<policy>.json` or `data.json` beside the policy.
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// Answers of the registry: `{"manifests": {"<repository>:<tag>": {…}}, "blobs": …, "body": …, "now": …}`.
    /// Default: `fixtures.json` beside the policy.
    #[arg(long)]
    pub fixtures: Option<PathBuf>,
    /// Evaluate this request instead of running tests, such as `GET /artifacts/static/docs/file/a`.
    #[arg(long)]
    pub request: Option<String>,
}
