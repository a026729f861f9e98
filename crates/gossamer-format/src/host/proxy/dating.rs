//! Asks for the dates that an index does not state, under a minimum age. Each costs a request, and a list may have
//! thousands. So clients wait only for those that decide which version is the latest, and the rest follows slowly.

use std::collections::HashMap;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use gossamer_sdk::Digest;
use gossamer_sdk::lifecycle::names_pre_release;
use time::OffsetDateTime;

use super::Remote;
use super::exchange::Exchange;
use super::status::Topic;
use super::stored_index::{IndexName, UpstreamIndex};
use super::waiting::Fallback;
use crate::host::functions;
use crate::{Error, File, Kind, Result};

/// Clients wait for all of this many dates.
const FEW_MAX: usize = 32;
const AT_ONCE: usize = 8;
/// One version that fails is passed over. This many are the upstream's failure.
const FAILURES_MAX: usize = 3;
/// In the background.
const PAUSE: Duration = Duration::from_millis(100);
const STORED_EVERY: usize = 200;

/// How a file stands to the minimum age.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Age {
    Old,
    Young,
    /// It was in the first reading of its index, and may be of any age.
    Unknown,
    /// It has appeared since, so it is probably young.
    Recent,
}

/// The work on one index.
struct Dating<'a> {
    remote: &'a Remote,
    name: IndexName,
    digest: Digest,
    /// The lowest version first.
    files: Vec<File>,
    ages: Vec<Age>,
    /// Not stored yet, by position.
    found: Vec<(usize, Option<OffsetDateTime>)>,
    failures: Vec<Error>,
}

impl Age {
    pub(super) fn is_open(self) -> bool {
        matches!(self, Self::Unknown | Self::Recent)
    }
}

impl Remote {
    pub(super) fn ages(&self, index: &UpstreamIndex) -> Vec<Age> {
        let now = OffsetDateTime::now_utc();
        let age = |file| match self.withheld_until(file, now) {
            None => Age::Old,
            Some(_) if !index.dates.is_open(file) => Age::Young,
            Some(_) if index.dates.is_late(file) => Age::Recent,
            Some(_) => Age::Unknown,
        };
        index.files.iter().map(age).collect()
    }

    /// The lowest version first.
    pub(super) async fn sorted(&self, mut index: UpstreamIndex) -> Result<UpstreamIndex> {
        self.host.call(move |format| functions::sort(format, &mut index.files).map(|()| index)).await
    }

    /// Returns once the dates that clients wait for are in the index.
    pub(super) async fn date(&self, name: &IndexName, digest: Digest, fallback: Fallback) -> Result<()> {
        let owned = name.clone();
        let what = format!("{}{}", name.name, self.age_key());
        let dating = self.obtain(&self.host.proxy.datings, &what, fallback, move |this, reporter| {
            async move {
                let mut dating = Dating::begin(this, owned, digest).await?;
                dating.find_urgent().await?;
                if dating.ages.iter().any(|age| age.is_open()) && dating.failures.len() < FAILURES_MAX {
                    reporter.report(Ok(()));
                    dating.find_the_rest().await?;
                }
                dating.failures.pop().map_or(Ok(((), Duration::ZERO)), Err)
            }
            .boxed()
        });
        dating.await
    }
}

impl<'a> Dating<'a> {
    async fn begin(remote: &'a Remote, name: IndexName, digest: Digest) -> Result<Self> {
        let (_memory, index) = remote.load_index(digest).await?;
        let index = remote.sorted(index).await?;
        let ages = remote.ages(&index);
        let mut files = index.files;
        // This outlasts its part of the budget, and a format needs only what it is asked about.
        for (file, _) in files.iter_mut().zip(&ages).filter(|(_, age)| !age.is_open()) {
            file.facts = crate::Facts::default();
            file.checksums.clear();
        }
        Ok(Self { remote, name, digest, files, ages, found: Vec::new(), failures: Vec::new() })
    }

    async fn find_urgent(&mut self) -> Result<()> {
        let mut per_series = 1;
        let mut due = self.open_positions();
        if due.len() > FEW_MAX {
            due = urgent(&self.files, &self.ages, per_series);
        }
        while !due.is_empty() && self.failures.len() < FAILURES_MAX {
            self.find(due).await;
            per_series = per_series.saturating_mul(2);
            due = urgent(&self.files, &self.ages, per_series);
        }
        self.store().await
    }

    async fn find_the_rest(&mut self) -> Result<()> {
        for position in self.open_positions() {
            // One at a time in a repository, however many lists it has.
            let _turn = self.remote.permit("dates", 1).await;
            tokio::time::sleep(PAUSE).await;
            if self.failures.len() >= FAILURES_MAX || !self.remote.is_up() || !self.remote.is_in_use() {
                break;
            }
            self.find(vec![position]).await;
            if self.found.len() >= STORED_EVERY {
                self.store().await?;
            }
        }
        self.store().await
    }

