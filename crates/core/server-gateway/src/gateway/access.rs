//! Authorises a routed request, once the plugin's policy has decided which repository it is about.

mod overwrite;

use gossamer_oci::{PluginName, RepositoryName};
use gossamer_policy::routes::{Forwarding, Right};
use gossamer_policy::{Decision, Input, Trail};
use gossamer_server_access::access::{self, Access, Action, Missing, Principal, beskar};
use gossamer_server_routing::directory::Route;
use http::request::Parts;
use http::{Method, StatusCode};
use url::Url;

use crate::responses::problem::Problem;

use beskar::{MIRROR, sets_up_mirror};
pub use beskar::{changes_by_get, is_management};
pub(super) use overwrite::DeferredRefusal;

/// What a route of the policy says about the decision, if a route has forwarded the request.
pub(super) fn forwarding(route: &Route, trail: &Trail) -> Option<Forwarding> {
    matches!(trail.decision, Decision::Forward { .. }).then(|| route.policy.forwarding(&trail.input))?
}

/// Checks that the client has the rights that a route names, or else those that the decision requires.
pub(super) async fn check_ruling(
    access: &Access,
    head: &Parts,
    plugin: &PluginName,
    trail: &Trail,
    forwarding: Option<&Forwarding>,
) -> Result<(), Problem> {
    let Decision::Forward { key } = &trail.decision else {
        return check_decision(access, head, plugin, trail).await;
    };
    match forwarding {
        Some(forwarding) => {
            check_blobs(access, head, &trail.input).await?;
            let repository = authorised(plugin, key.as_deref())?;
            check_whole(access, head, &as_actions(&forwarding.rights), &repository).await?;
        }
        None => check_decision(access, head, plugin, trail).await?,
    }
    // A plugin whose own route has that path has named the rights that it needs.
    if forwarding.is_none() && beskar::is_promotion(head) {
        let target = authorised(plugin, key.as_deref())?;
        Box::pin(access.require_promotion(principal(head)?, &target))
            .await
            .map_err(|missing| refusal(&missing))?;
    }
    // Whoever may configure the repository can name any upstream anyway.
    if beskar::fills_cache(head) {
        let target = authorised(plugin, key.as_deref())?;
        Box::pin(access.require_configure(principal(head)?, Action::Update, &target))
            .await
            .map_err(|missing| refusal(&missing))?;
    }
    Ok(())
}

/// Checks that the client has the rights that a decision of `output` requires.
///
/// For one of the plugin's repositories, rights on that repository are enough. If the decision names no repository, or
/// one outside the plugin's namespace, the client needs rights on the plugin as a whole: a management call whose body
/// the policy cannot read might affect any repository.
pub(super) async fn check_decision(
    access: &Access,
    head: &Parts,
    plugin: &PluginName,
    trail: &Trail,
) -> Result<(), Problem> {
    check_blobs(access, head, &trail.input).await?;
    check_lookups(access, plugin, trail).await?;
    let (actions, repository) = match &trail.decision {
        Decision::Blob { repository, .. } => (&[Action::Pull][..], Some(repository.clone())),
        Decision::Forward { key } => {
            let actions = if sets_up_mirror(head, &trail.input.body) { MIRROR } else { actions(head) };
            (actions, key.as_ref().and_then(|key| key.parse().ok()))
        }
        Decision::Redirect { location } if trail.looked_into().is_none() && leads_back(location) => {
            return Ok(());
        }
        Decision::Redirect { .. } | Decision::Deny { .. } | Decision::NotFound { .. } => {
            let of_blob = || trail.input.blob_repositories().next().filter(|_| head.method.is_safe());
            (actions(head), trail.looked_into().or_else(of_blob).cloned())
        }
    };
    if repository.as_ref().and_then(RepositoryName::plugin).as_ref() != Some(plugin) {
        check_plugin(access, head, plugin).await?;
    }
    let Some(repository) = repository else { return Ok(()) };
    if matches!(trail.decision, Decision::Forward { .. }) {
        check_whole(access, head, actions, &repository).await
    } else {
        check_stored(access, head, actions, &repository).await
    }
}

