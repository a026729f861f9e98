//! foca, driven without a clock or a socket: its timers are in one queue, its packets in a list.

use std::{
    num::{NonZeroU8, NonZeroUsize},
    time::{Duration, Instant},
};

use bytes::{Buf, Bytes};
use foca::{Foca, Member, Message, Notification, PostcardCodec, Runtime, State, Timer};
use gossamer_wire::NodeId;
use rand::Rng;

use super::{
    own_suspicions::{OwnSuspicion, OwnSuspicions, suspect_of},
    presence::Presence,
    records::Rumours,
    timers::Timers,
};
use crate::config::Tuning;

/// The longest SWIM packet, in bytes: fits into a datagram of a connection whose path has not been probed yet.
pub const PACKET_BYTES_MAX: usize = 1_150;

/// How many members one node keeps, dead ones included. Beyond that, new ones are turned away.
const MEMBERS_MAX: usize = 16_384;

/// How long the dead are remembered, so that a late rumour does not revive them. foca recommends hours.
const REMEMBER_DOWN: Duration = Duration::from_secs(2 * 60 * 60);

/// How many members hear news in one round of gossip. At least as many are asked for an indirect probe.
const FAN_OUT: NonZeroUsize = NonZeroUsize::MIN.saturating_add(2);

/// The number of every probe whose target we choose. Their answers are told apart by who answers.
const CHOSEN_PROBE: foca::ProbeNumber = 0;

/// foca, with everything that it needs from its surroundings.
pub(super) struct Swim<R> {
    foca: Foca<Presence, PostcardCodec, R, Rumours>,
    tuning: Tuning,
    /// The cluster for which foca's settings were made.
    size: Size,
    runtime: FocaRuntime,
    /// Periodic timers that came due while this member was idle.
    suspended: Vec<Timer<Presence>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Size {
    /// Live members, ourselves included.
    members: usize,
    /// Those on other machines: what is sent to them crosses a network, which may lose it.
    remote: usize,
}

/// What foca calls to send packets, to set timers and to report changes.
struct FocaRuntime {
    /// foca's time: the clock, minus the time that we slept.
    now: Instant,
    /// How much of the time that has passed does not count. While a starved node slept, nobody could answer it. It
    /// continues where it was, instead of doing everything that is overdue at once and judging nodes that it did not
    /// hear.
    slept: Duration,
    /// How many times longer than usual a probe may take.
    slack: f64,
    /// How many times longer than usual gossip may wait.
    gossip_slack: f64,
    timers: Timers<Timer<Presence>>,
    /// foca ignores timers with any other token.
    token: foca::TimerToken,
    own_suspicions: OwnSuspicions,
    /// Members whose answer to our probes has not come since this was last asked.
    missed: Vec<(Presence, u16)>,
    packets: Vec<(Presence, Bytes)>,
    /// Members that came or went since this was last asked.
    stirred: Vec<Presence>,
    /// The others had given us up, and we continue under a new presence.
    renewed: bool,
}

/// The contents of a packet, read before foca reads it.
pub(super) struct ParsedPacket<'a> {
    pub(super) sender: Presence,
    /// The member whose answer to a probe of ours this is.
    pub(super) answerer: Option<NodeId>,
    pub(super) updates: Vec<Member<Presence>>,
    /// How many updates there were.
    count: usize,
    /// What comes before and after the updates.
    header: &'a [u8],
    rest: &'a [u8],
}

/// What has happened to the members since this was last asked.
pub(super) struct Settled {
    /// Members that came or went.
    pub(super) stirred: Vec<Presence>,
    /// The others had given us up, or mistaken somebody for us: we continue under a new presence.
    pub(super) renewed: bool,
}

/// What happened when a timer ran.
pub(super) struct Expired {
    /// It was the next probe, which shows that the previous one failed: the moment of our own suspicions.
    pub(super) was_probe: bool,
    /// The members that did not answer our last probe, with their incarnation.
    pub(super) missed: Vec<(Presence, u16)>,
    pub(super) result: Result<(), foca::Error>,
}

// === impl Swim ===

