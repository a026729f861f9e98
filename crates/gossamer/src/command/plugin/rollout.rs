//! Takes a plugin of the catalog from one version to the next: `plugin promote`, `plugin rollback`, and the steps of
//! `plugin add`.
//!
//! New settings are only the resource's `next` until they serve. So a command that is interrupted leaves a state from
//! which `promote`, `rollback` and another `add` all go on.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use gossamer_oci::refusal::words;
use gossamer_server::api::{
    Guard, Plan, PluginResource, PluginRollout, PluginSettings, PolicyCommand, PolicyDetails, calls,
};
use reqwest::StatusCode;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::add::report;
use super::agents::{self, Goal, PAUSE, Placement, Setback};
use super::{logs, remove};
use crate::api::{Api, if_found};
use crate::bundled;
use crate::cli::Output;
use crate::command::rule;
use crate::exit::{Class, Failure};

/// How long cores may take to agree on a pin, or to see that an instance has left.
const CORES_MAX: Duration = Duration::from_secs(15);

pub(super) struct Rollout<'a> {
    pub(super) api: &'a Api,
    pub(super) name: &'a str,
    pub(super) output: Output,
}

/// The plugin's resource, if the catalog has one.
pub(super) async fn find(api: &Api, name: &str) -> anyhow::Result<Option<PluginResource>> {
    match api.ask(calls::PLUGIN_SETTINGS.of(name)).await {
        Err(error) if Failure::status_of(&error) == Some(StatusCode::NOT_FOUND) => Ok(None),
        found => Ok(Some(found?.typed)),
    }
}

/// Such as `notes 0.1.0`, or `npm` for a bundled plugin.
pub(super) fn title(name: &str, settings: &PluginSettings) -> String {
    version(settings).map_or(name.to_owned(), |version| format!("{name} {version}"))
}

fn version(settings: &PluginSettings) -> Option<&String> {
    settings.archive.as_ref().map(|archive| &archive.version)
}

pub(super) fn revision(plugin: &PluginResource) -> anyhow::Result<u64> {
    plugin.revision.as_deref().unwrap_or_default().parse().context("the core's answer has no revision")
}

/// Whether the rollout under way is itself a rollback, which was interrupted.
fn is_rollback(present: &PluginResource, next: &PluginSettings) -> bool {
    !present.next_is_canary && next.archive == present.previous && next.archive != present.settings.archive
}

// === the commands ===

impl Rollout<'_> {
    pub(super) async fn promote(&self) -> anyhow::Result<()> {
        let Self { name, .. } = self;
        let present = self.present().await?;
        let Some(next) = present.next.clone() else {
            bail!("{name} has no canary; begin one with `gossamer plugin add PATH --canary 10`");
        };
        if present.next_is_canary {
            let plan = self.plan().await?;
            if let Some(reason) = rolled_back(&plan, &next) {
                let failure =
                    Failure::new(Class::Failed, format!("{} was rolled back: {reason}", title(name, &next)));
                return Err(failure
                    .advise(format!("End it with `gossamer plugin rollback {name}`, or add it again."))
                    .into());
            }
            let pin = PolicyCommand::Pin { version: version(&next).cloned().unwrap_or_default() };
            self.ask(if plan.canary.is_some() { PolicyCommand::Promote } else { pin }).await?;
        }
        self.complete(&present, logs::end(self.api, name).await?).await?;
        self.report(&next, "serves all repositories")
    }

    pub(super) async fn roll_back(&self) -> anyhow::Result<()> {
        let Self { name, .. } = self;
        let present = self.present().await?;
        if let Some(next) = present.next.as_ref().filter(|next| is_rollback(&present, next)) {
            self.complete(&present, logs::end(self.api, name).await?).await?;
            return self.report(next, "serves again");
        } else if present.next.is_some() {
            self.cancel(&present).await?;
            return self.report(&present.settings, "serves all repositories");
        }
        let replaces_bundled = present.settings.archive.is_some() && bundled::find(name).is_ok();
        ensure!(
            present.previous.is_some() || replaces_bundled,
            "{name} has no earlier version to go back to"
        );
        let mut earlier = present.settings.clone();
        earlier.archive.clone_from(&present.previous);
        Placement::of(name, &earlier, &agents::states(self.api).await?, None)?;
        self.replace(&present, earlier.clone()).await?;
        self.report(&earlier, "serves again")
    }

    async fn present(&self) -> anyhow::Result<PluginResource> {
        let Self { api, name, .. } = self;
        logs::require_right(api).await?;
        find(api, name).await?.ok_or_else(|| {
            let failure =
                Failure::new(Class::NotFound, format!("{name} was not added with `gossamer plugin add`"));
            failure.advise("For a plugin that runs by other means, see `gossamer policy --help`.").into()
        })
    }

    fn report(&self, settings: &PluginSettings, what: &str) -> anyhow::Result<()> {
        let json = json!({ "plugin": self.name, "version": version(settings) });
        report(self.output, &json, &format!("{} {what}.", title(self.name, settings)))
    }
}

