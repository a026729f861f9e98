//! The line of an export that says which release has written it, and when. Pure.

use std::fmt;
use std::str::FromStr;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::Error;

/// Written as `RELEASE TIME POSITION`. Files keep it for years, so that is a stored format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    release: String,
    /// It also tells two exports of one state apart, since each is a file of its own.
    time: OffsetDateTime,
    /// The newest entry of the history at that time.
    position: u64,
}

impl Stamp {
    pub(super) fn new(time: OffsetDateTime, position: u64) -> Self {
        Self { release: env!("CARGO_PKG_VERSION").to_owned(), time, position }
    }

    pub(super) fn time(&self) -> OffsetDateTime {
        self.time
    }

    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// Whether the export is of the release with these first two numbers, or of a later one. A file leaves alone what its
    /// release could not export.
    pub(super) fn is_since(&self, release: [u64; 2]) -> bool {
        self.release.split('.').map_while(|number| number.parse::<u64>().ok()).ge(release)
    }

    /// Whether the export came before this entry of the history. Only the position is exact, and only the time means
    /// anything in another registry, or after a restore.
    pub(super) fn is_before(&self, position: u64, seconds: u64) -> bool {
        position > self.position || seconds > super::seconds(self.time)
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.time.format(&Rfc3339).unwrap_or_default();
        write!(f, "{} {time} {}", self.release, self.position)
    }
}

impl FromStr for Stamp {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let invalid = || Error::invalid("the stamp is not as `gossamer export` has written it: export again");
        let words: Vec<_> = text.split_whitespace().collect();
        let [release, time, position] = words.as_slice() else { return Err(invalid()) };
        if release.len() > 64 {
            return Err(invalid());
        }
        Ok(Self {
            release: (*release).to_owned(),
            time: OffsetDateTime::parse(time, &Rfc3339).map_err(|_| invalid())?,
            position: position.parse().map_err(|_| invalid())?,
        })
    }
}