impl<R: Rng> Swim<R> {
    pub(super) fn new(me: Presence, tuning: &Tuning, rumours: Rumours, rng: R, now: Instant) -> Self {
        let size = Size { members: 1, remote: 0 };
        let foca = Foca::with_custom_broadcast(me, settings(tuning, size), rng, PostcardCodec, rumours);
        let runtime = FocaRuntime {
            now,
            slept: Duration::ZERO,
            slack: 1.0,
            gossip_slack: 1.0,
            timers: Timers::new(),
            token: 0,
            own_suspicions: OwnSuspicions::default(),
            missed: Vec::new(),
            packets: Vec::new(),
            stirred: Vec::new(),
            renewed: false,
        };
        Self { foca, tuning: tuning.clone(), size, runtime, suspended: Vec::new() }
    }

    pub(super) fn me(&self) -> Presence {
        *self.foca.identity()
    }

    pub(super) fn live(&self) -> impl Iterator<Item = &Member<Presence>> {
        self.foca.iter_members()
    }

    /// All members, live and dead.
    pub(super) fn all(&self) -> impl Iterator<Item = &Member<Presence>> {
        self.foca.iter_membership_state()
    }

    /// How many more members there is room for.
    pub(super) fn room(&self) -> usize {
        MEMBERS_MAX.saturating_sub(self.foca.iter_membership_state().len())
    }

    /// How many changes of members and how many rumours wait to be passed on, together.
    pub(super) fn backlog(&self) -> usize {
        self.foca.updates_backlog() + self.rumours_waiting()
    }

    pub(super) fn rumours_waiting(&self) -> usize {
        self.foca.custom_broadcast_backlog()
    }

    pub(super) fn receive(&mut self, packet: &[u8], now: Instant) -> Result<(), foca::Error> {
        self.runtime.now = self.clock(now);
        self.foca.handle_data(packet, &mut self.runtime)
    }

    /// Accepts members as if SWIM had brought them; with `spread`, they are gossiped on.
    pub(super) fn introduce(
        &mut self,
        members: impl Iterator<Item = Member<Presence>>,
        spread: bool,
        now: Instant,
    ) -> Result<(), foca::Error> {
        self.runtime.now = self.clock(now);
        self.foca.apply_many(members, spread, &mut self.runtime)
    }

    /// Continues in a life that wins over `other`, which somebody takes for us.
    pub(super) fn outbid(&mut self, other: &Presence, now: Instant) -> Result<(), foca::Error> {
        self.runtime.now = self.clock(now);
        self.runtime.renewed = true;
        let renewed = self.me().outbidding(other);
        self.foca.change_identity(renewed, &mut self.runtime)
    }

    pub(super) fn move_to(&mut self, address: std::net::SocketAddr, now: Instant) -> Result<(), foca::Error> {
        self.runtime.now = self.clock(now);
        self.runtime.renewed = true;
        self.foca.change_identity(self.me().moved_to(address), &mut self.runtime)
    }

    /// Tells everybody within a few rounds of gossip. Some members hear it at once.
    pub(super) fn spread(&mut self, rumour: &[u8], now: Instant) -> Result<(), foca::Error> {
        self.runtime.now = self.clock(now);
        self.foca.add_broadcast(rumour)?;
        self.foca.broadcast(&mut self.runtime)
    }

    pub(super) fn gossip(&mut self, now: Instant) -> Result<(), foca::Error> {
        self.runtime.now = self.clock(now);
        self.foca.gossip(&mut self.runtime)
    }

    pub(super) fn leave(&mut self, now: Instant) -> Result<(), foca::Error> {
        self.runtime.now = self.clock(now);
        self.foca.leave_cluster(&mut self.runtime)
    }

    /// Probes a member of our own choice.
    pub(super) fn ping(&mut self, target: Presence) {
        self.send(target, Message::Ping(CHOSEN_PROBE));
    }

    /// Asks `helper` to probe a member of our own choice.
    pub(super) fn ping_through(&mut self, helper: Presence, target: Presence) {
        self.send(helper, Message::PingReq { target, probe_number: CHOSEN_PROBE });
    }

