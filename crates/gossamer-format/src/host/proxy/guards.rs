//! Asks the core what its guards say about versions that are not stored yet: for an index, and before a download.

use axum::http::StatusCode;
use gossamer_guards::calls::{
    BYTES_MAX, DOWNLOAD_PATH, DownloadQuery, HIDING_PATH, HidingQuery, Refused, STATE_HEADER,
};
use gossamer_guards::hiding::{Hiding, Listed};
use gossamer_sdk::Code;
use serde::Serialize;
use serde::de::DeserializeOwned;
use time::OffsetDateTime;

use super::offer::{Offer, is_version};
use super::waiting::FAILED_FOR;
use super::{Remote, age};
use crate::host::{Shared, origin};
use crate::{Download, Error, File, Lookup, Result, Source};

impl Remote {
    /// Leaves out what the guards hide, or lists it as yanked: a client that insists is then told the reason.
    pub(super) async fn hide_refused(
        &self,
        files: Vec<File>,
        lookup: &Lookup,
        offer: &mut Offer,
    ) -> Result<Vec<File>> {
        let Some((state, delegation)) = origin::header(STATE_HEADER).zip(origin::caller()) else {
            return Ok(files);
        };
        let mut listed = Listed::new();
        for file in files.iter().filter(|file| is_version(file)) {
            listed.entry(file.package.clone()).or_default().insert(file.version.clone());
        }
        if listed.is_empty() {
            return Ok(files);
        }
        let packages = listed.keys().cloned().collect();
        let query = HidingQuery { part: self.fetched_part(&lookup.package)?, delegation, packages };
        // Each download is judged anyway.
        let hiding: Hiding = self.host.ask_guards(HIDING_PATH, &query).await.unwrap_or_default();
        let now = OffsetDateTime::now_utc();
        if hiding.state != state {
            offer.expire_at(now + FAILED_FOR);
        }
        if hiding.advisories.is_empty() && hiding.guards.iter().all(|guard| guard.blocks.is_empty()) {
            return Ok(files);
        }
        let name = self.host.name;
        let judging = self.host.call(move |format| {
            let mut versions = hiding.bounds();
            versions.extend(listed.values().flatten().cloned());
            Ok(hiding.refused(name, &listed, &*format.order(versions.into_iter().collect())?, now))
        });
        let refused = judging.await?;
        let is_refused = |file: &&File| refused.contains_key(&(file.package.clone(), file.version.clone()));
        let is_asked =
            |file: &&File| is_version(file) && lookup.version.as_ref().is_none_or(|it| *it == file.version);
        if !lookup.package.is_empty()
            && files.iter().filter(is_asked).all(|file| is_refused(&file))
            && let Some(last) = files.iter().rfind(is_asked)
        {
            offer.refused = Some(Box::new(self.query(last.clone(), query.delegation)?));
        }
        let mut shown = Vec::with_capacity(files.len());
        for file in files {
            match refused.get(&(file.package.clone(), file.version.clone())).filter(|_| is_version(&file)) {
                Some(reason) => shown.extend(self.hide(&file, reason, lookup, offer)?),
                None => shown.push(file),
            }
        }
        Ok(shown)
    }

    /// Returns what the index has in its place.
    fn hide(&self, file: &File, reason: &str, lookup: &Lookup, offer: &mut Offer) -> Result<Option<File>> {
        if let Some(yanked) = self.host.format.yanked(file, Some(reason))? {
            return Ok(Some(yanked));
        }
        let refusal = || Error::new(403, reason).with_code(Code::Guard);
        offer.withheld.push((file.package.clone(), file.name.clone()));
        if lookup.version.as_ref() == Some(&file.version) {
            offer.of_version = Some(refusal());
        }
        if !lookup.or_empty {
            offer.if_empty.get_or_insert_with(refusal);
        }
        Ok(None)
    }

    /// Refuses a download that the guards would. True if its client must get nothing before the file is stored and judged.
    pub(super) async fn judge_unfetched(&self, download: &Download) -> Result<bool> {
        if !age::is_judged() {
            return Ok(false);
        }
        let (Source::Index(index), Some(delegation)) = (&download.source, origin::caller()) else {
            return Ok(true);
        };
        let listed = self.find_listed(&self.index_name(index, &download.package), &download.name).await?;
        let Some(file) = listed.map(|listed| listed.file).filter(is_version) else { return Ok(true) };
        self.require_public_file(download, &file).await?;
        let query = self.query(file, delegation)?;
        match self.host.ask_guards::<Option<Refused>>(DOWNLOAD_PATH, &query).await {
            // An admission policy sees only what is stored, and a refused file may have the same bytes.
            Some(None) => Ok(age::has_policy() || query.digest.is_none()),
            Some(Some(Refused { status: 403, code, reason })) => {
                let code = Code::received(StatusCode::FORBIDDEN, Some(&code));
                Err(Error::new(403, reason).with_code(code))
            }
            Some(Some(_)) | None => Ok(true),
        }
    }

    fn query(&self, file: File, delegation: String) -> Result<DownloadQuery> {
        Ok(DownloadQuery {
            part: self.fetched_part(&file.package)?,
            delegation,
            digest: format!("sha256:{}", file.checksum("sha256")).parse().ok(),
            package: file.package,
            version: file.version,
            file: file.name,
        })
    }
}

impl Shared {
    /// The core records whom it refuses. A client that finds no version in an index never asks for a file.
    pub(in crate::host) async fn report_refusal(&self, query: &DownloadQuery) {
        self.ask_guards::<Option<Refused>>(DOWNLOAD_PATH, query).await;
    }

    /// None if no core answers.
    async fn ask_guards<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &(impl Serialize + Sync),
    ) -> Option<T> {
        let query = serde_json::to_vec(query).ok()?;
        let answer = self.as_plugin.query_core(path, query.into(), BYTES_MAX).await.ok()??;
        serde_json::from_slice(&answer).ok()
    }
}
