//! Turns: of the cores that share a log, one at a time delivers to a subscriber.
//!
//! A turn lasts for some seconds and is renewed long before it ends, so that a core that dies is replaced soon. A core
//! that cannot renew stops on its own: by its own clock, and counted from when it asked, which is before the log's
//! clock ends the turn. If two cores deliver an event all the same, the inbox keeps it only once.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_events::{LeaseRequest, SubscriberName};
use tokio::time::Instant;

/// How often a core asks: one small transaction that is not synced.
pub(super) const ASK_EVERY: Duration = Duration::from_secs(1);

/// How long a turn lasts. Several requests may fail or be late before it is lost.
pub(super) const LASTS: Duration = Duration::from_secs(6);

/// The subscribers for which it is this core's turn.
#[derive(Debug, Default)]
pub(super) struct Turns {
    held: BTreeMap<SubscriberName, Turn>,
    /// When the request that is not answered yet was made.
    asked: Option<Instant>,
    /// Whether something has changed since then.
    again: bool,
}

#[derive(Clone, Copy, Debug)]
struct Turn {
    until: Instant,
    /// Whether this core could reach the subscriber when it got the turn. Otherwise any core could have taken the turn.
    in_reach: bool,
}

/// What an answer changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    pub(super) begun: Vec<SubscriberName>,
    pub(super) ended: Vec<SubscriberName>,
    /// Whether to ask again at once.
    pub(super) again: bool,
}

// === impl Turns ===

impl Turns {
    /// Whether to ask now; not while an answer is awaited.
    pub(super) fn ask(&mut self, now: Instant) -> bool {
        self.again = self.asked.is_some();
        self.asked.get_or_insert(now);
        !self.again
    }

    /// Processes the answer to these requests; `None` if the log failed.
    pub(super) fn answered(
        &mut self,
        requests: &[LeaseRequest],
        given: Option<Vec<SubscriberName>>,
        now: Instant,
    ) -> Changes {
        let until = self.asked.take().map_or(now, |asked| asked + LASTS);
        let mut changes = Changes { again: std::mem::take(&mut self.again), ..Changes::default() };
        if let Some(given) = given.filter(|_| until > now) {
            let lost =
                requests.iter().map(|request| &request.subscriber).filter(|name| !given.contains(name));
            changes.ended.extend(lost.filter(|name| self.held.remove(name).is_some()).cloned());
            for LeaseRequest { subscriber, in_reach } in
                requests.iter().filter(|request| given.contains(&request.subscriber))
            {
                let turn = Turn { until, in_reach: *in_reach };
                if self.held.insert(subscriber.clone(), turn).is_none() {
                    changes.begun.push(subscriber.clone());
                }
            }
        }
        changes.ended.extend(self.expire(now));
        changes
    }

    /// Ends the turns that have expired, and returns them.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<SubscriberName> {
        let over = self.held.iter().filter(|(_, turn)| turn.until <= now);
        let over: Vec<_> = over.map(|(name, _)| name.clone()).collect();
        self.held.retain(|_, turn| turn.until > now);
        over
    }

    /// Drops the turn of a subscriber that no longer exists.
    pub(super) fn forget(&mut self, subscriber: &SubscriberName) {
        self.held.remove(subscriber);
    }

    /// Returns the held turns as requests, so that they can be ended.
    pub(super) fn held(&self) -> Vec<LeaseRequest> {
        self.held.keys().map(|name| LeaseRequest { subscriber: name.clone(), in_reach: true }).collect()
    }

    /// Whether events may be sent to the subscriber.
    pub(super) fn may_deliver(&self, subscriber: &SubscriberName) -> bool {
        self.held.get(subscriber).is_some_and(|turn| turn.in_reach)
    }

    /// Notes that the subscriber is out of reach. Another core may then have the turn as soon as it asks, so this one
    /// asks before it delivers again.
    pub(super) fn out_of_reach(&mut self, subscriber: &SubscriberName) {
        if let Some(turn) = self.held.get_mut(subscriber) {
            turn.in_reach = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> SubscriberName {
        text.parse().unwrap()
    }

    fn requests(in_reach: bool) -> Vec<LeaseRequest> {
        ["a", "b"].map(|text| LeaseRequest { subscriber: name(text), in_reach }).into()
    }

    #[tokio::test(start_paused = true)]
    async fn a_turn_begins_and_ends_with_the_answer_or_by_itself() {
        let mut turns = Turns::default();
        let now = Instant::now();
        assert!(turns.ask(now) && !turns.ask(now), "one question at a time");
        let changes = turns.answered(&requests(true), Some(vec![name("a")]), now);
        assert_eq!(changes, Changes { begun: vec![name("a")], ended: vec![], again: true });
        assert!(turns.may_deliver(&name("a")) && !turns.held.contains_key(&name("b")));

        turns.ask(now + ASK_EVERY);
        let changes = turns.answered(&requests(true), Some(vec![name("b")]), now + ASK_EVERY);
        assert_eq!(changes, Changes { begun: vec![name("b")], ended: vec![name("a")], again: false });

        assert_eq!(turns.expire(now + LASTS), [], "counted from the last request");
        assert_eq!(turns.expire(now + ASK_EVERY + LASTS), [name("b")]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_comes_too_late_gives_nothing() {
        let mut turns = Turns::default();
        let now = Instant::now();
        turns.ask(now);
        assert_eq!(turns.answered(&requests(true), Some(vec![name("a")]), now + LASTS), Changes::default());
    }

    #[tokio::test(start_paused = true)]
    async fn the_turn_of_an_unreachable_subscriber_is_asked_for_before_anything_is_delivered() {
        let mut turns = Turns::default();
        let now = Instant::now();
        turns.ask(now);
        turns.answered(&requests(false), Some(vec![name("a")]), now);
        assert!(turns.held.contains_key(&name("a")) && !turns.may_deliver(&name("a")));
        turns.ask(now);
        turns.answered(&requests(true), Some(vec![name("a")]), now);
        assert!(turns.may_deliver(&name("a")));
        turns.out_of_reach(&name("a"));
        assert!(!turns.may_deliver(&name("a")));
    }
}