    fn send(&mut self, dst: Presence, message: Message<Presence>) {
        // foca keeps our incarnation to itself. The first one changes nothing where a later one is known.
        let header = foca::Header { src: self.me(), src_incarnation: 0, dst, message };
        self.runtime.packets.extend(postcard::to_stdvec(&header).map(|packet| (dst, packet.into())));
    }

    /// How many members are asked to probe one that did not answer us.
    pub(super) fn indirect_probes(&self) -> usize {
        indirect_probes(self.size.remote).get()
    }

    /// Does what foca does when a probe of its own has failed.
    pub(super) fn suspect(
        &mut self,
        member_id: Presence,
        incarnation: u16,
        now: Instant,
    ) -> Result<(), foca::Error> {
        self.introduce(std::iter::once(Member::new(member_id, incarnation, State::Suspect)), true, now)?;
        let timer = Timer::ChangeSuspectToDown { member_id, incarnation, token: self.runtime.token };
        self.runtime.start(timer, self.tuning.shared_suspicion(self.size.members));
        Ok(())
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.runtime.timers.deadline().map(|deadline| self.when(deadline))
    }

    /// When foca's time will be `clock`.
    pub(super) fn when(&self, clock: Instant) -> Instant {
        clock + self.runtime.slept
    }

    /// foca's time.
    pub(super) fn clock(&self, now: Instant) -> Instant {
        now.checked_sub(self.runtime.slept).unwrap_or(now)
    }

    /// Whether we are so late for our timers that answers to our probes may be waiting unread. That time does not
    /// count.
    pub(super) fn overslept(&mut self, now: Instant) -> bool {
        let late =
            self.deadline().map(|deadline| now.saturating_duration_since(deadline)).unwrap_or_default();
        let overslept = late > self.tuning.round_trip();
        if overslept {
            self.runtime.slept += late;
        }
        overslept
    }

    /// Makes probes and gossip take these many times longer than usual, from the next ones on.
    pub(super) fn slow_down(&mut self, slack: f64, gossip_slack: f64) {
        (self.runtime.slack, self.runtime.gossip_slack) = (slack, gossip_slack);
    }

    /// The next timer that is due.
    pub(super) fn due(&mut self, now: Instant) -> Option<Timer<Presence>> {
        let now = self.clock(now);
        self.runtime.timers.pop_due(now)
    }

    /// Keeps a timer for [`resume`](Self::resume) if it is a periodic one, and returns whether it is.
    pub(super) fn suspend(&mut self, timer: &Timer<Presence>) -> bool {
        let is_periodic = matches!(
            timer,
            Timer::ProbeRandomMember(_) | Timer::PeriodicGossip(_) | Timer::PeriodicAnnounce(_)
        );
        self.suspended.extend(is_periodic.then(|| timer.clone()));
        is_periodic
    }

    pub(super) fn resume(&mut self, now: Instant) {
        // Not at once: news would cross a machine in one burst of handshakes.
        let at = self.clock(now) + self.tuning.gossip().mul_f64(self.runtime.gossip_slack / 2.0);
        self.suspended.drain(..).for_each(|timer| self.runtime.timers.submit(at, timer));
    }

    /// Runs a timer that is due.
    pub(super) fn fire(&mut self, timer: Timer<Presence>, now: Instant) -> Expired {
        self.runtime.now = self.clock(now);
        let was_probe = matches!(timer, Timer::ProbeRandomMember(_));
        self.runtime.own_suspicions.close(&timer);
        // foca would tell a member that has refuted the suspicion that it was given up, and the member would start a new
        // life, which is news for everybody.
        let is_refuted = suspect_of(&timer).is_some_and(|suspect| !self.holds(suspect));
        let result = if is_refuted { Ok(()) } else { self.foca.handle_timer(timer, &mut self.runtime) };
        Expired { was_probe, missed: std::mem::take(&mut self.runtime.missed), result }
    }

    /// Whether a member, live or dead, is still in this life and incarnation.
    fn holds(&self, (presence, incarnation): (Presence, u16)) -> bool {
        self.all().any(|member| *member.id() == presence && member.incarnation() == incarnation)
    }

    /// The suspicion of ours that a timer would end.
    pub(super) fn own_suspicion(&self, timer: &Timer<Presence>) -> Option<&OwnSuspicion> {
        self.runtime.own_suspicions.of(timer)
    }

