//! Exchanges between two nodes of a large cluster. No packet arrives, so whatever they learn comes from letters.

use super::*;
use crate::membership::{
    Input,
    tests::{Core, core, faults, node, stranger},
};

const MEMBERS: u16 = 3_000;

fn presence(index: u16) -> Presence {
    Presence::new(stranger(index).node, ([10, 1, 0, 0], index).into(), 1)
}

/// Passes a letter from the first member to a core.
fn tell(core: &mut Core, body: Body) -> Vec<Output> {
    let bytes = Letter { sender: presence(0), body }.encode().unwrap();
    core.handle(Input::Letter { from: presence(0).node(), bytes }, core.started)
}

fn news(
    members: impl IntoIterator<Item = Member<Presence>>,
    records: impl IntoIterator<Item = Record>,
) -> Body {
    let records = records.into_iter().map(|record| record.encode()).collect();
    Body::Return(Delta { members: members.into_iter().collect(), records, wanted: Vec::new() })
}

/// A core that knows all members, and one that knows nobody.
fn member_and_newcomer() -> [Core; 2] {
    let now = crate::shell::now();
    let mut cores = [0, 1].map(|index| core(index, &[], now));
    tell(&mut cores[0], news((0..MEMBERS).map(presence).map(Member::alive), (0..MEMBERS).map(stranger)));
    cores
}

/// One whole exchange. Returns how many bytes it took.
fn exchange(cores: &mut [Core; 2], opener: usize) -> usize {
    let (mut writer, mut sent, now) = (opener, 0, cores[0].started);
    let to = Destination::of(&cores[1 - opener].swim.me());
    cores[opener].open_exchange(to);
    let mut outputs = std::mem::take(&mut cores[opener].outbox);
    while let Some(output) = outputs.pop() {
        if let Output::Letter { bytes, .. } = output {
            let from = cores[writer].view().me();
            (writer, sent) = (1 - writer, sent + bytes.len());
            outputs = cores[writer].handle(Input::Letter { from, bytes }, now);
        }
    }
    sent
}

#[test]
fn one_exchange_tells_a_newcomer_every_member_and_every_record_whoever_opens_it() {
    for opener in [0, 1] {
        let mut cores = member_and_newcomer();
        exchange(&mut cores, opener);
        let complete = cores[1].view().others().filter(|member| member.record.is_some());
        assert_eq!(complete.count(), usize::from(MEMBERS) + 1);
        assert!(cores[0].view().get(node(1)).unwrap().record.is_some());
    }
}

/// The list of all members alone has some 80 000 bytes.
#[test]
fn a_few_differences_among_thousands_of_members_take_a_few_kilobytes_to_repair() {
    for opener in [0, 1] {
        let mut cores = member_and_newcomer();
        exchange(&mut cores, 1);
        let (changed, joined) = (Record { revision: 2, ..stranger(7) }, stranger(MEMBERS));
        let members = [Member::alive(presence(MEMBERS))];
        tell(&mut cores[0], news(members, [changed.clone(), joined.clone()]));

        let sent = exchange(&mut cores, opener);
        assert!(sent < 10_000, "{sent} bytes");
        for record in [changed, joined] {
            assert_eq!(cores[1].view().get(record.node).unwrap().record.as_deref(), Some(&record));
        }
        let sent = exchange(&mut cores, opener);
        assert!(sent < 200, "{sent} bytes, although both know the same");
    }
}

#[test]
fn whoever_opens_an_exchange_tells_the_other_of_a_death_that_it_missed() {
    let mut cores = member_and_newcomer();
    exchange(&mut cores, 1);
    tell(&mut cores[0], news([Member::down(presence(9))], []));
    let sent = exchange(&mut cores, 0);
    assert!(sent < 5_000, "{sent} bytes");
    assert!(cores.iter().all(|core| core.view().get(stranger(9).node).is_none()));
}

#[test]
fn records_of_nodes_that_are_no_members_are_forgotten_oldest_first() {
    let mut core = core(0, &[], crate::shell::now());
    tell(&mut core, news([], (0..1_100).map(stranger)));
    let is_held = |index| core.rumours.heard().records.get(&stranger(index).node).is_some();
    assert!(is_held(0), "the sender is a member");
    assert_eq!([1, 75, 76, 1_099].map(is_held), [false, false, true, true]);
}

#[test]
fn a_wrong_number_of_buckets_is_refused() {
    let mut core = core(0, &[], crate::shell::now());
    for count in [0, 127, 129] {
        assert_eq!(faults(tell(&mut core, Body::Buckets(vec![1; count]))), [Fault::Malformed]);
    }
}
