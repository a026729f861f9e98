//! What a group needs to know of an upstream to choose between it and others.

use gossamer_sdk::files::calls::supplied::Tagged;

use gossamer_sdk::Digest;

use super::stored_index::{IndexName, package_key, version_key};
use super::waiting::Fallback;
use super::{Remote, misses};
use crate::{Download, File, Result, Source};

impl Remote {
    /// Whether an index has any version of the package.
    pub(in crate::host) async fn lists(&self, index: Digest, package: &str) -> Result<bool> {
        Ok(self.find_in(index, &package_key(package)).await?.is_some())
    }

    /// Whether the stored index has any version of the package. The upstream is not asked.
    pub(in crate::host) async fn has_listed(&self, package: &str, index: &str) -> Result<bool> {
        let Some(stored) = self.stored_index(&self.index_name(index, package)).await? else {
            return Ok(false);
        };
        self.lists(stored, package).await
    }

    /// Asks the upstream for the download's index, but not for its file.
    pub(in crate::host) async fn has_package(&self, download: &Download, package: &str) -> Result<bool> {
        let Some(name) = self.index_of(download) else { return Ok(false) };
        if !self.is_public(package).await? {
            return Ok(false);
        }
        if self.has_stored(download).await? || self.keeps(package, &name.name).await? {
            return Ok(true);
        }
        match self.index(&name, Fallback::Nothing).await {
            Err(error) if error.is_miss() => Ok(false),
            digest => self.lists(digest?, package).await,
        }
    }

    /// Asks the upstream for the download's index, like [`has_package`](Self::has_package).
    pub(in crate::host) async fn lists_version(&self, download: &Download) -> Result<bool> {
        let Some(name) = self.index_of(download) else { return Ok(false) };
        let key = version_key(&File::new("", &download.package, &download.version));
        match self.index(&name, Fallback::Nothing).await {
            Err(error) if error.is_miss() => Ok(false),
            digest => Ok(self.find_in(digest?, &key).await?.is_some()),
        }
    }

    /// A file that is found by its path may be in no index.
    pub(in crate::host) async fn has_package_or_file(
        &self,
        download: &Download,
        package: &str,
    ) -> Result<bool> {
        let has_package = self.has_package(download, package).await?;
        if has_package || !matches!(download.source, Source::Path { index: Some(_) }) {
            return Ok(has_package);
        }
        match self.file(download).await {
            Err(error) if error.is_miss() => Ok(false),
            Err(error) if error.status() != 403 => Err(error),
            Ok(_) | Err(_) => Ok(true),
        }
    }

    /// The download's file as it is stored, or as its index has it.
    pub(in crate::host) async fn describe(&self, download: &Download) -> Result<Option<File>> {
        if let Some(stored) = self.fetched_file(&download.package, &download.name).await? {
            return Ok(Some(stored.file));
        }
        let Source::Index(index) = &download.source else { return Ok(None) };
        self.require_public(&download.package, "").await?;
        match self.find_listed(&self.index_name(index, &download.package), &download.name).await {
            Err(error) if error.is_miss() => Ok(None),
            listed => Ok(listed?.map(|listed| listed.file)),
        }
    }

    /// Whether the upstream lacked the download when it was last asked. It is not asked now.
    pub(in crate::host) async fn has_lacked(&self, download: &Download, is_merged: bool) -> Result<bool> {
        let is_merged = is_merged || self.host.description.merges_upstreams;
        let is_by_index = matches!(download.source, Source::Index(_));
        let index = self.index_of(download).filter(|_| is_by_index || !is_merged);
        if let Some(index) = index.as_ref().filter(|_| !is_merged)
            && self.keeps(&download.package, &index.name).await?
        {
            return Ok(false);
        }
        if let Some(index) = index
            && !self.is_missing(&index.record()).await?
        {
            // Unless upstreams merge, one that has the package decides on all its files.
            let may_lack = is_merged || index.package != download.package;
            let Some(stored) = self.stored_index(&index).await?.filter(|_| may_lack) else {
                return Ok(false);
            };
            let key = if is_merged { download.name.clone() } else { package_key(&download.package) };
            return Ok(self.find_in(stored, &key).await?.is_none() && !self.has_stored(download).await?);
        }
        Ok(is_by_index || self.is_missing(&misses::of_file(&download.name, "")).await?)
    }

    /// The records that are enough for [`has_lacked`](Self::has_lacked), whoever asks.
    pub(in crate::host) async fn records_of_lack(&self, download: &Download) -> Option<Vec<Tagged>> {
        let is_by_index = matches!(download.source, Source::Index(_));
        let mut records = Vec::new();
        if let Some(index) =
            self.index_of(download).filter(|_| is_by_index || !self.host.description.merges_upstreams)
        {
            records.push(self.record_of_miss(&index.record()).await?);
        }
        if !is_by_index {
            records.push(self.record_of_miss(&misses::of_file(&download.name, "")).await?);
        }
        Some(records)
    }

    /// Whether it stores the download's file, or has served it before a clean-up.
    pub(in crate::host) async fn has_stored(&self, download: &Download) -> Result<bool> {
        let Download { package, name, .. } = download;
        Ok(self.fetched_file(package, name).await?.is_some() || self.pin(package, name).await?.is_some())
    }

    /// Whether a package stays with this upstream, whatever that says now: clients have got some version of it.
    pub(in crate::host) async fn keeps(&self, package: &str, index: &str) -> Result<bool> {
        Ok(!package.is_empty() && !self.is_of_one_platform(index) && self.has_served(package).await?)
    }

    /// The packages and names of the files that stay with this upstream. With an empty package, those of all.
    pub(in crate::host) async fn kept(&self, package: &str, index: &str) -> Result<Vec<(String, String)>> {
        if self.is_of_one_platform(index) {
            return Ok(Vec::new());
        }
        let served = self.served_files(package).await?.into_iter().filter(|file| !file.version.is_empty());
        Ok(served.map(|file| (file.package, file.name)).collect())
    }

    /// Whether the index is one of several whole ones. A stored file may then be of another, and a later upstream may
    /// supply this platform. What was served by this index stays listed in it.
    fn is_of_one_platform(&self, index: &str) -> bool {
        let description = &self.host.description;
        description.is_whole(index) && !description.whole_indexes.iter().any(|name| name == index)
    }

    /// Changes with a purge, after which the upstream keeps less.
    pub(in crate::host) fn purge_state(&self) -> String {
        self.key("")
    }

    /// Whether a client has got some version of the package. Only a purge ends that.
    pub(in crate::host) async fn has_served(&self, package: &str) -> Result<bool> {
        Ok(!self.served_versions(package).await?.is_empty())
    }

    pub(in crate::host) async fn served_versions(&self, package: &str) -> Result<Vec<String>> {
        let versions = self.served_files(package).await?.into_iter().map(|file| file.version);
        Ok(versions.filter(|version| !version.is_empty()).collect())
    }

    pub(super) fn index_of(&self, download: &Download) -> Option<IndexName> {
        let (Source::Index(name) | Source::Path { index: Some(name) }) = &download.source else {
            return None;
        };
        Some(self.index_name(name, &download.package))
    }
}
