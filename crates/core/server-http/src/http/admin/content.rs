//! `/api/v1/content`: repositories as their users name them, for everybody within their rights.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_oci::RepositoryName;
use gossamer_policy::Shows;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_browse::content::entries::View;
use gossamer_server_browse::content::repositories::Selection;
use gossamer_server_browse::content::source::{self, Prefixes};
use gossamer_server_browse::content::{self, Filter, Grouping, Paging, REACHED_MAX, Sort};
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_resources::resources::Resources;
use gossamer_settings::images::Layout;

use super::Admin;
use super::input::{QueryOf, bad, field, query};
use crate::http::image_names;
use crate::http::problem::Problem;
use crate::image_groups;

pub(super) async fn formats(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
) -> Result<Json<api::Formats>, Problem> {
    content::may_browse(&admin.gateway, &principal).await?;
    let summary = |plugin: &str| {
        let presentation = admin.gateway.presentation(plugin)?;
        let has_content = presentation.shows != Shows::Nothing;
        Some(
            Fields::<api::FormatSummary> {
                plugin: plugin.to_owned(),
                label: presentation.label.clone(),
                has_content,
            }
            .build(),
        )
    };
    let formats = admin
        .gateway
        .directory
        .snapshot()
        .plugins()
        .keys()
        .filter_map(|plugin| summary(plugin.as_str()))
        .collect();
    let may_create = admin.gateway.access.might_create_below(&principal, "");
    Ok(Json(Fields::<api::Formats> { formats, may_create }.build()))
}

pub(super) async fn name(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    resources: Option<Extension<Arc<Resources>>>,
    extensions: http::Extensions,
    wanted: QueryOf<api::ContentRepositoryQuery>,
) -> Result<Json<api::ResolvedName>, Problem> {
    // A router that an embedding program has put together has no resources.
    let Some(Extension(resources)) = resources else { return Err(super::unknown().await) };
    let given: RepositoryName = field("repository", &query(wanted)?.repository)?;
    let mut resolved = content::name::resolve(&admin.gateway, &resources, &principal, &given).await?;
    if resolved.plugin.is_none()
        && let Some(layout) = image_names::layout(&extensions)
    {
        add_group(&admin.gateway, &principal, layout, &given, &mut resolved).await?;
    }
    Ok(Json(resolved))
}

/// Names the group of images and the member that answers, as far as the caller may pull them.
async fn add_group(
    gateway: &Gateway,
    principal: &Principal,
    layout: &Layout,
    name: &RepositoryName,
    resolved: &mut api::ResolvedName,
) -> Result<(), Problem> {
    // Rights such as those for `all/**` hold below a prefix, and not for its own name.
    let Ok(below) = format!("{name}/image").parse::<RepositoryName>() else { return Ok(()) };
    let Some(group) = layout.group_of(below.as_str()) else { return Ok(()) };
    let may_pull = gateway.access.may(principal, Action::Pull, name).await;
    if may_pull || gateway.access.may(principal, Action::Pull, &below).await {
        resolved.group = Some(group.to_owned());
    }
    if !may_pull {
        return Ok(());
    }
    let member = image_groups::stored_member(&gateway.registry, layout, name).await;
    if let Some(member) = member.map_err(|error| content::failed(&error))?
        && gateway.access.may(principal, Action::Pull, &member).await
    {
        resolved.member = Some(member.to_string());
    }
    Ok(())
}

pub(super) async fn repositories(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    extensions: http::Extensions,
    wanted: QueryOf<api::ContentRepositoriesQuery>,
) -> Result<Json<api::ContentRepositories>, Problem> {
    let Fields::<api::ContentRepositoriesQuery> {
        filter,
        sort,
        offset,
        after,
        prefixes,
        source,
        team,
        group,
    } = query(wanted)?.into();
    if source.as_deref().is_some_and(|source| !source::ALL.contains(&source)) {
        return Err(bad(format!("source: it must be one of {}", source::ALL.join(", "))));
    }
    let selection = Selection { has_prefixes: prefixes || after.is_some(), source, team, group };
    let paging = parse_paging(filter, sort, offset, after)?;
    let prefixes = prefixes_of(&extensions);
    content::repositories::list(&admin.gateway, &principal, prefixes, selection, paging).await.map(Json)
}

