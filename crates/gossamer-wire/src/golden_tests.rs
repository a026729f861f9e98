//! Every message, with every field set, has the bytes that the release gave it.

use std::fmt::Debug;
use std::num::NonZeroU32;
use std::str::FromStr;
use std::time::Duration;

use gossamer_events::delivery::{FailurePolicy, GivenUp, Parking, Progress};
use gossamer_events::{Action, Event, Lane, LetterCause, LogId, Occasion, Origin, Sequence};
use gossamer_oci::Digest;
use serde::Serialize;
use serde::de::DeserializeOwned;
use time::OffsetDateTime;

use crate::batch::{Delivery, GivenUpEvent, HandedBack, OwnershipChange, Verdict};
use crate::golden::Golden;
use crate::*;

const GOLDEN: Golden = Golden("messages");
const NODE: NodeId = NodeId::from_bytes(*b"0123456789abcdef");

/// For the types that have `encode` and `decode`.
macro_rules! check {
    ($kind:ident { $($fields:tt)* }) => {
        check!(stringify!($kind), $kind, $kind { $($fields)* })
    };
    ($name:expr, $kind:ident, $value:expr) => {
        GOLDEN.message(&$name, $value, $kind::encode, |bytes| $kind::decode(bytes).unwrap())
    };
}

fn parse<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

fn digest(number: u8) -> Digest {
    Digest::sha256(&[number])
}

fn log() -> LogId {
    LogId::from_bytes(*b"fedcba9876543210")
}

#[test]
fn protocols_methods_and_paths_keep_their_names() {
    use method::*;
    GOLDEN.bytes("alpn", [alpn::GOSSIP, alpn::CALL, alpn::JOIN].join(&b' '));
    let calls = [PULL, RENEW, ROUTES, DELIVERY, TRUST, DELEGATE, DIAGNOSE, STANDING, ENROL, PROCESSES];
    GOLDEN.bytes("methods.call", calls.join(" "));
    GOLDEN.bytes("methods.join", [JOIN, CONFIRM, REATTEST].join(" "));
    let paths = [batch::BATCH_PATH, batch::OWNERSHIP_PATH, batch::GIVEN_UP_PATH, contents::CONTENTS_PATH];
    GOLDEN.bytes("paths", paths.join(" "));
}

#[test]
fn what_nodes_announce_keeps_its_bytes() {
    for (name, role) in [("core", Role::Core), ("plugin", Role::Plugin(parse("yum"))), ("agent", Role::Agent)]
    {
        let record = Record {
            node: NODE,
            revision: 300,
            generation: Generation::new(2),
            role,
            version: Some(parse("1.2.3-rc.4")),
            service: Some(parse("[2001:db8::1]:5001")),
            announcement: Some(digest(1)),
            route_table: Some(digest(2)),
            leaving: true,
        };
        check!(format!("Record.{name}"), Record, record);
    }
    let policy = Policy { module: "package router".into(), data: "{}".into() };
    GOLDEN.bytes("Policy.digest", policy.digest().as_bytes());
    for then in [GivenUp::Park, GivenUp::Hold] {
        let failure = Some(FailurePolicy {
            backoff_min: Duration::from_millis(3),
            backoff_max: Duration::from_secs(4),
            attempts_max: NonZeroU32::new(5),
            then,
        });
        let announcement = Announcement {
            node: NODE,
            generation: Generation::new(2),
            plugin: parse("yum"),
            version: parse("1.2.3"),
            media_types: vec![parse("application/x")],
            kinds: vec!["task".into()],
            service: parse("192.0.2.1:5001"),
            policy: policy.clone(),
            events: EventsWanted { repositories: vec![parse("a/**")], backfill: true, failure },
        };
        check!(format!("Announcement.{then:?}"), Announcement, announcement);
    }
    check!(PullRequest { digest: digest(1) });
    check!(PullResponse { announcement: Some("announcement".into()) });
    check!("PullResponse.none", PullResponse, PullResponse { announcement: None });
    check!("Standing.undecided", AdmissionStatus, AdmissionStatus::Undecided);
    check!("Standing.admitted", AdmissionStatus, AdmissionStatus::Admitted);
    check!("Standing.refused", AdmissionStatus, AdmissionStatus::Refused { reason: "reason".into() });
}

