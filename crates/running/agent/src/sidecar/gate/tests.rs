//! Tests of what becomes of calls when the program crashes, with a server in this process as the program.

use axum::Router;
use axum::routing::get;
use http::StatusCode;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::*;
use crate::sidecar::address::Address;
use crate::sidecar::client::Connector;
use crate::sidecar::health::Probes;
use crate::sidecar::works::ANSWERED_FOR;

/// A program that never answers `/hang`, and reports each such request.
async fn program() -> (Arc<Monitor>, mpsc::UnboundedReceiver<()>, DropGuard) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address =
        Connector { address: Address::Loopback(listener.local_addr().unwrap()), private_port: None };
    let (report, reports) = mpsc::unbounded_channel();
    let hang = move || {
        report.send(()).unwrap();
        std::future::pending::<StatusCode>()
    };
    let router = Router::new().route("/hang", get(hang)).fallback(|| async { "ok" });
    let stop = CancellationToken::new();
    TaskTracker::new().spawn(crate::serve::serve(listener, router, stop.clone()));
    (Arc::new(Monitor::new(address, None, Probes::default())), reports, stop.drop_guard())
}

async fn send(gate: &Gate, path: &str) -> Result<Response<Answer>, Failure> {
    let (head, body) = Request::get(path).body(Body::empty()).unwrap().into_parts();
    let source = Arc::new(Source::request(&head));
    gate.send_call(source, Request::from_parts(head, body)).await
}

async fn ask(gate: &Gate, path: &str) -> Result<StatusCode, Failure> {
    let (head, body) = send(gate, path).await?.into_parts();
    axum::body::to_bytes(Body::new(body), usize::MAX).await.unwrap();
    Ok(head.status)
}

/// A gate at which the caller of `/hang` is a suspect. It has to be opened again.
async fn after_shared_crash() -> Gate {
    let (monitor, _reports, _serving) = program().await;
    let gate = Gate::new();
    gate.open(Arc::clone(&monitor));
    assert!(ask(&gate, "/beside").await.is_ok());
    let source = Source::request(&Request::get("/hang").body(()).unwrap().into_parts().0);
    let mut under_way = monitor.under_way();
    under_way.calls.insert(source.call());
    gate.state.send_modify(|state| state.crashes.crashed(&under_way, now()));
    gate
}

#[tokio::test]
async fn a_call_whose_client_has_left_is_refused_and_others_wait_for_the_restart() {
    let (monitor, mut reports, _serving) = program().await;
    let gate = Gate::new();
    gate.open(Arc::clone(&monitor));
    tokio::select! {
        _ = ask(&gate, "/hang") => panic!("the program has answered"),
        _ = reports.recv() => {}
    }
    assert!(gate.count_crash(&monitor));
    assert!(matches!(ask(&gate, "/hang").await, Err(Failure::Refused(_))));
    let findings = gate.findings();
    assert_eq!(findings.iter().map(Finding::cause).collect::<Vec<_>>(), ["program-silent", "call-refused"]);

    let mut waiting = std::pin::pin!(ask(&gate, "/other"));
    assert!(futures::poll!(waiting.as_mut()).is_pending());
    let (next, _reports, _serving) = program().await;
    gate.open(next);
    assert!(matches!(waiting.await, Ok(StatusCode::OK)));
    assert_eq!(gate.silence(), None);
}

#[tokio::test]
async fn a_crash_without_a_call_counts_against_nobody() {
    let (monitor, _reports, _serving) = program().await;
    let gate = Gate::new();
    gate.open(Arc::clone(&monitor));
    assert!(matches!(ask(&gate, "/other").await, Ok(StatusCode::OK)));
    sleep(ANSWERED_FOR).await;
    assert!(!gate.count_crash(&monitor));
    assert!(matches!(ask(&gate, "/other").await, Err(Failure::Down)));
}

#[tokio::test]
async fn a_crash_counts_against_a_call_whose_answer_was_left_unread() {
    let (monitor, _reports, _serving) = program().await;
    let gate = Gate::new();
    gate.open(Arc::clone(&monitor));
    assert!(send(&gate, "/other").await.is_ok());
    sleep(ANSWERED_FOR).await;
    assert!(gate.count_crash(&monitor));
    assert!(matches!(ask(&gate, "/other").await, Err(Failure::Refused(_))));
}

#[tokio::test]
async fn a_suspect_is_not_sent_beside_a_slow_event_and_keeps_no_clear_call_waiting() {
    let gate = after_shared_crash().await;
    let (monitor, _reports, _serving) = program().await;
    gate.open(monitor);
    let _event = gate.admit_event().await.unwrap();
    let mut suspect = pin!(ask(&gate, "/hang"));
    assert!(futures::poll!(suspect.as_mut()).is_pending());
    assert!(matches!(ask(&gate, "/other").await, Ok(StatusCode::OK)));
    tokio::time::pause();
    assert!(matches!(suspect.await, Err(Failure::Busy)));
}

#[tokio::test]
async fn a_slow_suspect_has_the_program_to_itself_only_for_its_turn() {
    let gate = after_shared_crash().await;
    let (monitor, mut reports, _serving) = program().await;
    gate.open(monitor);
    let start = now();
    let others = async {
        reports.recv().await;
        assert!(matches!(ask(&gate, "/other").await, Ok(StatusCode::OK)));
        assert!(now() >= start + TURN_MIN);
        assert!(gate.admit_event().await.is_some());
    };
    tokio::select! {
        _ = ask(&gate, "/hang") => panic!("the program has answered"),
        in_time = timeout(WAIT_MAX, others) => in_time.unwrap(),
    }
}
