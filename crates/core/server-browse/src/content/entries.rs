//! Reads what a repository has into a list.

use gossamer_oci::RepositoryName;
use gossamer_registry::browse::{FileRow, FileScan, SLICE, is_attachment};
use gossamer_registry::files::FileError;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;
use http::StatusCode;

use super::groups::Member;
use super::list::{Grouping, List, subdirectory};
use super::order::{DESCRIBED_PAGE, Filter, LONG_PAGE, Paging, Sort};
use super::parts::Reader;
use super::place::{Place, sees_users};
use super::{failed, groups, tags};

/// After so many files, large directories are no longer counted to their end.
const COUNTED_MAX: usize = 50_000;

/// What a list has.
pub enum View {
    Tags {
        of_attachments: bool,
    },
    Untagged,
    Files(Grouping),
    /// The files of a group and of its members.
    Members(Grouping),
}

impl View {
    /// None for the views of images.
    pub fn grouping(&self) -> Option<&Grouping> {
        match self {
            Self::Files(grouping) | Self::Members(grouping) => Some(grouping),
            Self::Tags { .. } | Self::Untagged => None,
        }
    }
}

pub async fn list(
    gateway: &Gateway,
    principal: &Principal,
    repository: &RepositoryName,
    view: &View,
    Paging { filter, sort, offset, after }: Paging,
) -> Result<api::ContentEntries, Problem> {
    let mut list = List::new(filter, sort, offset);
    if let Some(after) = after {
        list = list.after(after, if view.grouping().is_some() { LONG_PAGE } else { DESCRIBED_PAGE });
    }
    let mut reader = Reader::begin(gateway, principal).await?;
    let (_, parts) = reader.parts(repository, view.grouping().and_then(Grouping::package)).await?;
    if let View::Members(grouping) = view {
        read_members(&mut reader, repository, grouping, &mut list).await?;
    }
    for part in parts.iter().filter(|part| part.is_content()) {
        match view {
            View::Members(_) => {}
            View::Tags { of_attachments } => read_tags(&mut reader, part, *of_attachments, &mut list).await?,
            View::Untagged => read_untagged(&mut reader, part, &mut list).await?,
            View::Files(grouping) => read_part(&mut reader, part, grouping, &mut list).await?,
        }
    }
    list.is_partial |= reader.is_partial;
    let mut page = list.page();
    let sees_users = sees_users(gateway, principal).await;
    for entry in page.entries.iter_mut().filter(|entry| entry.digest.is_some()) {
        if !reader.may_go_on() {
            entry.is_partial = true;
            page.is_partial = true;
            continue;
        }
        tags::describe(&gateway.registry, entry).await.map_err(|error| failed(&error))?;
        entry.pusher.take_if(|_| !sees_users);
    }
    Ok(page)
}

async fn read_members(
    reader: &mut Reader<'_>,
    group: &RepositoryName,
    grouping: &Grouping,
    list: &mut List,
) -> Result<(), Problem> {
    let package = grouping.package();
    let mut parts = Vec::new();
    for member in groups::members(reader, group).await? {
        let rows = reader.candidates(member.repository.as_str()).await?;
        let visible = reader.visible(rows, member.repository.as_str(), package).await;
        parts.extend(visible.into_iter().filter(Place::is_content).map(|part| (part, member.clone())));
    }
    // A group asks no upstream for a package that a member has published.
    if let Some(package) = package
        && is_published(reader, &parts, package).await?
    {
        parts.retain(|(part, _)| !part.is_fetched());
    }
    for (part, member) in parts {
        list.begin_member(member);
        read_part(reader, &part, grouping, list).await?;
    }
    list.others = 0;
    Ok(())
}

async fn is_published(
    reader: &mut Reader<'_>,
    parts: &[(Place, Member)],
    package: &str,
) -> Result<bool, Problem> {
    let mut versions = List::new(Filter::new(None), Sort::Name, 0);
    let grouping = Grouping::Versions { package: package.to_owned() };
    for (part, _) in parts.iter().filter(|(part, member)| !part.is_fetched() && member.supplies(package)) {
        read_part(reader, part, &grouping, &mut versions).await?;
    }
    Ok(versions.page().total > 0)
}

async fn read_part(
    reader: &mut Reader<'_>,
    part: &Place,
    grouping: &Grouping,
    list: &mut List,
) -> Result<(), Problem> {
    if !(part.is_fetched() && matches!(grouping, Grouping::Directory(_) | Grouping::File(_))) {
        return read_files(reader, part, "", grouping, list).await;
    }
    for root in roots(reader, part).await? {
        read_files(reader, part, &root, grouping, list).await?;
    }
    Ok(())
}