#[test]
fn what_cores_tell_each_other_keeps_its_bytes() {
    let route = PluginRoute {
        plugin: parse("a"),
        version: parse("1.2.3"),
        policy: digest(2),
        media_types: vec![parse("application/x")],
        instances: 3,
    };
    check!(Routes {
        digest: digest(1),
        plugins: vec![route],
        last_good: vec![LastGood { plugin: parse("b"), announcement: digest(3), since_ms: 4 }],
        claims: vec![MediaTypeClaim { plugin: parse("c"), media_type: parse("application/y"), since_ms: 5 }],
        plans: vec![VersionPlan { plugin: parse("d"), generation: 6, by: NODE, plan: "{}".into() }]
    });
    let lane = Lane { subscriber: parse("sink:ci"), repository: parse("a/b") };
    check!(DeliveryRequest { log: log(), give_up: Some(lane.clone()) });
    let progress = Progress {
        subscriber: parse("yum"),
        attached: true,
        low: Sequence::new(8),
        lag: 2,
        lanes: 3,
        held: 4,
        in_flight: 5,
        waiting: 6,
        holding: 7,
    };
    let (sequence, cause) = (Sequence::new(9), LetterCause::Delivery);
    let parking = Parking { lane, sequence, attempts: 10, cause, reason: "reason".into() };
    check!(DeliveryResponse { progress: vec![progress], held: vec![parking] });
}

#[test]
fn joining_keeps_its_bytes() {
    check!(JoinRequest {
        token_id: "id".into(),
        secret: "secret".into(),
        csr: "csr".into(),
        authority_csr: Some("authority".into())
    });
    check!(JoinResponse {
        chain: vec!["leaf".into(), "issuer".into()],
        roots: vec!["root".into()],
        mesh: parse("home"),
        cores: vec![parse("192.0.2.1:5002")],
        authority: vec!["authority".into()]
    });
    check!(JoinConfirm { token_id: "id".into(), secret: "secret".into(), certificate_digest: digest(1) });
    check!(JoinConfirmed {});
    check!(RenewRequest { csr: "csr".into() });
    check!(ReattestRequest {
        csr: "csr".into(),
        chain: vec!["leaf".into()],
        authority_csr: Some("authority".into())
    });
    check!(Trust { roots: digest(1), evictions: vec![Eviction { node: NODE, until: 1_800_000_000 }] });
}

#[test]
fn what_agents_send_keeps_its_bytes() {
    let driver = DriverReport {
        name: "exec".into(),
        health: "healthy".into(),
        description: "description".into(),
        attributes: [("key".into(), "value".into())].into(),
    };
    check!(AgentAnnouncement { kinds: vec!["driver".into()], drivers: vec![driver] });
    check!(EnrolRequest { plugin: parse("yum"), media_types: vec!["application/*".into()] });
    check!(EnrolResponse { token: "token".into() });
    let process = Process {
        name: "name".into(),
        instance: 1,
        state: "running".into(),
        reason: Some("reason".into()),
        failures: 2,
        driver: "exec".into(),
        plugin: Some(parse("yum")),
        node: Some(NODE),
        pid: Some(3),
        running: Duration::from_secs(4),
        memory_bytes: 5,
        cpu_percent: 6.5,
    };
    check!(Processes { processes: vec![process] });
}

#[test]
fn events_keep_their_bytes() {
    let (user, plugin) =
        (Origin::External { principal: "user/ann".into() }, Origin::Plugin { name: parse("yum") });
    for (action, origin, occasion) in [
        (Action::ManifestPut, &user, Occasion::Live),
        (Action::ManifestDelete, &plugin, Occasion::Live),
        (Action::TagPut, &user, Occasion::Backfill),
        (Action::TagDelete, &user, Occasion::Again { order: 9 }),
        (Action::RepositoryDelete, &plugin, Occasion::Live),
    ] {
        let event = Event {
            sequence: Sequence::new(300),
            repository: parse("a/b"),
            digest: digest(1),
            tag: Some(parse("v1")),
            media_type: Some(parse("application/x")),
            payload: "{}".into(),
            action,
            origin: origin.clone(),
            time: OffsetDateTime::UNIX_EPOCH + Duration::new(1_800_000_000, 7),
            traceparent: Some("trace".into()),
            occasion,
        };
        GOLDEN.message(
            &format!("Event.{action:?}"),
            (log(), event),
            |(log, event)| event::encode(*log, event),
            |bytes| event::decode(bytes).unwrap(),
        );
    }
}

