//! The requests and responses of the event API, as the core works with them.

use std::time::Duration;

use gossamer_events::{DeadLetter, Origin, Sequence};
use gossamer_oci::RepositoryName;
use gossamer_registry::{Damage, EventsFilter, Gap, ListedEvent};
use gossamer_server_api::{Fields, api, text};
use serde::Deserialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::described::Described;
use crate::http::admin::input::{bad, field};
use crate::http::problem::Problem;

/// The repositories whose events a request wants.
pub(super) enum Scope {
    /// By the name under which they are stored.
    Stored(Repositories),
    /// By the name that users write: `npm/shop` also stands for the parts of `artifacts/npm/shop`.
    Named(Repositories),
}

/// One repository, or, with `/**` at the end, a repository and all below it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) enum Repositories {
    One(RepositoryName),
    Below(RepositoryName),
}

/// A point in time, given as a time or an age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) enum Moment {
    At(OffsetDateTime),
    Ago(Duration),
}

// === impl Scope ===

impl Scope {
    /// Reads the parameters `repository` and `name`. `None` stands for all repositories.
    pub(super) fn read(repository: Option<&str>, name: Option<&str>) -> Result<Option<Self>, Problem> {
        match (repository, name) {
            (None, None) => Ok(None),
            (Some(repository), None) => Ok(Some(Self::Stored(field("repository", &repository)?))),
            (None, Some(name)) => Ok(Some(Self::Named(field("name", &name)?))),
            (Some(_), Some(_)) => Err(bad("give either repository or name")),
        }
    }
}

// === impl Repositories ===

impl Repositories {
    /// The filter, for the repositories that are stored under this name.
    pub(super) fn narrow(&self, filter: &EventsFilter) -> EventsFilter {
        match self {
            Self::One(name) => EventsFilter { repository: Some(name.clone()), ..filter.clone() },
            Self::Below(name) => EventsFilter { below: Some(name.clone()), ..filter.clone() },
        }
    }

    /// Where the parts are stored if this is the name of a plugin's repository. The result can include other
    /// repositories, such as `npm/shop/old` for `npm/shop`.
    pub(super) fn of_plugin(&self) -> Option<Self> {
        let (Self::One(name) | Self::Below(name)) = self;
        let stored: RepositoryName = format!("artifacts/{name}").parse().ok()?;
        let plugin = stored.plugin()?;
        if plugin.as_str() == "artifacts" {
            return None;
        }
        // The name of a plugin alone has no parts, and must not cost a search through all that the plugin stores.
        let has_no_parts = matches!(self, Self::One(_)) && name.as_str() == plugin.as_str();
        Some(if has_no_parts { Self::One(stored) } else { Self::Below(stored) })
    }
}

impl TryFrom<String> for Repositories {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (name, make): (&str, fn(RepositoryName) -> Self) = match text.strip_suffix("/**") {
            Some(above) => (above, Self::Below),
            None => (&text, Self::One),
        };
        name.parse().map(make).map_err(|error| format!("{text:?}: {error}"))
    }
}

// === impl Moment ===

impl Moment {
    pub(super) fn resolve(self, now: OffsetDateTime) -> OffsetDateTime {
        match self {
            Self::At(time) => time,
            Self::Ago(age) => now.saturating_sub(age.try_into().unwrap_or(time::Duration::MAX)),
        }
    }
}

impl TryFrom<String> for Moment {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if let Ok(time) = OffsetDateTime::parse(&text, &Rfc3339) {
            return Ok(Self::At(time));
        }
        // Clients may rely on a last unit that is repeated, as in `15mm`, being read as one.
        let mut age = text.clone();
        while ["ss", "mm", "hh", "dd"].iter().any(|twice| age.ends_with(twice)) {
            age.pop();
        }
        let invalid = || format!("{text:?} is neither an RFC 3339 time nor an age such as 15m, 1h30m or 7d");
        gossamer_disk::duration::parse(&age).map(Self::Ago).ok_or_else(invalid)
    }
}

// === answers ===

