//! A plugin that subscribes: what it declares, and what its handler is given.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use bytes::Bytes;
use futures::FutureExt as _;
use gossamer_events::subscription::{self, Subscription};
use gossamer_events::{LogId, Summary};
use gossamer_wire::{batch, summary};
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::{SOON, at, event, open, work};
use crate::inbox::{Handler, Inbox};
use crate::{
    Context, Declaration, Effect, InvalidDeclaration, Plugin, PluginError, Retry, Subscribe, client, service,
    summary_of,
};

/// The instance owns this repository under that fence.
const REPOSITORY: &str = "a";
const FENCE: u64 = 7;

const NPM: u8 = 0;
const MISSPELLED: u8 = 1;
const NOTHING: u8 = 2;

struct Scan<const WANTS: u8>;

impl<const WANTS: u8> Plugin for Scan<WANTS> {
    const NAME: &'static str = "scan";
    const VERSION: &'static str = "1.0.0";
    const SUBSCRIBE: Option<Subscribe> = match WANTS {
        NPM => Some(Subscribe::ALL.media_types(&["text/*"]).repositories(&["npm/**"]).without_derived()),
        MISSPELLED => Some(Subscribe::ALL.repositories(&["Npm"])),
        _ => None,
    };

    async fn start(_: Context) -> Result<Self, PluginError> {
        Ok(Self)
    }

    fn router(self: Arc<Self>) -> Router {
        Router::new()
    }
}

/// What one call of the handler has seen.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Call {
    sequence: u64,
    fences: String,
    summary: Summary,
}

fn recorder(calls: &Arc<Mutex<Vec<Call>>>) -> Handler {
    let calls = Arc::clone(calls);
    Arc::new(move |_, event| {
        let call =
            Call { sequence: event.sequence.get(), fences: client::fences(), summary: summary_of(&event) };
        calls.lock().unwrap().push(call);
        futures::future::ready(Ok(Effect::none())).boxed()
    })
}

/// A summary that the event does not have by itself.
fn by_user(user: &str) -> Summary {
    let mut summary = Summary::default();
    summary.repository = "npm/shop".to_owned();
    summary.user = Some(user.to_owned());
    summary
}

/// Posts one event as a core does. A released core sends no summary.
async fn deliver(inbox: &Inbox, sequence: u64, summaries: Vec<Bytes>) {
    let event = gossamer_wire::event::encode(LogId::UNNAMED, &event(sequence, REPOSITORY));
    let deliveries = batch::encode(&[batch::Delivery { event, fence: FENCE }]);
    let body = Body::from(summary::with_summaries(&deliveries, summaries));
    let request = Request::post(batch::BATCH_PATH).body(body).unwrap();
    let service =
        service::router(inbox.clone(), Arc::new(|_, _| Box::pin(async {})), Router::new(), || false);
    let response = service.oneshot(request).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    let answer = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
    assert_eq!(batch::decode_verdicts(&answer).unwrap(), [batch::Verdict::Stored]);
}

#[test]
fn a_subscription_is_declared_beside_the_data_of_the_policy_and_claims_nothing() {
    let declaration = Declaration::of::<Scan<NPM>>().unwrap();
    assert!(declaration.subscribes());
    assert!(declaration.media_types.is_empty() && declaration.repositories.is_empty());

    let mut expected: Value = serde_json::from_str(&Scan::<NPM>::policy().data).unwrap();
    expected[subscription::KEY] =
        json!({ "media_types": ["text/*"], "repositories": ["npm/**"], "derived": false });
    assert_eq!(serde_json::from_str::<Value>(&declaration.policy.data).unwrap(), expected);
}

#[test]
fn a_plugin_without_a_subscription_announces_its_policy_unchanged() {
    let declaration = Declaration::of::<Scan<NOTHING>>().unwrap();
    assert_eq!(declaration.policy.data, Scan::<NOTHING>::policy().data);
    assert_eq!(Subscription::of_data(&declaration.policy.data), Ok(None));
}

#[test]
fn a_wrong_pattern_in_a_subscription_is_named() {
    let declared = Declaration::of::<Scan<MISSPELLED>>();
    assert!(matches!(declared, Err(InvalidDeclaration::Repository("Npm"))), "{declared:?}");
}

