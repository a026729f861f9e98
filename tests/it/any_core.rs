//! A token can be used at every core of the mesh, but only once.

use std::net::SocketAddr;

use bytes::Bytes;
use gossamer_cluster::{CallError, Patience, RefusalKind, Round, Strangers, join_call};
use gossamer_identity::{JoinToken, NodeKey, admit, pinned_client_config};
use gossamer_wire::{JoinConfirm, JoinResponse, alpn, method};

use crate::attacks::join_request;
use crate::core;
use crate::evicted_core::token_of;

fn at(core: SocketAddr, token: &JoinToken) -> Strangers {
    Strangers::to(vec![core], token.pins()).unwrap()
}

async fn join(core: SocketAddr, token: &JoinToken, key: &NodeKey) -> Round {
    at(core, token).ask(Patience::Rounds(2), method::JOIN, &join_request(token, key)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_nodes_that_use_one_token_at_two_cores_only_one_joins() {
    let mut mesh = core().await;
    mesh.start_further_core("second").await;
    mesh.start_further_core("third").await;
    let token: JoinToken = token_of(&mesh.further_core("second").base()).await.parse().unwrap();
    let first: SocketAddr = mesh.cluster().parse().unwrap();
    let third: SocketAddr = mesh.further_core("third").cluster().parse().unwrap();
    let keys = [NodeKey::generate().unwrap(), NodeKey::generate().unwrap()];

    let rounds = tokio::join!(join(first, &token, &keys[0]), join(third, &token, &keys[1]));
    let answers: Vec<(usize, Bytes)> = [rounds.0, rounds.1]
        .into_iter()
        .enumerate()
        .filter_map(|(number, round)| match round {
            Round::Answered(answer) => Some((number, answer)),
            Round::Refused(_) | Round::Unanswered => None,
        })
        .collect();
    assert_eq!(answers.len(), 1, "exactly one node may get a certificate");
    let (winner, answer) = &answers[0];
    let key = &keys[*winner];
    let identity = admit(key.clone(), &token, &JoinResponse::decode(answer).unwrap()).unwrap();

    // The same node may ask again, also at other cores, until it has confirmed. It confirms at a third core.
    let elsewhere = if *winner == 0 { third } else { first };
    let again = join(elsewhere, &token, key).await;
    let Round::Answered(again) = again else { panic!("{again:?}") };
    let latest = admit(key.clone(), &token, &JoinResponse::decode(&again).unwrap()).unwrap();
    assert_eq!(latest.id(), identity.id());
    let confirm = JoinConfirm {
        token_id: token.id().to_string(),
        secret: token.secret().reveal(),
        certificate_digest: latest.peer().certificate,
    };
    let confirmed = at(elsewhere, &token).ask(Patience::Rounds(2), method::CONFIRM, &confirm.encode()).await;
    assert!(matches!(confirmed, Round::Answered(_)), "{confirmed:?}");
    for (core, key) in [(first, &keys[0]), (third, &keys[1]), (first, &keys[1]), (third, &keys[0])] {
        let used = join(core, &token, key).await;
        let Round::Refused(refusal) = used else { panic!("{used:?}") };
        assert!(refusal.reason.contains("has been used"), "{}", refusal.reason);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_can_join_at_any_core_and_is_told_if_the_core_that_made_its_token_is_down() {
    let mut mesh = core().await;
    mesh.start_further_core("second").await;
    let second = mesh.further_core("second").base();
    let only_first = |token: &str| {
        let token: JoinToken = token.parse().unwrap();
        let mut json = serde_json::to_value(&token).unwrap();
        json["cores"] = serde_json::json!([mesh.cluster()]);
        serde_json::from_value::<JoinToken>(json).unwrap()
    };
    let (token, late) = (only_first(&token_of(&second).await), only_first(&token_of(&second).await));
    let mut command = mesh.command();
    command.args(["plugin", "run", "static"]);
    mesh.spawn_plugin(command, "static-1", &token.reveal());
    mesh.until_instances("static", 1).await;

    mesh.further_core("second").process.stop();
    let key = NodeKey::generate().unwrap();
    let tls = pinned_client_config(late.pin(), &[alpn::JOIN]).unwrap();
    let first = mesh.cluster().parse().unwrap();
    let answer = join_call(first, tls, method::JOIN, join_request(&late, &key)).await;
    let Err(CallError::Refused(refusal)) = answer else { panic!("{answer:?}") };
    assert_eq!(refusal.kind, RefusalKind::Unavailable, "a retry may succeed");
    let maker = late.id().maker().to_string();
    assert!(
        refusal.reason.contains(&maker) && refusal.reason.contains("cannot be reached"),
        "{}",
        refusal.reason
    );

    // It does.
    mesh.start_further_core("second").await;
    mesh.until("the core that made the token is back", async || {
        matches!(join(first, &late, &key).await, Round::Answered(_))
    })
    .await;
}
