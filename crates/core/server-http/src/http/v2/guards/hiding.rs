//! The guards of a new image or package, which would be served in place of another source.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::Error;
use gossamer_registry::premises::{self, NoRival};
use gossamer_server_base::warn;
use gossamer_server_gateway::admission::Admission;
use gossamer_settings::images::{Candidates, Layout};
use tokio::sync::Mutex;

use crate::http::image_names;
use crate::http::v2::Call;
use crate::http::v2::error::Failure;
use crate::image_groups::{self, Holders};

/// An import pushes many files of a package at once, and each of them is a rival of the others.
const ATTEMPTS_MAX: usize = 64;

/// A core learns of another's events a moment later.
const PAUSE: Duration = Duration::from_millis(25);

/// The repetitions for one name take turns, or all but one would lose again. The name's hash chooses the lock.
static TURNS: [Mutex<()>; 256] = [const { Mutex::const_new(()) }; 256];

/// Refuses a name that has another source in a group. Any other is noted as new, so that groups with a cache serve it
/// only once their owners have agreed.
pub(super) async fn require_nothing_hidden(
    call: &Call<'_>,
    repository: &RepositoryName,
) -> Result<(), Failure> {
    let Some(layout) = image_names::layout(&call.parts.extensions) else { return Ok(()) };
    let in_groups = layout.in_groups(repository);
    if in_groups.is_empty() || image_groups::exists(call.registry(), repository).await? {
        return Ok(());
    }
    let mut all_holders = Vec::new();
    let mut rivals = Vec::new();
    for candidates in &in_groups {
        let holders = Holders::read(call.registry(), candidates).await?;
        if holders.is_taken_from(repository) {
            let Candidates { group, name, .. } = candidates;
            let reason = format!(
                "{group}/{name} belongs to another member of that group, so {repository} would not be served there: \
                 choose another name, or decide with `gossamer repo set {group} --assign MEMBER={name}`"
            );
            refuse_unless_allowed(candidates, reason)?;
        }
        rivals.extend(require_no_cache_hidden(call, layout, (candidates, &holders), repository).await?);
        for other in layout.other_spellings(candidates) {
            let holders = Holders::read(call.registry(), &other).await?;
            rivals.extend(require_no_cache_hidden(call, layout, (&other, &holders), repository).await?);
        }
        all_holders.push(holders);
    }
    if call.is_dry_run() {
        return Ok(());
    }
    for (candidates, holders) in in_groups.iter().zip(&all_holders).filter(|(it, _)| !it.allows_hiding) {
        let absent = candidates
            .all
            .iter()
            .filter(|it| !it.is_cache && !holders.is_stored(it) && it.repository != *repository);
        rivals.extend(absent.map(|it| it.repository.clone()));
    }
    premises::rely_on_absent(repository, rivals);
    for holders in all_holders {
        // A push can state an earlier date, which must not make it the first.
        if let Some(publisher) = holders.publisher().await? {
            holders.record(publisher).await;
        }
        holders.note_new(repository).await?;
    }
    Ok(())
}

/// For an own package that does not pass its format, which checks uploads and promotions itself.
pub(in crate::http::v2) async fn require_no_package_hidden(
    call: &Call<'_>,
    part: &RepositoryName,
    release: (&str, &str),
    files: Vec<(String, Option<Digest>)>,
    is_returning: bool,
) -> Result<(), Failure> {
    let declared = call.state.guard.access().and_then(|access| access.part(part));
    if !declared.is_some_and(|declared| declared.is_immutable()) {
        return Ok(());
    }
    let Some(admission) = call.parts.extensions.get::<Admission>() else { return Ok(()) };
    let since = call.registry().events_head().borrow().get();
    let answer = Box::pin(admission.guards().refusal_of_name(part, release, files, is_returning)).await;
    let answer = answer.map_err(|problem| Failure::NotYet(problem.detail().to_owned()))?;
    let repositories = answer.rivals.into_iter().collect();
    let request = answer.reads_same_part.then(rand::random);
    premises::rely_on_no_rival(part, NoRival { since, request, repositories });
    answer.refusal.map_or(Ok(()), |reason| Err(Failure::Conflict(reason)))
}

/// If a rival has come between [`require_no_package_hidden`] and the commit, `repeat` does both again. So the request
/// gets the answer that it would have got afterwards.
pub(in crate::http) async fn repeat_after_rival<T, F: Future<Output = Result<T, Failure>>>(
    mut result: Result<T, Failure>,
    repeat: impl Fn() -> F,
) -> Result<T, Failure> {
    for _ in 1..ATTEMPTS_MAX {
        let Err(Failure::Registry(error)) = &result else { break };
        let Error::Rival(name) = &**error else { break };
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(name);
        tokio::time::sleep(PAUSE).await;
        #[expect(clippy::indexing_slicing, reason = "there is a lock for each value of a byte")]
        let _turn = TURNS[usize::from(hash as u8)].lock().await;
        result = Box::pin(repeat()).await;
    }
    result
}

/// Returns the caches whose first pull of the name would change the answer.
async fn require_no_cache_hidden(
    call: &Call<'_>,
    layout: &Layout,
    (candidates, holders): (&Candidates, &Holders<'_>),
    repository: &RepositoryName,
) -> Result<Vec<RepositoryName>, Failure> {
    let is_hidden_already =
        holders.is_private() || image_groups::is_private_elsewhere(call.registry(), layout, holders).await?;
    if is_hidden_already {
        return Ok(Vec::new());
    }
    if !holders.is_cached() {
        let caches = candidates.all.iter().filter(|it| it.is_cache && !candidates.allows_hiding);
        return Ok(caches.map(|it| it.repository.clone()).collect());
    }
    let Candidates { group, name, .. } = candidates;
    let reason = format!(
        "{repository} would hide the upstream's image that a cache has served as {group}/{name}: choose another name, \
         or confirm with `gossamer repo set {group} --reserve {name}`"
    );
    refuse_unless_allowed(candidates, reason).map(|()| Vec::new())
}

fn refuse_unless_allowed(candidates: &Candidates, reason: String) -> Result<(), Failure> {
    if !candidates.allows_hiding {
        return Err(Failure::Conflict(reason));
    }
    warn!(reason, "A new repository has a name that a group serves from another source");
    Ok(())
}