pub(super) fn listed(described: &Described) -> api::Event {
    let ListedEvent { event, sequence, bytes, damage } = &described.listed;
    let event = event.as_ref();
    let summary = described.summary.as_ref();
    let origin = event.map(|event| match &event.origin {
        Origin::External { principal } => {
            Fields::<api::Origin> { principal: Some(principal.clone()), plugin: None }.build()
        }
        Origin::Plugin { name } => {
            Fields::<api::Origin> { principal: None, plugin: Some(name.to_string()) }.build()
        }
    });
    Fields::<api::Event> {
        sequence: sequence.get(),
        id: None,
        time: event.map(|event| rfc3339(event.time)),
        action: text(event.map(|event| event.action)),
        repository: text(event.map(|event| &event.repository)),
        digest: text(event.map(|event| event.digest)),
        tag: text(event.and_then(|event| event.tag.as_ref())),
        media_type: text(event.and_then(|event| event.media_type.as_ref())),
        origin,
        traceparent: event.and_then(|event| event.traceparent.clone()),
        bytes: *bytes,
        damage: damage.clone(),
        repository_name: summary.map(|summary| summary.repository.clone()),
        kind: text(summary.map(|summary| summary.kind.as_str())),
        package: summary.and_then(|summary| summary.package.clone()),
        version: summary.and_then(|summary| summary.version.clone()),
        file: summary.and_then(|summary| summary.file.clone()),
        user: summary.and_then(|summary| summary.user.clone()),
        replaces: summary.map(|summary| summary.replaces),
    }
    .build()
}

pub(super) fn letter(letter: &DeadLetter) -> api::Letter {
    let DeadLetter { lane, sequence, state, cause, attempts, reason, since } = letter;
    Fields::<api::Letter> {
        subscriber: lane.subscriber.to_string(),
        repository: lane.repository.to_string(),
        sequence: sequence.get(),
        state: state.as_str().to_owned(),
        cause: cause.as_str().to_owned(),
        attempts: *attempts,
        reason: reason.clone(),
        since: rfc3339(*since),
    }
    .build()
}

pub(super) fn gap(Gap { subscriber, first, last, events, at }: &Gap) -> api::Gap {
    Fields::<api::Gap> {
        subscriber: subscriber.to_string(),
        first: first.get(),
        last: last.get(),
        events: *events,
        at: rfc3339(*at),
    }
    .build()
}

pub(super) fn damage(Damage { sequence, reason, found }: &Damage) -> api::Damage {
    Fields::<api::Damage> { sequence: sequence.get(), reason: reason.clone(), found: Some(rfc3339(*found)) }
        .build()
}

pub(super) fn number(sequence: Option<Sequence>) -> Option<u64> {
    sequence.map(Sequence::get)
}

/// Cannot fail for the times that occur here.
pub(super) fn rfc3339(time: OffsetDateTime) -> String {
    time.format(&Rfc3339).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_time_or_an_age() {
        let parse = |text: &str| Moment::try_from(text.to_owned());
        let now = OffsetDateTime::from_unix_timestamp(1_000_000).unwrap();
        assert_eq!(parse("15m").unwrap().resolve(now).unix_timestamp(), 1_000_000 - 900);
        assert_eq!(parse("1h30m").unwrap().resolve(now).unix_timestamp(), 1_000_000 - 5_400);
        assert_eq!(parse("15mm").unwrap().resolve(now).unix_timestamp(), 1_000_000 - 900);
        for longer_than_the_calendar in ["99999999d", "18446744073709551615s"] {
            assert_eq!(parse(longer_than_the_calendar).unwrap().resolve(now).year(), -9999);
        }
        assert_eq!(parse("1970-01-01T00:00:10Z").unwrap().resolve(now).unix_timestamp(), 10);
        for text in ["", "m", "15", "15w", "-1s", "yesterday", "99999999999999999999s", "é"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_name_as_users_write_it_leads_below_the_path_of_its_plugin() {
        let parse = |text: &str| Repositories::try_from(text.to_owned()).unwrap();
        for (name, stored) in [
            ("npm/shop", Some("artifacts/npm/shop/**")),
            ("npm/**", Some("artifacts/npm/**")),
            ("npm", Some("artifacts/npm")),
            ("artifacts/npm/shop", None),
            ("artifacts/**", None),
        ] {
            assert_eq!(parse(name).of_plugin(), stored.map(parse), "{name}");
        }
    }

    #[test]
    fn a_repository_may_stand_for_those_below_it() {
        let parse = |text: &str| Repositories::try_from(text.to_owned());
        assert_eq!(parse("a/b"), Ok(Repositories::One("a/b".parse().unwrap())));
        assert_eq!(parse("a/b/**"), Ok(Repositories::Below("a/b".parse().unwrap())));
        for text in ["", "/**", "A", "a/*", "a/**/b"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
