//! `gossamer plugin`: adds plugins to the mesh, runs bundled ones, and installs, creates, tests, bridges and calls others.

pub(super) mod add;
mod agents;
mod bridge;
mod call;
mod install;
mod installed;
mod logs;
mod new;
mod outcome;
mod place;
pub(super) mod remove;
mod rollout;
mod share;
mod steps;

use std::process::ExitCode;

use self::rollout::Rollout;
use crate::api::Api;
use crate::cli::{Output, Plugin, PluginRun};
use crate::{bundled, contract};

pub(super) use place::Place;

pub(super) fn run(command: Plugin, address: &str, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        Plugin::Add(options) => super::block_on(add::run(options, &Api::new(address)?, output)),
        Plugin::Promote { name } => {
            super::block_on(Rollout { api: &Api::new(address)?, name: &name, output }.promote())
        }
        Plugin::Rollback { name } => {
            super::block_on(Rollout { api: &Api::new(address)?, name: &name, output }.roll_back())
        }
        Plugin::Logs { name, follow } => {
            super::block_on(logs::run(&name, follow, &Api::new(address)?, output))
        }
        Plugin::Run(PluginRun { name, join_file, data }) => {
            super::upgrade::refuse_removed_variables()?;
            let plugin = bundled::find(&name)?;
            let options = gossamer_sdk::Options::from_environment()?.with(join_file, data);
            Ok((plugin.main)(options))
        }
        Plugin::New(options) => new::run(options, output).map(|()| ExitCode::SUCCESS),
        Plugin::Bridge(options) => super::block_on(bridge::run(options)),
        Plugin::Call(options) => super::block_on(call::call(options, &Api::new(address)?)),
        Plugin::Services { name } => super::block_on(call::services(&name, &Api::new(address)?, output)),
        Plugin::Discover(place) => bridge::discover(place, output).map(|()| ExitCode::SUCCESS),
        Plugin::Install(options) => super::block_on(install::run(options, &Api::new(address)?, output)),
        Plugin::Diff(place) => super::block_on(installed::diff(place, &Api::new(address)?, output)),
        Plugin::Clean(options) => installed::clean(options, output).map(|()| ExitCode::SUCCESS),
        Plugin::List(place) => super::block_on(installed::list(place, &Api::new(address)?, output)),
        Plugin::Verify(options) => super::block_on(installed::verify(options, output)),
        Plugin::Publish(options) => super::block_on(share::publish(options, &Api::new(address)?, output)),
        Plugin::Sync(options) => super::block_on(share::sync(options, &Api::new(address)?, output)),
        Plugin::Remove { name } => super::block_on(remove::run(&name, &Api::new(address)?, output)),
        Plugin::Test(options) => super::runtime()?.block_on(contract::run(options, output)),
    }
}
