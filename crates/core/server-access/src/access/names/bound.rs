//! Whose a name is, and who can get it. Pure.

use serde::{Deserialize, Serialize};

use crate::access::Refusal;
use crate::access::store::Record;

#[derive(Serialize, Deserialize)]
pub(super) struct BoundName {
    /// The name of the principal, exactly as rules spell it.
    name: String,
    /// None while the name is open.
    person: Option<String>,
    /// When it was last opened, in seconds since 1970. Zero if it has only had one person.
    opened_at: u64,
}

impl Record for BoundName {
    const KIND: &str = "name";
    const OUTLASTS_OUTAGE: bool = true;

    fn owner(&self) -> &str {
        &self.name
    }

    /// Roles do not expire either.
    fn kept_until(&self) -> u64 {
        u64::MAX
    }
}

impl BoundName {
    pub(super) fn first(name: &str, person: &str) -> Self {
        Self { name: name.to_owned(), person: Some(person.to_owned()), opened_at: 0 }
    }

    pub(super) fn open(name: &str, now: u64) -> Self {
        Self { name: name.to_owned(), person: None, opened_at: now }
    }

    pub(super) fn is_of(&self, person: &str) -> bool {
        self.person.as_deref() == Some(person)
    }

    pub(super) fn is_open(&self) -> bool {
        self.person.is_none()
    }

    pub(super) fn was_opened_after(&self, time: u64) -> bool {
        time < self.opened_at
    }

    /// The provider has called `person` by this name at `issued`.
    pub(super) fn pass_to(&mut self, person: &str, issued: u64) -> Result<(), Refusal> {
        let name = &self.name;
        if !self.is_open() {
            return Err(Refusal::ended(format_args!(
                "the name {name} belongs to another account at the provider. An administrator frees it for a new \
                 person with `gossamer user delete`, or keeps its roles for the same person with `gossamer user rebind`"
            )));
        }
        // A script of the earlier person would otherwise take the name back with a token that it still has.
        if self.was_opened_after(issued) {
            return Err(Refusal::ended(format_args!(
                "an administrator has freed the name {name} since this token was issued: get a new token"
            )));
        }
        self.person = Some(person.to_owned());
        Ok(())
    }
}
