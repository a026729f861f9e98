//! Which manifests a cache evicts. An image stays or goes with its platforms and its attachments. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};

use gossamer_oci::Digest;
use time::{Duration, OffsetDateTime};

/// For this long, an image that lacks blobs may be one that is being pulled.
const PULL_MAX: Duration = Duration::hours(1);

/// A cached manifest. It names others by their positions.
#[derive(Clone, Debug)]
pub(super) struct Cached {
    pub(super) pulled: OffsetDateTime,
    pub(super) children: Vec<usize>,
    pub(super) subject: Option<usize>,
    /// It has a subject, and a client has pulled it.
    pub(super) is_used_alone: bool,
    /// Those that are stored.
    pub(super) blobs: Vec<(Digest, u64)>,
    /// It has blobs, all are stored, and clients may count on it.
    pub(super) is_whole: bool,
    /// A rule of `repo keep` decides when it is too old. It still has to fit.
    pub(super) is_left_to_rule: bool,
    /// Its upstream does not confirm that it has it, so it goes only for room.
    pub(super) is_last_copy: bool,
    /// It stays, whatever its age and size.
    pub(super) is_protected: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub(super) now: OffsetDateTime,
    pub(super) oldest: Option<OffsetDateTime>,
    pub(super) bytes_max: Option<u64>,
}

pub(super) struct Plan {
    /// Indexes come first and attachments last, so that an interruption leaves no image without its parts.
    pub(super) evicted: Vec<usize>,
    /// Of what stays. Shared blobs count once.
    pub(super) bytes: u64,
}

impl Cached {
    pub(super) fn new(pulled: OffsetDateTime) -> Self {
        Self {
            pulled,
            children: Vec::new(),
            subject: None,
            is_used_alone: false,
            blobs: Vec::new(),
            is_whole: false,
            is_left_to_rule: false,
            is_last_copy: false,
            is_protected: false,
        }
    }
}

/// The last pull stays, however large it is. What was only inspected never takes the place of what was pulled.
pub(super) fn plan(cached: &[Cached], Limits { now, oldest, bytes_max }: Limits) -> Plan {
    let mut attachments: HashMap<usize, Vec<usize>> = HashMap::new();
    let mut images = Vec::new();
    for (at, one) in cached.iter().enumerate() {
        if let Some(subject) = one.subject {
            attachments.entry(subject).or_default().push(at);
        }
        let is_recent = one.is_protected
            || one.is_left_to_rule
            || one.is_last_copy
            || oldest.is_none_or(|oldest| one.pulled >= oldest);
        if (one.subject.is_none() || one.is_used_alone) && is_recent {
            // The pull of an attachment is one of its subject, too.
            let top = one.subject.unwrap_or(at);
            let own = &parts(cached, at, &HashMap::new()) | &parts(cached, top, &HashMap::new());
            let is_whole = own.iter().filter_map(|part| cached.get(*part)).any(|part| part.is_whole);
            images.push((Reverse((one.is_protected, is_whole, one.pulled)), top, own));
        }
    }
    images.sort_unstable();
    let (mut kept, mut counted) = (HashSet::<usize>::new(), HashSet::new());
    let (mut bytes, mut is_full) = (0_u64, false);
    let mut is_last_pull = true;
    for (Reverse((is_protected, is_whole, pulled)), at, own) in images {
        let new_blobs = |parts: &BTreeSet<usize>| -> HashMap<Digest, u64> {
            let blobs = parts.iter().filter_map(|part| cached.get(*part)).flat_map(|part| &part.blobs);
            blobs.filter(|(blob, _)| !counted.contains(blob)).copied().collect()
        };
        let all = parts(cached, at, &attachments);
        let added = new_blobs(&all);
        let total = added.values().fold(bytes, |sum, size| sum.saturating_add(*size));
        // Such as the index of a platform that stays.
        let is_spared = is_protected
            || if is_whole { is_last_pull || new_blobs(&own).is_empty() } else { now - pulled < PULL_MAX };
        is_last_pull &= is_protected;
        is_full |= !is_spared && bytes_max.is_some_and(|max| total > max);
        if is_spared || !is_full {
            bytes = total;
            kept.extend(all);
            counted.extend(added.into_keys());
        }
    }
    let mut evicted: Vec<_> = cached.iter().enumerate().filter(|(at, _)| !kept.contains(at)).collect();
    evicted.sort_by_key(|(_, one)| (one.subject.is_some(), one.children.is_empty(), one.pulled));
    Plan { evicted: evicted.into_iter().map(|(at, _)| at).collect(), bytes }
}

