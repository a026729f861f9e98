//! The media types that the name of a bundled plugin implies.
//!
//! A grant also lists them in the room that is left, since an agent's other plugins may claim only what it lists.

use std::collections::BTreeMap;

use gossamer_identity::{Grant, GrantPattern};
use gossamer_oci::PluginName;
use gossamer_wire::Role;

use super::{Issuer, TokenError};

#[cfg(test)]
mod tests;

type Bundled = BTreeMap<PluginName, Vec<GrantPattern>>;

impl Issuer {
    /// The grant as it goes into a token or a certificate, or why it is too broad for one.
    pub fn completed(&self, grant: Grant) -> Result<Grant, String> {
        complete(grant, &self.state.settings.bundled)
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
}

/// Adds the media types of the bundled plugins that `grant` names, as far as it has room.
fn complete(mut grant: Grant, bundled: &Bundled) -> Result<Grant, String> {
    if grant.media_types.len() > Grant::MEDIA_TYPES_MAX {
        return Err(TokenError::TooBroad.to_string());
    }
    let named: Vec<_> = bundled.iter().filter(|(plugin, _)| names(&grant, plugin)).collect();
    for (_, implied) in named {
        let is_listed = |wanted: &GrantPattern| grant.media_types.iter().any(|listed| listed.covers(wanted));
        let unlisted: Vec<_> = implied.iter().filter(|wanted| !is_listed(wanted)).cloned().collect();
        if grant.media_types.len() + unlisted.len() <= Grant::MEDIA_TYPES_MAX {
            grant.media_types.extend(unlisted);
        }
    }
    Ok(grant)
}

fn names(grant: &Grant, plugin: &PluginName) -> bool {
    match &grant.role {
        // An operator who names media types for one plugin means exactly those.
        Role::Plugin(name) => name == plugin && grant.media_types.is_empty(),
        Role::Agent => grant.covers(plugin, &[]).is_ok(),
        Role::Core => false,
    }
}
