//! Finds a file in a group: at the member that has published its package, or at the first upstream that has that.

use futures::FutureExt as _;
use futures::future::try_join_all;

use super::choice::Choice;
use super::member::Member;
use super::{Group, as_plugin};
use crate::host::proxy::{Found, Remote};
use crate::{Download, Error, File, Result, Source};

impl Group {
    pub(in crate::host) async fn find(&self, download: &Download) -> Result<Found> {
        if matches!(download.source, Source::Listing) {
            return Err(Self::unsupported());
        }
        self.note_rivals();
        as_plugin(async {
            let package = self.package_of(download).await?;
            let download = &self.with_package(download, &package);
            let (surveyed, mut choice) = self.survey_and_choose(&package, false).await?;
            let is_general = choice.package.is_empty() && !matches!(download.source, Source::Local);
            let found = if is_general {
                self.find_anywhere(download, &mut choice).boxed().await
            } else {
                self.find_by(download, &mut choice).await
            };
            self.explain(&choice);
            if let Ok(Found::Stored(part, row)) = &found {
                self.tell_core(download, &choice, &surveyed, (part, row)).boxed().await;
            }
            found
        })
        .await
    }

    /// Whether a member supplies the download's version from its own files.
    pub(in crate::host) async fn has_version(&self, download: &Download) -> Result<bool> {
        as_plugin(async {
            for owner in self.choose(&download.package).await?.suppliers()? {
                if self.host.has_version(&owner.repository, download).await? {
                    return Ok(true);
                }
            }
            Ok(false)
        })
        .await
    }

    pub(in crate::host) fn unsupported() -> Error {
        Error::new(501, "indexes that are signed together cannot be merged, so ask a member of this group")
    }

    /// If the request does not tell it, the first member does that knows the file.
    async fn package_of(&self, download: &Download) -> Result<String> {
        if !download.package.is_empty() {
            return Ok(download.package.clone());
        }
        let rows: Vec<_> =
            self.members.iter().map(|member| self.host.own_file(&member.repository, download)).collect();
        for (member, found) in self.members.iter().zip(try_join_all(rows).await?) {
            if let Some((_, row)) = found.filter(|(_, row)| member.admits(&row.file.package)) {
                return Ok(row.file.package);
            }
        }
        if !matches!(download.source, Source::Index(_)) {
            return Ok(String::new());
        }
        let mut choice = self.choose("").await?;
        let mut failure = None;
        for member in choice.upstreams.clone() {
            let remote = self.remote(member).await?;
            match remote.describe(download).await {
                Ok(Some(file)) if member.admits(&file.package) => return Ok(file.package),
                // It is asked again if it may supply the package that a later one names.
                Err(error) if !remote.has_lacked(download, true).await? => {
                    failure = failure.or(Some(choice.note_error(member, error)));
                }
                Ok(_) | Err(_) => {}
            }
        }
        Err(failure.unwrap_or_else(|| choice.missing(&download.name)))
    }

    /// Names the package if the download's index does not depend on that.
    fn with_package(&self, download: &Download, package: &str) -> Download {
        let is_whole =
            matches!(&download.source, Source::Index(index) if self.host.description.is_whole(index));
        Download {
            package: if is_whole { package } else { &download.package }.to_owned(),
            ..download.clone()
        }
    }

