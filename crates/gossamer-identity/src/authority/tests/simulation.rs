//! Renewal and rotation in a simulation: real certificates, virtual time, wrong clocks, and cores that are away.

#[path = "../../../../../tests/seeds.rs"]
mod seeds;

use time::Duration as Span;

use super::*;
use crate::renewal::{Renewal, Step, spread};

/// Cores come first in the list of parties; the first of them holds the root.
const CORES: usize = 3;
const PARTIES: usize = 6;

/// A core learns of other roots within this time, unless it is away.
const NEWS_MAX: Span = Span::seconds(5);

/// How often all parties are compared with each other in the life of a certificate.
const CHECKS_PER_LIFE: i32 = 6;

/// A party with its own clock and certificates.
struct Party {
    key: NodeKey,
    grant: Grant,
    /// How far its clock is ahead.
    skew: Span,
    credentials: Credentials,
    trust: Trust,
    renewal: Renewal,
}

struct Core {
    authority: Authority,
    directory: tempfile::TempDir,
    /// When it learns that the roots have changed.
    hears: Option<OffsetDateTime>,
}

struct Sim {
    seed: u64,
    random: u64,
    now: OffsetDateTime,
    lifetime: std::time::Duration,
    cores: Vec<Core>,
    parties: Vec<Party>,
    renewals: usize,
    /// Who refused whom, when, and why.
    refusals: Vec<String>,
}

// === impl Sim ===

impl Sim {
    /// All parties have just joined, each with a clock that is off by at most `skew` in either direction.
    fn new(seed: u64, lifetime: std::time::Duration, skew: Span) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let root = Authority::open_or_create(directory.path(), &"dev".parse().unwrap()).unwrap();
        // The root takes its dates from the real clock.
        let now = OffsetDateTime::now_utc() + Span::HOUR;
        let mut sim = Self {
            seed,
            random: seed,
            now,
            lifetime,
            cores: vec![Core { authority: root, directory, hears: None }],
            parties: Vec::new(),
            renewals: 0,
            refusals: Vec::new(),
        };
        let skews: Vec<Span> = (0..PARTIES).map(|_| sim.between(-skew, skew)).collect();
        for core in 1..CORES {
            let directory = tempfile::tempdir().unwrap();
            let key = AuthorityKey::load_or_create(directory.path()).unwrap();
            let request = SigningRequest::parse(&key.signing_request().unwrap()).unwrap();
            let root = &sim.cores[0].authority;
            let validity = Validity::starting(now + skews[0], lifetime * 90);
            let node = NodeId::from_bytes([u8::try_from(core).unwrap(); 16]);
            let certificates = root.delegate(&request, node, validity).unwrap();
            let authority = key.install(root.mesh(), certificates, root.roots().to_vec()).unwrap();
            sim.cores.push(Core { authority, directory, hears: None });
        }
        for (number, skew) in skews.iter().enumerate() {
            let key = NodeKey::generate().unwrap();
            let grant = if number < CORES { Grant::role(Role::Core) } else { yum() };
            let issuer = number % CORES;
            let credentials = sim.issue(issuer, skews[issuer], &key, &grant);
            let trust = Trust::new(&credentials.roots).unwrap();
            let validity = validity_of(&credentials);
            let renewal = Renewal::received(validity, spread(key.node()), now + *skew);
            sim.parties.push(Party { key, grant, skew: *skew, credentials, trust, renewal });
        }
        sim
    }

    fn issue(&self, core: usize, skew: Span, key: &NodeKey, grant: &Grant) -> Credentials {
        let request = SigningRequest::parse(&key.signing_request().unwrap()).unwrap();
        let validity = Validity::starting(self.now + skew, self.lifetime);
        self.cores[core].authority.issue(&request, key.node(), grant, validity).unwrap()
    }

    /// Runs for this many lives of a certificate, and rotates the root after the second.
    fn run(&mut self, lives: i32, overlap: std::time::Duration) {
        let (begun, life) = (self.now, Span::try_from(self.lifetime).unwrap());
        let mut rotated = false;
        let (mut check, every) = (self.now, life / CHECKS_PER_LIFE);
        while self.now < begun + life * lives {
            if !rotated && self.now >= begun + life * 2 {
                rotated = true;
                self.rotate();
            }
            self.retire(overlap);
            self.follow();
            let mut wait = NEWS_MAX;
            for party in 0..PARTIES {
                wait = wait.min(self.keep(party));
            }
            if self.now >= check {
                check = self.now + every;
                (0..PARTIES).for_each(|party| self.meet(party));
            }
            // Nobody asks before its time, so time may jump, but not past a pending announcement.
            let is_news = self.cores.iter().any(|core| core.hears.is_some());
            self.now += if is_news { wait } else { self.quiet() };
        }
    }

    /// The time until the next thing that happens by itself.
    fn quiet(&self) -> Span {
        let waits = self.parties.iter().map(|party| match party.renewal.next(self.now + party.skew) {
            Step::Wait(wait) => Span::try_from(wait).unwrap(),
            Step::Renew | Step::Reattest | Step::Rejoin => Span::SECOND,
        });
        waits.min().unwrap().max(Span::SECOND)
    }

    fn rotate(&mut self) {
        let now = self.now + self.parties[0].skew;
        let Core { authority, directory, .. } = &self.cores[0];
        self.cores[0].authority = authority.rotate(directory.path(), now).unwrap();
        self.spread_the_news();
    }

    fn retire(&mut self, overlap: std::time::Duration) {
        let now = self.now + self.parties[0].skew;
        let Core { authority, directory, .. } = &self.cores[0];
        if let Some(next) = authority.retire(directory.path(), overlap, now).unwrap() {
            self.cores[0].authority = next;
            self.spread_the_news();
        }
    }

    /// The first core renews its own certificate at once; the second hears soon, the third may be away for half a life.
    fn spread_the_news(&mut self) {
        self.renew(0, 0);
        let life = Span::try_from(self.lifetime).unwrap();
        self.cores[1].hears = Some(self.now + self.between(Span::ZERO, NEWS_MAX));
        self.cores[2].hears = Some(self.now + self.between(Span::ZERO, life / 2));
    }

    fn follow(&mut self) {
        for core in 1..CORES {
            if self.cores[core].hears.is_none_or(|hears| hears > self.now) {
                continue;
            }
            let (root, skew) = (&self.cores[0].authority, self.parties[0].skew);
            let own = &self.cores[core].authority;
            let request = SigningRequest::parse(&own.signing_request().unwrap()).unwrap();
            let node = NodeId::from_bytes([u8::try_from(core).unwrap(); 16]);
            let validity = Validity::starting(self.now + skew, self.lifetime * 90);
            let certificates = root.delegate(&request, node, validity).unwrap();
            let directory = self.cores[core].directory.path();
            let next = own.succeed(directory, certificates, root.roots().to_vec()).unwrap();
            self.cores[core].authority = next;
            self.cores[core].hears = None;
            self.renew(core, core);
        }
    }

    /// Does what this party's renewal asks for; returns for how long there is nothing more to do.
    fn keep(&mut self, party: usize) -> Span {
        let own = self.now + self.parties[party].skew;
        match self.parties[party].renewal.next(own) {
            Step::Wait(wait) => Span::try_from(wait).unwrap().max(Span::SECOND),
            Step::Renew => {
                let core = if party < CORES { party } else { self.below(CORES) };
                if party >= CORES && self.below(4) == 0 {
                    self.parties[party].renewal.failed(own);
                } else {
                    self.renew(party, core);
                }
                Span::SECOND
            }
            step @ (Step::Reattest | Step::Rejoin) => {
                panic!("seed {}: party {party} let its certificate end: {step:?}", self.seed)
            }
        }
    }

    fn renew(&mut self, party: usize, core: usize) {
        let skew = self.parties[core].skew;
        let mut next = self.issue(core, skew, &self.parties[party].key, &self.parties[party].grant);
        let Party { credentials, trust, renewal, skew, .. } = &mut self.parties[party];
        next.roots = crate::roots::vouched(next.roots, &credentials.roots, &next.chain).unwrap();
        *trust = Trust::new(&next.roots).unwrap();
        renewal.renewed(validity_of(&next), self.now + *skew);
        *credentials = next;
        self.renewals += 1;
        self.meet(party);
    }

    /// Has this party and every other one verify each other.
    fn meet(&mut self, one: usize) {
        for other in (0..self.parties.len()).filter(|other| *other != one) {
            for (verifier, shown) in [(one, other), (other, one)] {
                let Party { trust, skew, .. } = &self.parties[verifier];
                let chain = &self.parties[shown].credentials.chain;
                if let Err(error) = trust.verify_chain(chain, self.now + *skew) {
                    let (seed, now) = (self.seed, self.now);
                    self.refusals.push(format!("seed {seed}, {now}: {verifier} refuses {shown}: {error}"));
                }
            }
        }
    }

    /// `SplitMix64`, so that the seed determines everything.
    fn next(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % u64::try_from(bound).unwrap()).unwrap()
    }

    fn between(&mut self, from: Span, to: Span) -> Span {
        let width = u64::try_from((to - from).whole_seconds()).unwrap() + 1;
        from + Span::seconds(i64::try_from(self.next() % width).unwrap())
    }
}

