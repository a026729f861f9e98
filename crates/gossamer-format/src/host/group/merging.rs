//! Finds the sources of a package in a format that merges upstreams, as Maven does.
//!
//! Its sources are the upstreams that were seen to have it at its first use. Only their versions are listed, so no range
//! resolves to a stranger's. Snapshots and rebuilds lie in other upstreams, so those are still asked, last, for a version
//! that a client names.

use super::Group;
use super::choice::Choice;
use super::member::Member;
use crate::{Download, Result, Source};

impl<'a> Choice<'a> {
    /// `others` are the upstreams beside the first source that no setting merges with it.
    pub(super) fn put_sources_before(&mut self, others: &[&'a Member]) {
        for &other in others {
            if !self.further_sources.contains(&other) {
                self.note(
                    other,
                    "is no source of the package, and is asked only for a version that those lack",
                );
                self.fallbacks.push(other);
            }
        }
        self.upstreams.sort_by_key(|member| self.fallbacks.contains(member));
    }
}

impl Group {
    /// Whether a source lists the download's version, or another upstream has served it. A file that the `fallback` added
    /// to it, such as a POM with dependencies, would change the builds that name it.
    pub(super) async fn is_version_of_another(
        &self,
        download: &Download,
        choice: &Choice<'_>,
        fallback: &Member,
    ) -> Result<bool> {
        let has_served = async |member: &Member| {
            let served = self.remote(member).await?.served_versions(&choice.package).await?;
            Result::<_>::Ok(served.contains(&download.version))
        };
        if download.version.is_empty() || has_served(fallback).await? {
            return Ok(false);
        }
        for &other in choice.upstreams.iter().filter(|other| **other != fallback) {
            let is_source = !choice.fallbacks.contains(&other);
            if has_served(other).await?
                || (is_source && self.remote(other).await?.lists_version(download).await?)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn first_that_has_served<'a>(&self, choice: &Choice<'a>) -> Result<Option<&'a Member>> {
        if choice.upstreams.len() < 2 {
            return Ok(None);
        }
        for &member in &choice.upstreams {
            if self.remote(member).await?.has_served(&choice.package).await? {
                return Ok(Some(member));
            }
        }
        Ok(None)
    }

    /// The upstreams that have the package beside `first`. Those after it are not asked: that would tell them the name.
    /// Without the package's `index`, only those count that have served it.
    pub(super) async fn further_sources<'a>(
        &self,
        choice: &Choice<'a>,
        first: &Member,
        index: Option<&str>,
    ) -> Result<Vec<&'a Member>> {
        if !self.host.description.merges_upstreams {
            return Ok(Vec::new());
        }
        let package = choice.package.as_str();
        let mut sources = Vec::new();
        let mut is_before = true;
        for &other in choice.upstreams.iter().filter(|other| !choice.fallbacks.contains(other)) {
            if other == first {
                is_before = false;
                continue;
            }
            let remote = self.remote(other).await?;
            let is_source = match index {
                _ if remote.has_served(package).await? => true,
                None => false,
                Some(index) if remote.has_listed(package, index).await? => true,
                // One that cannot answer is no source, and a build goes on without it.
                Some(index) => {
                    let any_file = Download::new(package, package, Source::Index(index.to_owned()));
                    is_before && matches!(remote.has_package(&any_file, package).await, Ok(true))
                }
            };
            sources.extend(is_source.then_some(other));
        }
        Ok(sources)
    }
}
