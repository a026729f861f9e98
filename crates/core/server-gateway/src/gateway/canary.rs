//! Chooses the version that decides a request: the active one, or a canary for its share of the requests.

use std::sync::Arc;

use gossamer_policy::routes::Forwarding;
use gossamer_policy::{Decision, Input, Trail};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_routing::decisions::Chosen;
use gossamer_server_routing::directory::{Route, Snapshot};
use gossamer_server_routing::trials::Candidate;
use http::request::Parts;

use super::body::RequestBody;
use super::record_builder::RecordBuilder;
use super::{Gateway, access};
use crate::responses::problem::Problem;

/// A request as policies get it. The body is read only if one asks for it.
pub(super) struct PolicyRequest<'a> {
    pub(super) head: &'a Parts,
    pub(super) input: Input,
    pub(super) body: &'a mut RequestBody,
}

/// The decision that applies, and the version that made it.
pub(super) struct Ruling {
    pub(super) route: Route,
    pub(super) decision: Decision,
    pub(super) trail: Arc<Trail>,
    /// If a route of the policy has forwarded the request.
    pub(super) forwarding: Option<Forwarding>,
}

impl Ruling {
    fn new(route: Route, decision: Decision, trail: Arc<Trail>) -> Self {
        Self { forwarding: access::forwarding(&route, &trail), route, decision, trail }
    }
}

impl Gateway {
    /// Evaluates the active version's policy, and then the canary's if the decision falls into its share. If the
    /// canary's policy fails, the active version's decision applies, and only time is lost. Shadow versions evaluate
    /// the request as well.
    pub(super) async fn settle(
        &self,
        record: &mut RecordBuilder,
        snapshot: &Snapshot,
        route: Route,
        request: PolicyRequest<'_>,
    ) -> Result<Ruling, Problem> {
        let PolicyRequest { head, mut input, body } = request;
        self.attribute(head, &route, &mut input).await;
        let mut input = Arc::new(input);
        let (decision, trail) = match self.consult(&route.policy, &mut input, body).await {
            Ok(decided) => decided,
            Err(undecided) => {
                if undecided.is_due_to_policy() && self.is_counted(snapshot, head, &route, None).await {
                    record.counted();
                }
                record.undecided(input);
                return Err(undecided.into_problem(record));
            }
        };
        let is_real = !record.is_dry_run();
        let is_counted = is_real && self.is_counted(snapshot, head, &route, Some(&trail)).await;
        if is_counted {
            record.counted();
        }
        if is_real {
            self.trials.shadow(snapshot, &route, &trail);
        }
        record.decided(Arc::clone(&trail));
        let Some(Candidate { route: candidate, because }) = self.trials.candidate(snapshot, &route, &trail)
        else {
            return Ok(Ruling::new(route, decision, trail));
        };
        match self.consult(&candidate.policy, &mut input, body).await {
            Ok((decision, trail)) => {
                record.selected(Chosen { because: because.into(), ..candidate.chosen() });
                record.decided(Arc::clone(&trail));
                Ok(Ruling::new(candidate, decision, trail))
            }
            Err(undecided) => {
                if is_counted && undecided.is_due_to_policy() {
                    self.trials.failed(&candidate);
                }
                Ok(Ruling::new(route, decision, trail))
            }
        }
    }

    /// Whether the request counts when the plugin's canary is compared with the active version. `trail` is the active
    /// version's, if it decided.
    ///
    /// Who may not use the plugin must not be able to end its canary, or to hide that it does badly. Clients without
    /// credentials count only if the operator said so, or if they could end it by the admin API anyway.
    async fn is_counted(
        &self,
        snapshot: &Snapshot,
        head: &Parts,
        route: &Route,
        trail: Option<&Trail>,
    ) -> bool {
        let plugin = &route.plugin;
        let Some((canary, _)) = snapshot.canary(plugin) else { return false };
        let Some(principal) = head.extensions.get::<Principal>() else { return false };
        let has_say = !principal.is_anonymous()
            || canary.guard.counts_anonymous
            || self.access.may_everywhere(principal, Action::Administer).await;
        let checked = match trail {
            Some(trail) => {
                let forwarding = access::forwarding(route, trail);
                access::check_ruling(&self.access, head, plugin, trail, forwarding.as_ref()).await
            }
            None => access::check_plugin(&self.access, head, plugin).await,
        };
        has_say && checked.is_ok()
    }
}