async fn read_tags(
    reader: &mut Reader<'_>,
    part: &Place,
    of_attachments: bool,
    list: &mut List,
) -> Result<(), Problem> {
    let registry = &reader.gateway.registry;
    let mut after = String::new();
    while reader.may_go_on() {
        let rows = registry.tag_rows(part.stored.clone(), after).await.map_err(|error| failed(&error))?;
        for row in &rows {
            if is_attachment(&row.tag, row.digest) == of_attachments {
                list.add_tag(part.stored.as_str(), row);
            } else {
                list.others += 1;
            }
        }
        let Some(last) = rows.get(SLICE - 1) else { break };
        after = last.tag.to_string();
    }
    Ok(())
}

async fn read_untagged(reader: &mut Reader<'_>, part: &Place, list: &mut List) -> Result<(), Problem> {
    let registry = &reader.gateway.registry;
    let mut after = String::new();
    // A plugin's manifests without a tag are files that were deleted.
    while part.presentation.is_none() && reader.may_go_on() {
        let rows = registry.digest_rows(part.stored.clone(), after).await.map_err(|error| failed(&error))?;
        for row in rows.iter().filter(|row| !row.is_reachable) {
            list.add_untagged(part.stored.as_str(), row);
        }
        let Some(last) = rows.get(SLICE - 1) else { break };
        after = last.digest.to_string();
    }
    Ok(())
}

/// The directories of a part with fetched files that stand for its upstreams, or else the empty one.
async fn roots(reader: &mut Reader<'_>, part: &Place) -> Result<Vec<String>, Problem> {
    let mut scan = FileScan::new("", None);
    let mut roots = Vec::new();
    while reader.may_go_on() {
        let rows = reader
            .gateway
            .registry
            .file_rows(&part.stored, &scan)
            .await
            .map_err(|error| unreadable(&error))?;
        let Some(first) = rows.first() else { break };
        let root = first.name.strip_suffix(part.file_name(&first.name)).unwrap_or_default();
        if root.is_empty() {
            return Ok(vec![String::new()]);
        }
        scan.skip(root);
        roots.push(root.to_owned());
    }
    Ok(roots)
}

/// Names are shown without `root`.
async fn read_files(
    reader: &mut Reader<'_>,
    part: &Place,
    root: &str,
    grouping: &Grouping,
    list: &mut List,
) -> Result<(), Problem> {
    let registry = &reader.gateway.registry;
    let deriving = part.presentation.as_ref().filter(|presentation| presentation.derives_packages());
    let (directory, package) = match grouping {
        Grouping::Directory(start) | Grouping::File(start) => (Some(start.as_str()), None),
        Grouping::Packages => (None, None),
        Grouping::Versions { package } | Grouping::Version { package, .. } => (None, Some(package)),
    };
    let mut scan = FileScan::new(
        &[root, directory.unwrap_or_default()].concat(),
        package.filter(|_| deriving.is_none()).cloned(),
    );
    let mut count = 0;
    // The empty files that still wait are those of the part before.
    list.settle_empty("");
    list.adds_fetched = part.is_fetched();
    while reader.may_go_on() {
        let mut rows = registry.file_rows(&part.stored, &scan).await.map_err(|error| unreadable(&error))?;
        for row in rows.iter_mut().filter(|row| part.shows_name(&row.name)) {
            if let Some(presentation) = deriving
                && directory.is_none()
                && (row.package.is_none() || row.version.is_none())
            {
                (row.package, row.version) = presentation.package_of(part.part(), &row.name).unzip();
            }
            if matches!(grouping, Grouping::Version { .. }) || !root.is_empty() {
                let name = part.file_name(&row.name).to_owned();
                list.add_file(grouping, part.stored.as_str(), &FileRow { name, ..row.clone() });
            } else {
                list.add_file(grouping, part.stored.as_str(), row);
            }
        }
        let Some(last) = rows.get(SLICE - 1) else { break };
        scan.continue_after(last);
        count += SLICE;
        let below = directory.and_then(|directory| subdirectory(directory, last.name.strip_prefix(root)?));
        // A hidden file has not put its directory into the list.
        if let Some(below) = below.filter(|_| count >= COUNTED_MAX && part.shows_name(&last.name)) {
            list.mark_partial(below);
            scan.skip(&[root, below].concat());
        }
    }
    Ok(())
}

fn unreadable(error: &FileError) -> Problem {
    match error {
        FileError::Registry(error) => failed(error),
        FileError::Incomplete(_) | FileError::Unmet(_) | FileError::TooSlow => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
        }
    }
}
