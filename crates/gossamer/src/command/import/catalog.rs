//! Which repositories and images of the source are asked for.

use std::collections::BTreeMap;

use anyhow::Context as _;
use gossamer_egress::{RemoteRegistry, SendError};
use gossamer_oci::Digest;
use reqwest::StatusCode;

use super::harbor::Harbor;
use super::kind::Kind;
use super::report::Report;
use crate::command::repo::catalog::is_nested_repository;
use crate::exit::{Class, Failure};
use crate::names;

/// What follows the URL. Nothing stands for all.
#[derive(Default)]
pub(super) struct Asked {
    repositories: Vec<String>,
    /// By repository.
    pub(super) images: BTreeMap<String, Vec<Digest>>,
}

impl Asked {
    pub(super) fn parse(arguments: &[String]) -> anyhow::Result<Self> {
        let mut asked = Self::default();
        for argument in arguments {
            match argument.trim_matches('/').split_once('@') {
                None => asked.repositories.push(argument.trim_matches('/').to_owned()),
                Some((name, digest)) => {
                    let digest = digest.parse().with_context(|| format!("{argument} has no valid digest"))?;
                    // Deployments often name the tag too, and the digest decides.
                    let repository = name.split_once(':').map_or(name, |(repository, _)| repository);
                    asked.images.entry(repository.to_owned()).or_default().push(digest);
                }
            }
        }
        Ok(asked)
    }

    fn is_all(&self) -> bool {
        self.repositories.is_empty() && self.images.is_empty()
    }

    /// The repositories whose tags are copied, and whether the source lists each. Many registries show no catalog, and a
    /// new mirror of Beskar is not in it.
    pub(super) async fn repositories(
        &self,
        (source, kind): (&RemoteRegistry, &Kind<'_>),
        report: &mut Report,
    ) -> anyhow::Result<BTreeMap<String, bool>> {
        if self.repositories.is_empty() && !self.is_all() {
            return Ok(BTreeMap::new());
        }
        let sees_all = match kind {
            Kind::Harbor(harbor) => return self.of_harbor(source, harbor, report).await,
            Kind::Gossamer(peer) => peer.is_administrator().await,
            Kind::Other => false,
        };
        let catalog = self.catalog(source, report).await?;
        if !sees_all && catalog.is_empty() && self.is_all() && !report.has_failed() {
            // Quay answers so without a login.
            return Err(refused("the source lists no repository"));
        } else if !sees_all && !catalog.is_empty() {
            let doubt =
                "the source may list only what this login may read, and any other repositories are left out";
            report.warnings.push(doubt.to_owned());
        }
        Ok(self.among(catalog))
    }

    async fn of_harbor(
        &self,
        source: &RemoteRegistry,
        harbor: &Harbor<'_>,
        report: &mut Report,
    ) -> anyhow::Result<BTreeMap<String, bool>> {
        // Its API shows a part to any login. The catalog is whole or refused, but lacks the repositories without a tag.
        let mut catalog = if self.is_all() { self.catalog(source, report).await? } else { Vec::new() };
        let mut caches = Vec::new();
        let unlisted =
            |what: &str| format!("this login may not list {what}, so repositories in there may be left out");
        let projects = harbor.projects().await?;
        if projects.is_none() {
            report.warnings.push(unlisted("the projects"));
        }
        for project in projects.unwrap_or_default() {
            if !self.is_all() && !has_in_or_below(&self.repositories, &project.name) {
                continue;
            } else if !project.is_cache() {
                match harbor.repositories(&project).await {
                    Ok(Some(repositories)) => catalog.extend(repositories),
                    Ok(None) => report.warnings.push(unlisted(&format!("the project {}", project.name))),
                    Err(error) => report.fail(&project.name, &error.context("cannot list its repositories")),
                }
                continue;
            }
            // It lists all tags of its upstream, and would fetch each.
            let name = project.name;
            let advice = format!("set up its like with `gossamer repo set {name} --upstream URL`");
            if self.is_all() {
                report
                    .warnings
                    .push(format!("the project {name} is a proxy cache, and is left out: {advice}"));
            } else {
                report.fail(&name, &anyhow::anyhow!("it is a proxy cache: {advice}"));
            }
            caches.push(name);
        }
        let mut repositories = self.among(catalog);
        repositories.retain(|name, _| caches.iter().all(|cache| name.split('/').next() != Some(cache)));
        Ok(repositories)
    }

    async fn catalog(&self, source: &RemoteRegistry, report: &mut Report) -> anyhow::Result<Vec<String>> {
        let is_all = self.is_all();
        let listed: Result<Vec<String>, StatusCode> = match source.list("/v2/_catalog", "repositories").await
        {
            Err(SendError::Withheld { status, .. }) if !is_all => Err(status.code()),
            Err(error @ SendError::Answer { .. }) if !is_all => {
                report.fail("the catalog", &error.into());
                Ok(Vec::new())
            }
            listed => listed?,
        };
        match listed {
            Ok(catalog) => Ok(catalog),
            Err(status) if matches!(status.as_u16(), 408 | 429 | 500 | 502..) => {
                let cause =
                    anyhow::anyhow!("the source answers {status}, so only named repositories are copied");
                report.fail("the catalog", &cause);
                Ok(Vec::new())
            }
            Err(status) if is_all => Err(refused(&format!("the source answers {status} for its catalog"))),
            Err(status) => {
                report.warnings.push(format!(
                    "the source answers {status} for its catalog, so nothing below the named repositories is copied"
                ));
                Ok(Vec::new())
            }
        }
    }

    fn among(&self, catalog: Vec<String>) -> BTreeMap<String, bool> {
        if self.is_all() {
            return catalog.into_iter().map(|name| (name, true)).collect();
        }
        let below = |asked: &String| {
            let asked = names::existing(asked, |name| has_in_or_below(&catalog, name));
            let asked = asked.as_str();
            let is_nested = is_nested_repository(asked, catalog.iter().map(String::as_str));
            let is_below = |name: &&String| {
                name.strip_prefix(asked)
                    .is_some_and(|rest| (rest.is_empty() && !is_nested) || rest.starts_with('/'))
            };
            let found: Vec<_> = catalog.iter().filter(is_below).map(|name| (name.clone(), true)).collect();
            if found.is_empty() { vec![(asked.to_owned(), false)] } else { found }
        };
        self.repositories.iter().flat_map(below).collect()
    }
}

fn refused(cause: &str) -> anyhow::Error {
    let failure = Failure::new(Class::Refused, cause.to_owned());
    failure.advise("Give credentials with --credentials-file, or name the repositories.").into()
}

fn has_in_or_below(names: &[String], name: &str) -> bool {
    let mut rests = names.iter().filter_map(|listed| listed.strip_prefix(name));
    rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
}
