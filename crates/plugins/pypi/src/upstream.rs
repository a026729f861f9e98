//! Upstream indexes, through the proxy of the package formats.

pub(crate) mod foreign;
pub(crate) mod format;
mod migrations;
mod rules;
mod setting;
mod storage;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::http::header::{CONTENT_TYPE, VARY};
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use gossamer_format::embedded::{Proxy, Wanted};
use gossamer_format::{Download, Lookup, Source};
use gossamer_sdk::{Context, PluginError, RegistryClient};
use pep440_rs::Version;
use serde_json::json;

use crate::error::ApiError;
use crate::filename::FileName;
use crate::index::Index;
use crate::names::{Place, Repository};
use crate::page::RootPage;
use crate::page_format::PageFormat;
pub(crate) use setting::Document;

/// The type of the manifests that hold content from an upstream. No plugin claims it, so they create no events.
const CONFIG_TYPE: &str = "application/vnd.gossamer.pypi.upstream.v1.config+json";

/// The suffix of a file's name that refers to its metadata (PEP 658).
const METADATA: &str = ".metadata";

/// How long a client waits before it is told to try again. pip gives up after 15 s.
const WAIT: Duration = Duration::from_secs(12);

/// The upstreams of all repositories.
#[derive(Debug)]
pub(crate) struct Upstreams {
    pub(crate) stored: Arc<Stored>,
    pub(crate) proxy: Proxy,
}

/// What the registry has of them: settings and fetched files.
#[derive(Debug)]
pub(crate) struct Stored {
    /// With the plugin's own rights: whoever may pull a file causes it to be kept.
    registry: RegistryClient,
    /// For what users read and change.
    for_user: RegistryClient,
    index: Arc<Index>,
}

impl Upstreams {
    pub(crate) fn open(context: &Context, index: Arc<Index>) -> Result<Self, PluginError> {
        let stored = Arc::new(Stored {
            registry: context.registry.as_plugin(),
            for_user: context.registry.clone(),
            index,
        });
        Ok(Self { proxy: Proxy::start(context, Arc::new(format::Simple), Some(stored.clone()))?, stored })
    }

    /// The projects with files, in order. Those of a group may be in its members.
    pub(crate) async fn projects(&self, repository: &Repository) -> Result<Vec<Place>, ApiError> {
        let Some(taken) = self.proxy.packages_of_group(repository.as_str()).await? else {
            return self.own_projects(repository).await;
        };
        let taken = taken.iter().map(|(name, member)| storage::place(member, name));
        let mut taken = taken.collect::<Result<Vec<_>, _>>()?;
        let mut with_files = BTreeSet::new();
        for member in BTreeSet::from_iter(taken.iter().map(|place| &place.repository)) {
            with_files.extend(self.own_projects(member).await?);
        }
        taken.retain(|place| with_files.contains(place));
        Ok(taken)
    }

    async fn own_projects(&self, repository: &Repository) -> Result<Vec<Place>, ApiError> {
        let names = self.stored.index.project_names(repository).await?;
        names.iter().map(|name| storage::place(repository.as_str(), name)).collect()
    }

    /// The list of a group's projects.
    pub(crate) async fn list(
        &self,
        repository: &Repository,
        format: PageFormat,
    ) -> Result<Response, ApiError> {
        let mut page = RootPage::default();
        for place in self.projects(repository).await? {
            page.set(&place.project, true);
        }
        let document = format.document(&page, RootPage::html).map_err(ApiError::internal)?;
        Ok(([(CONTENT_TYPE, document.content_type.as_str()), (VARY, "accept")], document.content)
            .into_response())
    }

    /// The page of a project that is not local, or is merged.
    pub(crate) async fn page(
        &self,
        place: &Place,
        format: PageFormat,
        request: Parts,
    ) -> Result<Response, ApiError> {
        let project = place.project.as_str();
        let lookup = Lookup::new(project, json!([project, format]), Some(project.to_owned()));
        Ok(self.proxy.answer(place.repository.as_str(), Wanted::Index(lookup), request, WAIT).await?)
    }

    /// A file that is not local, or its metadata.
    pub(crate) async fn file(&self, place: &Place, name: &str, request: Parts) -> Result<Response, ApiError> {
        let download = download(place.project.as_str(), name);
        Ok(self.proxy.answer(place.repository.as_str(), Wanted::File(download), request, WAIT).await?)
    }
}

fn download(project: &str, name: &str) -> Download {
    Download::new(name, project, Source::Index(project.to_owned()))
}

/// From the name of a file or of its metadata; none if that has an outdated format.
pub(crate) fn version(name: &str) -> Option<Version> {
    Some(name.strip_suffix(METADATA).unwrap_or(name).parse::<FileName>().ok()?.version)
}

fn is_same_version(one: &str, other: &str) -> bool {
    matches!([one, other].map(str::parse::<Version>), [Ok(one), Ok(other)] if one == other)
}

/// As in a requirement, the bound `2.0` also means `2.0+cpu`.
pub(crate) fn compare_with_bound(version: &str, bound: &str) -> Option<std::cmp::Ordering> {
    let version: pep440_rs::Version = version.parse().ok()?;
    let bound: pep440_rs::Version = bound.parse().ok()?;
    Some(if bound.is_local() { version } else { version.without_local() }.cmp(&bound))
}

#[cfg(test)]
mod tests;