/// A manifest, and all that it leads to.
fn parts(cached: &[Cached], top: usize, attachments: &HashMap<usize, Vec<usize>>) -> BTreeSet<usize> {
    let (mut found, mut open) = (BTreeSet::new(), vec![top]);
    while let Some(at) = open.pop() {
        if found.insert(at) {
            open.extend(
                cached.get(at).map(|one| &one.children).into_iter().chain(attachments.get(&at)).flatten(),
            );
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn at(second: i64) -> OffsetDateTime {
        OffsetDateTime::from_unix_timestamp(second).unwrap()
    }

    /// Blobs of one size are the same.
    fn image(pulled: i64, sizes: &[u64]) -> Cached {
        let blobs = sizes.iter().map(|size| (Digest::sha256(&size.to_le_bytes()), *size)).collect();
        Cached { blobs, is_whole: true, ..Cached::new(at(pulled)) }
    }

    fn index(pulled: i64, child: usize) -> Cached {
        Cached { children: vec![child], ..Cached::new(at(pulled)) }
    }

    fn evicted(cached: &[Cached], oldest: Option<i64>, bytes_max: Option<u64>) -> Vec<usize> {
        plan(cached, Limits { now: at(4000), oldest: oldest.map(at), bytes_max }).evicted
    }

    #[test]
    fn what_stays_fits_and_was_pulled_later_than_what_goes_whatever_was_inspected() {
        for seed in 0..300 {
            let mut random = rand::rngs::StdRng::seed_from_u64(seed);
            let mut any =
                |own: u64| image(random.random_range(0..1000), &[random.random_range(1..30), 30 + own]);
            let mut cached: Vec<_> = (0..12).map(&mut any).collect();
            let goes = evicted(&cached, Some(100), Some(200));
            let stays: Vec<_> = (0..12).filter(|at| !goes.contains(at)).map(|at| &cached[at]).collect();
            let blobs: HashSet<_> = stays.iter().flat_map(|one| &one.blobs).collect();
            assert!(blobs.iter().map(|(_, size)| size).sum::<u64>() <= 200 && !stays.is_empty(), "{seed}");
            let latest = goes.iter().map(|gone| cached[*gone].pulled).chain([at(100)]).max().unwrap();
            assert!(stays.iter().all(|one| one.pulled >= latest), "{seed}");
            assert!(evicted(&cached, None, None).is_empty());

            cached.extend((500..503).map(|own| Cached { is_whole: false, ..any(own) }));
            let mut after = evicted(&cached, Some(100), Some(200));
            after.retain(|at| *at < 12);
            assert_eq!(after, goes, "{seed}");
        }
    }

    #[test]
    fn a_signature_does_not_push_its_image_out_and_goes_with_it() {
        for (subject, gone) in [(1, vec![0]), (3, vec![0]), (0, vec![0, 2])] {
            let signature = Cached { subject: Some(subject), ..image(6, &[52]) };
            assert_eq!(
                evicted(&[image(2, &[50]), image(5, &[51]), signature, index(1, 1)], None, Some(10)),
                gone
            );
        }
    }

    #[test]
    fn a_rule_takes_the_place_of_the_age_and_what_it_protects_always_stays() {
        let protected = Cached { is_protected: true, ..image(1, &[50]) };
        let ruled = Cached { is_left_to_rule: true, ..image(2, &[51]) };
        let cached = [protected, ruled, image(3, &[52]), image(9, &[53])];
        assert_eq!(evicted(&cached, Some(5), None), [2]);
        assert_eq!(evicted(&cached, Some(5), Some(10)), [1, 2]);
    }

    #[test]
    fn an_image_stays_while_its_index_is_pulled() {
        assert!(evicted(&[image(1, &[50]), index(9, 0)], Some(5), Some(10)).is_empty());
        assert_eq!(evicted(&[image(1, &[50])], Some(5), None), [0]);
    }

    #[test]
    fn an_attachment_stays_while_it_is_pulled() {
        let report = Cached { subject: Some(0), is_used_alone: true, ..image(9, &[51]) };
        assert_eq!(evicted(&[Cached::new(at(1)), report, image(6, &[50])], Some(5), Some(60)), [2]);
    }

    #[test]
    fn an_image_that_lacks_blobs_goes_first_unless_it_is_being_pulled() {
        let partial = |pulled, size| Cached { is_whole: false, ..image(pulled, &[size]) };
        assert_eq!(evicted(&[image(1, &[50]), partial(2, 51), partial(3999, 52)], None, Some(60)), [1]);
    }
}
