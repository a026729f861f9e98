//! The plugins that ship with this program. To add one, add a line to `PLUGINS`.

use std::process::ExitCode;

use gossamer_plugin_pypi::Pypi;
use gossamer_plugin_static::Static;
use gossamer_plugin_yum::Yum;
use gossamer_sdk::{Digest, Options, Plugin};

use crate::exit::{Class, Failure};

/// `gossamer plugin run NAME` and `gossamer dev --plugins NAME` accept these, and cores run their policies in process.
const PLUGINS: &[Bundled] = &[
    Bundled::new::<Static>(gossamer_plugin_static::main_with), // files by name
    Bundled::new::<Yum>(gossamer_plugin_yum::main_with),       // RPM repositories
    Bundled::new::<Pypi>(gossamer_plugin_pypi::main_with),     // Python packages
];

/// A plugin that this program can run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bundled {
    pub name: &'static str,
    /// Runs the plugin in this process until it exits.
    pub main: fn(Options) -> ExitCode,
    policy: fn() -> gossamer_sdk::Policy,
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

/// The policies of the bundled plugins and of sidecars. They ship with this program, so they are as trusted as it is.
pub(crate) fn policies() -> impl Iterator<Item = Digest> {
    let policies = PLUGINS.iter().map(|plugin| (plugin.policy)());
    policies.chain([gossamer_agent::sidecar::default_policy()]).map(|policy| policy.digest())
}

// === impl Bundled ===

impl Bundled {
    const fn new<P: Plugin>(main: fn(Options) -> ExitCode) -> Self {
        Self { name: P::NAME, main, policy: P::policy }
    }
}
