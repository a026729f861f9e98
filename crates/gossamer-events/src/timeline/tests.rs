//! Compares histories with a model that keeps the ID of every event.

use rand::prelude::*;

use super::*;

const LOG: LogId = LogId::from_bytes([1; 16]);

/// Appends the events of a few runs of a writer.
fn grow(log: &mut Vec<EventId>, rng: &mut SmallRng) {
    for _ in 0..rng.random_range(0..4) {
        let timeline = TimelineId::from_bytes(rng.random());
        for _ in 0..rng.random_range(0..5) {
            log.push(EventId::new(timeline, Sequence::new(log.len() as u64 + 1)));
        }
    }
}

fn history(log: &[EventId]) -> History {
    let runs = log.chunk_by(|one, next| one.timeline == next.timeline).map(|run| run[0]);
    let beginnings: Vec<_> = runs.filter(|first| first.timeline != TimelineId::first_of(LOG)).collect();
    History::of_log(LOG, &beginnings, Sequence::new(log.len() as u64))
}

#[test]
fn a_reader_learns_exactly_which_of_its_events_a_restored_log_has_lost() {
    for seed in 0..2_000 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let first = (1..rng.random_range(1..4)).map(Sequence::new);
        let mut old: Vec<_> =
            first.map(|sequence| EventId::new(TimelineId::first_of(LOG), sequence)).collect();
        grow(&mut old, &mut rng);
        let copied = rng.random_range(0..=old.len());
        let mut new = old[..copied].to_vec();
        grow(&mut new, &mut rng);
        let (restored, fork) = (history(&new), Sequence::new(copied as u64));
        for event in &new {
            assert_eq!(restored.event(event.sequence), Some(*event), "seed {seed}");
            assert_eq!(event.to_string().parse(), Ok(*event), "seed {seed}");
        }

        let followed =
            history(&old).through(Sequence::new(rng.random_range(0..=old.len() as u64)), usize::MAX);
        assert_eq!(restored.resume_after(&followed), (followed.head() > fork).then_some(fork), "seed {seed}");

        old.retain(|_| rng.random());
        old.shuffle(&mut rng);
        let mut seen: History = old.iter().copied().map(Span::from).collect();
        assert!(restored.resume_after(&seen).is_none_or(|after| after <= fork), "seed {seed}");
        // A plugin may use the restored registry before it is asked what it has seen.
        new.iter().filter(|_| rng.random()).for_each(|event| seen.add((*event).into()));
        let lost_after = restored.lost_after(&seen);
        assert_eq!(lost_after.is_none(), old.iter().all(|event| new.contains(event)), "seed {seed}");
        for event in &old {
            assert_eq!(
                lost_after.is_none_or(|kept| event.sequence <= kept),
                new.contains(event),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn other_texts_are_no_event_ids() {
    for wrong in [String::new(), "1-1".into(), LOG.to_string(), format!("{LOG}-"), format!("{LOG}-1-again-2")]
    {
        assert_eq!(wrong.parse::<EventId>(), Err(InvalidEventId), "{wrong}");
    }
}