// === the steps ===

impl Rollout<'_> {
    /// A plugin that does not start leaves nothing behind.
    pub(super) async fn create(&self, settings: PluginSettings) -> anyhow::Result<()> {
        let Self { api, name, .. } = self;
        let was_known = self.details().await?.is_some();
        let position = logs::end(api, name).await?;
        let mut wanted = PluginResource::default();
        wanted.settings = settings;
        wanted.name = (*name).to_owned();
        wanted.revision = Some(String::new());
        let created = api.ask_with(calls::PUT_PLUGIN_SETTINGS.of(name), &wanted).await?.typed;
        let goal = Goal::Serving(revision(&created)?, &created.settings);
        let served = agents::wait(api, name, goal).await?;
        let is_own = find(api, name).await?.is_some_and(|now| now.revision == created.revision);
        ensure!(is_own, overtaken(name));
        let Err(setback) = served else { return Ok(()) };
        let failure = self.explain(&created.settings, setback, false, position).await;
        let undone = async {
            // They end with the plugin, but were set for the next attempt too.
            let rules = rule::naming(api, &format!("plugin/{name}")).await?;
            remove::stop(api, name).await?;
            if !was_known {
                remove::forget_once_gone(api, name).await?;
            }
            rule::set_again(api, rules).await
        };
        Err(after(failure, undone.await, "Nothing was added."))
    }

    pub(super) async fn replace(&self, present: &PluginResource, next: PluginSettings) -> anyhow::Result<()> {
        if version(&next) != version(&present.settings) {
            self.require_no_pin().await?;
        }
        let position = logs::end(self.api, self.name).await?;
        let begun = self.step("begin", present, Some((next, false))).await?;
        self.complete(&begun, position).await
    }

    pub(super) async fn begin_canary(
        &self,
        present: &PluginResource,
        next: PluginSettings,
        percent: u8,
    ) -> anyhow::Result<()> {
        let Self { api, name, .. } = self;
        let running = version(&present.settings).context("a bundled plugin has no canary")?;
        self.require_no_pin().await?;
        let position = logs::end(api, name).await?;
        // Without a pin, every core would switch to the later version as soon as it has seen an instance.
        let pinned = self.ask(PolicyCommand::Pin { version: running.clone() }).await;
        pinned.with_context(|| format!("a canary needs {name} {running} to serve beside it"))?;
        let begun = async {
            self.until_cores_agree().await?;
            self.step("begin", present, Some((next.clone(), true))).await
        };
        let begun = match begun.await {
            Ok(begun) => begun,
            // The pin holds back the canary of another command, or this one if only the answer was lost.
            Err(error) if find(api, name).await?.is_some_and(|now| now.next_is_canary) => return Err(error),
            Err(error) => return self.ask(PolicyCommand::Unpin).await.and(Err(error)),
        };
        let failure = match agents::wait(api, name, Goal::Trial(revision(&begun)?, &next)).await? {
            Ok(()) => return self.set_share(&next, percent).await,
            Err(setback) => self.explain(&next, setback, true, position).await,
        };
        Err(after(failure, self.cancel(&begun).await, &self.keeps_serving(present)))
    }

    pub(super) async fn set_share(&self, next: &PluginSettings, percent: u8) -> anyhow::Result<()> {
        let version = version(next).cloned().unwrap_or_default();
        let guard = self.plan().await?.canary.map_or_else(Guard::default, |canary| canary.guard);
        self.ask(PolicyCommand::Canary { version, percent, guard }).await?;
        self.until_cores_agree().await
    }

    pub(super) async fn has_canary(&self) -> anyhow::Result<bool> {
        Ok(self.plan().await?.canary.is_some())
    }

    /// Clears what is left of a canary that the cores have ended, or that never began. Refuses while one runs.
    pub(super) async fn conclude_canary(&self, present: PluginResource) -> anyhow::Result<PluginResource> {
        let Self { api, name, .. } = self;
        let Some(next) = present.next.as_ref().filter(|_| present.next_is_canary) else { return Ok(present) };
        let details = self.details().await?.unwrap_or_default().policy;
        if details.plan.canary.is_some() {
            let failure = Failure::new(Class::Failed, format!("{} is still a canary", title(name, next)));
            let advice =
                format!("End it with `gossamer plugin promote {name}` or `gossamer plugin rollback {name}`.");
            return Err(failure.advise(advice).into());
        } else if details.active.as_ref() == version(next) {
            self.complete(&present, logs::end(api, name).await?).await?;
        } else {
            self.cancel(&present).await?;
        }
        find(api, name).await?.context("somebody has removed the plugin meanwhile")
    }

    /// Makes `next` the settings once it serves everywhere, and otherwise drops it.
    async fn complete(&self, begun: &PluginResource, position: String) -> anyhow::Result<()> {
        let next = begun.next.as_ref().context("the core has not begun the rollout")?;
        let served = agents::wait(self.api, self.name, Goal::Serving(revision(begun)?, next)).await;
        let served = served.map_err(|error| match agents::is_outage(&error) {
            true => error.context("the rollout is still open: run the command again once a core answers"),
            false => error,
        });
        if let Err(setback) = served? {
            let failure = self.explain(next, setback, false, position).await;
            return Err(after(failure, self.cancel(begun).await, &self.keeps_serving(begun)));
        }
        if begun.next_is_canary {
            self.ask(PolicyCommand::Unpin).await?;
        }
        self.finish(begun).await?;
        self.warn_unless_active(next).await
    }

    /// Makes `next`, which serves, the settings.
    pub(super) async fn finish(&self, begun: &PluginResource) -> anyhow::Result<PluginResource> {
        let finished = self.step("finish", begun, None).await?;
        if finished.settings.agents != begun.settings.agents {
            self.until_serving(&finished).await?;
        }
        Ok(finished)
    }

    /// Goes back to the settings from before the rollout.
    async fn cancel(&self, begun: &PluginResource) -> anyhow::Result<()> {
        let tried = begun.next.as_ref().and_then(version).filter(|_| begun.next_is_canary);
        if let Some(tried) = tried {
            let plan = self.plan().await?;
            if plan.canary.is_some() || plan.pin.as_ref() == Some(tried) {
                self.ask(PolicyCommand::Rollback { reason: None }).await?;
            }
        }
        let served = self.until_serving(&self.step("cancel", begun, None).await?).await;
        if let Some(tried) = tried {
            self.until_gone(tried).await?;
            self.ask(PolicyCommand::Unpin).await?;
        }
        served
    }

    async fn until_serving(&self, plugin: &PluginResource) -> anyhow::Result<()> {
        let served =
            agents::wait(self.api, self.name, Goal::Serving(revision(plugin)?, &plugin.settings)).await?;
        served.map_err(|Setback { reason, .. }| {
            anyhow::anyhow!("{} does not serve: {reason}", title(self.name, &plugin.settings))
        })
    }

    async fn step(
        &self,
        step: &str,
        present: &PluginResource,
        next: Option<(PluginSettings, bool)>,
    ) -> anyhow::Result<PluginResource> {
        let mut call = PluginRollout::default();
        call.step = step.to_owned();
        call.is_canary = next.as_ref().is_some_and(|(_, is_canary)| *is_canary);
        call.next = next.map(|(next, _)| next);
        call.revision.clone_from(&present.revision);
        match self.api.ask_with(calls::ROLL_OUT_PLUGIN.of(self.name), &call).await {
            Err(error) if Failure::status_of(&error) == Some(StatusCode::PRECONDITION_FAILED) => {
                Err(overtaken(self.name))
            }
            answer => Ok(answer?.typed),
        }
    }

    /// Shows the log, and returns the error.
    async fn explain(
        &self,
        settings: &PluginSettings,
        setback: Setback,
        is_canary: bool,
        position: String,
    ) -> Failure {
        let Setback { agent, reason } = setback;
        // A refusal of the cores says it all.
        if let Some(agent) = agent.as_ref().filter(|_| !words::is_refused_status(logs::last_words(&reason))) {
            let failed = logs::Failed { agent, reason: &reason, is_canary };
            logs::show_failure(self.api, self.name, failed, position).await;
        }
        let place = agent.map(|agent| format!(" on the agent {agent}")).unwrap_or_default();
        let message = format!("{} does not start{place}: {reason}", title(self.name, settings));
        Failure::new(Class::Failed, crate::print::visible(&message))
    }

    fn keeps_serving(&self, present: &PluginResource) -> String {
        format!("{} serves as before.", title(self.name, &present.settings))
    }
}

