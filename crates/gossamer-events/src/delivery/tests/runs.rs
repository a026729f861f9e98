//! Runs: several events of a lane in one delivery.

use rand::RngExt as _;

use super::*;

#[test]
fn nothing_follows_an_event_that_has_failed() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "b", "a", "a"]);
    assert_eq!(bench.core.following(&lane("a")), [seq(3), seq(4)]);
    assert!(bench.core.following(&lane("b")).is_empty());
    bench.fail("a", 1, Failure::Unreachable);
    bench.now += Duration::from_secs(600);
    assert_eq!(bench.deliveries(Input::Tick), [("a".to_owned(), 1, 2)]);
    assert!(bench.core.following(&lane("a")).is_empty());
}

#[test]
fn a_run_is_long_only_while_few_lanes_are_in_flight() {
    for (lanes, following) in [(&["a"][..], 63), (&["a", "b", "c"][..], 15)] {
        let (bench, _) = Bench::scanned(Config::default(), &lanes.repeat(70));
        assert_eq!(bench.core.following(&lane("a")).len(), following);
    }
}

#[test]
fn an_answer_about_other_events_passes_none() {
    let (mut bench, _) = Bench::scanned(Config::default(), &["a", "a", "a"]);
    assert_eq!(bench.core.stored_run(&lane("a"), seq(1), &[seq(3)]), seq(1));
    assert_eq!(bench.core.stored_run(&lane("a"), seq(2), &[seq(3)]), seq(2));
    assert_eq!(bench.acknowledge("a", 1), [("a".to_owned(), 2, 1)]);
}

#[test]
fn whatever_part_of_a_run_is_stored_every_event_arrives_once_in_order_and_no_cursor_is_ahead() {
    for seed in 0..FEW {
        let mut rng = SmallRng::seed_from_u64(seed);
        let log = heads(&(0..60).map(|_| ["a", "b"][rng.random_range(0..2)]).collect::<Vec<_>>());
        let (window_max, ahead_max) = (rng.random_range(1..=20), rng.random_range(1..=8));
        let config = Config { window_max, ahead_max, ..Config::default() };
        let (cursors, policy) = (Cursors::default(), config.policy());
        let mut bench = Bench::new(config);
        bench.outputs(Input::Started { subscriber: subscriber(), cursors, policy });
        bench.attach();
        let of = |lane: &Lane| {
            log.iter().filter(|head| head.repository == lane.repository).cloned().collect::<Vec<_>>()
        };
        let (mut open, mut stored) = (bench.outputs(Input::Appended { head: seq(60) }), Vec::new());
        while !open.is_empty() {
            let output = open.swap_remove(rng.random_range(0..open.len()));
            let input = if let Output::Deliver { lane, sequence, .. } = output {
                let mut following = bench.core.following(&lane);
                following.truncate(rng.random_range(0..=following.len()));
                stored.push(sequence);
                stored.extend(&following);
                Input::Acknowledged { sequence: bench.core.stored_run(&lane, sequence, &following), lane }
            } else if let Output::Commit { lane, cursor } = output {
                assert!(
                    of(&lane).iter().all(|head| head.sequence > cursor || stored.contains(&head.sequence)),
                    "{seed}"
                );
                Input::Committed { lane }
            } else if let Output::Load { lane, after, .. } = output {
                Input::Loaded {
                    heads: of(&lane).into_iter().filter(|head| head.sequence > after).collect(),
                    lane,
                }
            } else if let Output::Scan { .. } = output {
                Input::Scanned { heads: log.clone() }
            } else {
                continue;
            };
            open.extend(bench.outputs(input));
        }
        for name in ["a", "b"] {
            let expected: Vec<_> = of(&lane(name)).iter().map(|head| head.sequence).collect();
            let arrived: Vec<_> =
                stored.iter().copied().filter(|sequence| expected.contains(sequence)).collect();
            assert_eq!(arrived, expected, "{seed}");
        }
    }
}
