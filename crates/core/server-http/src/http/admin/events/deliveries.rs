//! Who has received one event, and who is known to have handled it.

use gossamer_events::backlog::{Backlog, Range};
use gossamer_events::{
    DeadLetter, Event, EventLog as _, Head, Holding, LetterCause, LetterState, Owner, SubscriberName,
};
use gossamer_registry::{Error, LettersFilter, Registry};
use gossamer_server_api::{Fields, api};
use gossamer_server_delivery::fanout::begins_after;
use gossamer_server_routing::directory::Instance;
use gossamer_wire::{InboxReport, StuckEvent};

use super::Interests;
use super::described::Described;
use crate::http::admin::{Admin, inboxes};

/// Dead letters of one event: one per subscriber.
const LETTERS_MAX: usize = 256;

/// How far the cores have come with an event for one subscriber.
enum Stage {
    Letter(DeadLetter),
    Waiting,
    Delivered,
}

/// What the instances of all plugins have said about their inboxes.
#[derive(Default)]
struct Reports {
    backlogs: Vec<Backlog>,
    inboxes: Vec<(Instance, InboxReport)>,
}

/// What is known about the inboxes that may hold an event which was delivered to a plugin.
#[derive(Default)]
struct Evidence {
    stuck: Vec<StuckEvent>,
    /// The backlog of the instance that owns the event's repository.
    owner_backlog: Option<Range>,
    /// Whether the owner's last report, which covers all that it has stored, was that it has no backlog.
    has_owner_finished: bool,
    /// How many events wait in the owner's inbox. `None` if it has not answered.
    owner_pending: Option<u64>,
    /// The backlogs of instances that are away. Any of them may have been the owner.
    abandoned: Vec<Range>,
}

/// The state of the event for each subscriber that it is for.
pub(super) async fn list(admin: &Admin, described: &Described) -> Result<Vec<api::Delivery>, Error> {
    let Some(event) = &described.listed.event else { return Ok(Vec::new()) };
    let stages = stages(admin, described, event).await?;
    // The reports are read after the cursors, so that they cover every event that counts as delivered.
    let mut reports = Reports::default();
    if stages.iter().any(|(name, stage)| name.plugin().is_some() && matches!(stage, Stage::Delivered)) {
        reports.inboxes = inboxes::ask(admin).await;
        reports.backlogs = admin.gateway.registry.backlogs().await?;
    }
    let mut shown = Vec::new();
    for (name, stage) in stages {
        let one = match stage {
            Stage::Letter(letter) => of_letter(letter),
            Stage::Waiting => delivery(&name, "waiting", Some(false)),
            // A sink has no inbox: it acknowledges what it has taken.
            Stage::Delivered if name.plugin().is_none() => delivery(&name, "delivered", Some(true)),
            Stage::Delivered => {
                let holding = Holding::of(name.clone(), &event.repository);
                let ownership = admin.gateway.registry.owner(&holding).await?;
                let owner = ownership.map(|ownership| ownership.owner);
                let mut evidence = reports.evidence(admin, &name, owner);
                if let Some(owner) = owner {
                    evidence.has_owner_finished =
                        admin.gateway.registry.has_reported_no_backlog(&name, owner).await?;
                }
                evidence.judge(&name, &event.head())
            }
        };
        shown.push(one);
    }
    Ok(shown)
}

async fn stages(
    admin: &Admin,
    described: &Described,
    event: &Event,
) -> Result<Vec<(SubscriberName, Stage)>, Error> {
    let registry = &admin.gateway.registry;
    let interests = Interests::now(admin);
    let filter = LettersFilter { sequence: Some(event.sequence), ..LettersFilter::default() };
    let letters = registry.letters(&filter, LETTERS_MAX).await?.items;
    let known = registry.low_water_marks().await?;
    let mut names: Vec<_> = known.into_iter().map(|(name, _)| name).chain(interests.names()).collect();
    names.sort();
    names.dedup();
    let mut stages = Vec::new();
    for name in names {
        let letter = letters.iter().find(|letter| letter.lane.subscriber == name).cloned();
        if let Some(letter) = letter {
            stages.push((name, Stage::Letter(letter)));
        } else if interests.is_for(&name, &event.head())
            && interests.takes(&name, described)
            && event.sequence > begins_after(registry, &name).await?
        {
            let stage = by_cursors(registry, &name, event).await?;
            stages.push((name, stage));
        }
    }
    Ok(stages)
}

async fn by_cursors(registry: &Registry, name: &SubscriberName, event: &Event) -> Result<Stage, Error> {
    let cursors = registry.cursors(name).await?.unwrap_or_default();
    let lane = cursors.lanes.iter().find(|(repository, _)| *repository == event.repository);
    let through = lane.map_or(cursors.low, |(_, cursor)| cursors.low.max(*cursor));
    Ok(if event.sequence <= through { Stage::Delivered } else { Stage::Waiting })
}

fn of_letter(DeadLetter { lane, state, cause, attempts, reason, .. }: DeadLetter) -> api::Delivery {
    // A replay, and the backlog of an instance that is gone, include events that were handled already.
    let may_be_repeated =
        state == LetterState::Due && matches!(cause, LetterCause::Replay | LetterCause::HandedBack);
    Fields::<api::Delivery> {
        subscriber: lane.subscriber.to_string(),
        state: state.as_str().to_owned(),
        attempts: Some(attempts),
        reason: Some(reason),
        handled: if may_be_repeated { None } else { Some(false) },
    }
    .build()
}

