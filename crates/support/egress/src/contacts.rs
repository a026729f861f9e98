//! When the upstream of each repository has last answered and last failed, for the users of that repository.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use url::Url;

/// Clients choose the names below a cache. Beyond this number, the half that was used longest ago is forgotten.
const KEYS_MAX: usize = 10_000;
const REASON_CHARS_MAX: usize = 600;

/// Kept in memory, by a key that names a repository and its upstream.
#[derive(Debug, Default)]
pub struct Contacts(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    /// Each with the number of its last request.
    contacts: HashMap<String, (usize, Contact)>,
    requests: usize,
}

/// The `sync_status` of a cache. Times are in RFC 3339.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Contact {
    pub success_time: Option<String>,
    pub error_time: Option<String>,
    /// It stays after a success, which may have been for another file.
    pub sync_error: Option<String>,
}

impl Contacts {
    /// Stands for the errors of the store: all who may pull read the last contact, and those are for operators.
    pub const NOT_STORED: &str = "what was fetched cannot be stored; `gossamer doctor` has the cause";

    pub fn record(&self, key: &str, failure: Option<&str>) {
        let reason = failure.map(for_users);
        let mut table = self.table();
        table.requests += 1;
        let request = table.requests;
        if table.contacts.len() >= KEYS_MAX {
            let mut uses: Vec<_> = table.contacts.values().map(|(used, _)| *used).collect();
            let median = *uses.select_nth_unstable(KEYS_MAX / 2).1;
            table.contacts.retain(|_, (used, _)| *used >= median);
        }
        let (used, contact) = table.contacts.entry(key.to_owned()).or_default();
        *used = request;
        let now = OffsetDateTime::now_utc().format(&Rfc3339).ok();
        if reason.is_some() {
            contact.error_time = now;
            contact.sync_error = reason;
        } else {
            contact.success_time = now;
        }
    }

    pub fn last(&self, key: &str) -> Contact {
        self.table().contacts.get(key).map(|(_, contact)| contact.clone()).unwrap_or_default()
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Leaves only the host of each URL: its user, path and query may be credentials.
fn for_users(reason: &str) -> String {
    let shown = |word: &str| {
        let Some((_, rest)) = word.split_once("://") else { return word.to_owned() };
        let url = Url::parse(&format!("http://{rest}")).ok();
        url.as_ref().and_then(Url::host_str).unwrap_or("a URL").to_owned()
    };
    let whole = reason.split_whitespace().map(shown).collect::<Vec<_>>().join(" ");
    let ellipsis = whole.chars().nth(REASON_CHARS_MAX).map(|_| '…');
    whole.chars().take(REASON_CHARS_MAX).chain(ellipsis).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_outlasts_a_success_and_shows_only_hosts() {
        let contacts = Contacts::default();
        contacts.record("a", Some("no answer from (https://ann:secret@example.org/secret?key=secret) today"));
        contacts.record("a", None);
        let last = contacts.last("a");
        assert_eq!(last.sync_error.as_deref(), Some("no answer from example.org today"));
        assert!(last.success_time.is_some() && last.error_time.is_some());
        assert_eq!(contacts.last("b"), Contact::default());
        assert_eq!(for_users(&"ü".repeat(700)), "ü".repeat(REASON_CHARS_MAX) + "…");
    }

    #[test]
    fn those_in_use_outlast_any_number_of_others() {
        let contacts = Contacts::default();
        contacts.record("used", Some("away"));
        for number in 0..2 * KEYS_MAX {
            contacts.record(&number.to_string(), None);
            contacts.record("used", None);
        }
        assert!(contacts.table().contacts.len() <= KEYS_MAX);
        assert_eq!(contacts.last("used").sync_error.as_deref(), Some("away"));
    }
}
