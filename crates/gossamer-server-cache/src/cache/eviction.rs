//! Deletes the manifests that were pulled longest ago. Garbage collection then frees their blobs.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_oci::Digest;
use gossamer_registry::Error;
use gossamer_server_base::{info, warn};
use time::OffsetDateTime;
use tokio::time::{Instant, sleep, timeout};

use super::Cache;
use super::attachments::subject_of;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60 * 60);

/// A cached manifest.
#[derive(Clone, Debug)]
struct Cached {
    digest: Digest,
    pulled: OffsetDateTime,
    children: Vec<Digest>,
    blobs: Vec<(Digest, u64)>,
}

impl Cache {
    pub(super) async fn keep_evicting(self: Arc<Self>) {
        loop {
            let began = Instant::now();
            match self.evict().await {
                Ok(0) => {}
                Ok(manifests) => info!(cache = %self.config.prefix, manifests, "Evicted from a cache"),
                Err(error) => {
                    warn!(cache = %self.config.prefix, error = %Chain(&error), "Cannot evict from a cache, will try again")
                }
            }
            // It reads the whole cache, so it gets a twentieth of the time at most.
            sleep((20 * began.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX)).await;
            match self.config.bytes_max {
                Some(_) => drop(timeout(PAUSE_MAX, self.grown.notified()).await),
                None => sleep(PAUSE_MAX).await,
            }
        }
    }