    /// Whether we ourselves suspect this life in this incarnation.
    pub(super) fn is_suspected_by_us(&self, accused: &Presence, incarnation: u16) -> bool {
        self.runtime.own_suspicions.contains(accused, incarnation)
    }

    /// Runs a timer again after `rest`.
    pub(super) fn hold(&mut self, timer: Timer<Presence>, rest: Duration, now: Instant) {
        let at = self.clock(now) + rest.min(self.tuning.round_trip());
        self.runtime.timers.submit(at, timer);
    }

    /// Returns whether members came or went. After a renewal, foca starts probing only when told to look around.
    pub(super) fn settle(&mut self) -> Result<Settled, foca::Error> {
        let renewed = std::mem::take(&mut self.runtime.renewed);
        if renewed {
            self.foca.apply_many(std::iter::empty(), false, &mut self.runtime)?;
        }
        Ok(Settled { stirred: std::mem::take(&mut self.runtime.stirred), renewed })
    }

    pub(super) fn take_packets(&mut self) -> Vec<(Presence, Bytes)> {
        std::mem::take(&mut self.runtime.packets)
    }

    /// Makes suspicions rarer and longer in a larger cluster. `neighbours` share our machine, ourselves included.
    pub(super) fn fit_to_size(&mut self, neighbours: usize) -> Result<(), foca::Error> {
        let members = self.foca.num_members() + 1;
        let size = Size { members, remote: members.saturating_sub(neighbours) };
        if size == self.size {
            return Ok(());
        }
        self.size = size;
        self.foca.set_config(settings(&self.tuning, size))
    }
}

// === impl FocaRuntime ===

impl FocaRuntime {
    fn start(&mut self, timer: Timer<Presence>, after: Duration) {
        if self.own_suspicions.open(&timer, self.now) {
            self.timers.submit(self.now + after, timer);
        }
    }
}

impl Runtime<Presence> for &mut FocaRuntime {
    fn notify(&mut self, notification: Notification<'_, Presence>) {
        match notification {
            Notification::Rejoin(_) => self.renewed = true,
            Notification::MemberUp(member)
            | Notification::MemberDown(member)
            | Notification::Rename(_, member) => self.stirred.push(*member),
            Notification::Active | Notification::Idle | Notification::Defunct => {}
        }
    }

    fn send_to(&mut self, to: Presence, data: &[u8]) {
        self.packets.push((to, Bytes::copy_from_slice(data)));
    }

    fn submit_after(&mut self, timer: Timer<Presence>, after: Duration) {
        let after = match timer {
            // Both timers of a probe are set at the same moment, so that they stay in order.
            Timer::ProbeRandomMember(_) | Timer::SendIndirectProbe { .. } => after.mul_f64(self.slack),
            // A machine that is too busy for its members must not get more to do because they suspect each other.
            Timer::PeriodicGossip(_) => after.mul_f64(self.gossip_slack),
            Timer::ChangeSuspectToDown { .. }
            | Timer::PeriodicAnnounce(_)
            | Timer::PeriodicAnnounceDown(_)
            | Timer::RemoveDown(_) => after,
        };
        if let Timer::ProbeRandomMember(token) = timer {
            self.token = token;
        }
        self.missed.extend(suspect_of(&timer));
        self.start(timer, after);
    }
}

// === impl ParsedPacket ===

impl<'a> ParsedPacket<'a> {
    /// Reads the sender and the updates of a packet. `None` if foca could not read it either.
    pub(super) fn parse(packet: &'a [u8]) -> Option<Self> {
        let (header, mut rest) = postcard::take_from_bytes::<foca::Header<Presence>>(packet).ok()?;
        let header_bytes = packet.get(..packet.len().checked_sub(rest.len())?)?;
        let mut updates = Vec::new();
        if rest.remaining() >= 2 && header.message != Message::Broadcast {
            for _ in 0..rest.get_u16() {
                let (update, after) = postcard::take_from_bytes(rest).ok()?;
                updates.push(update);
                rest = after;
            }
        }
        let answerer = if let Message::ForwardedAck { origin, .. } = header.message {
            Some(origin.node())
        } else {
            matches!(header.message, Message::Ack(_)).then(|| header.src.node())
        };
        Some(Self { sender: header.src, answerer, count: updates.len(), updates, header: header_bytes, rest })
    }

