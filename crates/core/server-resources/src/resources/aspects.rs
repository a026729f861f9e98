//! Which records access, guards and images are worked out from, so that a change reads only those that it concerns. Pure.

use gossamer_registry::clean_up::is_wide;

use super::repositories::{Repository, is_of_format};
use super::state::{Kind, Record};

/// What few of many records have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Aspect {
    Unreadable,
    Readers,
    /// A cache, a group or a host name for the images below its name.
    Prefix,
    /// It is the record of a pattern or a team.
    Wide,
    /// It is a group of a format.
    Group,
    /// One of its sections cannot be read.
    Damaged,
}

/// What must be worked out again after some changes of records.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Stale {
    pub(super) access: bool,
    /// Whether that may change who administers. Readers only get the right to pull.
    pub(super) administrators: bool,
    pub(super) guards: bool,
    pub(super) layout: bool,
}

impl Aspect {
    pub(super) fn of(name: &str, record: Option<&Record>) -> Vec<Self> {
        if record == Some(&Record::Unreadable) {
            return vec![Self::Unreadable];
        }
        let Some(repository) = record.and_then(Record::as_repository) else { return Vec::new() };
        let all = [
            (Self::Readers, !repository.readers.is_empty()),
            (Self::Prefix, is_prefix(name, repository)),
            (Self::Wide, is_wide(name)),
            (
                Self::Group,
                repository.sections.packages().is_some_and(|settings| !settings.includes.is_empty()),
            ),
            (Self::Damaged, repository.sections.damage().is_some()),
        ];
        all.into_iter().filter_map(|(aspect, has_it)| has_it.then_some(aspect)).collect()
    }
}

fn is_prefix(name: &str, repository: &Repository) -> bool {
    !is_of_format(name)
        && (repository.upstream.is_some() || repository.settings.keys().any(|key| key != "immutable"))
}

impl Stale {
    pub(super) const ALL: Self = Self { access: true, administrators: true, guards: true, layout: true };

    pub(super) fn note(&mut self, kind: Kind, name: &str, old: Option<&Record>, new: Option<&Record>) {
        self.administrators |= [old, new].contains(&Some(&Record::Unreadable));
        match kind {
            Kind::User | Kind::Team | Kind::Rule => self.administrators = true,
            Kind::Guard => self.guards = true,
            Kind::Repository => {
                let none = Repository::default();
                let [old, new] = [old, new].map(|it| it.and_then(Record::as_repository).unwrap_or(&none));
                // The readers of a cache or a group have all that is below its name.
                let has_prefix = is_prefix(name, old) || is_prefix(name, new);
                self.access |= old.readers != new.readers || (has_prefix && !new.readers.is_empty());
                self.layout |= has_prefix;
            }
            Kind::Webhook | Kind::Plugin => {}
        }
        self.access |= self.administrators;
    }
}
