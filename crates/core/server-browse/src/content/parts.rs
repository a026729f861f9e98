//! Finds the parts of repositories, within the bounds of one request.

use std::time::Duration;

use gossamer_oci::RepositoryName;
use gossamer_oci::refusal::Code;
use gossamer_registry::browse::{RepositoryRow, SLICE};
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;
use http::StatusCode;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use super::failed;
use super::place::{Place, repository_of};

/// The pages that are made at once. Visitors cannot take the turns of users.
static OF_USERS: Semaphore = Semaphore::const_new(4);
static OF_VISITORS: Semaphore = Semaphore::const_new(2);

/// For a turn, and then for reading.
const TIME_MAX: Duration = Duration::from_secs(10);
const NAMES_MAX: usize = 200_000;

pub(super) struct Reader<'a> {
    pub(super) gateway: &'a Gateway,
    pub(super) principal: &'a Principal,
    /// Whether a bound has ended the reading, or the access policy has failed.
    pub(super) is_partial: bool,
    deadline: Instant,
    _turn: SemaphorePermit<'static>,
}

pub async fn turn(principal: &Principal) -> Result<SemaphorePermit<'static>, Problem> {
    let turns = if principal.is_anonymous() { &OF_VISITORS } else { &OF_USERS };
    let turn = timeout(TIME_MAX, turns.acquire()).await.ok().and_then(Result::ok);
    turn.ok_or_else(|| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "the core is busy with other pages; try again")
    })
}

impl<'a> Reader<'a> {
    pub(super) async fn begin(gateway: &'a Gateway, principal: &'a Principal) -> Result<Self, Problem> {
        let _turn = turn(principal).await?;
        Ok(Self { gateway, principal, is_partial: false, deadline: Instant::now() + TIME_MAX, _turn })
    }

    /// To be asked only while there is more to read.
    pub(super) fn may_go_on(&mut self) -> bool {
        let has_time = Instant::now() < self.deadline;
        self.is_partial |= !has_time;
        has_time
    }

    /// False, and the list is partial, if that cannot be decided in time.
    pub(super) async fn sees(&mut self, place: &Place) -> bool {
        let answer =
            if self.may_go_on() { place.is_visible(self.gateway, self.principal).await } else { None };
        self.is_partial |= answer.is_none();
        answer == Some(true)
    }

    /// The names that begin so, except those that the principal certainly may not pull.
    pub(super) async fn candidates(&mut self, prefix: &str) -> Result<Vec<RepositoryRow>, Problem> {
        let gateway = self.gateway;
        let allowed = gateway.access.pull_prefixes(self.principal);
        let mut found = Vec::new();
        if !allowed.iter().any(|start| start.starts_with(prefix) || prefix.starts_with(start)) {
            return Ok(found);
        }
        let mut after = String::new();
        loop {
            let rows = gateway
                .registry
                .repository_rows(prefix.to_owned(), after)
                .await
                .map_err(|error| failed(&error))?;
            let last = rows.get(SLICE - 1).map(|row| row.name.to_string());
            found.extend(
                rows.into_iter()
                    .filter(|row| allowed.iter().any(|start| row.name.as_str().starts_with(start))),
            );
            let Some(last) = last else { return Ok(found) };
            if found.len() >= NAMES_MAX || !self.may_go_on() {
                self.is_partial = true;
                return Ok(found);
            }
            after = last;
        }
    }

    /// The first of a repository's parts that the principal may pull, and all of them. The name of a part stands for its
    /// repository. With a package that has parts of its own, only those.
    pub(super) async fn parts(
        &mut self,
        name: &RepositoryName,
        package: Option<&str>,
    ) -> Result<(Place, Vec<Place>), Problem> {
        let rows = self.candidates(name.as_str()).await?;
        let whole = repository_of(self.gateway, name);
        let is_part = rows.iter().any(|row| row.name == *name) && whole != name.as_str();
        let may_pull = self.gateway.access.may_on_whole(self.principal, Action::Pull, name).await;
        let mut parts = self.visible(rows, name.as_str(), package).await;
        if parts.is_empty() && is_part && may_pull {
            let rows = self.candidates(whole).await?;
            parts = self.visible(rows, whole, package).await;
        }
        match parts.first() {
            Some(first) => Ok((first.clone(), parts)),
            None if self.is_partial => Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "the catalog is too slow, or the access policy has failed; try again",
            )),
            None if may_pull => Err(Problem::new(
                StatusCode::NOT_FOUND,
                format!("there is no repository {name} with content that you may pull"),
            )
            .with_code(Code::UnknownRepository)),
            None => Err(Problem::missing(&Missing::new(self.principal, Action::Pull, Some(name)))),
        }
    }

    pub(super) async fn visible(
        &mut self,
        rows: Vec<RepositoryRow>,
        repository: &str,
        package: Option<&str>,
    ) -> Vec<Place> {
        let rows = rows.into_iter().filter(|row| repository_of(self.gateway, &row.name) == repository);
        let (named, others): (Vec<_>, Vec<_>) = rows
            .map(|row| Place::of(self.gateway, row.name))
            .partition(|place| package.is_some_and(|package| place.is_named_after(package)));
        let mut parts = Vec::new();
        for places in [named, others] {
            for place in places {
                if self.sees(&place).await {
                    parts.push(place);
                }
            }
            if parts.iter().any(Place::is_content) {
                break;
            }
        }
        parts
    }
}