/// Checks that the client may pull each blob that the policy has asked for: any outcome can tell of its content. This
/// comes first and goes in order, because a refusal names a repository, and that name may come from an earlier blob.
pub(super) async fn check_blobs(access: &Access, head: &Parts, input: &Input) -> Result<(), Problem> {
    for repository in input.blob_repositories() {
        check_stored(access, head, &[Action::Pull], repository).await?;
    }
    Ok(())
}

/// A policy reads no more than its plugin may: it could pass on what it has seen.
async fn check_lookups(access: &Access, plugin: &PluginName, trail: &Trail) -> Result<(), Problem> {
    let looked_into = trail.lookups.iter().map(|(lookup, _)| lookup.repository());
    for repository in looked_into.chain(trail.input.blob_repositories()) {
        if repository.plugin().as_ref() != Some(plugin) {
            let reader = Principal::Plugin(plugin.clone());
            Box::pin(access.require(&reader, &[Action::Pull], repository))
                .await
                .map_err(|missing| refusal(&missing))?;
        }
    }
    Ok(())
}

/// Checks for rights on the plugin as a whole, represented by its namespace `artifacts/<plugin>`.
pub(super) async fn check_plugin(access: &Access, head: &Parts, plugin: &PluginName) -> Result<(), Problem> {
    check_whole(access, head, actions(head), &authorised(plugin, None)?).await
}

/// What a request that is forwarded with this key is authorised for: one of the plugin's repositories, or all.
pub(super) fn authorised(plugin: &PluginName, key: Option<&str>) -> Result<RepositoryName, Problem> {
    let named = key.and_then(|key| key.parse::<RepositoryName>().ok());
    let own = named.filter(|name| name.plugin().as_ref() == Some(plugin));
    own.or_else(|| access::namespace(plugin)).ok_or_else(internal)
}

/// Whether a redirect leads back to this server, which authorises the client again when it follows.
fn leads_back(location: &str) -> bool {
    !location.starts_with("//") && Url::parse(location) == Err(url::ParseError::RelativeUrlWithoutBase)
}

/// Checks for rights on a plugin's repository, as its users name it.
async fn check_whole(
    access: &Access,
    head: &Parts,
    actions: &[Action],
    repository: &RepositoryName,
) -> Result<(), Problem> {
    access.require_on_whole(principal(head)?, actions, repository).await.map_err(|missing| refusal(&missing))
}

/// Checks for rights on an OCI repository.
async fn check_stored(
    access: &Access,
    head: &Parts,
    actions: &[Action],
    stored: &RepositoryName,
) -> Result<(), Problem> {
    let Err(missing) = access.require(principal(head)?, actions, stored).await else { return Ok(()) };
    // A request for a file that is not there would be forwarded. Its refusal must read the same.
    if let Some(part) = access.part(stored) {
        check_whole(access, head, actions, &part.repository).await?;
    }
    Err(refusal(&missing))
}

pub(super) fn principal(head: &Parts) -> Result<&Principal, Problem> {
    head.extensions.get().ok_or_else(internal)
}

fn refusal(missing: &Missing) -> Problem {
    Problem::missing(missing)
}

/// The rights that a request needs, as far as its method and path show. A PUT may create or update: see [`overwrite`].
fn actions(head: &Parts) -> &'static [Action] {
    beskar::actions(head).unwrap_or(match head.method {
        Method::DELETE => &[Action::Delete],
        Method::GET | Method::HEAD | Method::OPTIONS => &[Action::Pull],
        Method::PATCH => &[Action::Push, Action::Update],
        _ => &[Action::Push],
    })
}

fn as_actions(rights: &[Right]) -> Vec<Action> {
    let action = |right: &Right| match right {
        Right::Pull => Action::Pull,
        Right::Push => Action::Push,
        Right::Create => Action::Create,
        Right::Update => Action::Update,
        Right::Delete => Action::Delete,
    };
    rights.iter().map(action).collect()
}

fn internal() -> Problem {
    Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot determine who sent the request")
}

#[cfg(test)]
mod tests;
