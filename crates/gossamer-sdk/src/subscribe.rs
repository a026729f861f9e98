//! What a plugin subscribes to, and what the event that it handles means to users.

use gossamer_events::subscription::Subscription;
use gossamer_events::{Event, Sequence, Summary};

use crate::InvalidDeclaration;

tokio::task_local! {
    /// The summary that the core has sent with the event whose handler runs.
    static CURRENT: Option<(Sequence, Summary)>;
}

/// The events that a plugin gets without claiming them: the value of [`Plugin::SUBSCRIBE`](crate::Plugin::SUBSCRIBE).
///
/// ```
/// use gossamer_sdk::Subscribe;
///
/// const NPM_FILES: Subscribe = Subscribe::ALL.repositories(&["npm/**"]).without_derived();
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Subscribe {
    media_types: &'static [&'static str],
    repositories: &'static [&'static str],
    derived: bool,
}

impl Subscribe {
    /// Every event of every repository.
    pub const ALL: Self = Self { media_types: &[], repositories: &[], derived: true };

    /// Only artifacts of these media types. A `*` at the end matches any rest.
    #[must_use]
    pub const fn media_types(self, patterns: &'static [&'static str]) -> Self {
        Self { media_types: patterns, ..self }
    }

    /// Only these repositories, such as `npm/shop` or `team/**`.
    #[must_use]
    pub const fn repositories(self, patterns: &'static [&'static str]) -> Self {
        Self { repositories: patterns, ..self }
    }

    /// Leaves out what formats keep for themselves, such as indexes.
    #[must_use]
    pub const fn without_derived(self) -> Self {
        Self { derived: false, ..self }
    }

    pub(crate) fn parse(self) -> Result<Subscription, InvalidDeclaration> {
        let mut subscription = Subscription { derived: self.derived, ..Subscription::default() };
        for text in self.media_types {
            subscription.media_types.push(text.parse().map_err(|_| InvalidDeclaration::MediaType(text))?);
        }
        for text in self.repositories {
            subscription.repositories.push(text.parse().map_err(|_| InvalidDeclaration::Repository(text))?);
        }
        Ok(subscription)
    }
}

/// The repository, package, version, file and user of the event that is being handled.
///
/// Call it in [`Plugin::on_event`](crate::Plugin::on_event). In another task, it has only
/// what the event says by itself: no user behind a plugin, and no kind `fetched` or `derived`.
pub fn summary_of(event: &Event) -> Summary {
    let sent = CURRENT.try_with(Clone::clone).ok().flatten();
    sent.filter(|(sequence, _)| *sequence == event.sequence)
        .map_or_else(|| Summary::of(event), |(_, summary)| summary)
}

/// Runs the handler of the event with this sequence.
pub(crate) fn summarised<F: Future>(
    sequence: Sequence,
    summary: Option<Summary>,
    handling: F,
) -> impl Future<Output = F::Output> {
    CURRENT.scope(summary.map(|summary| (sequence, summary)), handling)
}