    async fn evict(&self) -> Result<usize, Error> {
        let notes = self.notes().await?;
        let mut cached = Vec::new();
        let mut subjects = Vec::new();
        for note in &notes {
            let mut children = Vec::new();
            let mut blobs = Vec::new();
            match self.registry.manifest(&note.repository, &note.digest.into()).await {
                Ok(stored) => {
                    let tags = self.registry.tags_of(&note.repository, &note.digest).await?;
                    let subject = stored.manifest.subject().map(|subject| subject.digest);
                    let subject = subject.or_else(|| tags.iter().find_map(subject_of));
                    subjects.extend(subject.map(|subject| (cached.len(), subject)));
                    children.extend(stored.manifest.children().iter().map(|child| child.digest));
                    blobs.extend(stored.manifest.blobs().map(|blob| (blob.digest, blob.size)));
                }
                Err(Error::ManifestUnknown(_)) => {}
                Err(error) => return Err(error),
            }
            cached.push(Cached { digest: note.digest, pulled: note.pulled, children, blobs });
        }
        attach(&mut cached, &subjects);
        let days = Some(self.config.keep_days).filter(|days| *days > 0);
        let oldest = days.map(|days| OffsetDateTime::now_utc() - time::Duration::days(days.into()));
        let mut evicted = 0;
        for note in plan(&cached, oldest, self.config.bytes_max).into_iter().filter_map(|at| notes.get(at)) {
            if !self.is_unchanged(note).await? {
                continue;
            }
            for (repository, digest) in [(&note.repository, &note.digest), (&self.pulls, &note.own)] {
                match self.registry.delete_manifest(repository, digest, self.author()).await {
                    Ok(_) | Err(Error::ManifestUnknown(_) | Error::NameUnknown(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            evicted += 1;
        }
        Ok(evicted)
    }
}

/// Counts the manifests at these positions as parts of their subjects. A signature is fetched after its image, and would
/// otherwise be the last pull; and an image is of no use without it.
fn attach(cached: &mut [Cached], subjects: &[(usize, Digest)]) {
    let positions: HashMap<_, _> = cached.iter().enumerate().map(|(at, one)| (one.digest, at)).collect();
    for (at, subject) in subjects {
        let Some(&subject) = positions.get(subject) else { continue };
        let Ok([attachment, subject]) = cached.get_disjoint_mut([*at, subject]) else { continue };
        subject.children.push(attachment.digest);
        let blobs = std::mem::take(&mut attachment.blobs);
        // An index with blobs would be the last pull in place of its platform.
        let platform = subject
            .children
            .iter()
            .find_map(|child| positions.get(child))
            .filter(|_| subject.blobs.is_empty());
        let holder = platform.or_else(|| positions.get(&subject.digest));
        if let Some(holder) = holder.and_then(|at| cached.get_mut(*at)) {
            holder.blobs.extend(blobs);
        }
    }
}

/// The positions of the manifests to evict. Shared blobs count once. The last pull stays, however large it is.
fn plan(cached: &[Cached], oldest: Option<OffsetDateTime>, bytes_max: Option<u64>) -> Vec<usize> {
    // A client that has an image asks only for its index.
    let mut by_parent: HashMap<Digest, OffsetDateTime> = HashMap::new();
    for (child, pulled) in
        cached.iter().flat_map(|parent| parent.children.iter().map(|child| (*child, parent.pulled)))
    {
        by_parent.entry(child).and_modify(|latest| *latest = pulled.max(*latest)).or_insert(pulled);
    }
    let pulled =
        |one: &Cached| by_parent.get(&one.digest).map_or(one.pulled, |parent| one.pulled.max(*parent));
    let mut newest_first: Vec<_> = cached.iter().enumerate().collect();
    newest_first.sort_by_key(|(_, one)| Reverse(pulled(one)));
    let mut counted = HashSet::new();
    let mut bytes = 0u64;
    let first = newest_first.iter().position(|(_, one)| {
        let before = bytes;
        bytes = one
            .blobs
            .iter()
            .filter(|(blob, _)| counted.insert(*blob))
            .fold(bytes, |sum, (_, size)| sum.saturating_add(*size));
        oldest.is_some_and(|oldest| pulled(one) < oldest)
            || bytes_max.is_some_and(|max| bytes > max && bytes > before && before > 0)
    });
    newest_first.into_iter().skip(first.unwrap_or(usize::MAX)).map(|(at, _)| at).collect()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn digest(number: u64) -> Digest {
        Digest::sha256(&number.to_le_bytes())
    }

    fn at(second: i64) -> OffsetDateTime {
        OffsetDateTime::from_unix_timestamp(second).unwrap()
    }

    #[test]
    fn what_stays_fits_and_was_pulled_later_than_what_goes() {
        for seed in 0..300 {
            let mut random = rand::rngs::StdRng::seed_from_u64(seed);
            let image = |number: u64| {
                let blobs =
                    (0..3).map(|_| random.random_range(1..30u64)).map(|blob| (digest(blob), blob)).collect();
                Cached {
                    digest: digest(100 + number),
                    pulled: at(random.random_range(0..1000)),
                    children: Vec::new(),
                    blobs,
                }
            };
            let cached: Vec<_> = (0..12).map(image).collect();
            let goes = plan(&cached, Some(at(100)), Some(200));
            let stays: Vec<_> =
                (0..12).filter(|number| !goes.contains(number)).map(|number| &cached[number]).collect();
            let blobs: HashSet<_> = stays.iter().flat_map(|one| &one.blobs).collect();
            assert!(blobs.iter().map(|(_, size)| size).sum::<u64>() <= 200 && !stays.is_empty(), "{seed}");
            assert!(
                stays
                    .iter()
                    .all(|one| one.pulled >= at(100)
                        && goes.iter().all(|gone| cached[*gone].pulled <= one.pulled)),
                "{seed}"
            );
            assert!(plan(&cached, None, None).is_empty());
        }
    }

    #[test]
    fn a_signature_does_not_push_its_image_out() {
        let image = |number, pulled| Cached {
            digest: digest(number),
            pulled: at(pulled),
            children: Vec::new(),
            blobs: vec![(digest(10 + number), 50)],
        };
        let index = Cached { children: vec![digest(1)], blobs: Vec::new(), ..image(3, 5) };
        for subject in [1, 3] {
            let mut cached = [image(0, 1), image(1, 5), image(2, 6), index.clone()];
            attach(&mut cached, &[(2, digest(subject))]);
            assert_eq!(plan(&cached, None, Some(10)), [0]);
        }
    }

    #[test]
    fn an_image_stays_while_its_index_is_pulled() {
        let image =
            Cached { digest: digest(1), pulled: at(1), children: Vec::new(), blobs: vec![(digest(9), 50)] };
        let index = Cached { digest: digest(2), pulled: at(9), children: vec![digest(1)], blobs: Vec::new() };
        assert!(plan(&[image.clone(), index], Some(at(5)), Some(10)).is_empty());
        assert_eq!(plan(&[image], Some(at(5)), None), [0]);
    }
}