#[test]
fn deliveries_keep_their_bytes() {
    let deliveries = vec![Delivery { event: "event".into(), fence: 3 }];
    GOLDEN.message("Batch", deliveries, |all| batch::encode(all), |bytes| batch::decode(bytes).unwrap());
    let verdicts = vec![
        Verdict::Stored,
        Verdict::Retry { reason: "full".into() },
        Verdict::Refused { reason: "invalid".into() },
        Verdict::Disowned,
    ];
    GOLDEN.message(
        "Verdicts",
        verdicts,
        |all| batch::encode_verdicts(all),
        |bytes| batch::decode_verdicts(bytes).unwrap(),
    );
    check!(OwnershipChange {
        log: log(),
        start: vec![("a".into(), 1)],
        stop: vec![("b".into(), 2)],
        kept: Sequence::new(3)
    });
    check!(HandedBack { events: vec![(parse("a/b"), Sequence::new(4))] });
    check!(GivenUpEvent {
        log: log(),
        repository: parse("a/b"),
        sequence: Sequence::new(5),
        attempts: 6,
        reason: "reason".into()
    });
    let tagged = contents::Tagged {
        tag: parse("v1"),
        digest: digest(1),
        media_type: parse("application/x"),
        manifest: "{}".into(),
    };
    GOLDEN.message(
        "Contents",
        vec![tagged],
        |all| contents::encode(all),
        |bytes| contents::decode(bytes).unwrap(),
    );
    GOLDEN.message(
        "Contents.digests",
        vec![(parse("v1"), digest(1))],
        |all| contents::encode_digests(all),
        |bytes| contents::decode_digests(bytes).unwrap(),
    );
}

#[test]
fn the_handshake_keeps_its_bytes() {
    use gossamer_events::recovery::Status;
    use gossamer_events::{History, TimelineId};
    use handshake::{Answer, Step};
    let mut status = Status::default();
    status.seen = History::of_log(log(), &[], Sequence::new(9));
    (status.receipt, status.newest, status.is_recovering) = (3, Sequence::new(8), true);
    let finding = status.compare(&History::of_log(log(), &[], Sequence::new(4)), 7);
    let (events, owned) = (vec![(parse("a/b"), Sequence::new(2))], vec![("b".to_owned(), 5)]);
    let holdings = Step::Holdings { after: "a".into(), through: Some("c".into()), owned: owned.clone() };
    let steps = [Step::Status, Step::Confirm(finding), Step::Offer(events.clone()), holdings, Step::Finish];
    for (number, step) in steps.into_iter().enumerate() {
        GOLDEN.bytes(&format!("HandshakeRequest.{number}"), step.encode(log()));
    }
    GOLDEN.bytes("HandshakeRequest.resume", Step::Resume { is_succeeded: true }.encode(log()));
    let answers = [Answer::Status(status), Answer::Done, Answer::Missing(events), Answer::Unstarted(owned)];
    for (number, answer) in answers.into_iter().enumerate() {
        GOLDEN.bytes(&format!("HandshakeResponse.{number}"), answer.encode());
    }
    GOLDEN.bytes("EventTimeline", handshake::with_timeline(&[], TimelineId::first_of(log())));
    GOLDEN.bytes("Receipt", handshake::with_receipt(&[], 7));
}

