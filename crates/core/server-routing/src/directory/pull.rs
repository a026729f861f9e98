//! Pulls an announcement from the node that made it, and accepts only what can be verified.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_cluster::Cluster;
use gossamer_events::subscription::{EventsFrom, Subscription};
use gossamer_identity::{Grant, GrantPattern};
use gossamer_node::Chain;
use gossamer_oci::{Digest, MediaType, PluginName};
use gossamer_wire::{Announcement, PullRequest, PullResponse, Role, method};
use tokio::time::timeout;

use super::roster::{Hint, PullFailure};
use crate::instance::Instance;
use crate::proxy::Pool;

/// An announcement is at most a few megabytes, and its node is known to be alive.
const PULL_TIMEOUT: Duration = Duration::from_secs(5);

/// The media types that the name of each bundled plugin grants.
pub(super) type Implied = BTreeMap<PluginName, Vec<GrantPattern>>;

/// Asks the announcing node itself, by digest, then checks the certificate of the address that it announces: it must be
/// that node's, for that plugin, and grant every media type claimed.
pub(super) async fn pull(
    cluster: &Cluster,
    proxy: &Pool,
    implied: &Implied,
    hint: &Hint,
) -> Result<Announcement, PullFailure> {
    let request = PullRequest { digest: hint.announcement }.encode();
    let answer = timeout(PULL_TIMEOUT, cluster.call(hint.node, method::PULL, request))
        .await
        .map_err(|_| unanswered("it did not answer in time"))?
        .map_err(|error| unanswered(Chain(&error)))?;
    let response = PullResponse::decode(&answer).map_err(|error| unacceptable(Chain(&error)))?;
    let content =
        response.announcement.ok_or_else(|| unanswered("it has no announcement with that digest"))?;
    let announcement = read(hint, &content).map_err(unacceptable)?;
    let peer = proxy
        .peer(&Instance::of(&announcement, hint.announcement))
        .await
        .map_err(|error| unanswered(Chain(&error)))?;
    check_grant(&announcement.media_types, &peer.grant, implied).map_err(unacceptable)?;
    Ok(announcement)
}

/// Decodes content that must hash to the digest, and name the node and the plugin that gossip named.
pub(super) fn read(hint: &Hint, content: &[u8]) -> Result<Announcement, String> {
    let actual = Digest::sha256(content);
    if actual != hint.announcement {
        return Err(format!("its announcement hashes to {actual}, not to {}", hint.announcement));
    }
    let announcement = Announcement::decode(content).map_err(|error| Chain(&error).to_string())?;
    if announcement.node != hint.node {
        return Err(format!("its announcement is for the node {}", announcement.node));
    }
    if announcement.plugin != hint.plugin {
        return Err(format!("its announcement is for the plugin {}", announcement.plugin));
    }
    Subscription::of_data(&announcement.policy.data)?;
    EventsFrom::of_data(&announcement.policy.data)?;
    Ok(announcement)
}

/// Checks that the certificate grants every media type claimed, by listing it or, if it lists none, by the plugin's name.
fn check_grant(claimed: &[MediaType], grant: &Grant, implied: &Implied) -> Result<(), String> {
    let by_name = match &grant.role {
        Role::Plugin(name) if grant.media_types.is_empty() => {
            implied.get(name).map(Vec::as_slice).unwrap_or_default()
        }
        Role::Plugin(_) | Role::Agent | Role::Core => &[],
    };
    let is_granted = |media_type: &MediaType| {
        grant.allows(media_type) || by_name.iter().any(|pattern| pattern.matches(media_type))
    };
    match claimed.iter().find(|media_type| !is_granted(media_type)) {
        Some(media_type) => Err(format!("its certificate does not grant {media_type}")),
        None => Ok(()),
    }
}

fn unanswered(reason: impl ToString) -> PullFailure {
    PullFailure::Unanswered(reason.to_string())
}

fn unacceptable(reason: impl ToString) -> PullFailure {
    PullFailure::Unacceptable(reason.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Releases have issued such certificates where an agent's token had no room.
    #[test]
    fn a_certificate_without_media_types_grants_those_of_its_own_name() {
        let bundled = |name: &str| (name.parse().unwrap(), vec![format!("{name}/*").parse().unwrap()]);
        let implied = Implied::from(["helm", "npm"].map(bundled));
        let may_claim = |plugin: &str, media_type: &str| {
            let grant = Grant::role(Role::Plugin(plugin.parse().unwrap()));
            check_grant(&[media_type.parse().unwrap()], &grant, &implied).is_ok()
        };
        assert!(may_claim("helm", "helm/chart"));
        assert!(!may_claim("helm", "npm/package"));
        assert!(!may_claim("notes", "helm/chart"));

        let role = Role::Plugin("helm".parse().unwrap());
        let narrowed = Grant { role, media_types: vec!["helm/index".parse().unwrap()] };
        assert!(check_grant(&["helm/chart".parse().unwrap()], &narrowed, &implied).is_err());
    }
}
