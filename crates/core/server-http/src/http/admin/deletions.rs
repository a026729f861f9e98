//! `/api/v1/deletions`: lists what was deleted, brings it back, or drops it for good. All need the right to delete it.

mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_events::owner_key;
use gossamer_oci::RepositoryName;
use gossamer_registry::{Error, premises};
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_browse::content::deleted::{Named, named, to_undo};
use gossamer_server_browse::content::{Place, failed, shown_name, turn};
use gossamer_server_resources::resources::Resources;
use http::StatusCode;
use http::request::Parts;
use time::OffsetDateTime;

use self::settings::DeletedSettings;
use super::Admin;
use super::input::{BodyOf, QueryOf, bad, body, query};
use crate::http::problem::Problem;
use crate::http::v2::{Failure, repositories};

const LISTED_MAX: usize = 10_000;
const NAMES_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 1_024;

/// What a repository has lost, the latest first.
struct Found {
    all: Vec<Named>,
    is_partial: bool,
    /// What others have deleted before this time was of an earlier team.
    since: Option<OffsetDateTime>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Undo,
    /// Also finds deletions whose content is lost. They keep their other blobs, and come back with an upload of the
    /// lost ones. It finds the platforms of deleted indexes too.
    Drop,
}

pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Extension(by): Extension<Principal>,
    parts: Parts,
    wanted: QueryOf<api::DeletionsQuery>,
) -> Result<Json<api::Deletions>, Problem> {
    let api::DeletionsQuery { repository, name, .. } = query(wanted)?;
    let Found { mut all, is_partial, .. } = find(&admin, &by, &parts, &repository, Purpose::Undo).await?;
    if let Some(name) = name {
        all = all.iter().filter_map(|named| named.narrowed(&name)).collect();
    }
    let deleted = all.iter().take(LISTED_MAX).filter_map(Named::shown).collect();
    Ok(Json(Fields::<api::Deletions> { deleted, is_partial: is_partial || all.len() > LISTED_MAX }.build()))
}

pub(super) async fn undo(
    State(admin): State<Arc<Admin>>,
    Extension(by): Extension<Principal>,
    parts: Parts,
    wanted: BodyOf<api::NamedDeletions>,
) -> Result<Json<api::UndoneDeletions>, Problem> {
    let api::NamedDeletions { repository, names, .. } = body(wanted)?;
    let found = find(&admin, &by, &parts, &repository, Purpose::Undo).await?;
    let settings = DeletedSettings::find(&admin, &parts, &repository, &found).await?;
    let restores_settings = names == ["*"] && !settings.is_empty();
    let (selected, unknown) = select(&by, found.all, &names, Purpose::Undo).await?;
    let selected = to_undo(selected, &names);
    let missing = if selected.is_empty() { names.first() } else { unknown.first() };
    if let Some(name) = missing
        && !restores_settings
    {
        return Err(not_found(&repository, name));
    }
    let mut answer = api::UndoneDeletions::default();
    answer
        .warnings
        .extend(found.is_partial.then(|| "only the latest deletions were looked at: repeat this".to_owned()));
    let mut restored = BTreeSet::new();
    for named in selected {
        let references = named.references();
        // A tag may have come back with another tag of its image.
        if references.first().is_some_and(|required| required.iter().all(|it| restored.contains(it))) {
            answer.restored.extend(named.shown());
            continue;
        }
        let undone = match repositories::require_undo(admin.v2(), &parts, &named).await {
            Ok(()) => {
                let deleted = named.rows.first().map(|row| row.at);
                answer.warnings.extend(restore_guard(&by, &parts, &repository, deleted).await?);
                Box::pin(undo_checked(&admin, (&by, &parts), &named, &names)).await
            }
            Err(refusal) => Err(refusal),
        };
        match undone {
            Ok((named, missing)) => {
                let taken = named.companions.iter().filter(|row| row.is_taken).count() as u64;
                restored.extend(named.references().into_iter().flatten().filter(|_| taken == 0));
                answer.restored.extend(named.shown());
                answer.warnings.extend(
                    (missing > taken).then(|| format!("{} lacks some of its attachments", named.name)),
                );
            }
            Err(failure) => answer.failures.push(format!("{}: {}", named.name, reason(failure, &by)?)),
        }
    }
    // After the content, so that no upstream is asked for a name that is about to come back.
    if restores_settings {
        answer.warnings.extend(restore_guard(&by, &parts, &repository, settings.earliest).await?);
        settings.restore(&admin, &by, &parts, &mut answer).await?;
    } else if settings.can_return() {
        let name = shown_name(&repository);
        answer.warnings.push(format!(
            "its settings stay deleted: `gossamer repo undo {name} '*'` brings back everything"
        ));
    }
    Ok(Json(answer))
}