fn delivery(name: &SubscriberName, state: &str, handled: Option<bool>) -> api::Delivery {
    Fields::<api::Delivery> {
        subscriber: name.to_string(),
        state: state.to_owned(),
        attempts: None,
        reason: None,
        handled,
    }
    .build()
}

// === impl Reports ===

impl Reports {
    fn evidence(&self, admin: &Admin, name: &SubscriberName, owner: Option<Owner>) -> Evidence {
        let mut evidence = Evidence::default();
        for Backlog { instance, range, .. } in self.backlogs.iter().filter(|one| one.subscriber == *name) {
            if owner == Some(*instance) {
                evidence.owner_backlog = Some(*range);
            } else if inboxes::is_away(admin, *instance) {
                evidence.abandoned.push(*range);
            }
        }
        for (instance, report) in &self.inboxes {
            if instance.plugin.as_str() != name.as_str() {
                continue;
            }
            evidence.stuck.extend_from_slice(&report.stuck);
            if owner == Some(Owner::from_bytes(*instance.node.as_bytes())) {
                evidence.owner_pending = Some(report.pending);
            }
        }
        evidence
    }
}

// === impl Evidence ===

impl Evidence {
    fn judge(&self, name: &SubscriberName, head: &Head) -> api::Delivery {
        let is_this = |one: &&StuckEvent| one.sequence == head.sequence && one.repository == head.repository;
        let Some(stuck) = self.stuck.iter().find(is_this) else {
            return delivery(name, "delivered", self.confirms(head).then_some(true));
        };
        let mut shown = delivery(name, "delivered", Some(false));
        shown.attempts = Some(stuck.attempts);
        shown.reason = Some(stuck.reason.clone());
        shown
    }

    /// A backlog can also span events that were handled, so it never proves that one was not.
    fn confirms(&self, head: &Head) -> bool {
        let spans = |range: &Range| (range.first..=range.last).contains(&head.sequence);
        if self.abandoned.iter().any(spans) {
            return false;
        }
        match &self.owner_backlog {
            Some(range) => !spans(range),
            // The log has no backlog of an instance that makes no reports either, so that alone is no proof.
            None => self.has_owner_finished || self.owner_pending == Some(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use gossamer_events::{Lane, Sequence};
    use time::OffsetDateTime;

    use super::*;

    fn range(first: u64, last: u64) -> Range {
        Range { first: Sequence::new(first), last: Sequence::new(last) }
    }

    fn judged(evidence: &Evidence, sequence: u64) -> api::Delivery {
        let repository = "team/app".parse().unwrap();
        let head = Head { sequence: Sequence::new(sequence), repository, media_type: None };
        evidence.judge(&"scan".parse().unwrap(), &head)
    }

    #[test]
    fn only_an_event_outside_the_backlogs_is_confirmed() {
        let evidence = Evidence {
            owner_backlog: Some(range(5, 6)),
            abandoned: vec![range(2, 2)],
            ..Evidence::default()
        };
        let handled = [1, 2, 4, 5, 6, 7].map(|sequence| judged(&evidence, sequence).handled);
        assert_eq!(handled, [Some(true), None, Some(true), None, None, Some(true)]);
    }

    #[test]
    fn an_empty_report_confirms_while_the_owner_is_down() {
        let evidence =
            Evidence { has_owner_finished: true, abandoned: vec![range(2, 2)], ..Evidence::default() };
        let handled = [1, 2].map(|sequence| judged(&evidence, sequence).handled);
        assert_eq!(handled, [Some(true), None]);
    }

    #[test]
    fn without_a_report_only_an_empty_inbox_confirms() {
        for (owner_pending, expected) in [(Some(0), Some(true)), (Some(1), None), (None, None)] {
            let evidence = Evidence { owner_pending, ..Evidence::default() };
            assert_eq!(judged(&evidence, 1).handled, expected, "{owner_pending:?}");
        }
    }

    #[test]
    fn a_stuck_event_is_delivered_and_not_handled() {
        let stuck = StuckEvent {
            repository: "team/app".parse().unwrap(),
            sequence: Sequence::new(5),
            attempts: 3,
            seconds: 40,
            reason: "the index is locked".to_owned(),
        };
        let evidence =
            Evidence { stuck: vec![stuck], owner_backlog: Some(range(5, 6)), ..Evidence::default() };
        let shown = judged(&evidence, 5);
        assert_eq!(
            (shown.state.as_str(), shown.handled, shown.attempts),
            ("delivered", Some(false), Some(3))
        );
        assert_eq!(shown.reason.as_deref(), Some("the index is locked"));
        assert_eq!(judged(&evidence, 6).reason, None);
    }

    #[test]
    fn a_letter_is_unhandled_unless_it_may_repeat_an_event() {
        for (state, cause, expected) in [
            (LetterState::Parked, LetterCause::Handler, Some(false)),
            (LetterState::Due, LetterCause::Backfill, Some(false)),
            (LetterState::Due, LetterCause::Replay, None),
            (LetterState::Due, LetterCause::HandedBack, None),
        ] {
            let letter = DeadLetter {
                lane: Lane { subscriber: "scan".parse().unwrap(), repository: "team/app".parse().unwrap() },
                sequence: Sequence::new(1),
                state,
                cause,
                attempts: 0,
                reason: String::new(),
                since: OffsetDateTime::UNIX_EPOCH,
            };
            assert_eq!(of_letter(letter).handled, expected, "{state:?} {cause:?}");
        }
    }
}
