//! Decides whether a sync stops and asks before it publishes. Pure.

use serde::{Deserialize, Serialize};

use crate::beskar::ApiError;

const DELETE_PERCENT_DEFAULT: u8 = 50;

/// Fewer files are no share to judge by.
const FILES_MIN: u64 = 10;

/// The files that a status names, and those that an error names.
const NAMED_MAX: usize = 100;
const NAMED_IN_ERROR_MAX: usize = 5;

/// What a sync may do without asking.
#[derive(Clone, Copy, Debug)]
pub struct Safeguards {
    delete_percent_max: u8,
    skips_unreadable: bool,
    is_deletion_confirmed: bool,
}

/// The files and directories of an upstream that a sync cannot read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unreadable {
    pub(super) count: u64,
    /// The first ones, each with its reason.
    pub(super) named: Vec<String>,
}

// === impl Safeguards ===

impl Safeguards {
    /// From the settings of these names.
    pub fn new(max_delete_percent: Option<u8>, skip_unreadable: bool) -> Result<Self, ApiError> {
        match max_delete_percent.unwrap_or(DELETE_PERCENT_DEFAULT) {
            delete_percent_max @ ..=100 => Ok(Self {
                delete_percent_max,
                skips_unreadable: skip_unreadable,
                is_deletion_confirmed: false,
            }),
            _ => Err(ApiError::InvalidArgument("max_delete_percent must be 0 to 100".to_owned())),
        }
    }

    /// With the parameters of one sync.
    #[must_use]
    pub fn relaxed(self, allow_deletions: bool, skip_unreadable: bool) -> Self {
        Self {
            delete_percent_max: if allow_deletions { 100 } else { self.delete_percent_max },
            skips_unreadable: self.skips_unreadable || skip_unreadable,
            is_deletion_confirmed: self.is_deletion_confirmed || allow_deletions,
        }
    }

    /// Whether the user has allowed the deletions of this very sync.
    pub fn is_deletion_confirmed(self) -> bool {
        self.is_deletion_confirmed
    }

    /// Refuses to delete so many of the files that were there `before`, with so many there `after` the sync.
    pub fn check_deletions(self, deleted: u64, before: u64, after: u64) -> Result<(), String> {
        let percent = self.delete_percent_max;
        // Whoever has set a lower limit means it for a few files, too.
        let is_judged = deleted >= FILES_MIN || after == 0 || percent < DELETE_PERCENT_DEFAULT;
        if !is_judged || deleted * 100 <= before * u64::from(percent) {
            return Ok(());
        }
        Err(format!(
            "the sync would delete {deleted} of {before} files, more than {percent}%, so it has published nothing. If the \
             upstream is right, sync with --allow-deletions (in the API: allow_deletions), or set the option max_delete_percent"
        ))
    }

    /// Refuses to go on without these of the upstream's `total` files.
    pub fn check_unreadable(self, unreadable: &Unreadable, total: u64) -> Result<(), String> {
        self.check_hidden(unreadable, unreadable.count, total)
    }

    /// The same, where they stand for `hidden` files, since some are directories.
    pub fn check_hidden(self, unreadable: &Unreadable, hidden: u64, total: u64) -> Result<(), String> {
        let count = unreadable.count;
        let advice = if hidden >= FILES_MIN && hidden * 2 > total {
            "That is too much of it to skip: check the upstream and the credentials for it"
        } else if count > 0 && !self.skips_unreadable {
            "To publish the rest and keep the old copies, sync with --skip-unreadable (in the API: skip_unreadable)"
        } else {
            return Ok(());
        };
        Err(format!("cannot read {count} of the upstream's entries: {}. {advice}", unreadable.summary()))
    }
}

// === impl Unreadable ===

impl Unreadable {
    pub fn add(&mut self, name: &str, reason: &str) {
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            self.named.push(format!("{name:.300}: {reason:.400}").replace(char::is_control, "?"));
        }
    }

    pub(super) fn summary(&self) -> String {
        let first = self.named.get(..NAMED_IN_ERROR_MAX).unwrap_or(&self.named);
        match self.count.saturating_sub(first.len() as u64) {
            0 => first.join("; "),
            more => format!("{}; and {more} more", first.join("; ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_share_or_all_needs_confirmation() {
        for (setting, deleted, before, after, passes) in [
            (None, 0, 0, 0, true),
            (None, 3, 4, 1, true),
            (None, 9, 9, 9, true),
            (None, 50, 100, 50, true),
            (None, 51, 100, 500, false),
            (None, 1, 1, 0, false),
            (Some(0), 1, 100, 99, false),
            (Some(100), 100, 100, 0, true),
        ] {
            let safeguards = Safeguards::new(setting, true).unwrap();
            assert_eq!(
                safeguards.check_deletions(deleted, before, after).is_ok(),
                passes,
                "{deleted} of {before}"
            );
            safeguards.relaxed(true, false).check_deletions(deleted, before, after).unwrap();
        }
    }

    #[test]
    fn most_of_an_upstream_is_never_skipped() {
        let mut unreadable = Unreadable::default();
        (0..200).for_each(|_| unreadable.add("a\n", "403"));
        let safeguards = Safeguards::new(None, true).unwrap();
        safeguards.check_unreadable(&unreadable, 400).unwrap();
        assert!(safeguards.check_unreadable(&unreadable, 399).unwrap_err().contains("a?: 403; and 195 more"));
    }
}
