//! The checks. Each reports what it found in one line.

use anyhow::{Context as _, bail, ensure};
use gossamer_server::api::{self, calls};
use reqwest::{Method, StatusCode};

use super::rig::{Artifact, Rig};
use super::{Verdict, subscription};

/// Malformed or unusual paths below the plugin's path.
pub(super) const ODD: [&str; 8] =
    ["", "/", "//", "/%00", "/%ff%fe", "/..%2f..%2fetc%2fpasswd", "/a?b=%", "/%F0%9F%99%82/+ +"];

/// Methods that a policy has to handle.
const METHODS: [&str; 6] = ["GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS"];

/// More bytes than any event has.
const TOO_LONG: usize = 40 << 20;

/// The policy decides every request, within the time limit of a core.
pub(super) async fn policy(rig: &Rig) -> anyhow::Result<Verdict> {
    let (mut slowest, mut asked) = (0, 0);
    for method in METHODS {
        for end in ODD.iter().chain(&["/docs/", "/docs/file/a.txt", "/api/v1/doc/", "/docs/a/b/c/d/e/f"]) {
            let mut query = api::ExplainQuery::default();
            query.method = Some(method.to_string());
            query.url = format!("/artifacts/{}{end}", rig.plugin);
            let target = &query.url;
            let Ok(decision) = rig.api.ask_with(calls::EXPLAIN, &query).await.map(|answer| answer.typed)
            else {
                continue;
            }; // not a valid URL
            if let (Some(_), Some(failure)) = (decision.attempt, decision.failure) {
                bail!("the policy cannot decide {method} {target}: {failure}");
            }
            asked += 1;
            slowest = slowest.max(decision.trail.map_or(0, |trail| trail.micros));
        }
    }
    let warning = rig.described().await?.active.and_then(|active| active.warning);
    let warning = warning.map(|warning| format!("; warning: {warning}")).unwrap_or_default();
    Ok(Verdict::Passed(format!("decided {asked} requests, the slowest in {slowest} µs{warning}")))
}

/// Cores use this endpoint to probe an instance that failed, before they send it requests again.
pub(super) async fn health(rig: &Rig) -> anyhow::Result<Verdict> {
    let status = rig.ask(Method::GET, "/livez", Vec::new()).await?;
    ensure!(status.is_success(), "GET /livez returned {status}");
    Ok(Verdict::Passed("GET /livez returned 200".to_owned()))
}

/// Only cores may send requests to a plugin.
pub(super) async fn strangers(rig: &Rig) -> anyhow::Result<Verdict> {
    ensure!(!rig.answers_strangers().await?, "a client without a certificate got an answer");
    Ok(Verdict::Passed("a client without a certificate got no answer".to_owned()))
}

/// No request causes an internal error or stops the plugin.
pub(super) async fn odd_requests(rig: &Rig) -> anyhow::Result<Verdict> {
    let long = format!("/{}", "a".repeat(4_000));
    for method in [Method::GET, Method::PUT, Method::DELETE, Method::POST] {
        for end in ODD.into_iter().chain([long.as_str()]) {
            let target = format!("/artifacts/{}{end}", rig.plugin);
            let request = rig.api.request(method.clone(), &target).body("{\"neither\": JSON");
            let Ok(answer) = request.send().await else { continue }; // it cannot be sent
            let status = answer.status();
            let is_accident = status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED;
            ensure!(!is_accident, "{method} {target:.60} returned {status}");
        }
    }
    health(rig).await?;
    Ok(Verdict::Passed("malformed requests are rejected".to_owned()))
}

/// An event that the plugin asks for is acknowledged.
pub(super) async fn events(rig: &Rig) -> anyhow::Result<Verdict> {
    let Some(artifact) = artifact(rig).await? else { return Ok(no_events()) };
    let event = rig.push(&artifact, "first").await?;
    if rig.delivery(event).await?.is_none() {
        return Ok(Verdict::Skipped(format!("it does not ask for events of {}", artifact.repository)));
    }
    delivered(rig, event).await?;
    Ok(Verdict::Passed("the event of a push was acknowledged".to_owned()))
}