/// Must come before anything that was deleted at this time. Returns a warning, since a guard also holds for newer content.
async fn restore_guard(
    by: &Principal,
    parts: &Parts,
    repository: &str,
    deleted: Option<OffsetDateTime>,
) -> Result<Option<String>, Problem> {
    let Some((resources, deleted)) = parts.extensions.get::<Arc<Resources>>().zip(deleted) else {
        return Ok(None);
    };
    let restoring = resources.restore_guard(repository, deleted).await;
    let is_back = restoring.map_err(|error| super::resources::problem(by, error))?;
    let name = shown_name(repository);
    Ok(is_back.then(|| {
        format!(
            "the guard of the deleted {name} is back, for all that it has: see `gossamer repo show {name}`"
        )
    }))
}

pub(super) async fn drop_for_good(
    State(admin): State<Arc<Admin>>,
    Extension(by): Extension<Principal>,
    parts: Parts,
    wanted: BodyOf<api::NamedDeletions>,
) -> Result<Json<api::DroppedDeletions>, Problem> {
    let api::NamedDeletions { repository, names, .. } = body(wanted)?;
    let gateway = &admin.gateway;
    let mut answer = api::DroppedDeletions::default();
    let (mut copies, mut sharing) = (BTreeSet::new(), BTreeSet::new());
    loop {
        let found = find(&admin, &by, &parts, &repository, Purpose::Drop).await?;
        let (selected, _) = select(&by, found.all, &names, Purpose::Drop).await?;
        let mut by_part = BTreeMap::<_, [Vec<_>; 2]>::new();
        for named in &selected {
            let [own, companions] = by_part.entry(&named.stored).or_default();
            let [its_own, its_companions] = named.all_references();
            own.extend(its_own);
            companions.extend(its_companions);
        }
        for (part, references) in by_part {
            let keepers = repositories::forget(admin.v2(), &parts, part, references).await;
            let keepers = keepers.map_err(|failure| failure.into_problem(&by))?;
            copies.extend(keepers.of_manifests);
            if part.plugin().is_some() { &mut copies } else { &mut sharing }.extend(keepers.of_blobs);
        }
        answer.dropped.extend(selected.iter().map(|named| named.name.clone()));
        if selected.is_empty() || !found.is_partial {
            break;
        }
    }
    let has_unlisted = names == ["*"] && drop_unlisted(&admin, &by, &parts, &repository).await?;
    if answer.dropped.is_empty() && !has_unlisted {
        return Err(not_found(&repository, names.first().map_or("", String::as_str)));
    }
    let sharing = &sharing - &copies;
    for (keepers, named) in [(copies, &mut answer.copies), (sharing, &mut answer.sharing_layers)] {
        for keeper in keepers {
            if gateway.access.may(&by, Action::Pull, &keeper).await {
                named.push(owner_key(&keeper).to_owned());
            } else {
                answer.unnamed += 1;
            }
        }
        named.dedup();
    }
    Ok(Json(answer))
}

async fn find(
    admin: &Admin,
    by: &Principal,
    parts: &Parts,
    repository: &str,
    purpose: Purpose,
) -> Result<Found, Problem> {
    let gateway = &admin.gateway;
    let name: RepositoryName = repository.parse().map_err(bad)?;
    if !gateway.access.may_on_whole(by, Action::Delete, &name).await {
        return Err(Problem::missing(&Missing::new(by, Action::Delete, Some(&name))));
    }
    // What an earlier owner has deleted is not for the next team.
    let mut since =
        parts.extensions.get::<Arc<Resources>>().and_then(|it| it.in_force().owned_since(repository));
    if since.is_some() && gateway.access.may_everywhere(by, Action::Administer).await {
        since = None;
    }
    let _turn = turn(by).await?;
    let mut found = Found { all: Vec::new(), is_partial: false, since };
    for stored in gateway.registry.with_deletions(name).await.map_err(|error| failed(&error))? {
        let place = Place::of(gateway, stored.clone());
        // Settings and deployed jobs need other rights than this one.
        let is_content = place.is_content() && !stored.as_str().starts_with("artifacts/jobs/");
        if place.repository == repository
            && is_content
            && gateway.access.may(by, Action::Delete, &stored).await
        {
            let (mut rows, is_partial) =
                gateway.registry.deletions(stored.clone()).await.map_err(|error| failed(&error))?;
            rows.retain(|row| since.is_none_or(|since| row.at >= since) || row.principal == by.name());
            rows.retain(|row| !(row.is_lost || row.is_platform) || purpose == Purpose::Drop);
            rows.retain(|row| row.tag.as_ref().is_none_or(|tag| !gateway.access.is_settings(&stored, tag)));
            found.all.extend(named(&place, rows));
            found.is_partial |= is_partial;
        }
    }
    found.all.sort_by_key(|named| std::cmp::Reverse(named.rows.first().map(|row| row.at)));
    Ok(found)
}