fn validity_of(credentials: &Credentials) -> Validity {
    Certificate::parse(&credentials.chain[0]).unwrap().validity()
}

#[test]
fn through_a_rotation_no_two_honest_nodes_refuse_each_other_though_their_clocks_differ() {
    let minutes = Span::minutes;
    let day = std::time::Duration::from_secs(24 * 60 * 60);
    for (lifetime, skew) in [(day, minutes(5)), (day / 24, minutes(3)), (day / 1440, Span::seconds(3))] {
        for seed in seeds::seeds(4) {
            let mut sim = Sim::new(seed, lifetime, skew);
            sim.run(6, lifetime * 2);
            assert!(sim.refusals.is_empty(), "{lifetime:?}: {:#?}", &sim.refusals[..1]);
            assert!(sim.renewals > 40, "seed {seed}: only {} renewals", sim.renewals);
            for party in &sim.parties {
                let trusted: Vec<_> = party.credentials.roots.iter().collect();
                assert_eq!(trusted.len(), 1, "seed {seed}: the old root is still trusted");
                assert_eq!(Pin::of(trusted[0]), Ok(sim.cores[0].authority.pin()));
            }
        }
    }
}

#[test]
fn clocks_that_are_hours_apart_are_noticed_by_this_simulation() {
    let day = std::time::Duration::from_secs(24 * 60 * 60);
    let mut sim = Sim::new(1, day, Span::hours(3));
    sim.run(3, day * 2);
    assert!(
        sim.refusals.iter().any(|refusal| refusal.contains("not valid yet")),
        "{:?}",
        sim.refusals.first()
    );
}
