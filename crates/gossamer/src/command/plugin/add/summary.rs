//! What a plugin claims, subscribes to and may write, which `plugin add` shows before it changes anything.

use gossamer_events::subscription::Subscription;
use gossamer_server::api::{self, PluginSettings, calls};
use gossamer_wildcard::Syntax;
use indicatif::HumanBytes;
use serde_json::{Value, json};

use super::build::Built;
use crate::api::Api;
use crate::bundled;
use crate::cli::Output;
use crate::command::events::subscription::describe;
use crate::command::plugin::agents::Placement;
use crate::command::plugin::rollout::title;
use crate::print::visible;

/// The rights of a rule that change nothing.
const READING: [&str; 3] = ["pull", "list", "observe"];

pub(super) struct Summary {
    name: String,
    /// Such as `notes 0.1.0`.
    pub(super) title: String,
    version: Option<String>,
    /// What runs, if it is being uploaded.
    upload: Option<String>,
    instances: u16,
    agents: Vec<String>,
    claims: Vec<String>,
    /// None if it is unknown.
    subscription: Option<Option<api::Subscription>>,
    may_write: Vec<String>,
}

impl Summary {
    pub(super) async fn of(
        api: &Api,
        name: &str,
        settings: &PluginSettings,
        built: Option<&Built>,
        placement: &Placement,
    ) -> anyhow::Result<Self> {
        let claims = match &settings.archive {
            Some(archive) => archive.media_types.clone(),
            None => bundled::find(name)?.grant().iter().map(ToString::to_string).collect(),
        };
        let subscription = match built {
            Some(built) => built.subscription.as_ref().map(|known| known.as_ref().map(shown)),
            None if settings.archive.is_none() => Some(None),
            None => announced_subscription(api, name).await?,
        };
        let upload = built.map(|Built { runs, packed, .. }| {
            format!("`{runs}`, from {} files in {}", packed.files(), HumanBytes(packed.bytes))
        });
        Ok(Self {
            name: name.to_owned(),
            title: title(name, settings),
            version: settings.archive.as_ref().map(|archive| archive.version.clone()),
            upload,
            instances: settings.instances.unwrap_or(1),
            agents: placement.agents.clone(),
            claims,
            subscription,
            may_write: writable(api, name).await?,
        })
    }

    pub(super) fn only_subscribes(&self) -> bool {
        self.claims.is_empty() && matches!(self.subscription, Some(Some(_)))
    }

    /// With JSON the summary goes to standard error, where it still comes before the change.
    pub(super) fn print(&self, canary: Option<u8>, output: Output) {
        for line in self.sentences(canary) {
            match output {
                Output::Text => println!("{}", visible(&line)),
                Output::Json => eprintln!("{}", visible(&line)),
            }
        }
    }

    fn sentences(&self, canary: Option<u8>) -> Vec<String> {
        let Self { name, title, instances, .. } = self;
        let each = if self.agents.len() == 1 { "the agent" } else { "each of the agents" };
        let plural = if *instances == 1 { "" } else { "s" };
        let as_canary = if canary.is_some() { " as a canary" } else { "" };
        let agents = self.agents.join(", ");
        let mut lines =
            vec![format!("{title} gets {instances} instance{plural}{as_canary} on {each} {agents}.")];
        lines.extend(self.upload.iter().map(|upload| format!("{name} runs {upload}.")));
        let claims = if self.claims.is_empty() { "no media type".to_owned() } else { self.claims.join(", ") };
        lines.push(format!("{name} claims {claims}."));
        lines.push(match &self.subscription {
            Some(Some(subscription)) => describe(name, subscription),
            Some(None) => format!("{name} subscribes to no other events."),
            None => format!(
                "{name} does not tell what it subscribes to; `gossamer mesh plugins` shows that once it runs."
            ),
        });
        lines.push(format!(
            "{name} may read what it claims or subscribes to, and write {}.",
            self.may_write.join(", ")
        ));
        lines
    }

    pub(super) fn json(&self, is_changed: bool) -> Value {
        let Self { name, version, instances, agents, claims, subscription, may_write, .. } = self;
        json!({
            "plugin": name, "version": version, "instances": instances, "agents": agents, "claims": claims,
            "subscription": subscription, "may_write": may_write, "is_changed": is_changed,
        })
    }
}

fn shown(Subscription { media_types, repositories, derived }: &Subscription) -> api::Subscription {
    let mut shown = api::Subscription::default();
    shown.media_types = media_types.iter().map(|pattern| pattern.as_str().to_owned()).collect();
    shown.repositories = repositories.iter().map(ToString::to_string).collect();
    shown.derived = *derived;
    shown
}

async fn announced_subscription(api: &Api, name: &str) -> anyhow::Result<Option<Option<api::Subscription>>> {
    let plugins = api.ask(calls::PLUGINS).await?.typed.plugins;
    let plugin = plugins.into_iter().find(|plugin| plugin.name == name);
    Ok(plugin.and_then(|plugin| plugin.active).map(|active| active.subscription))
}

/// The patterns of what the plugin may write: its own repositories, and those that rules and teams give it.
async fn writable(api: &Api, name: &str) -> anyhow::Result<Vec<String>> {
    let principal = format!("plugin/{name}");
    let mut patterns = vec![format!("artifacts/{name}/**")];
    for rule in api.ask(calls::RULES).await?.typed.rules {
        let is_meant = rule.principals.iter().any(|pattern| Syntax::Rule.matches(pattern, &principal));
        if is_meant && rule.actions.iter().any(|action| !READING.contains(&action.as_str())) {
            patterns.extend(rule.repositories);
        }
    }
    for team in api.ask(calls::TEAMS).await?.typed.teams {
        if team.members.get(&principal).is_some_and(|role| role != "reader") {
            patterns.extend(team.repositories);
        }
    }
    Ok(patterns)
}