/// What the names mean, and those that mean nothing. Each is compared with each deletion, which can take long.
async fn select(
    by: &Principal,
    all: Vec<Named>,
    names: &[String],
    purpose: Purpose,
) -> Result<(Vec<Named>, BTreeSet<String>), Problem> {
    if !(1..=NAMES_MAX).contains(&names.len()) || names.iter().any(|name| name.len() > NAME_BYTES_MAX) {
        return Err(bad(format!("give 1 to {NAMES_MAX} names of up to {NAME_BYTES_MAX} bytes")));
    }
    let names = names.to_vec();
    let turn = turn(by).await?;
    let selecting = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let mut unknown = BTreeSet::from_iter(names.clone());
        let mut selected = Vec::new();
        for named in all {
            let mut meant = None;
            for name in &names {
                let with_it =
                    || (purpose == Purpose::Drop && named.is_deleted_with(name)).then(|| named.clone());
                if let Some(narrowed) = named.narrowed(name).or_else(with_it) {
                    unknown.remove(name);
                    meant.get_or_insert(narrowed);
                }
            }
            selected.extend(meant);
        }
        (selected, unknown)
    });
    selecting.await.map_err(|error| failed(&std::io::Error::other(error).into()))
}

/// Drops what no list shows of a repository: with `*`, also its settings and hidden files.
async fn drop_unlisted(
    admin: &Admin,
    by: &Principal,
    parts: &Parts,
    repository: &str,
) -> Result<bool, Problem> {
    let gateway = &admin.gateway;
    let name = repository.parse().map_err(bad)?;
    let mut has_any = false;
    for stored in gateway.registry.with_deletions(name).await.map_err(|error| failed(&error))? {
        if Place::of(gateway, stored.clone()).repository == repository
            && gateway.access.may(by, Action::Delete, &stored).await
        {
            let dropping = repositories::forget_all(admin.v2(), parts, &stored);
            has_any |= dropping.await.map_err(|failure| failure.into_problem(by))?;
        }
    }
    Ok(has_any)
}

fn not_found(repository: &str, name: &str) -> Problem {
    let repository = shown_name(repository);
    let detail = format!(
        "{name:.200} is not among what {repository} can bring back: see `gossamer repo undo {repository}`"
    );
    Problem::new(StatusCode::NOT_FOUND, detail)
}

/// Why one name stays deleted. A fault of the core ends the call.
fn reason(failure: Failure, by: &Principal) -> Result<String, Problem> {
    if let Failure::Registry(error) = &failure {
        if matches!(**error, Error::TagKept(_)) {
            return Ok("something newer has its name, and is not overwritten".to_owned());
        } else if matches!(**error, Error::ManifestUnknown(_)) {
            return Ok("its content is gone, or a core before 0.4.0 has cleaned it up; try `gossamer gc --undo`, or a backup".to_owned());
        }
    }
    let problem = failure.into_problem(by);
    if problem.status().is_server_error() { Err(problem) } else { Ok(problem.detail().to_owned()) }
}

/// Returns what has come back, which after another request's change may be other content, and how much of it is missing.
async fn undo_checked(
    admin: &Admin,
    (by, parts): (&Principal, &Parts),
    named: &Named,
    names: &[String],
) -> Result<(Named, u64), Failure> {
    let undo = |named: Named| async move {
        premises::rely_on_last_deletions(&named.stored, &named.rows);
        let missing = repositories::undo(admin.v2(), parts, &named.stored, named.references()).await?;
        Ok((named, missing))
    };
    let repeat = || async {
        let latest = find_again(admin, (by, parts), named, names).await;
        let latest = latest.map_err(|problem| Failure::NotYet(problem.detail().to_owned()))?;
        let named = latest.unwrap_or_else(|| named.clone());
        repositories::require_undo(admin.v2(), parts, &named).await?;
        undo(named).await
    };
    repositories::repeat_after_rival(undo(named.clone()).await, repeat).await
}

async fn find_again(
    admin: &Admin,
    (by, parts): (&Principal, &Parts),
    named: &Named,
    names: &[String],
) -> Result<Option<Named>, Problem> {
    let repository = Place::of(&admin.gateway, named.stored.clone()).repository;
    let found = find(admin, by, parts, &repository, Purpose::Undo).await?;
    let (selected, _) = select(by, found.all, names, Purpose::Undo).await?;
    Ok(to_undo(selected, names).into_iter().find(|it| it.stored == named.stored && it.name == named.name))
}