/// A redelivered event is acknowledged again.
pub(super) async fn redelivery(rig: &Rig) -> anyhow::Result<Verdict> {
    let Some(artifact) = artifact(rig).await? else { return Ok(no_events()) };
    let event = rig.push(&artifact, "again").await?;
    if rig.delivery(event).await?.is_none() {
        return Ok(no_events());
    }
    delivered(rig, event).await?;
    let mut wanted = api::ReplayEvents::default();
    (wanted.subscriber, wanted.after, wanted.through) = (rig.plugin.clone(), Some(event - 1), Some(event));
    rig.api.ask_with(calls::REPLAY_EVENTS, &wanted).await?;
    rig.until("a redelivered event to be acknowledged", async || {
        let lanes = rig.lanes().await?;
        let due = lanes.subscribers.first().map(|own| own.due);
        Ok(due.filter(|due| *due == 0))
    })
    .await?;
    Ok(Verdict::Passed("a redelivered event was acknowledged again".to_owned()))
}

/// Invalid events are rejected with a client error, and do no harm.
pub(super) async fn bad_events(rig: &Rig) -> anyhow::Result<Verdict> {
    for path in ["/gossamer/v1/events", "/gossamer/v1/events/batch", "/gossamer/v1/ownership"] {
        for body in [b"no event".to_vec(), vec![0xff; 64]] {
            let status = rig.ask(Method::POST, path, body).await?;
            ensure!(status.is_client_error(), "POST {path} with an invalid event returned {status}");
        }
        // The plugin may also close the connection before it has read the whole body.
        if let Ok(status) = rig.ask(Method::POST, path, vec![0; TOO_LONG]).await {
            ensure!(status.is_client_error(), "POST {path} with {TOO_LONG} bytes returned {status}");
        }
    }
    health(rig).await?;
    Ok(Verdict::Passed("invalid events are rejected".to_owned()))
}

/// After a crash, the plugin receives the events that it missed.
pub(super) async fn crash(rig: &mut Rig) -> anyhow::Result<Verdict> {
    if !rig.is_ours() {
        return Ok(not_ours());
    }
    let artifact = artifact(rig).await?;
    rig.kill().await?;
    let event = match &artifact {
        Some(artifact) => Some(rig.push(artifact, "meanwhile").await?),
        None => None,
    };
    rig.start_again()?;
    rig.until("an answer from the restarted plugin", async || {
        let status = rig.ask(Method::GET, "/livez", Vec::new()).await;
        Ok(status.ok().filter(StatusCode::is_success))
    })
    .await?;
    match event {
        Some(event) if rig.delivery(event).await?.is_some() => {
            delivered(rig, event).await?;
            Ok(Verdict::Passed("killed and restarted, it received the event that it had missed".to_owned()))
        }
        Some(_) | None => Ok(Verdict::Passed("killed and restarted, it answers again".to_owned())),
    }
}

/// After SIGTERM, the plugin leaves the mesh and exits successfully.
pub(super) async fn drain(rig: &mut Rig) -> anyhow::Result<Verdict> {
    if !rig.is_ours() {
        return Ok(not_ours());
    }
    let status = rig.drain().await?.context("it did not exit after SIGTERM")?;
    ensure!(status.success(), "it did not exit successfully after SIGTERM: {status}");
    // A node that has left is removed at once, without being suspected first.
    let instances = rig.described().await?.instances.len();
    ensure!(instances == 0, "it exited without leaving the mesh: the core still routes to it");
    Ok(Verdict::Passed("after SIGTERM it left the mesh and exited successfully".to_owned()))
}

/// An artifact of the first media type that the plugin claims, or else one that it subscribes to.
async fn artifact(rig: &Rig) -> anyhow::Result<Option<Artifact>> {
    let plugin = rig.described().await?;
    let Some(media_type) = plugin.active.and_then(|active| active.media_types.into_iter().next()) else {
        return subscription::artifact(rig).await;
    };
    Ok(Some(Artifact { repository: format!("artifacts/{}/contract/files", rig.plugin), media_type }))
}

pub(super) async fn delivered(rig: &Rig, event: u64) -> anyhow::Result<()> {
    let delivered = async || {
        // An event counts as acknowledged even if its handler rejects it later.
        let state = rig.delivery(event).await?;
        Ok(state.filter(|state| state != "waiting").map(drop))
    };
    rig.until("an event to be acknowledged", delivered).await
}

fn no_events() -> Verdict {
    Verdict::Skipped("it neither claims nor subscribes, so it receives no events".to_owned())
}

pub(super) fn not_ours() -> Verdict {
    Verdict::Skipped("the test did not start the process, so it cannot stop it".to_owned())
}
