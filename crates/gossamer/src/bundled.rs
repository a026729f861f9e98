//! The plugins that ship with this program. To add one, add a line to `PLUGINS`.

use std::process::ExitCode;

use gossamer_format::Format;
use gossamer_identity::{Grant, GrantPattern};
use gossamer_plugin_advisories::Advisories;
use gossamer_plugin_jobs::Jobs;
use gossamer_plugin_mirror::Mirror;
use gossamer_plugin_ostree::Ostree;
use gossamer_plugin_packages::{Apt, Cargo, Gems, Go, Helm, Maven, Npm, Nuget};
use gossamer_plugin_pypi::Pypi;
use gossamer_plugin_static::Static;
use gossamer_plugin_yum::Yum;
use gossamer_sdk::{Options, Plugin};
use gossamer_server::Settings;

use crate::exit::{Class, Failure};

/// `gossamer plugin run NAME` and `gossamer dev --plugins NAME` accept these, and cores run their policies in process.
pub(crate) const PLUGINS: &[Bundled] = &[
    // Files by name.
    Bundled::new::<Static>(gossamer_plugin_static::main_with, &["application/vnd.ciq.static.*"]),
    // RPM repositories.
    Bundled::new::<Yum>(
        gossamer_plugin_yum::main_with,
        &["application/vnd.ciq.rpm.*", "application/vnd.gossamer.yum.*"],
    ),
    // Python packages.
    Bundled::new::<Pypi>(gossamer_plugin_pypi::main_with, &["application/vnd.gossamer.pypi.*"]),
    // The formats on the shared host.
    Bundled::format::<Npm>("npm", &["application/vnd.gossamer.npm.*"]),
    Bundled::format::<Maven>("maven", &["application/vnd.gossamer.maven.*"]),
    Bundled::format::<Apt>("apt", &["application/vnd.gossamer.apt.*"]),
    Bundled::format::<Cargo>("cargo", &["application/vnd.gossamer.cargo.*"]),
    Bundled::format::<Go>("go", &["application/vnd.gossamer.go.*"]),
    Bundled::format::<Nuget>("nuget", &["application/vnd.gossamer.nuget.*"]),
    Bundled::format::<Gems>("gems", &["application/vnd.gossamer.gems.*"]),
    Bundled::format::<Helm>("helm", &["application/vnd.gossamer.helm.*"]),
    // Trees of files from rsync and HTTP servers.
    Bundled::new::<Mirror>(
        gossamer_plugin_mirror::main_with,
        &["application/vnd.ciq.mirror.*", "application/vnd.gossamer.mirror.*"],
    ),
    // OSTree repositories.
    Bundled::new::<Ostree>(
        gossamer_plugin_ostree::main_with,
        &["application/vnd.ciq.ostree.*", "application/vnd.gossamer.ostree.*"],
    ),
    // Deployed jobs.
    Bundled::new::<Jobs>(crate::command::serve_jobs, &["application/vnd.gossamer.jobs.*"]),
    // The advisories for guards. It needs no events, so it claims no type.
    Bundled::new::<Advisories>(gossamer_plugin_advisories::main_with, &[]),
];

/// A plugin that this program can run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bundled {
    pub name: &'static str,
    /// Runs the plugin in this process until it exits.
    pub main: fn(Options) -> ExitCode,
    policy: fn() -> gossamer_sdk::Policy,
    /// Prefixes, so that a certificate also covers what a later version claims.
    grant: &'static [&'static str],
}

/// The plugin called `name`, or an error that lists the available names.
pub(crate) fn find(name: &str) -> Result<&'static Bundled, Failure> {
    let unknown = || {
        let names: Vec<_> = PLUGINS.iter().map(|plugin| plugin.name).collect();
        Failure::new(Class::NotFound, format!("there is no bundled plugin called {name:?}"))
            .advise(format!("Bundled plugins: {}.", names.join(", ")))
    };
    PLUGINS.iter().find(|plugin| plugin.name == name).ok_or_else(unknown)
}

/// Whether `NAME/…` means a format's repository at every core. Many registries have OCI charts below `helm/`.
pub(crate) fn reserves(name: &str) -> bool {
    !["advisories", "helm"].contains(&name) && find(name).is_ok()
}

/// Whether a bundled plugin is granted exactly this pattern of media types.
pub(crate) fn has_in_grant(pattern: &str) -> bool {
    PLUGINS.iter().any(|plugin| plugin.grant.contains(&pattern))
}

/// The bundled plugins that an agent with this grant may run.
pub(crate) fn named_by(agent: &Grant) -> impl Iterator<Item = &'static Bundled> {
    PLUGINS.iter().filter(|plugin| plugin.name.parse().is_ok_and(|name| agent.covers(&name, &[]).is_ok()))
}

/// Tells a core what it may assume of the bundled plugins. Their policies, and that of sidecars, ship with this program,
/// so they are as trusted as it is.
pub(crate) fn introduce(settings: &mut Settings) {
    for plugin in PLUGINS.iter() {
        settings.trust_policy((plugin.policy)().digest());
        if let Ok(name) = plugin.name.parse() {
            settings.set_default_grant(name, plugin.grant());
        }
    }
    settings.trust_policy(gossamer_agent::sidecar::default_policy().digest());
}

// === impl Bundled ===

impl Bundled {
    const fn new<P: Plugin>(main: fn(Options) -> ExitCode, grant: &'static [&'static str]) -> Self {
        Self { name: P::NAME, main, policy: P::policy, grant }
    }

    const fn format<F: Format + Default>(name: &'static str, grant: &'static [&'static str]) -> Self {
        Self {
            name,
            main: |options| gossamer_format::main_with(F::default(), options),
            policy: || F::default().describe().policy(),
            grant,
        }
    }

    /// The media types that its name implies.
    pub(crate) fn grant(&self) -> Vec<GrantPattern> {
        self.grant.iter().filter_map(|pattern| pattern.parse().ok()).collect()
    }
}