#[test]
fn what_deployments_need_keeps_its_bytes() {
    GOLDEN.bytes(
        "methods.deployment",
        [method::WORKLOAD, method::DESCRIBE, method::INBOX, method::ADMIN].join(" "),
    );
    check!(WorkloadRequest { token: "a.b.c".into(), csr: "csr".into(), plugin: Some(parse("notes")) });
    check!(CoreDescription { names: vec!["core.example:5002".into()], admin_token: Some(digest(1)) });
    check!(AdminRequest { method: "GET".into(), target: "/api/v1/tokens".into() });
    check!(AdminResponse { status: 200, body: "{}".into() });
    let (repository, sequence) = (parse("team/app"), Sequence::new(7));
    let stuck = StuckEvent { repository, sequence, attempts: 3, seconds: 11, reason: "locked".into() };
    check!(InboxReport { pending: 2, stuck: vec![stuck] });
}

#[test]
fn what_members_tell_the_doctor_keeps_its_bytes() {
    GOLDEN.bytes("methods.findings", method::FINDINGS);
    let finding = crate::Finding::new("login-unbound", vec!["a.example".into()], "Bind it.");
    check!(Findings { findings: vec![finding] });
}

#[test]
fn backlogs_and_attempts_keep_their_bytes() {
    use gossamer_events::Owner;
    use gossamer_events::backlog::{Attempted, BacklogReport, LaneStart, LaneStarts, Range};
    GOLDEN.bytes("paths.backlog", backlog::BACKLOG_PATH);
    GOLDEN.bytes("methods.give-up", method::GIVE_UP);
    let instance = Owner::from_bytes(*NODE.as_bytes());
    let unhandled = Range { first: Sequence::new(3), last: Sequence::new(300) };
    for (name, range) in [("BacklogReport", Some(unhandled)), ("BacklogReport.none", None)] {
        GOLDEN.message(
            name,
            BacklogReport { log: log(), instance, receipt: 7, range },
            |report| backlog::encode(*report),
            |bytes| backlog::decode(bytes).unwrap(),
        );
    }
    let start = LaneStart { sequence: 3, attempts: 2, has_crashed: true };
    GOLDEN.message(
        "LaneStarts",
        LaneStarts { oldest: vec![start], rest: Sequence::new(9) },
        |starts| backlog::with_lane_starts(&[], starts),
        |bytes| backlog::lane_starts(bytes).unwrap().unwrap(),
    );
    GOLDEN.message(
        "AttemptedEvents",
        vec![Attempted { sequence: Sequence::new(3), attempts: 2, reason: "locked".into() }],
        |all| backlog::with_attempts(&[], all),
        |bytes| backlog::split_attempts(bytes).unwrap().1,
    );
}

#[test]
fn what_secrets_need_keeps_its_bytes() {
    GOLDEN.bytes("methods.secret-keys", method::SECRET_KEYS);
}

#[test]
fn what_subscriptions_need_keeps_its_bytes() {
    use gossamer_events::{ContentKind, Summary};
    GOLDEN.bytes("methods.unreachable", method::UNREACHABLE);
    let mut fetched = Summary::default();
    fetched.repository = "npm/shop".into();
    fetched.kind = ContentKind::Fetched;
    fetched.package = Some("left".into());
    fetched.version = Some("1.2.0".into());
    fetched.file = Some("left.tgz".into());
    fetched.user = Some("user/ann".into());
    GOLDEN.message(
        "EventSummary",
        summary::Received { summary: fetched, is_subscribed: true },
        |received| summary::encode(&received.summary, received.is_subscribed),
        |bytes| summary::decode(bytes).unwrap().unwrap(),
    );
    GOLDEN.message(
        "Summaries",
        vec![bytes::Bytes::from_static(b"one"), bytes::Bytes::from_static(b"two")],
        |all| summary::with_summaries(&[], all.clone()),
        |encoded| summary::of_batch(encoded).unwrap(),
    );
}

