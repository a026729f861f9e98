//! Reads the repository that a sync copies.

use std::time::Duration;

use bytes::Bytes;
use gossamer_egress::{Client, Fetch, SendError, Status};
use gossamer_sdk::PluginError;
use gossamer_sdk::layout::FileName;
use reqwest::{Method, Response};
use url::Url;

use crate::keys::Trusted;
use crate::object::{Id, METADATA_BYTES_MAX};
use crate::refs::{self, HEADS, Refs};
use crate::signature::Signature;
use crate::summaries::{SUMMARY, Source, Summaries};

/// The waits for an upstream whose summary, index and signatures do not fit: it replaces them one after the other.
const PAUSES_MS: [u64; 3] = [100, 500, 2_000];

/// How often a file with a wrong checksum is downloaded. One of the servers behind a name may have a damaged copy.
pub(crate) const MISMATCHES_MAX: usize = 3;

pub(crate) struct Upstream {
    /// With the credentials of the repository.
    pub(crate) client: Client,
    pub(crate) url: Url,
    /// None if nothing needs a signature.
    pub(crate) keys: Option<Trusted>,
}

impl Upstream {
    pub(crate) async fn require_archive(&self) -> Result<(), PluginError> {
        let config =
            self.read("config").await?.ok_or("the remote is no OSTree repository: it has no config")?;
        if !String::from_utf8_lossy(&config)
            .lines()
            .any(|line| line.replace(' ', "").starts_with("mode=archive"))
        {
            return Err("the remote is no OSTree repository of the mode archive".into());
        }
        Ok(())
    }

    /// The summary, index and signatures of one moment.
    pub(crate) async fn summaries(&self) -> Result<Summaries, PluginError> {
        let mut pauses = PAUSES_MS.into_iter();
        loop {
            let summaries = Summaries::read(self).await?;
            let verdict = if !summaries.is_current(self).await? {
                Err("the remote's summary keeps changing".to_owned())
            } else if summaries.summary.is_none() && summaries.files.contains_key(SUMMARY) {
                Err("the remote's summary is damaged".to_owned())
            } else {
                Ok(())
            };
            let is_torn = summaries.signature == Signature::Broken || summaries.index_fault.is_some();
            match pauses.next().filter(|_| verdict.is_err() || is_torn) {
                Some(pause) => tokio::time::sleep(Duration::from_millis(pause)).await,
                None => return Ok(verdict.map(|()| summaries)?),
            }
        }
    }

    /// The refs with these names, or all if there are none.
    pub(crate) async fn refs(&self, summaries: &Summaries, names: &[String]) -> Result<Refs, PluginError> {
        let listed = summaries.refs();
        let paths: Vec<_> = match names {
            [] if summaries.summary.is_none() => {
                return Err("the remote has no summary, so name the refs to sync".into());
            }
            [] => listed.keys().cloned().collect(),
            _ => names.iter().map(|name| format!("{HEADS}{name}")).collect(),
        };
        let mut refs = Refs::new();
        for path in paths {
            let name = refs::name(&path);
            path.parse::<FileName>().map_err(|error| format!("the ref {name:?}: {error}"))?;
            let id = match listed.get(&path) {
                Some(id) => Some(*id),
                None => self.read(&path).await?.and_then(|content| refs::parse(&content)),
            };
            refs.insert(path.clone(), id.ok_or_else(|| format!("the remote has no ref {name:?}"))?);
        }
        Ok(refs)
    }

    /// A file that fits into memory, and has this checksum.
    pub(crate) async fn checked(&self, path: &str, checksum: Id) -> Result<Option<Bytes>, PluginError> {
        for _ in 0..MISMATCHES_MAX {
            let Some(answer) = self.get(path, Fetch::PATIENT.verified()).await? else { return Ok(None) };
            let content = gossamer_egress::read(answer, METADATA_BYTES_MAX).await?;
            if checksum.is_of(&content) {
                return Ok(Some(content));
            }
        }
        Err(format!("{path} does not match its checksum").into())
    }

    /// None for what the remote lacks.
    pub(crate) async fn get(&self, path: &str, how: Fetch) -> Result<Option<Response>, PluginError> {
        let answer = self.ask(path, how).await?;
        match answer.status().as_u16() {
            200 => Ok(Some(answer)),
            404 | 410 => Ok(None),
            403 if self.may_be_absent(path).await? => Ok(None),
            _ => Err(SendError::answer(&self.url, format!("{} for {path}", Status::of(&answer))).into()),
        }
    }

    /// Buckets answer 403 for what they do not have. But every repository has a config, and a refused signature must
    /// not pass for an unsigned summary.
    async fn may_be_absent(&self, path: &str) -> Result<bool, PluginError> {
        if self.keys.is_some() && path.ends_with(".sig") {
            return Ok(self.ask(&format!("{path}.absent"), Fetch::PATIENT).await?.status().as_u16() != 404);
        }
        Ok(path != "config")
    }

    async fn ask(&self, path: &str, how: Fetch) -> Result<Response, PluginError> {
        let mut url = self.url.clone();
        url.path_segments_mut()
            .map_err(|()| "the remote's URL has no path")?
            .pop_if_empty()
            .extend(path.split('/'));
        Ok(self.client.fetch(self.client.request(Method::GET, &url).map_err(SendError::from)?, how).await?)
    }
}

impl Source for Upstream {
    type Error = PluginError;

    async fn read(&self, path: &str) -> Result<Option<Bytes>, PluginError> {
        let Some(answer) = self.get(path, Fetch::PATIENT).await? else { return Ok(None) };
        Ok(Some(gossamer_egress::read(answer, METADATA_BYTES_MAX).await?))
    }
}
