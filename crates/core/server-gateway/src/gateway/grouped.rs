//! Routes the requests for a group: its plugin decides on all downloads, and uploads may go to a member.

use std::sync::Arc;

use gossamer_oci::RepositoryName;
use gossamer_policy::parts::Part;
use gossamer_policy::routes::Right;
use gossamer_policy::{Decision, Input, Trail};
use gossamer_server_access::access::{Action, Delegation};
use gossamer_server_base::headers::value;
use gossamer_server_routing::directory::Snapshot;
use http::StatusCode;
use http::request::Parts;

use super::body::RequestBody;
use super::canary::{PolicyRequest, Ruling};
use super::record_builder::RecordBuilder;
use super::{Gateway, access, rewrite};
use crate::groups::{Grouping, Members};
use crate::responses::problem::Problem;

/// Tells the plugin to which group the client has sent an upload.
const GROUP: &str = "gossamer-group";
/// Of groups that pass an upload on.
const DEPTH_MAX: usize = 8;

impl Gateway {
    /// The ruling that applies if the request is for a group. Rights are checked afterwards, by that ruling.
    pub(super) async fn through_groups(
        &self,
        record: &mut RecordBuilder,
        snapshot: &Snapshot,
        mut ruling: Ruling,
        (head, body): (&mut Parts, &mut RequestBody),
    ) -> Result<Ruling, Problem> {
        if head.method.is_safe() {
            return Ok(self.leave_to_plugin(record, snapshot, ruling));
        }
        head.headers.remove(GROUP);
        for _ in 0..DEPTH_MAX {
            let Some((group, member)) = self.upload_target(snapshot, &ruling, head).await? else {
                return Ok(ruling);
            };
            head.headers.entry(GROUP).or_insert(value(&group));
            let mut input = Input::clone(&ruling.trail.input);
            rewrite::replace_prefix(&format!("/{group}"), &format!("/{member}"), &mut input, head)?;
            ruling = self.settle(record, snapshot, ruling.route, PolicyRequest { head, input, body }).await?;
        }
        Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "groups pass this upload on in a circle"))
    }

    /// Whether a request that is forwarded with this key reads from a group.
    pub(super) fn reads_group(&self, head: &Parts, key: Option<&str>) -> bool {
        head.method.is_safe()
            && !access::is_management(head.uri.path())
            && part_of(&self.directory.snapshot(), key).is_some_and(|part| self.is_group(&part.repository))
    }

    /// The client of a request that is authorised for this repository.
    pub(super) fn delegation(&self, head: &Parts, repository: RepositoryName) -> Result<Delegation, Problem> {
        let principal = access::principal(head)?;
        let is_limited = principal.restrictions().is_some();
        let reads_group = is_limited && self.reads_group(head, Some(repository.as_str()));
        Ok(Delegation::new(principal, repository).through_group(reads_group))
    }

    /// A group's own file may have a name that belongs to a member.
    fn leave_to_plugin(&self, record: &mut RecordBuilder, snapshot: &Snapshot, ruling: Ruling) -> Ruling {
        let Decision::Blob { repository, .. } = &ruling.decision else { return ruling };
        let Some(part) = snapshot.part(repository).filter(Part::is_immutable) else { return ruling };
        if repository.plugin().as_ref() != Some(&ruling.route.plugin) || !self.is_group(&part.repository) {
            return ruling;
        }
        let decision = Decision::Forward { key: Some(part.repository.to_string()) };
        let trail = Arc::new(Trail { decision: decision.clone(), ..Trail::clone(&ruling.trail) });
        record.uncounted(); // no version of the policy has decided this
        Ruling { decision, trail, ..ruling }
    }

    /// The group that a write is for, and the member that takes it.
    async fn upload_target(
        &self,
        snapshot: &Snapshot,
        ruling: &Ruling,
        head: &Parts,
    ) -> Result<Option<(RepositoryName, RepositoryName)>, Problem> {
        let Decision::Forward { key } = &ruling.decision else { return Ok(None) };
        let Some(part) = part_of(snapshot, key.as_deref()) else { return Ok(None) };
        let rest = ruling.trail.input.path.strip_prefix(&format!("/{}", part.repository));
        let only_reads =
            ruling.forwarding.as_ref().is_some_and(|forwarding| forwarding.rights == [Right::Pull]);
        // pypi's released call for the upstream is no upload.
        let is_setting = ruling.route.plugin.as_str() == "pypi" && rest == Some("/upstream");
        if rest.is_none() || only_reads || is_setting || access::is_management(head.uri.path()) {
            return Ok(None);
        }
        let member = Grouping::of(&*self.registry.records(), &part.repository).upload_to();
        let Some(member) = member.filter(|member| member.plugin() == part.repository.plugin()) else {
            return Ok(None);
        };
        let principal = access::principal(head)?;
        self.access
            .require_on_whole(principal, &[Action::Pull], &part.repository)
            .await
            .map_err(|missing| Problem::missing(&missing))?;
        for action in [Action::Push, Action::Pull, Action::Delete] {
            if self.access.may_on_whole(principal, action, &member).await {
                return Ok(Some((part.repository, member)));
            }
        }
        // The usual refusal would name the member.
        Err(Problem::lacking(principal, "this group passes uploads to a member to which you may not push"))
    }

    /// All that a repository includes, also through other groups.
    pub(super) fn member_names(&self, repository: &RepositoryName) -> Result<Vec<RepositoryName>, Problem> {
        if !self.is_group(repository) {
            return Ok(Vec::new());
        }
        let unknown = || Problem::new(StatusCode::SERVICE_UNAVAILABLE, "cannot read the members of a group");
        let mut names = self.members(repository).ok_or_else(unknown)?.names;
        names.retain(|member| member != repository);
        Ok(names)
    }

    pub(super) fn members(&self, group: &RepositoryName) -> Option<Members> {
        Members::of(&*self.registry.records(), group)
    }

    fn is_group(&self, repository: &RepositoryName) -> bool {
        Grouping::of(&*self.registry.records(), repository).is_group()
    }
}

/// Any part of a repository of packages.
pub(super) fn part_of(snapshot: &Snapshot, key: Option<&str>) -> Option<Part> {
    snapshot.part(&format!("{}/files", key?).parse().ok()?).filter(Part::is_immutable)
}
