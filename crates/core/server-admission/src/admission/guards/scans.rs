//! Finds the scans that later ones have replaced.

use std::collections::BTreeMap;

use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::{Error, Page};
use time::{Duration, OffsetDateTime};

use super::Guards;
use crate::admission::verifier::{Verifier, is_verifiable};

/// For each key that has signed a manifest's scan, when that has ended and how much it has found.
type Ranks = BTreeMap<String, (OffsetDateTime, usize)>;

impl Guards {
    /// The referrers of `subject` with the type of `pushed` whose scan has a later one by each of its keys. Only signed
    /// bytes say that, so nobody removes a scan without its key, and a copy may bring scans in any order.
    pub async fn replaced_scans(
        &self,
        repository: &RepositoryName,
        subject: Digest,
        pushed: Digest,
    ) -> Result<Vec<Digest>, Error> {
        let coverage = self.coverage(repository, None).await.ok().filter(|it| it.scanners.has_keys());
        let Some(coverage) = coverage else { return Ok(Vec::new()) };
        let ranks = |manifest| self.ranks(&coverage.scanners, repository, subject, manifest);
        if ranks(pushed).await?.is_empty() {
            return Ok(Vec::new());
        }
        let kind = self.registry.manifest(repository, &pushed.into()).await?.descriptor().artifact_type;
        let referrers =
            self.registry.referrers(repository, &subject, kind.as_ref(), &Page::default()).await?;
        let mut all = Vec::new();
        let mut latest = Ranks::new();
        for referrer in referrers.items {
            let own = ranks(referrer.digest).await?;
            for (key, rank) in &own {
                latest.entry(key.clone()).and_modify(|known| *known = (*known).max(*rank)).or_insert(*rank);
            }
            all.push((referrer.digest, own));
        }
        all.retain(|(_, own)| !own.is_empty() && own.iter().all(|(key, rank)| latest.get(key) > Some(rank)));
        Ok(all.into_iter().map(|(manifest, _)| manifest).collect())
    }

    /// Empty unless the manifest has one scan and nothing else.
    async fn ranks(
        &self,
        scanners: &Verifier,
        repository: &RepositoryName,
        subject: Digest,
        manifest: Digest,
    ) -> Result<Ranks, Error> {
        let stored = match self.registry.manifest(repository, &manifest.into()).await {
            Err(Error::ManifestUnknown(_)) => return Ok(Ranks::new()),
            stored => stored?,
        };
        let [layer] = stored.manifest.layers() else { return Ok(Ranks::new()) };
        if !is_verifiable(layer) {
            return Ok(Ranks::new());
        }
        let verified = scanners.verify_anew(&self.registry, repository, subject, layer).await?;
        let scans = verified.into_iter().flat_map(|verified| verified.scans);
        // A wrong clock must not make one scan replace all that follow.
        let latest = OffsetDateTime::now_utc() + Duration::HOUR;
        let scans = scans.filter(|(_, scan)| scan.finished < latest);
        Ok(scans.map(|(key, scan)| (key, (scan.finished, scan.flaws.len()))).collect())
    }
}