#[test]
fn rollouts_keep_their_bytes() {
    use rollout::{EventTally, Rollout, Rollouts};
    GOLDEN.bytes("methods.rollouts", method::ROLLOUTS);
    let notes = Rollout {
        generation: 4,
        pin: Some(parse("1.0.0")),
        canary: Some(parse("3.0.0")),
        rolled_back: Some(parse("2.0.0")),
        instances: [(NODE, parse("1.0.0"))].into(),
    };
    let rollouts = Rollouts::from([(parse("notes"), notes)]);
    GOLDEN.message("PluginRollouts", rollouts, rollout::encode, |bytes| rollout::decode(bytes).unwrap());
    GOLDEN.message(
        "EventTally",
        EventTally { attempts: 5, failures: 2 },
        |tally| tally.append_to(&[]),
        |bytes| EventTally::of_report(bytes).unwrap(),
    );
}

#[test]
fn assignments_keep_their_bytes() {
    use assignment::{Archive, ArchiveRequest, AssignedSecret, Assignment, Assignments, AssignmentsRequest};
    GOLDEN.bytes("methods.assignments", [method::ASSIGNMENTS, method::ARCHIVE].join(" "));
    check!(AssignmentsRequest { agent: "depot".into(), served: [(parse("notes"), digest(1))].into() });
    check!(ArchiveRequest { plugin: parse("notes"), digest: digest(1), offset: 300 });
    let archive = Archive {
        digest: digest(1),
        version: parse("1.2.3"),
        platform: Some("linux/amd64".into()),
        media_types: vec!["application/x".into()],
    };
    let notes = Assignment {
        plugin: parse("notes"),
        revision: 7,
        instances: parse("2"),
        archive: Some(archive),
        variables: [("A".into(), "b".into())].into(),
        secrets: [("C".into(), AssignedSecret { id: "d".into(), value: Some("hunter2".into()) })].into(),
    };
    assert!(!format!("{notes:?}").contains("hunter2"));
    check!(Assignments { catalog: log().to_string(), plugins: vec![notes] });
}

#[test]
fn what_agents_tell_of_assignments_keeps_its_bytes() {
    use agent_status::{AgentStatus, AssignmentState, AssignmentStatus, LogPiece, LogPieces, LogRequest};
    GOLDEN.bytes("methods.agent-status", [method::AGENT_STATUS, method::LOG].join(" "));
    let notes = AssignmentStatus {
        plugin: parse("notes"),
        revision: 7,
        state: AssignmentState::Failed,
        reason: Some("exited with 1".into()),
    };
    check!(AgentStatus {
        name: "depot".into(),
        platform: "linux/amd64".into(),
        runs_catalog_plugins: true,
        grant: vec!["plugin/*".into()],
        file_plugins: vec!["static".into()],
        plugins: vec![notes],
    });
    check!(LogRequest { plugin: parse("notes"), offsets: [(1001, 300)].into(), tail_bytes: 4096 });
    check!(LogPieces { pieces: vec![LogPiece { instance: 1001, text: "ready\n".into(), next: 306 }] });
}

#[test]
fn the_feed_keeps_its_json() {
    GOLDEN.bytes("paths.feed", feed::FEED_PATH);
    let push = feed::Push {
        sequence: 300,
        time: OffsetDateTime::UNIX_EPOCH + Duration::new(1_800_000_000, 7),
        repository: parse("a/b"),
        digest: digest(1),
        tag: Some(parse("v1")),
        media_type: Some(parse("application/x")),
    };
    check_json("feed.Page", feed::Page { pushes: vec![push], cursor: "cursor".into(), has_gap: true });
    let query = feed::DeployerQuery {
        project: parse("artifacts/jobs/reports"),
        manifest: digest(1),
        bundle: digest(2),
        repositories: [parse("a/b")].into(),
        is_without_push: false,
    };
    check_json("feed.DeployerQuery", query);
    let rights = feed::DeployerRights {
        deployer: Some("user/ann".into()),
        is_removed: true,
        is_disabled: false,
        pull: [parse("a/b")].into(),
        push: [parse("a/c")].into(),
    };
    check_json("feed.DeployerRights", rights);
}

fn check_json<T: Debug + Serialize + DeserializeOwned>(name: &str, value: T) {
    GOLDEN.message(
        name,
        value,
        |value| serde_json::to_vec(value).unwrap(),
        |bytes| serde_json::from_slice(bytes).unwrap(),
    );
}
