//! `gossamer policy`: compares, tries out and changes the versions of the plugins' policies.

mod show;
mod test;

use gossamer_server::api::{DiffQuery, Guard, PolicyCommand, calls};

use crate::api::Api;
use crate::cli::{Output, Policy, PolicyCanary, PolicyDiff, PolicyVersion};

pub(super) use test::{check_router, read as read_suite, run as test};

pub(super) async fn run(command: Policy, api: &Api, output: Output) -> anyhow::Result<()> {
    let (plugin, command) = match command {
        Policy::List => {
            return api.ask(calls::POLICIES).await?.print(output, |all| print!("{}", show::list(all)));
        }
        Policy::Show { plugin } => {
            return api
                .ask(calls::POLICY.of(&plugin))
                .await?
                .print(output, |one| print!("{}", show::plugin(one)));
        }
        Policy::Diff(PolicyDiff { plugin, to, from }) => {
            let mut pair = DiffQuery::default();
            (pair.from, pair.to) = (from, to);
            let answer = api.ask_with(calls::DIFF_POLICY.of(&plugin), &pair).await?;
            return answer.print(output, |diff| print!("{}", show::diff(diff)));
        }
        Policy::Shadow(PolicyVersion { plugin, version, .. }) => {
            (plugin, version.map_or(PolicyCommand::Unshadow, |version| PolicyCommand::Shadow { version }))
        }
        Policy::Pin(PolicyVersion { plugin, version, .. }) => {
            (plugin, version.map_or(PolicyCommand::Unpin, |version| PolicyCommand::Pin { version }))
        }
        Policy::Canary(options) => (options.plugin.clone(), canary(options)),
        Policy::Promote { plugin } => (plugin, PolicyCommand::Promote),
        Policy::Rollback { plugin, reason } => (plugin, PolicyCommand::Rollback { reason }),
        Policy::Test(_) => anyhow::bail!("tests run without a core"),
    };
    let answer = api.ask_with(calls::CHANGE_POLICY.of(&plugin), &command).await?;
    answer.print(output, |planned| {
        print!("{}", show::plan(&planned.plan));
        planned.warning.iter().for_each(|warning| eprintln!("warning: {warning}"));
    })
}

fn canary(options: PolicyCanary) -> PolicyCommand {
    let mut guard = Guard::default();
    (guard.window_ms, guard.requests_min) =
        (Some(options.window_seconds.saturating_mul(1000)), Some(options.requests_min));
    guard.evaluation_failures_percent_max = Some(options.evaluation_failures_percent_max);
    guard.server_errors_percent_max = Some(options.server_errors_percent_max);
    guard.counts_anonymous = options.count_anonymous.then_some(true);
    guard.promote_after_ms = options.promote_after_seconds.map(|seconds| seconds.saturating_mul(1000));
    PolicyCommand::Canary { version: options.version, percent: options.percent, guard }
}
