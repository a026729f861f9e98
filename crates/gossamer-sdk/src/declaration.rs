//! What a plugin declares about itself, as validated values.

use std::net::SocketAddr;

use gossamer_events::RepositoryPattern;
use gossamer_events::delivery::FailurePolicy;
use gossamer_events::subscription::{EventsFrom, Subscription};
use gossamer_oci::{MediaType, PluginName};
use gossamer_wire::Policy;
use gossamer_wire::{Announcement, EventsWanted, Generation, NodeId};
use semver::Version;

use crate::Plugin;

/// What a plugin declares about itself. [`Plugin`] does so in constants; a process that learns only at start what it
/// is, such as a sidecar, passes this to [`run_declared`](crate::run_declared).
#[derive(Clone, Debug)]
pub struct Declaration {
    pub name: PluginName,
    pub version: Version,
    /// The media types (config or artifactType) whose artifacts and events the plugin claims.
    pub media_types: Vec<MediaType>,
    /// Other kinds of work that the plugin does, such as `task` or `hook`.
    pub kinds: Vec<String>,
    /// Restricts events to repositories that match one of these patterns; if empty, there is no restriction.
    pub repositories: Vec<RepositoryPattern>,
    /// Whether a new plugin receives events for existing content.
    pub backfill: bool,
    /// What happens to events that the plugin cannot handle.
    pub failures: FailurePolicy,
    pub policy: Policy,
}

/// Why the plugin cannot be announced. The plugin's author has to fix it.
#[derive(Debug, thiserror::Error)]
pub enum InvalidDeclaration {
    #[error("NAME {0:?} is not a plugin name")]
    Name(&'static str),
    #[error("VERSION {0:?} is not a semantic version")]
    Version(&'static str, #[source] semver::Error),
    #[error("{0:?} in MEDIA_TYPES or SUBSCRIBE is not a media type")]
    MediaType(&'static str),
    #[error("{0:?} in REPOSITORIES or SUBSCRIBE is not a repository pattern")]
    Repository(&'static str),
}

/// [`InvalidDeclaration`] cannot gain a variant, so the cause goes to the log.
fn unsubscribable(cause: String) -> InvalidDeclaration {
    tracing::error!(cause, "SUBSCRIBE or EVENTS_FROM_NOW cannot be announced");
    InvalidDeclaration::Repository("(more than 64 patterns, or policy data that cannot take them)")
}

// === impl Declaration ===

impl Declaration {
    /// What this generation of the node announces.
    pub(crate) fn announcement(
        &self,
        node: NodeId,
        generation: Generation,
        service: SocketAddr,
    ) -> Announcement {
        let Self { name, version, media_types, kinds, repositories, backfill, failures, policy } =
            self.clone();
        let events = EventsWanted {
            repositories,
            backfill,
            failure: (failures != FailurePolicy::default()).then_some(failures),
        };
        Announcement { node, generation, plugin: name, version, media_types, kinds, service, policy, events }
    }

    pub(crate) fn subscribes(&self) -> bool {
        Subscription::of_data(&self.policy.data).is_ok_and(|subscription| subscription.is_some())
    }

    /// Whether the plugin may be the owner of a key whose events it gets. Outside `artifacts/`, a key does not show
    /// whether its events are claimed.
    pub(crate) fn owned_keys(&self) -> impl Fn(&str) -> bool + Send + Sync + use<> {
        let subscribes = self.subscribes();
        let claims = !self.media_types.is_empty();
        let name = self.name.to_string();
        move |key| {
            let plugin_of_path = key.strip_prefix("artifacts/").and_then(|rest| rest.split('/').next());
            !subscribes || (claims && plugin_of_path.is_none_or(|plugin| plugin == name))
        }
    }

    /// The declaration in the constants of `P`.
    pub fn of<P: Plugin>() -> Result<Self, InvalidDeclaration> {
        let media_types = P::MEDIA_TYPES.iter();
        let media_types =
            media_types.map(|text| text.parse().map_err(|_| InvalidDeclaration::MediaType(text)));
        let repositories = P::REPOSITORIES.iter();
        let repositories =
            repositories.map(|text| text.parse().map_err(|_| InvalidDeclaration::Repository(text)));
        let mut policy = P::policy();
        if let Some(subscribe) = P::SUBSCRIBE {
            policy.data = subscribe.parse()?.add_to(&policy.data).map_err(unsubscribable)?;
        }
        if P::EVENTS_FROM_NOW {
            policy.data = EventsFrom::Now.add_to(&policy.data).map_err(unsubscribable)?;
        }
        Ok(Self {
            name: P::NAME.parse().map_err(|_| InvalidDeclaration::Name(P::NAME))?,
            version: P::VERSION.parse().map_err(|error| InvalidDeclaration::Version(P::VERSION, error))?,
            media_types: media_types.collect::<Result<_, _>>()?,
            kinds: Vec::new(),
            repositories: repositories.collect::<Result<_, _>>()?,
            backfill: P::BACKFILL,
            failures: P::failures(),
            policy,
        })
    }
}
