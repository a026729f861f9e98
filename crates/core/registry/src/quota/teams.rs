//! Which team owns a repository, and what counts against that team's quota.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};

use gossamer_oci::{PluginName, RepositoryName};
use time::{Duration, OffsetDateTime};

use super::{Limit, Quota};

const OF_FORMATS: &str = "artifacts/";
const OF_EVERY_FORMAT: &str = "artifacts/*/";

/// How long the list of formats is used. Only another core's first push in a new format makes it incomplete.
const FORMATS_HOLD: Duration = Duration::seconds(2);

/// Repositories that a team owns: the pattern of a rule, in a form for which overlaps and sums can be worked out.
///
/// It is kept as what each of their names begins with, once a slash is appended to the name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OwnedNames(String);

/// All that one team owns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TeamNames(Vec<OwnedNames>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a team owns a name with all that is below it, such as shop/**, artifacts/npm/shop/** or artifacts/*/shop/**; \
     the name may end in *, as in shop-*/**"
)]
pub struct InvalidOwnedNames;

/// What a team may store.
#[derive(Clone, Debug)]
pub struct TeamShare {
    pub team: RepositoryName,
    pub owned: Vec<OwnedNames>,
    pub quota_bytes: Option<u64>,
}

/// All teams. No two of their [`OwnedNames`] overlap.
#[derive(Debug, Default)]
pub struct TeamShares {
    by_start: BTreeMap<String, Arc<TeamShare>>,
    formats: Mutex<Option<(OffsetDateTime, BTreeSet<String>)>>,
}

/// A team's quota, for a change in one of its repositories.
#[derive(Clone, Debug)]
pub(crate) struct TeamLimit {
    share: Arc<TeamShare>,
    all: Arc<TeamShares>,
    /// That of the repository, which may be the first one of its format.
    format: Option<PluginName>,
}

// === impl OwnedNames ===

impl FromStr for OwnedNames {
    type Err = InvalidOwnedNames;

    fn from_str(pattern: &str) -> Result<Self, InvalidOwnedNames> {
        let name = pattern.strip_suffix("/**").ok_or(InvalidOwnedNames)?;
        let start = name.strip_suffix('*').map_or_else(|| format!("{name}/"), str::to_owned);
        let example = format!("{}a", start.replacen(OF_EVERY_FORMAT, "artifacts/a/", 1));
        let is_whole_format = start
            .strip_prefix(OF_FORMATS)
            .is_some_and(|rest| rest.split_once('/').is_none_or(|(_, it)| it.is_empty()));
        let has_inner_wildcard = start.strip_prefix(OF_EVERY_FORMAT).unwrap_or(&start).contains('*');
        if example.parse::<RepositoryName>().is_err()
            || has_inner_wildcard
            || is_whole_format
            || name.ends_with("/*")
            || OF_FORMATS.starts_with(&start)
        {
            return Err(InvalidOwnedNames);
        }
        Ok(Self(start))
    }
}

impl OwnedNames {
    pub fn contains(&self, repository: &str) -> bool {
        spellings(repository).any(|name| name.starts_with(&self.0))
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        let nest = |one: &str, other: &str| one.starts_with(other) || other.starts_with(one);
        match (split_format(&self.0), split_format(&other.0)) {
            (Some((one, name)), Some((other, other_name))) => {
                (one == other || one == "*" || other == "*") && nest(name, other_name)
            }
            (None, None) => nest(&self.0, &other.0),
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    /// The patterns with which a rule covers exactly these repositories.
    pub fn patterns(&self) -> Vec<String> {
        let name = self.0.strip_suffix('/').map_or_else(|| format!("{}*", self.0), str::to_owned);
        let below = format!("{name}/**");
        // For a format's repository, the access policy takes the one to include the other where that is safe.
        if name.starts_with(OF_FORMATS) { vec![below] } else { vec![name, below] }
    }
}

/// The format, and the name within it.
fn split_format(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix(OF_FORMATS)?.split_once('/')
}

/// The texts that begin with the start of the [`OwnedNames`] which contain this repository.
pub(crate) fn spellings(repository: &str) -> impl Iterator<Item = String> {
    let name = format!("{repository}/");
    let in_every_format = split_format(&name).map(|(_, within)| format!("{OF_EVERY_FORMAT}{within}"));
    std::iter::once(name).chain(in_every_format)
}

// === impl TeamNames ===

impl TeamNames {
    /// Reads what `Display` writes.
    pub(crate) fn from_stored(text: &str) -> Self {
        Self(text.split_whitespace().map(|start| OwnedNames(start.to_owned())).collect())
    }

    pub(crate) fn contains(&self, repository: &str) -> bool {
        self.0.iter().any(|owned| owned.contains(repository))
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.0.iter().any(|one| other.0.iter().any(|other| one.overlaps(other)))
    }

    /// What the [`spellings`] of its repositories begin with.
    pub(crate) fn starts(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|OwnedNames(start)| start.as_str())
    }

    /// What the names of its repositories begin with, given the formats that have any.
    pub(crate) fn starts_in(&self, formats: &BTreeSet<String>) -> Vec<String> {
        let mut starts = Vec::new();
        for start in self.starts() {
            match start.strip_prefix(OF_EVERY_FORMAT) {
                Some(name) => {
                    starts.extend(formats.iter().map(|format| format!("{OF_FORMATS}{format}/{name}")))
                }
                None => starts.push(start.to_owned()),
            }
        }
        starts
    }
}

impl fmt::Display for TeamNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.starts()).join(" "))
    }
}

// === impl TeamShare ===

impl TeamShare {
    pub(crate) fn names(&self) -> TeamNames {
        TeamNames(self.owned.clone())
    }
}

// === impl TeamShares ===

impl TeamShares {
    pub fn new(shares: impl IntoIterator<Item = TeamShare>) -> Self {
        let mut by_start = BTreeMap::new();
        for share in shares.into_iter().map(Arc::new) {
            by_start.extend(share.owned.iter().map(|owned| (owned.0.clone(), Arc::clone(&share))));
        }
        Self { by_start, formats: Mutex::default() }
    }

    /// The team that owns a repository or one of its parts.
    pub fn owner(&self, repository: &str) -> Option<&Arc<TeamShare>> {
        // No start begins with another, so only the last one before the name can match.
        let find = |name: String| {
            let mut earlier =
                self.by_start.range::<str, _>((Bound::Unbounded, Bound::Included(name.as_str())));
            earlier.next_back().filter(|(start, _)| name.starts_with(*start)).map(|(_, share)| share)
        };
        spellings(repository).find_map(find)
    }

    /// Each team that owns anything.
    pub(crate) fn all(&self) -> BTreeMap<&RepositoryName, &TeamShare> {
        self.by_start.values().map(|share| (&share.team, &**share)).collect()
    }

    pub(super) fn has_quotas(&self) -> bool {
        self.by_start.values().any(|share| share.quota_bytes.is_some())
    }

    pub(super) fn limit(self: &Arc<Self>, repository: &RepositoryName) -> Option<Limit> {
        if self.by_start.is_empty() {
            return None;
        }
        let share = self.owner(repository.as_str())?;
        let bytes = Some(share.quota_bytes?);
        let quota = Quota { below: Some(share.team.clone()), bytes, manifests: None, tags: None };
        let team = TeamLimit { share: Arc::clone(share), all: Arc::clone(self), format: repository.plugin() };
        Some(Limit { quota, team: Some(team) })
    }
}

// === impl TeamLimit ===

impl TeamLimit {
    /// What the names of the team's repositories begin with, given the formats that have any.
    pub(crate) fn starts<E>(
        &self,
        read_formats: impl FnOnce() -> Result<BTreeSet<String>, E>,
    ) -> Result<Vec<String>, E> {
        let lock = || self.all.formats.lock().unwrap_or_else(PoisonError::into_inner);
        let now = OffsetDateTime::now_utc();
        if lock().as_ref().is_none_or(|(read, _)| (now - *read).abs() >= FORMATS_HOLD) {
            let formats = read_formats()?;
            // The earlier ones stay, since a reader may not see the format of a change that is being committed.
            let mut known = lock();
            let earlier = known.take().map(|(_, earlier)| earlier).unwrap_or_default();
            *known = Some((now, &formats | &earlier));
        }
        let mut known = lock();
        let (_, formats) = known.get_or_insert_with(|| (now, BTreeSet::new()));
        formats.extend(self.format.iter().map(ToString::to_string));
        Ok(self.names().starts_in(formats))
    }

    pub(crate) fn names(&self) -> TeamNames {
        self.share.names()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATTERNS: [&str; 9] = [
        "shop/**",
        "shop-*/**",
        "shop*/**",
        "shop/web/**",
        "artifacts/*/shop/**",
        "artifacts/*/shop-*/**",
        "artifacts/npm/shop/**",
        "artifacts/go/shop/**",
        "artifacts/pypi/shop/tools/**",
    ];

    const NAMES: [&str; 11] = [
        "shop",
        "shops",
        "shop-a",
        "shop/web",
        "shop/api",
        "npm/shop",
        "artifacts/npm/shop",
        "artifacts/npm/shop/files",
        "artifacts/go/shop/files",
        "artifacts/npm/shop-a/files",
        "artifacts/pypi/shop/tools/a",
    ];

    fn owned_by(pattern: &str) -> Vec<&'static str> {
        let owned = vec![pattern.parse().unwrap()];
        let shares = TeamShares::new([TeamShare { team: "a".parse().unwrap(), owned, quota_bytes: None }]);
        NAMES.into_iter().filter(|name| shares.owner(name).is_some()).collect()
    }

    #[test]
    fn a_team_owns_a_name_and_all_below_it() {
        assert_eq!(owned_by("shop/**"), ["shop", "shop/web", "shop/api"]);
        assert_eq!(owned_by("shop-*/**"), ["shop-a"]);
        assert_eq!(owned_by("artifacts/npm/shop/**"), ["artifacts/npm/shop", "artifacts/npm/shop/files"]);
        assert_eq!(owned_by("artifacts/*/shop-*/**"), ["artifacts/npm/shop-a/files"]);
    }

    #[test]
    fn patterns_overlap_exactly_if_they_share_a_name() {
        for one in PATTERNS {
            for other in PATTERNS {
                let shared = owned_by(one).iter().any(|name| owned_by(other).contains(name));
                let overlaps = one.parse::<OwnedNames>().unwrap().overlaps(&other.parse().unwrap());
                assert_eq!(overlaps, shared, "{one} {other}");
            }
        }
    }

    #[test]
    fn no_team_owns_everything_or_a_whole_format() {
        let refused = "** */** a*/** artifacts/** artifacts/*/** artifacts/npm/** artifacts/npm/*/** artifacts/n*/** \
                       artifacts/n*/a/** shop shop/* shop/*/** */shop/** s*p/** Shop/** {a,b}/** x/artifacts/*/a/** /**";
        for pattern in refused.split_whitespace() {
            assert_eq!(pattern.parse::<OwnedNames>(), Err(InvalidOwnedNames), "{pattern}");
        }
    }
}