    /// Whether updates were removed.
    pub(super) fn is_reduced(&self) -> bool {
        self.updates.len() < self.count
    }

    /// The packet with the updates as they are now. Only useful for a packet that had some.
    pub(super) fn rebuilt(&self) -> Option<Vec<u8>> {
        let mut packet = self.header.to_vec();
        packet.extend(u16::try_from(self.updates.len()).ok()?.to_be_bytes());
        for update in &self.updates {
            packet = postcard::to_extend(update, packet).ok()?;
        }
        packet.extend(self.rest);
        Some(packet)
    }

    /// The members in the packet that its sender suspects, or that `is_suspect` selects.
    pub(super) fn suspects(&self, is_suspect: impl Fn(&NodeId) -> bool) -> impl Iterator<Item = Presence> {
        let updates = self.updates.iter();
        let suspects =
            updates.filter(move |update| update.state() == State::Suspect || is_suspect(&update.id().node()));
        suspects.map(|update| *update.id())
    }
}

/// How many members are asked to probe one that did not answer us (SWIM's k): the natural logarithm of the number of
/// remote members, rounded up. 3 up to 20 members, 7 for a thousand, 10 for ten thousand.
///
/// Every failed probe is news for everybody, so with a fixed k the traffic of each member grows with the cluster, until
/// packets have no room for anything else. An indirect probe takes four packets, and at 10 % loss fails in 34 % of the
/// cases, which is less than 1/e. One more of them therefore makes up for e times as many members.
///
/// Neighbours do not count: they miss probes when the machine is busy, and more probes would make it busier.
fn indirect_probes(remote: usize) -> NonZeroUsize {
    FAN_OUT.saturating_add(usize::from(logarithm(remote as f64)).saturating_sub(FAN_OUT.get()))
}

/// How many times each piece of news is passed on: as configured up to a hundred remote members, 3 more for a thousand,
/// 5 more for ten thousand. Passed on t times by everybody, news misses one member in e^t, which has to wait for an
/// exchange. This keeps it equally rare that there is such a member.
fn transmissions(tuning: &Tuning, remote: usize) -> NonZeroU8 {
    let configured = NonZeroU8::new(tuning.transmissions).unwrap_or(NonZeroU8::MIN);
    configured.saturating_add(logarithm(remote as f64 / 100.0))
}

/// The natural logarithm, rounded up; 0 for anything up to 1.
fn logarithm(number: f64) -> u8 {
    (0..u8::MAX).find(|exponent| f64::from(*exponent).exp() >= number).unwrap_or(u8::MAX)
}

fn settings(tuning: &Tuning, size: Size) -> foca::Config {
    foca::Config {
        probe_period: tuning.probe(),
        probe_rtt: tuning.round_trip(),
        num_indirect_probes: indirect_probes(size.remote),
        max_transmissions: transmissions(tuning, size.remote),
        // The shortest there is: the timer is held back for the rest.
        suspect_to_down_after: tuning.shared_suspicion(size.members),
        remove_down_after: Some(REMEMBER_DOWN),
        max_packet_size: NonZeroUsize::MIN.saturating_add(PACKET_BYTES_MAX - 1),
        notify_down_members: true,
        periodic_announce: Some(foca::PeriodicParams {
            frequency: Duration::from_secs(30),
            num_members: NonZeroUsize::MIN,
        }),
        // The greeter looks for missing members, even when nobody is left to ask.
        periodic_announce_to_down_members: None,
        periodic_gossip: Some(foca::PeriodicParams { frequency: tuning.gossip(), num_members: FAN_OUT }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_and_transmissions_grow_with_the_members_on_other_machines_only() {
        let effort = |remote| {
            let settings = settings(&Tuning::default(), Size { members: remote + 200, remote });
            (settings.num_indirect_probes.get(), settings.max_transmissions.get())
        };
        assert_eq!([0, 20, 100, 1_000, 10_000].map(effort), [(3, 12), (3, 12), (5, 12), (7, 15), (10, 17)]);
    }
}