fn overtaken(name: &str) -> anyhow::Error {
    let failure = Failure::new(Class::Failed, format!("another command has changed {name} meanwhile"));
    failure.advise("`gossamer mesh plugins` shows which version serves.").into()
}

/// The failure, with what has become of the attempt to undo it.
fn after(failure: Failure, undone: anyhow::Result<()>, outcome: &str) -> anyhow::Error {
    match undone {
        Ok(()) => failure.advise(outcome).into(),
        Err(error) => failure.advise(format!("Going back has failed too: {error:#}")).into(),
    }
}

// === the cores' plan of versions ===

impl Rollout<'_> {
    /// None if the cores know no such plugin.
    async fn details(&self) -> anyhow::Result<Option<PolicyDetails>> {
        Ok(if_found(self.api.ask(calls::POLICY.of(self.name)).await)?.map(|answer| answer.typed))
    }

    async fn plan(&self) -> anyhow::Result<Plan> {
        Ok(self.details().await?.unwrap_or_default().policy.plan)
    }

    async fn ask(&self, command: PolicyCommand) -> anyhow::Result<()> {
        self.api.ask_with(calls::CHANGE_POLICY.of(self.name), &command).await.map(drop)
    }

    /// Agents would run another version only on trial.
    async fn require_no_pin(&self) -> anyhow::Result<()> {
        let Some(pin) = self.plan().await?.pin else { return Ok(()) };
        let failure = Failure::new(Class::Failed, format!("{} is pinned to {pin}", self.name));
        Err(failure.advise(format!("Lift that with `gossamer policy pin {} --off`.", self.name)).into())
    }

    /// The digest of a core's routes covers its plans.
    async fn until_cores_agree(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + CORES_MAX;
        loop {
            // The core first takes the plan into its own routes.
            sleep(PAUSE).await;
            let cores = self.api.ask(calls::ROUTES).await?.typed.cores;
            if cores.iter().all(|core| core.agrees == Some(true)) {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "the cores do not agree on their routes: see `gossamer mesh routes`"
            );
        }
    }

    /// Without the pin, the cores would follow an instance of the canary that an absent agent has left running.
    async fn until_gone(&self, version: &str) -> anyhow::Result<()> {
        let Self { api, name, .. } = self;
        let deadline = Instant::now() + CORES_MAX;
        loop {
            let plugins = api.ask(calls::PLUGINS).await?.typed.plugins;
            let mut instances =
                plugins.iter().filter(|plugin| plugin.name == *name).flat_map(|it| &it.instances);
            if instances.all(|instance| instance.version.as_deref() != Some(version)) {
                return self.until_cores_agree().await;
            }
            ensure!(
                Instant::now() < deadline,
                "an instance of {version} still runs, so the earlier version stays pinned; once it is gone, run \
                 `gossamer policy pin {name} --off`"
            );
            sleep(PAUSE).await;
        }
    }

    async fn warn_unless_active(&self, settings: &PluginSettings) -> anyhow::Result<()> {
        let active = self.details().await?.and_then(|details| details.policy.active);
        if let Some((active, _)) = active.zip(version(settings)).filter(|(active, wanted)| active != *wanted)
        {
            eprintln!(
                "gossamer: the cores still route by {active}, which is pinned or runs elsewhere: see `gossamer mesh plugins`"
            );
        }
        Ok(())
    }
}

/// Why the cores have ended this canary, if they have.
fn rolled_back<'a>(plan: &'a Plan, next: &PluginSettings) -> Option<&'a str> {
    let ended = plan.ended.as_ref()?;
    (ended.verdict == "rolled_back" && Some(&ended.version) == version(next)).then_some(&ended.reason)
}
