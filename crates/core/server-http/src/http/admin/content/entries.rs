//! Reads what a repository has into a list.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_registry::browse::{FileRow, FileScan, SLICE, is_attachment};
use gossamer_registry::files::FileError;
use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api};
use http::StatusCode;

use super::list::{Grouping, List, REACHED_MAX, subdirectory};
use super::order::{Filter, Sort};
use super::parts::Reader;
use super::place::Place;
use super::tags;
use crate::http::admin::Admin;
use crate::http::admin::browse::failed;
use crate::http::admin::input::{QueryOf, bad, field, query};
use crate::http::problem::Problem;

/// After so many files, large directories are no longer counted to their end.
const COUNTED_MAX: usize = 50_000;

enum View {
    Tags { of_attachments: bool },
    Untagged,
    Files(Grouping),
}

pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    wanted: QueryOf<api::ContentEntriesQuery>,
) -> Result<Json<api::ContentEntries>, Problem> {
    let Fields::<api::ContentEntriesQuery> {
        repository,
        view,
        package,
        version,
        directory,
        filter,
        sort,
        offset,
    } = query(wanted)?.into();
    let view = View::parse(&view, package, version, directory)?;
    let sort = field::<Option<Sort>>("sort", &sort)?.unwrap_or_default();
    if sort == Sort::Largest && !matches!(view, View::Files(_)) {
        return Err(bad("sort: images cannot be sorted by size"));
    }
    let offset = offset.unwrap_or(0);
    if offset >= REACHED_MAX {
        return Err(bad(format!("offset: pages reach {REACHED_MAX} entries; use a filter or another order")));
    }
    let mut list = List::new(Filter::new(filter.as_deref()), sort, offset);
    let mut reader = Reader::begin(&admin, &principal).await?;
    let package = match &view {
        View::Files(Grouping::Versions { package } | Grouping::Version { package, .. }) => {
            Some(package.as_str())
        }
        View::Files(_) | View::Tags { .. } | View::Untagged => None,
    };
    let (_, parts) = reader.parts(&repository, package).await?;
    for part in parts.iter().filter(|part| part.is_content()) {
        match &view {
            View::Tags { of_attachments } => read_tags(&mut reader, part, *of_attachments, &mut list).await?,
            View::Untagged => read_untagged(&mut reader, part, &mut list).await?,
            View::Files(grouping) => read_files(&mut reader, part, grouping, &mut list).await?,
        }
    }
    list.is_partial |= reader.is_partial;
    let mut page = list.page();
    for entry in page.entries.iter_mut().filter(|entry| entry.digest.is_some()) {
        if !reader.may_go_on() {
            entry.is_partial = true;
            page.is_partial = true;
            continue;
        }
        tags::describe(&admin.gateway.registry, entry).await.map_err(|error| failed(&error))?;
    }
    Ok(Json(page))
}

impl View {
    fn parse(
        view: &str,
        package: Option<String>,
        version: Option<String>,
        directory: Option<String>,
    ) -> Result<Self, Problem> {
        Ok(match (view, package, version, directory) {
            ("tags" | "attachments", None, None, None) => {
                Self::Tags { of_attachments: view == "attachments" }
            }
            ("untagged", None, None, None) => Self::Untagged,
            ("packages", None, None, None) => Self::Files(Grouping::Packages),
            ("packages", Some(package), None, None) => Self::Files(Grouping::Versions { package }),
            ("packages", Some(package), Some(version), None) => {
                Self::Files(Grouping::Version { package, version })
            }
            ("files", None, None, directory) => {
                let components =
                    directory.iter().flat_map(|path| path.split('/')).filter(|name| !name.is_empty());
                Self::Files(Grouping::Directory(components.flat_map(|name| [name, "/"]).collect()))
            }
            _ => {
                return Err(bad(
                    "view: it is `tags`, `attachments`, `untagged`, `files` with an optional `directory`, or `packages` with an \
                     optional `package` and its `version`",
                ));
            }
        })
    }
}

async fn read_tags(
    reader: &mut Reader<'_>,
    part: &Place,
    of_attachments: bool,
    list: &mut List,
) -> Result<(), Problem> {
    let registry = &reader.admin.gateway.registry;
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
    let registry = &reader.admin.gateway.registry;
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

async fn read_files(
    reader: &mut Reader<'_>,
    part: &Place,
    grouping: &Grouping,
    list: &mut List,
) -> Result<(), Problem> {
    let registry = &reader.admin.gateway.registry;
    let deriving = part.presentation.as_ref().filter(|presentation| presentation.derives_packages());
    let (directory, package) = match grouping {
        Grouping::Directory(directory) => (Some(directory.as_str()), None),
        Grouping::Packages => (None, None),
        Grouping::Versions { package } | Grouping::Version { package, .. } => (None, Some(package)),
    };
    let mut scan =
        FileScan::new(directory.unwrap_or_default(), package.filter(|_| deriving.is_none()).cloned());
    let mut count = 0;
    list.adds_fetched = part.is_fetched();
    while reader.may_go_on() {
        let mut rows = registry.file_rows(&part.stored, &scan).await.map_err(|error| unreadable(&error))?;
        for row in rows.iter_mut().filter(|row| part.shows_name(&row.name)) {
            if let Some(presentation) = deriving.filter(|_| directory.is_none()) {
                (row.package, row.version) = presentation.package_of(part.part(), &row.name).unzip();
            }
            if matches!(grouping, Grouping::Version { .. }) {
                let name = part.file_name(&row.name).to_owned();
                list.add_file(grouping, part.stored.as_str(), &FileRow { name, ..row.clone() });
            } else {
                list.add_file(grouping, part.stored.as_str(), row);
            }
        }
        let Some(last) = rows.get(SLICE - 1) else { break };
        scan.continue_after(last);
        count += SLICE;
        let below = directory.and_then(|directory| subdirectory(directory, &last.name));
        // A hidden file has not put its directory into the list.
        if let Some(below) = below.filter(|_| count >= COUNTED_MAX && part.shows_name(&last.name)) {
            list.mark_partial(below);
            scan.skip(below);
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
