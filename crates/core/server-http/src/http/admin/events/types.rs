//! The requests and responses of the event API, as the core works with them.

use std::time::Duration;

use gossamer_events::{DeadLetter, Origin, Sequence};
use gossamer_oci::RepositoryName;
use gossamer_registry::{Damage, EventsFilter, Gap, ListedEvent};
use gossamer_server_api::{Fields, api, text};
use serde::Deserialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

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

// === impl Repositories ===

impl Repositories {
    pub(super) fn narrow(self, filter: &mut EventsFilter) {
        match self {
            Self::One(repository) => filter.repository = Some(repository),
            Self::Below(repository) => filter.below = Some(repository),
        }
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

pub(super) fn listed(listed: &ListedEvent) -> api::Event {
    let ListedEvent { event, sequence, bytes, damage } = listed;
    let event = event.as_ref();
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
    fn a_repository_may_stand_for_those_below_it() {
        let parse = |text: &str| Repositories::try_from(text.to_owned());
        assert_eq!(parse("a/b"), Ok(Repositories::One("a/b".parse().unwrap())));
        assert_eq!(parse("a/b/**"), Ok(Repositories::Below("a/b".parse().unwrap())));
        for text in ["", "/**", "A", "a/*", "a/**/b"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
