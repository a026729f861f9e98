//! The media types that the name of a bundled plugin implies.
//!
//! A grant also lists them in the room that is left. Cores before 0.4.0 know only what a certificate lists, and an
//! agent's other plugins may claim only that.

use std::collections::BTreeMap;

use gossamer_cluster::Member;
use gossamer_identity::{Grant, GrantPattern};
use gossamer_oci::PluginName;
use gossamer_server_base::warn;
use gossamer_wire::{NodeId, Role};

use super::{Issuer, TokenError};

#[cfg(test)]
mod tests;

/// The major and minor version from which a core knows what a name implies.
const IMPLIED_SINCE: (u64, u64) = (0, 4);

/// The plugins of 0.1.0 and then those of 0.2.0 get their room first, as they did in those releases.
const OLDEST_FIRST: [&str; 11] =
    ["jobs", "mirror", "ostree", "pypi", "static", "yum", "apt", "cargo", "go", "maven", "npm"];

type Bundled = BTreeMap<PluginName, Vec<GrantPattern>>;

/// A grant as it goes into a token or a certificate.
#[derive(Debug)]
struct Completed {
    grant: Grant,
    /// Says which plugins an older core cannot run with it, and what helps.
    shortfall: Option<String>,
}

impl Issuer {
    /// Returns the grant for a token, or why some core of the mesh could not honour all of it.
    #[doc(hidden)]
    pub fn completed(&self, grant: Grant) -> Result<Grant, String> {
        let Completed { grant, shortfall } =
            complete(grant, &self.state.settings.bundled, self.older_core())?;
        shortfall.map_or(Ok(grant), Err)
    }

    /// Like [`Self::completed`], for a node that asks by itself. What older cores lack is only logged, because the node
    /// must go on joining during an upgrade.
    pub(super) fn completed_for_node(&self, grant: Grant) -> Result<Grant, String> {
        let Completed { grant, shortfall } =
            complete(grant, &self.state.settings.bundled, self.older_core())?;
        if let Some(reason) = shortfall {
            warn!(role = %grant.role, reason, "An older core cannot honour all of a grant");
        }
        Ok(grant)
    }

    /// Checks that an agent may run `plugin` with these media types; otherwise returns what it was not granted.
    pub(super) fn check_agent(
        &self,
        agent: &Grant,
        plugin: &PluginName,
        media_types: &[GrantPattern],
    ) -> Result<(), String> {
        let mut for_plugin = agent.clone();
        for_plugin.media_types.extend(self.state.settings.bundled.get(plugin).into_iter().flatten().cloned());
        for_plugin.covers(plugin, media_types)
    }

    /// A core whose version has not reached us yet counts as older.
    fn older_core(&self) -> Option<NodeId> {
        let is_current = |core: &Member| {
            let version = core.record.as_ref().and_then(|record| record.version.as_ref());
            version.is_some_and(|version| (version.major, version.minor) >= IMPLIED_SINCE)
        };
        let view = self.state.cluster.get()?.view();
        let older = view.having(&Role::Core).find(|core| core.node != self.state.node && !is_current(core));
        older.map(|core| core.node)
    }
}

fn complete(mut grant: Grant, bundled: &Bundled, older_core: Option<NodeId>) -> Result<Completed, String> {
    if grant.media_types.len() > Grant::MEDIA_TYPES_MAX {
        return Err(TokenError::TooBroad.to_string());
    }
    let left_out = list_implied(&mut grant, bundled);
    let shortfall = older_core.filter(|_| !left_out.is_empty()).map(|core| {
        format!(
            "the core {core} is older than 0.4.0 and needs the media types of bundled plugins listed, but those of {} \
             do not fit into the {} entries of a grant. Upgrade that core first, or grant less",
            left_out.join(", "),
            Grant::MEDIA_TYPES_MAX
        )
    });
    Ok(Completed { grant, shortfall })
}

/// Adds the media types of the bundled plugins that `grant` names. Returns the plugins for which it has no room.
fn list_implied<'a>(grant: &mut Grant, bundled: &'a Bundled) -> Vec<&'a str> {
    let mut named: Vec<_> = bundled.iter().filter(|(plugin, _)| names(grant, plugin)).collect();
    named.sort_by_key(|(plugin, _)| {
        OLDEST_FIRST.iter().position(|old| *old == plugin.as_str()).unwrap_or(OLDEST_FIRST.len())
    });
    let mut left_out = Vec::new();
    for (plugin, implied) in named {
        let is_listed = |wanted: &GrantPattern| grant.media_types.iter().any(|listed| listed.covers(wanted));
        let unlisted: Vec<_> = implied.iter().filter(|wanted| !is_listed(wanted)).cloned().collect();
        if grant.media_types.len() + unlisted.len() > Grant::MEDIA_TYPES_MAX {
            left_out.push(plugin.as_str());
        } else {
            grant.media_types.extend(unlisted);
        }
    }
    left_out
}

fn names(grant: &Grant, plugin: &PluginName) -> bool {
    match &grant.role {
        // An operator who names media types for one plugin means exactly those.
        Role::Plugin(name) => name == plugin && grant.media_types.is_empty(),
        Role::Agent => grant.covers(plugin, &[]).is_ok(),
        Role::Core => false,
    }
}