    async fn find_by<'a>(&'a self, download: &Download, choice: &mut Choice<'a>) -> Result<Found> {
        let superseded = self.superseded(&choice.owners, &choice.package).await?;
        for owner in choice.suppliers()? {
            let counts = |file: &File| {
                file.package == choice.package
                    && !superseded.iter().any(|(of, it)| *of == owner && it.name == file.name)
            };
            let found = self.host.own_file(&owner.repository, download).await?;
            if let Some((part, row)) = found.filter(|(_, row)| counts(&row.file)) {
                choice.note(owner, "answers with what it has published");
                return Ok(Found::Stored(part, Box::new(row)));
            }
        }
        if matches!(download.source, Source::Local) {
            return Err(choice.missing(&download.name));
        }
        let index = match &download.source {
            Source::Index(index) | Source::Path { index: Some(index) } => index.as_str(),
            Source::Local | Source::Path { index: None } | Source::Listing => "",
        };
        let index = download.package_index.as_deref().unwrap_or(index);
        self.settle_source(choice, index).boxed().await?;
        let upstreams = self.worth_asking(download, choice).await?;
        let mut first = None;
        for &member in &upstreams {
            if first.is_some_and(|first| !self.unites(first, member, &choice.package)) {
                continue;
            }
            if choice.fallbacks.contains(&member)
                && self.is_version_of_another(download, choice, member).boxed().await?
            {
                choice.note(member, "is not asked, since another upstream has this version");
                continue;
            }
            let remote = self.remote_for(member, choice).await?;
            if !choice.may_read(member) {
                let has_it = remote.has_package_or_file(download, &choice.package).boxed().await;
                if has_it.map_err(|error| choice.note_error(member, error))? {
                    return Err(choice.hidden());
                }
                continue;
            }
            if let Some(found) = self.ask(member, &remote, download, choice).await? {
                let is_version = match &found {
                    Found::Stored(_, row) => !row.file.version.is_empty(),
                    Found::Arriving(_) => true,
                };
                if is_version {
                    self.remember_upstream(choice, member, index).boxed().await?;
                }
                if is_version && self.is_merged(choice, member) {
                    self.remember_file(&download.name, member).boxed().await?;
                }
                return Ok(found);
            }
            let may_hide = first.is_none()
                && upstreams.last() != Some(&member)
                && !self.host.description.merges_upstreams;
            if may_hide
                && remote
                    .has_package(download, &choice.package)
                    .await
                    .map_err(|error| choice.note_error(member, error))?
            {
                choice.note(member, "has the package at its upstream, but not this file");
                first = Some(member);
            }
        }
        Err(choice.missing(&download.name))
    }

    /// None if the member lacks the file.
    async fn ask<'a>(
        &self,
        member: &'a Member,
        remote: &Remote,
        download: &Download,
        choice: &mut Choice<'a>,
    ) -> Result<Option<Found>> {
        match self.fetch(remote, download, choice).await {
            Ok(found) => {
                choice.note(member, "answers from its upstream");
                Ok(Some(found))
            }
            Err(error) => {
                let error = choice.note_error(member, error);
                // No later member may give other content to a name that this one has served.
                if error.is_miss() && !remote.has_stored(download).await? { Ok(None) } else { Err(error) }
            }
        }
    }

    /// Of a merged name, a version that a member has or had gains no file from an upstream.
    async fn fetch(&self, remote: &Remote, download: &Download, choice: &Choice<'_>) -> Result<Found> {
        if !choice.publications.is_empty() {
            let version = remote
                .describe(download)
                .await?
                .map_or_else(|| download.version.clone(), |file| file.version);
            if self
                .published_versions(choice)
                .await?
                .iter()
                .any(|own| self.host.is_same_version(own, &version))
            {
                return Err(Error::new(404, "a member has published this version"));
            }
        }
        remote.file(download).boxed().await
    }

    /// With those that were deleted.
    pub(super) async fn published_versions(&self, choice: &Choice<'_>) -> Result<Vec<String>> {
        let mut versions = Vec::new();
        for publication in &choice.publications {
            let rows = self.host.own_rows(&publication.member.repository, &choice.package).await?;
            versions.extend(rows.all.iter().map(|row| row.file.version.clone()));
        }
        versions.dedup();
        Ok(versions)
    }

    /// Whether another upstream supplies files of the package too.
    fn is_merged(&self, choice: &Choice<'_>, member: &Member) -> bool {
        choice.upstreams.iter().any(|other| *other != member && self.unites(member, other, &choice.package))
    }

    /// If a member has stored the file, those before it that have lacked it are not asked again. So a warm build sends
    /// no request, and a URL keeps its content.
    async fn worth_asking<'a>(
        &self,
        download: &Download,
        choice: &mut Choice<'a>,
    ) -> Result<Vec<&'a Member>> {
        let mut upstreams = choice.upstreams.clone();
        let mut stored = None;
        for (position, &member) in choice.upstreams.iter().enumerate().skip(1) {
            if !self.remote(member).await?.has_stored(download).await? {
                continue;
            }
            if self.is_merged(choice, member) && self.is_source_of_file(&download.name, member).await? {
                return Ok(vec![member]);
            }
            stored = stored.or(Some((position, member)));
        }
        let Some((position, holder)) = stored else { return Ok(upstreams) };
        for member in choice.upstreams.iter().take(position) {
            let is_merged = choice.may_read(member) && member.merges_with(holder, &choice.package);
            if !self.remote(member).await?.has_lacked(download, is_merged).await? {
                return Ok(upstreams);
            }
        }
        for member in upstreams.drain(..position) {
            choice.note(member, "lacked it when its upstream was last asked");
        }
        Ok(upstreams)
    }

    /// What belongs to no package, such as a tile of Go's checksum database, is as good from any upstream.
    async fn find_anywhere<'a>(&'a self, download: &Download, choice: &mut Choice<'a>) -> Result<Found> {
        let mut upstreams = self.worth_asking(download, choice).await?;
        upstreams.retain(|member| choice.may_read(member));
        upstreams.sort_by_key(|member| member.is_limited());
        let mut failure = None;
        for member in upstreams {
            match self.ask(member, &self.remote(member).await?, download, choice).await {
                // Only the upstream's answer has told its package.
                Ok(Some(Found::Stored(_, row))) if !row.file.package.is_empty() => {
                    *choice = self.choose(&row.file.package).await?;
                    return self.find_by(download, choice).boxed().await;
                }
                Ok(Some(found)) => return Ok(found),
                Ok(None) => {}
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.unwrap_or_else(|| choice.missing(&download.name)))
    }
}