pub(super) async fn groups(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    extensions: http::Extensions,
    wanted: QueryOf<api::ContentGroupsQuery>,
) -> Result<Json<api::ContentGroups>, Problem> {
    let Fields::<api::ContentGroupsQuery> { repository, package } = query(wanted)?.into();
    let repository: RepositoryName = field("repository", &repository)?;
    let layout = image_names::layout(&extensions);
    content::groups::serving(&admin.gateway, &principal, layout, (&repository, package.as_deref()))
        .await
        .map(Json)
}

fn prefixes_of(extensions: &http::Extensions) -> Prefixes<'_> {
    (extensions.get::<Caches>(), image_names::layout(extensions))
}

pub(super) async fn repository(
    State(admin): State<Arc<Admin>>,
    Extension(principal): Extension<Principal>,
    extensions: http::Extensions,
    wanted: QueryOf<api::ContentRepositoryQuery>,
) -> Result<Json<api::ContentRepository>, Problem> {
    let repository: RepositoryName = field("repository", &query(wanted)?.repository)?;
    content::repositories::describe(
        &admin.gateway,
        &principal,
        prefixes_of(&extensions),
        &repository,
        admin.deletes,
    )
    .await
    .map(Json)
}

pub(super) async fn entries(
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
        after,
        file,
        members,
    } = query(wanted)?.into();
    let view = match (parse_view(&view, package, version, directory)?, file) {
        (view, None) => view,
        (View::Files(Grouping::Directory(directory)), Some(file)) => {
            View::Files(Grouping::File(directory + &file))
        }
        (_, Some(_)) => return Err(bad("file: it needs the view `files`")),
    };
    let view = match view {
        View::Files(grouping) if members => View::Members(grouping),
        View::Tags { .. } | View::Untagged if members => {
            return Err(bad("members: it needs the view `packages` or `files`"));
        }
        View::Files(_) | View::Members(_) | View::Tags { .. } | View::Untagged => view,
    };
    let paging = parse_paging(filter, sort, offset, after)?;
    if paging.sort == Sort::Largest && view.grouping().is_none() {
        return Err(bad("sort: images cannot be sorted by size"));
    }
    if paging.offset >= REACHED_MAX {
        return Err(bad(format!("offset: pages reach {REACHED_MAX} entries; use a filter or another order")));
    }
    let repository: RepositoryName = field("repository", &repository)?;
    content::entries::list(&admin.gateway, &principal, &repository, &view, paging).await.map(Json)
}

fn parse_paging(
    filter: Option<String>,
    sort: Option<String>,
    offset: Option<usize>,
    after: Option<String>,
) -> Result<Paging, Problem> {
    let sort = field::<Option<Sort>>("sort", &sort)?.unwrap_or_default();
    if after.is_some() && (offset.is_some() || !matches!(sort, Sort::Name | Sort::Version)) {
        return Err(bad("after: it needs the order `name` or `version`, and no offset"));
    }
    Ok(Paging { filter: Filter::new(filter.as_deref()), sort, after, offset: offset.unwrap_or(0) })
}

fn parse_view(
    view: &str,
    package: Option<String>,
    version: Option<String>,
    directory: Option<String>,
) -> Result<View, Problem> {
    Ok(match (view, package, version, directory) {
        ("tags" | "attachments", None, None, None) => View::Tags { of_attachments: view == "attachments" },
        ("untagged", None, None, None) => View::Untagged,
        ("packages", None, None, None) => View::Files(Grouping::Packages),
        ("packages", Some(package), None, None) => View::Files(Grouping::Versions { package }),
        ("packages", Some(package), Some(version), None) => {
            View::Files(Grouping::Version { package, version })
        }
        ("files", None, None, directory) => {
            let components =
                directory.iter().flat_map(|path| path.split('/')).filter(|name| !name.is_empty());
            View::Files(Grouping::Directory(components.flat_map(|name| [name, "/"]).collect()))
        }
        _ => {
            return Err(bad(
                "view: it is `tags`, `attachments`, `untagged`, `files` with an optional `directory`, or `packages` with an \
                 optional `package` and its `version`",
            ));
        }
    })
}
