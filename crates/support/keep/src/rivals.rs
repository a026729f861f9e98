//! A name has one source. A format checks that before it commits, and the transaction confirms that no rival came between.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// Has [`NoRival`] on a write.
pub const NO_RIVAL_HEADER: &str = "gossamer-if-no-rival";

/// Is on the refusal of such a write, which is to be checked again.
pub const RIVAL_HEADER: &str = "gossamer-rival";

/// On a core's answers to a plugin, the sequence of an event that has been committed.
pub const HEAD_HEADER: &str = "gossamer-head";

/// Takes the place of a missing number.
const NONE: &str = "-";

/// The condition that no package of a write has got a file in a place whose files the checks have read.
///
/// The other parts of the written repository are always such places. Two fetched files are no rivals of each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NoRival {
    /// The checks have seen all events up to this one.
    pub since: u64,
    /// If the part that is written is such a place too, a number that tells this request's writes from those of others.
    pub request: Option<u32>,
    /// Long names.
    pub repositories: BTreeSet<String>,
}

impl NoRival {
    /// Makes it fail whenever `other` does.
    pub fn include(&mut self, other: &Self) {
        self.since = self.since.min(other.since);
        self.request = self.request.or(other.request);
        self.repositories.extend(other.repositories.iter().cloned());
    }
}

impl fmt::Display for NoRival {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let request = self.request.map_or(NONE.to_owned(), |request| request.to_string());
        write!(f, "{} {request}", self.since)?;
        self.repositories.iter().try_for_each(|repository| write!(f, " {repository}"))
    }
}

impl FromStr for NoRival {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut words = text.split(' ');
        let since = words.next().unwrap_or_default().parse()?;
        let request = words.next().unwrap_or_default();
        let request = if request == NONE { None } else { Some(request.parse()?) };
        Ok(Self { since, request, repositories: words.map(str::to_owned).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_is_read_as_it_was_written() {
        let repositories = ["artifacts/npm/a", "artifacts/npm/b"].map(str::to_owned).into();
        for condition in [NoRival::default(), NoRival { since: 7, request: Some(9), repositories }] {
            assert_eq!(condition.to_string().parse(), Ok(condition));
        }
        assert!("7".parse::<NoRival>().is_err());
    }
}
