//! Has formats judge versions, and keeps their verdicts in the catalog.
//!
//! A verdict is about one version and one set of versions, so it never gets out of date: an advisory or a block that
//! changes has another fingerprint.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_guards::calls::{self, VerdictQuery};
use gossamer_guards::{Verdict, Versions};
use gossamer_memo::Memo;
use gossamer_oci::{Digest, PluginName};
use gossamer_registry::Registry;
use gossamer_server_base::debug;
use gossamer_server_routing::directory::Directory;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Formats;

const VERDICT_BYTES: usize = 160;
/// Beyond it, a version's record begins anew, without the verdicts on sets that nobody asks for any more.
const VERDICTS_MAX: usize = 20_000;

pub(super) struct Verdicts {
    registry: Registry,
    directory: Directory,
    formats: Arc<dyn Formats>,
    known: Memo<String, Arc<Record>, { 8 << 20 }>,
    /// During a walk over all that is stored, the records of the catalog that nobody has asked for yet.
    unasked: Mutex<HashSet<String>>,
}

/// One version of a package.
#[derive(Clone, Copy)]
pub(super) struct Release<'a> {
    pub(super) format: &'a PluginName,
    pub(super) package: &'a str,
    pub(super) version: &'a str,
}

/// Its JSON is a stored format. One that cannot be read is made again.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    /// Of the plugin. Another may have corrected the order.
    judged_by: Option<semver::Version>,
    verdicts: BTreeMap<Digest, Verdict>,
}

pub(super) fn fingerprint(versions: &Versions) -> Digest {
    Digest::sha256(&serde_json::to_vec(versions).unwrap_or_default()) // texts always serialise
}

impl Verdicts {
    pub(super) fn new(registry: Registry, directory: Directory, formats: Arc<dyn Formats>) -> Self {
        Self { registry, directory, formats, known: Memo::default(), unasked: Mutex::default() }
    }

    /// Removes the records that nobody asks for while `walk` asks for those of all stored versions. The others are about
    /// versions that were deleted, or that were only in an index.
    pub(super) async fn prune_during<E>(&self, walk: impl Future<Output = Result<(), E>>) -> Result<(), E> {
        let keys = self.registry.verdict_keys().await.unwrap_or_default();
        *self.unasked() = keys.into_iter().collect();
        let walked = walk.await;
        let unasked: Vec<_> = std::mem::take(&mut *self.unasked()).into_iter().collect();
        walked?;
        if !unasked.is_empty() {
            // Or one that is stored again would have its verdict only in memory.
            self.known.clear();
        }
        if let Err(error) = self.registry.forget_verdicts(&unasked).await {
            debug!(%error, "Cannot remove verdicts that nothing needs");
        }
        Ok(())
    }

    fn unasked(&self) -> MutexGuard<'_, HashSet<String>> {
        self.unasked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_asked(&self, key: &str) {
        let mut unasked = self.unasked();
        if !unasked.is_empty() {
            unasked.remove(&Digest::sha256(key.as_bytes()).hex());
        }
    }

    /// For each set, which comes with its fingerprint, the verdict or the reason why there is none.
    pub(super) async fn of(
        &self,
        release: Release<'_>,
        sets: &[(&Versions, Digest)],
    ) -> Vec<Result<Verdict, String>> {
        let Release { format, package, version } = release;
        let key = format!("{format}\n{package}\n{version}");
        self.note_asked(&key);
        let snapshot = self.directory.snapshot();
        let newest = snapshot.instances(format).iter().map(|instance| &instance.version).max();
        let suffices = |record: &Record| {
            (newest.is_none() || newest == record.judged_by.as_ref())
                && sets.iter().all(|(_, set)| record.verdicts.contains_key(set))
        };
        let (record, cause) = match self.known.get(&key).filter(|known| suffices(known)) {
            Some(known) => (known, String::new()),
            None => {
                let mut record = Box::pin(self.stored(&key)).await;
                let mut result = Ok(());
                if !suffices(&record) {
                    result = Box::pin(self.judge(release, sets, (&key, &mut record), newest)).await;
                }
                let record = Arc::new(record);
                self.known.insert(key, Arc::clone(&record), record.verdicts.len() * VERDICT_BYTES);
                (record, result.err().unwrap_or_default())
            }
        };
        let verdict = |(versions, set): &(&Versions, Digest)| {
            let verdict = record.verdicts.get(set).cloned().or_else(|| versions.evident_verdict(version));
            verdict.ok_or_else(|| cause.clone())
        };
        sets.iter().map(verdict).collect()
    }

    /// With what is only in memory, because the disk was full.
    async fn stored(&self, key: &str) -> Record {
        let text = self.registry.verdicts(Digest::sha256(key.as_bytes()).hex()).await.ok().flatten();
        let stored: Option<Record> = text.and_then(|text| serde_json::from_str(&text).ok());
        let known = self.known.get(key).unwrap_or_default();
        let Some(mut record) = stored else { return Record::clone(&known) };
        if known.judged_by == record.judged_by {
            record.verdicts.extend(known.verdicts.clone());
        }
        record
    }

    async fn judge(
        &self,
        release: Release<'_>,
        sets: &[(&Versions, Digest)],
        (key, record): (&str, &mut Record),
        plugin: Option<&semver::Version>,
    ) -> Result<(), String> {
        let query = VerdictQuery {
            version: Some(release.version.to_owned()),
            sets: sets.iter().map(|(versions, _)| Versions::clone(versions)).collect(),
        };
        let answer = self.ask(release.format, &query).await?;
        if answer.verdicts.len() != sets.len() {
            return Err(format!("the plugin {} has left out verdicts", release.format));
        } else if record.judged_by.as_ref() != plugin || record.verdicts.len() > VERDICTS_MAX + sets.len() {
            *record = Record { judged_by: plugin.cloned(), verdicts: BTreeMap::new() };
        }
        record.verdicts.extend(sets.iter().map(|(_, set)| *set).zip(answer.verdicts));
        let key = Digest::sha256(key.as_bytes()).hex();
        if let Err(error) = self.registry.put_verdicts(key, json!(record).to_string()).await {
            debug!(%error, "Cannot store a verdict"); // a full disk still serves
        }
        Ok(())
    }

    pub(super) async fn ask(
        &self,
        format: &PluginName,
        query: &VerdictQuery,
    ) -> Result<calls::Verdicts, String> {
        let answer = self.formats.ask(format, calls::VERDICTS_PATH, json!(query).to_string().into()).await;
        let parsed = answer
            .and_then(|answer| serde_json::from_slice(&answer).map_err(|_| "it has no such call".to_owned()));
        parsed.map_err(|why| format!("the plugin {format} must compare the versions, and {why}"))
    }
}