    /// The highest version first.
    fn open_positions(&self) -> Vec<usize> {
        self.ages
            .iter()
            .enumerate()
            .rev()
            .filter(|(_, age)| age.is_open())
            .map(|(position, _)| position)
            .collect()
    }

    async fn find(&mut self, positions: Vec<usize>) {
        let Self { remote, name, files, ages, found, failures, .. } = self;
        let (remote, name, files) = (&**remote, &*name, &*files);
        let ask = |position: usize| async move {
            let file = files.get(position)?;
            let asking = async {
                // An index of the whole upstream also has namesakes of local packages.
                if file.package != name.package && !remote.is_public(&file.package).await? {
                    return Ok(None);
                }
                remote.stated_time(file, &mut Exchange::default()).await
            };
            Some((position, file, asking.await))
        };
        let mut answers = stream::iter(positions).map(ask).buffer_unordered(AT_ONCE);
        while failures.len() < FAILURES_MAX
            && let Some((position, file, answer)) = answers.next().await.flatten()
        {
            let dated = File { published: answer.clone().ok().flatten(), ..file.clone() };
            let is_old = remote.withheld_until(&dated, OffsetDateTime::now_utc()).is_none();
            if let Some(age) = ages.get_mut(position) {
                *age = if is_old { Age::Old } else { Age::Young };
            }
            match answer {
                Ok(stated) => found.push((position, stated)),
                Err(error) => {
                    remote.record(Topic::Indexes, &file.name, Some(&error));
                    failures.push(error);
                }
            }
        }
    }

    /// The index may have changed meanwhile.
    async fn store(&mut self) -> Result<()> {
        if self.found.is_empty() {
            return Ok(());
        }
        let remote = self.remote;
        let _lock = remote.permit(&self.name.record(), 1).await;
        let stored = remote.stored_index(&self.name).await?;
        if !remote.is_in_use() {
            return Ok(());
        }
        let (_memory, mut index) = remote.load_index(stored.unwrap_or(self.digest)).await?;
        for (position, stated) in self.found.drain(..) {
            if let Some(file) = self.files.get(position) {
                index.dates.settle(file, stated);
            }
        }
        self.digest = remote.store_index(&self.name, index, stored).await?;
        Ok(())
    }
}

/// A package and a major version. Clients choose the highest release within one.
fn series(file: &File) -> (&str, &str) {
    (&file.package, file.version.split('.').next().unwrap_or_default())
}

/// For each file, whether its series has a higher release that is old enough. Its age then hardly decides anything, so it
/// is listed until that is known. A download always finds it out. Pure.
pub(super) fn superseded(files: &[File], ages: &[Age]) -> Vec<bool> {
    let mut highest_old = HashMap::new();
    let mut superseded = Vec::new();
    for (file, age) in files.iter().zip(ages).rev() {
        let higher = highest_old.get(&series(file));
        superseded.push(*age == Age::Unknown && higher.is_some_and(|higher| *higher != &file.version));
        if *age == Age::Old && file.kind != Kind::Pointer && !names_pre_release(&file.version) {
            highest_old.entry(series(file)).or_insert(&file.version);
        }
    }
    superseded.reverse();
    superseded
}

/// The positions of the highest files of each series whose dates decide something. Pure.
fn urgent(files: &[File], ages: &[Age], per_series: usize) -> Vec<usize> {
    let mut counts = HashMap::<_, usize>::new();
    let mut positions = Vec::new();
    for (position, ((file, age), is_superseded)) in
        files.iter().zip(ages).zip(superseded(files, ages)).enumerate().rev()
    {
        let count = counts.entry(series(file)).or_default();
        if age.is_open() && !is_superseded && *count < per_series {
            *count += 1;
            positions.push(position);
        }
    }
    positions
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn only_versions_down_to_the_highest_old_one_are_urgent(is_old in prop::collection::vec(any::<bool>(), 1..30)) {
            let files: Vec<_> = (0..is_old.len()).map(|minor| File::new("", "p", format!("1.{minor}"))).collect();
            let mut ages = vec![Age::Unknown; files.len()];
            while let [position] = urgent(&files, &ages, 1)[..] {
                ages[position] = if is_old[position] { Age::Old } else { Age::Young };
            }
            let latest = is_old.iter().rposition(|is_old| *is_old).unwrap_or(0);
            for (position, is_superseded) in superseded(&files, &ages).into_iter().enumerate() {
                prop_assert_eq!([is_superseded, ages[position].is_open()], [position < latest; 2]);
            }
        }
    }
}
