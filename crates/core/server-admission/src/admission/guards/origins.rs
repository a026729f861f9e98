//! Tells a public package that was imported, uploaded or promoted here from an own one of the same name. A file with an
//! upstream's checksum is public, however it has come.
//!
//! Only a format can read its upstreams' indexes. Its answer is kept among the verdicts, so that it holds while the
//! plugin is down, and after the cache has dropped the package.

use std::time::Duration;

use gossamer_guards::calls::{ORIGIN_PATH, OriginQuery};
use gossamer_memo::Memo;
use gossamer_oci::Digest;
use gossamer_server_base::debug;
use serde_json::json;
use tokio::time::Instant;

use super::Guards;
use super::coverage::Coverage;
use crate::admission::package::Package;

/// How long a file counts as an own one before the format is asked again. A cache may learn of it at any time.
const LEASE: Duration = Duration::from_secs(2);

pub(super) type Origins = Memo<String, Known, { 1 << 20 }>;

#[derive(Clone, Copy)]
pub(super) enum Known {
    Public,
    OwnUntil(Instant),
}

impl Guards {
    /// Whether advisories apply to a file whose origin is this registry. The error says why that is not known.
    pub(super) async fn is_public_copy(
        &self,
        coverage: &Coverage,
        package: &Package,
    ) -> Result<bool, String> {
        let Some(digest) = package.digest else { return Ok(false) };
        if !coverage.judges_flaws() || !self.has_advisories(coverage, package).await {
            return Ok(false);
        }
        let key = format!("{}\n{}\n{digest}", package.format, package.name);
        self.verdicts.note_asked(&key);
        match self.origins.get(&key) {
            Some(Known::Public) => return Ok(true),
            Some(Known::OwnUntil(until)) if Instant::now() < until => return Ok(false),
            Some(Known::OwnUntil(_)) | None => {}
        }
        let is_public = Box::pin(self.find_origin(&key, package, digest)).await?;
        let known = if is_public { Known::Public } else { Known::OwnUntil(Instant::now() + LEASE) };
        let bytes = key.len();
        self.origins.insert(key, known, bytes);
        Ok(is_public)
    }

    /// Nearly all own packages end here. A lack of advisories holds none of them back.
    async fn has_advisories(&self, coverage: &Coverage, package: &Package) -> bool {
        let Ok(edition) = self.sources.current().await else { return false };
        for ecosystem in &coverage.ecosystems {
            let found = self.sources.of_package(&edition, ecosystem, &package.name).await;
            if !found.is_ok_and(|advisories| advisories.is_empty()) {
                return true;
            }
        }
        false
    }

    async fn find_origin(&self, key: &str, package: &Package, digest: Digest) -> Result<bool, String> {
        let key = Digest::sha256(key.as_bytes()).hex();
        let stored = self.registry.verdicts(key.clone()).await.ok().flatten();
        let stored: Option<bool> = stored.and_then(|text| text.parse().ok());
        if stored == Some(true) {
            return Ok(true);
        }
        let is_public = match self.ask_for_origin(package, digest).await {
            Ok(is_public) => is_public,
            Err(cause) => return stored.ok_or(cause),
        };
        if stored != Some(is_public)
            && let Err(error) = self.registry.put_verdicts(key, is_public.to_string()).await
        {
            debug!(%error, "Cannot store a verdict"); // a full disk still serves
        }
        Ok(is_public)
    }

    async fn ask_for_origin(&self, package: &Package, digest: Digest) -> Result<bool, String> {
        let Package { format, name, version, part, .. } = package;
        let caches = self.caches_of(format.as_str()).await.map_err(|problem| problem.detail().to_owned())?;
        if caches.is_empty() {
            return Ok(false);
        }
        let query = OriginQuery {
            part: part.clone(),
            package: name.clone(),
            version: version.clone(),
            digest,
            caches,
        };
        let unanswered =
            |why: String| format!("the plugin {format} must tell whether it is a public package, and {why}");
        let answer = self
            .formats
            .ask(format, ORIGIN_PATH, json!(query).to_string().into())
            .await
            .map_err(unanswered)?;
        serde_json::from_slice(&answer).map_err(|_| unanswered("it has no such call".to_owned()))
    }
}
