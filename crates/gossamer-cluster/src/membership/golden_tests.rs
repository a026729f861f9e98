//! Gossip has the bytes that the release gave it. postcard is positional: any change of a type changes them.

use foca::{Codec as _, Header, Identity as _, Member, Message, PostcardCodec, State};

use super::digests::{Digests, Scope};
use super::letter::{Body, Delta, Letter, Listing};
use super::records::{Edition, Rumour};
use super::suspicions::Accusation;
use super::swim::ParsedPacket;
use super::tests::{core, node, record};
use super::{Input, Output, Presence};
use crate::golden::Golden;

const GOLDEN: Golden = Golden("gossip");

fn presence(index: u8) -> Presence {
    let address = if index == 1 { "192.0.2.1:5002" } else { "[2001:db8::2]:5002" };
    Presence::new(node(index), address.parse().unwrap(), 300).renew().unwrap()
}

fn members() -> Vec<Member<Presence>> {
    let states = (3..).zip([State::Alive, State::Suspect, State::Down]);
    states.map(|(index, state)| Member::new(presence(index), 400, state)).collect()
}

#[test]
fn letters_keep_their_bytes() {
    let (edition, record) = (Edition::of(&record(1, 7)), record(1, 7).encode());
    let listing = Some(Listing { scope: Scope::EVERYBODY, editions: vec![(presence(2), edition)] });
    let delta = Delta { members: members(), records: vec![record.clone()], wanted: vec![presence(2)] };
    for body in [
        Body::Summary { roll: 500, news: 600, record: record.clone(), listing: None },
        Body::Summary { roll: 500, news: 600, record, listing },
        Body::Buckets(vec![1, u64::MAX]),
        Body::Answer { delta: delta.clone(), listed: Scope::NOBODY },
        Body::Return(delta),
    ] {
        // The release cannot read another variant: it needs a new ALPN.
        let name = match body {
            Body::Summary { listing: None, .. } => "letter.summary",
            Body::Summary { listing: Some(_), .. } => "letter.listing",
            Body::Buckets(_) => "letter.buckets",
            Body::Answer { .. } => "letter.answer",
            Body::Return(_) => "letter.return",
        };
        let letter = Letter { sender: presence(1), body };
        GOLDEN.message(
            name,
            letter,
            |letter| letter.encode().unwrap(),
            |bytes| Letter::decode(bytes).unwrap(),
        );
    }
}

#[test]
fn the_headers_of_swim_packets_keep_their_bytes() {
    let (target, origin, probe_number) = (presence(3), presence(4), 200);
    for (name, message) in [
        ("swim.ping", Message::Ping(probe_number)),
        ("swim.ack", Message::Ack(probe_number)),
        ("swim.ping-req", Message::PingReq { target, probe_number }),
        ("swim.indirect-ping", Message::IndirectPing { origin, probe_number }),
        ("swim.indirect-ack", Message::IndirectAck { target, probe_number }),
        ("swim.forwarded-ack", Message::ForwardedAck { origin, probe_number }),
        ("swim.announce", Message::Announce),
        ("swim.feed", Message::Feed),
        ("swim.gossip", Message::Gossip),
        ("swim.broadcast", Message::Broadcast),
        ("swim.turn-undead", Message::TurnUndead),
    ] {
        let header = Header { src: presence(1), src_incarnation: 400, dst: presence(2), message };
        let encode = |header: &Header<Presence>| {
            let mut bytes = Vec::new();
            PostcardCodec.encode_header(header, &mut bytes).unwrap();
            bytes
        };
        GOLDEN.message(name, header, encode, |bytes| PostcardCodec.decode_header(bytes).unwrap());
    }
}

#[test]
fn a_ping_with_an_update_and_a_rumour_is_understood_and_answered_as_before() {
    let now = crate::shell::now();
    let mut core = core(0, &[], now);
    let dst = Presence::new(node(0), core.view().members().next().unwrap().address, 1);
    let header = Header { src: presence(1), src_incarnation: 0, dst, message: Message::Ping(9) };
    let rumour = Rumour::encode_record(&record(1, 7));
    let ping = [
        postcard::to_stdvec(&header).unwrap(),
        1_u16.to_be_bytes().to_vec(),
        postcard::to_stdvec(&Member::alive(presence(1))).unwrap(),
        u16::try_from(rumour.len()).unwrap().to_be_bytes().to_vec(),
        rumour.to_vec(),
    ]
    .concat();
    GOLDEN.bytes("packet.ping", &ping);
    let outputs = core.handle(Input::Packet { from: node(1), bytes: ping.into() }, now);
    let packet = |output| if let Output::Packet { bytes, .. } = output { Some(bytes) } else { None };
    let ack = outputs.into_iter().find_map(packet).unwrap();
    GOLDEN.bytes("packet.ack", &ack);
    assert_eq!(ParsedPacket::parse(&ack).unwrap().updates, [Member::alive(presence(1))]);
    assert!(ack.windows(rumour.len()).any(|part| part == rumour), "the rumour is passed on");
}

#[test]
fn rumours_keep_their_bytes() {
    let encode = |rumour: &Rumour| match rumour {
        Rumour::Record(record) => Rumour::encode_record(record),
        Rumour::Accusation(accusation) => Rumour::encode_accusation(accusation).unwrap(),
    };
    let accusation = Rumour::Accusation(Accusation::new(presence(1), 400, presence(2)));
    for (name, rumour) in [("rumour.record", Rumour::Record(record(1, 7))), ("rumour.accusation", accusation)]
    {
        GOLDEN.message(name, rumour, encode, |bytes| Rumour::decode(bytes).unwrap());
    }
}

#[test]
fn what_all_nodes_must_compute_alike_keeps_its_value() {
    let mut digests = Digests::default();
    digests.add((presence(1), Some(Edition::of(&record(1, 7)))));
    digests.add((presence(200), None));
    GOLDEN
        .bytes("digests", postcard::to_stdvec(&(digests.roll, digests.news, &digests.buckets[..])).unwrap());
    let ranked = crate::rank((0..16).map(node), "artifacts/yum/epel");
    GOLDEN.bytes("rendezvous", ranked.iter().map(|node| node.as_bytes()[0]).collect::<Vec<_>>());
}
