//! What each command does.

mod access_token;
mod admin;
mod adopt;
mod advisories;
mod agent;
mod answer;
mod apply;
mod backup;
mod block;
mod ca;
mod chart_secrets;
mod config;
mod conflicts;
mod content;
mod core;
mod doctor;
mod driver;
mod events;
mod explain;
mod format;
mod gc;
mod get;
mod guard;
mod import;
mod init;
mod job;
mod login;
mod ls;
mod managed;
mod manifest;
mod mesh;
mod migrate;
mod mirror;
mod new_crate;
mod ostree;
mod package;
mod plugin;
mod policy;
mod provider;
mod push;
mod pypi;
mod reference;
mod repo;
mod resource;
mod rule;
mod run;
mod search;
mod serve;
mod setup;
mod sidecar;
mod stages;
mod team;
mod token;
mod transfer;
mod upgrade;
mod usage;
mod user;
mod waiver;
mod webhook;
mod yum;

pub(crate) use job::serve as serve_jobs;

pub(crate) use self::token::create as create_token;
pub(crate) use gossamer_node::signals::stop as stop_signal;

use std::process::ExitCode;

use anyhow::Context;
use serde_json::json;

use crate::api::Api;
use crate::cli::{Cli, Command, Driver, Manifest, Output, Policy, Typed};
use crate::{dev, print};

/// Runs one command. Commands that have a runtime of their own (plugins, evaluators) start it themselves.
pub(crate) fn run(given: Typed) -> anyhow::Result<ExitCode> {
    match given {
        Typed::Cli(cli) => dispatch(*cli),
        Typed::Admin(command) => block_on(admin::run(command)),
    }
}

fn dispatch(Cli { address, output, command }: Cli) -> anyhow::Result<ExitCode> {
    match command {
        Command::Evaluator => Ok(gossamer_server::evaluator()),
        Command::Executor => Ok(gossamer_drivers::exec::executor_main()),
        Command::Driver(Driver::Run { name }) => driver::serve(&name),
        Command::Driver(command) => finish(driver::run(command, output)),
        Command::Manifest(Manifest::Run(options)) => finish(run::run(options, output)),
        Command::Manifest(Manifest::AtProvider(command)) => finish(provider::run(command, output)),
        Command::Manifest(command) => manifest::run(command, output),
        Command::Job(command) => finish(job::run(command, &address, output)),
        Command::Plugin(command) => plugin::run(command, &address, output),
        Command::User(options) => block_on(user::run(options, &address, output)),
        Command::Team(command) => block_on(team::run(command, &Api::new(&address)?, output)),
        Command::Guards => block_on(guard::list(&Api::new(&address)?, output)),
        Command::Advisories(command) => block_on(advisories::run(command, &Api::new(&address)?, output)),
        Command::Block(command) => block_on(block::run(command, &Api::new(&address)?, output)),
        Command::Waiver(command) => block_on(waiver::run(command, &Api::new(&address)?, output)),
        Command::Webhook(command) => block_on(webhook::run(command, &Api::new(&address)?, output)),
        Command::Rule(command) => block_on(rule::run(command, &Api::new(&address)?, output)),
        Command::Usage { team } => block_on(usage::usage(team, &Api::new(&address)?, output)),
        Command::Activity(options) => block_on(usage::activity(options, &Api::new(&address)?, output)),
        Command::Export => block_on(apply::export(&Api::new(&address)?, output)),
        Command::Apply(options) => block_on(apply::apply(options, &Api::new(&address)?, output)),
        Command::Completions { shell } => reference::completions(shell),
        Command::Man { directory } => reference::manual(&directory),
        Command::Version => version(output),
        Command::Dev(options) => block_on(dev::run(options, output)),
        Command::Agent(options) => finish(agent::run(options, output)),
        Command::Sidecar(options) => finish(sidecar::run(options)),
        Command::Core(options) => block_on(core::run(options, output)),
        Command::Init(options) => block_on(init::run(options, output)),
        Command::Serve(options) => block_on(serve::run(options, output)),
        Command::ChartSecrets(options) => block_on(chart_secrets::run(options)),
        Command::Format(command) => block_on(format::run(command, &address, output)),
        Command::Setup(options) => block_on(setup::run(options, &Api::new(&address)?, output)),
        Command::Config(command) => finish(config::run(command, output)),
        Command::Login(options) => block_on(login::log_in(options, &address, output)),
        Command::Logout => block_on(login::log_out(&address, output)),
        Command::Whoami => block_on(login::who_am_i(&Api::new(&address)?, output)),
        Command::Ls(options) => block_on(ls::run(options, &Api::new(&address)?, output)),
        Command::Get(options) => block_on(get::run(options, &Api::new(&address)?, output)),
        Command::Search(options) => block_on(search::run(options, &Api::new(&address)?, output)),
        Command::AccessToken(command) => block_on(access_token::run(command, &Api::new(&address)?, output)),
        Command::Token(command) => block_on(token::run(command, &Api::new(&address)?, output)),
        Command::Ca(command) => block_on(ca::run(command, &Api::new(&address)?, output)),
        Command::Mesh(command) => block_on(mesh::run(command, &Api::new(&address)?, output)),
        Command::Doctor => block_on(doctor::run(&Api::new(&address)?, output)),
        Command::Policy(Policy::Test(options)) => policy::test(options, output),
        Command::Policy(command) => block_on(policy::run(command, &Api::new(&address)?, output)),
        Command::Events(command) => block_on(events::run(command, &Api::new(&address)?, output)),
        Command::Gc(options) => block_on(gc::run(options, &Api::new(&address)?, output)),
        Command::Upgrade(options) => block_on(upgrade::run(options, output)),
        Command::Migrate(options) => block_on(migrate::run(options, output)),
        Command::Backup(options) => block_on(backup::back_up(options, output)),
        Command::Restore(options) => block_on(backup::restore(options, &address, output)),
        Command::Verify(options) => block_on(backup::verify(options, output)),
        Command::Repair(options) => block_on(backup::repair::run(options, Api::new(&address)?, output)),
        Command::Adopt(command) => block_on(adopt::run(command, output)),
        Command::Explain(options) => block_on(explain::run(options, &Api::new(&address)?, output)),
        Command::Yum(command) => block_on(yum::run(command, &Api::new(&address)?, output)),
        Command::Pypi(command) => block_on(pypi::run(command, &Api::new(&address)?, output)),
        Command::Mirror(command) => block_on(mirror::run(command, &Api::new(&address)?, output)),
        Command::Ostree(command) => block_on(ostree::run(command, &Api::new(&address)?, output)),
        Command::Repo(command) => block_on(repo::run(command, &Api::new(&address)?, output)),
        Command::Package(command) => block_on(package::run(command, &Api::new(&address)?, output)),
        Command::Import(options) => block_on(import::run(options, &Api::new(&address)?, output)),
        Command::Push(command) => block_on(push::run(command, &Api::new(&address)?, output)),
    }
}

fn block_on(command: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<ExitCode> {
    finish(async { command.await.map(|()| ExitCode::SUCCESS) })
}

/// For commands that choose the exit code.
fn finish(command: impl Future<Output = anyhow::Result<ExitCode>>) -> anyhow::Result<ExitCode> {
    runtime()?.block_on(command)
}

fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.context("cannot start the asynchronous runtime")
}

fn version(output: Output) -> anyhow::Result<ExitCode> {
    let version = env!("CARGO_PKG_VERSION");
    match output {
        Output::Text => println!("gossamer {version}"),
        Output::Json => print::json(&json!({ "version": version }))?,
    }
    Ok(ExitCode::SUCCESS)
}