#[test]
fn a_subscriber_is_told_of_no_ownership_but_that_of_its_claims() {
    let keys = ["artifacts/scan/docs", "artifacts/npm/shop", "team/app"];
    let owned = |declaration: &Declaration| keys.map(declaration.owned_keys());

    let mut declaration = Declaration::of::<Scan<NPM>>().unwrap();
    assert_eq!(owned(&declaration), [false, false, false]);
    declaration.media_types.push("text/report".parse().unwrap());
    assert_eq!(owned(&declaration), [true, false, true]);
    assert_eq!(owned(&Declaration::of::<Scan<NOTHING>>().unwrap()), [true, true, true]);
}

#[tokio::test]
async fn a_handler_gets_the_summary_and_has_a_fence_unless_its_event_is_subscribed() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, arrivals) = open(directory.path()).await;
    let calls = Arc::default();
    let (_stop, _done) = work(&inbox, arrivals, recorder(&calls));
    inbox.own(LogId::UNNAMED, REPOSITORY, FENCE).await.unwrap();

    deliver(&inbox, 1, vec![summary::encode(&by_user("user/ann"), true)]).await;
    deliver(&inbox, 2, vec![summary::encode(&by_user("user/bob"), false)]).await;
    deliver(&inbox, 3, Vec::new()).await;
    inbox.handled(at(3), SOON).await.unwrap();

    let fences = format!("{}={FENCE}", LogId::UNNAMED);
    let expected = [
        Call { sequence: 1, fences: String::new(), summary: by_user("user/ann") },
        Call { sequence: 2, fences: fences.clone(), summary: by_user("user/bob") },
        Call { sequence: 3, fences, summary: Summary::of(&event(3, REPOSITORY)) },
    ];
    assert_eq!(*calls.lock().unwrap(), expected);
}

#[tokio::test]
async fn the_same_event_with_another_summary_is_a_second_delivery() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, arrivals) = open(directory.path()).await;
    inbox.own(LogId::UNNAMED, REPOSITORY, FENCE).await.unwrap();
    deliver(&inbox, 1, vec![summary::encode(&by_user("user/ann"), true)]).await;
    deliver(&inbox, 1, vec![summary::encode(&by_user("user/bob"), true)]).await;

    let calls = Arc::default();
    let (_stop, _done) = work(&inbox, arrivals, recorder(&calls));
    inbox.handled(at(1), SOON).await.unwrap();
    deliver(&inbox, 1, vec![summary::encode(&by_user("user/eve"), false)]).await;
    deliver(&inbox, 1, Vec::new()).await;
    // If the first event were pending again, it would be handled before this one.
    deliver(&inbox, 2, vec![summary::encode(&by_user("user/sam"), true)]).await;
    inbox.handled(at(2), SOON).await.unwrap();

    let expected = [
        Call { sequence: 1, fences: String::new(), summary: by_user("user/ann") },
        Call { sequence: 2, fences: String::new(), summary: by_user("user/sam") },
    ];
    assert_eq!(*calls.lock().unwrap(), expected);
}

#[tokio::test]
async fn an_event_is_handled_from_memory_only_until_the_next_write() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, _arrivals) = open(directory.path()).await;
    let repository = REPOSITORY.parse().unwrap();
    inbox.own(LogId::UNNAMED, REPOSITORY, FENCE).await.unwrap();
    deliver(&inbox, 1, Vec::new()).await;
    assert_eq!(inbox.prefetched.of_lane(&repository, database.version()).unwrap().position, at(1));

    database.write(|c| c.execute("DELETE FROM inbox_events", [])).await.unwrap();
    assert!(inbox.next(&repository, 1).await.unwrap().is_empty());
    assert_eq!(inbox.timeline(at(1)).await.unwrap(), None);

    deliver(&inbox, 2, Vec::new()).await;
    deliver(&inbox, 3, Vec::new()).await;
    let next = inbox.next(&repository, 8).await.unwrap();
    assert_eq!(next.iter().map(|pending| pending.position).collect::<Vec<_>>(), [at(2), at(3)]);
}

#[tokio::test]
async fn a_subscriber_that_stops_has_committed_all_that_it_has_handled() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (handled, mut was_handled) = tokio::sync::mpsc::channel(1);
    let handler = super::recorder(move |_| handled.try_send(()).map_err(Retry::later));
    let (stop, done) = work(&inbox, arrivals, handler);
    inbox.own(LogId::UNNAMED, REPOSITORY, FENCE).await.unwrap();
    for sequence in 1..=3 {
        deliver(&inbox, sequence, vec![summary::encode(&by_user("user/ann"), true)]).await;
        was_handled.recv().await.unwrap();
    }
    stop.cancel();
    done.await;
    assert_eq!(super::seen(&database, REPOSITORY).await, [1, 2, 3]);
}
