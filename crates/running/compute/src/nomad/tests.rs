//! What a real agent cannot be made to do quickly: lost nodes, lost answers and rotated logs.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::sync::mpsc;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::definition::{MARK, SECOND, TIMEOUT};
use super::status::LOST_AFTER;
use super::*;

/// An event a second. A number is an exit with that code.
fn allocation(client: &str, state: &str, events: &[&str]) -> Value {
    let event = |(second, text): (u64, &&str)| {
        let (kind, message) = text.split_once('=').unwrap_or((text, ""));
        let (kind, code) = kind.parse().map_or((kind, 0), |code: i64| ("Terminated", code));
        json!({ "Type": kind, "ExitCode": code, "Time": second * SECOND, "DisplayMessage": message })
    };
    let events: Vec<_> = (0..).zip(events).map(event).collect();
    let task = json!({ "State": state, "Events": events });
    json!({ "ID": "a", "NodeName": "n", "ClientStatus": client, "TaskStates": { "main": task } })
}

fn run(job: Value, allocations: &[&Value], now: u64) -> Run {
    let allocations = serde_json::from_value(json!(allocations)).unwrap();
    Run { job: serde_json::from_value(job).unwrap(), allocations, evaluations: Vec::new(), now }
}

#[test]
fn a_run_that_is_taken_from_its_node_fails_and_is_not_repeated() {
    let mut drained = allocation("complete", "dead", &["Started", "Killing", "0", "Killed"]);
    drained["DesiredTransition"] = json!({ "Migrate": true });
    let mut draining = allocation("running", "running", &["Started", "Killing"]);
    draining["DesiredTransition"] = json!({ "Migrate": true });
    let mut unstarted = allocation("complete", "dead", &["Killing"]);
    unstarted["DesiredTransition"] = json!({ "Migrate": true });
    let placed = allocation("pending", "pending", &[]);
    let held = allocation("running", "dead", &["Started", "0"]);
    let silent = allocation("unknown", "running", &["Started"]);
    let lost = allocation("lost", "running", &["Started"]);
    let finished = allocation("lost", "dead", &["Started", "0"]);
    let again = allocation("running", "running", &["Started"]);
    for (allocations, is_stopped, now, expected, must_stop) in [
        (vec![&drained], false, 0, "failed: its node n was drained", true),
        (vec![&drained], true, 0, "failed: its node n was drained", false),
        (vec![&drained, &again], false, 0, "failed in attempt 2: its node n was drained", true),
        (vec![&drained, &placed], false, 0, "failed: its node n was drained", true),
        (vec![&draining, &placed], false, 0, "running", true),
        (vec![&unstarted, &again], false, 0, "running", false),
        (vec![&held], false, 0, "succeeded", true),
        (vec![&held], true, 0, "succeeded", false),
        (vec![&silent], false, 0, "running: its node n does not answer", false),
        (vec![&silent], false, LOST_AFTER, "running", true),
        (vec![&silent], true, LOST_AFTER, "failed: its node n was lost", false),
        (vec![&lost], false, 0, "failed: its node n was lost", true),
        (vec![&finished, &again], false, 0, "succeeded", true),
    ] {
        let run = run(json!({ "Stop": is_stopped }), &allocations, now);
        let status = status::of(&run).to_string();
        assert!(status.starts_with(expected), "{status} is not {expected}");
        assert_eq!(status::must_stop(&run), must_stop, "{status}");
    }
}

#[test]
fn an_image_without_a_command_says_why_it_waits_and_is_stopped_at_its_timeout() {
    let job = |stop: bool| json!({ "Stop": stop, "Meta": { TIMEOUT: "2" } });
    let pulling = allocation(
        "pending",
        "pending",
        &["Driver Failure=Failed to pull", "Restarting", "Driver=Downloading"],
    );
    assert_eq!(status::of(&run(job(false), &[&pulling], 0)).to_string(), "pending: Failed to pull");
    let running = allocation("running", "running", &["Started"]);
    assert_eq!(
        [1, 3].map(|second| status::must_stop(&run(job(false), &[&running], second * SECOND))),
        [false, true]
    );
    let early = allocation("complete", "dead", &["Started", "Killing", "0"]);
    let late = allocation("complete", "dead", &["Started", "Signaling", "Killing", "0"]);
    let ends = [early, late].map(|allocation| status::of(&run(job(true), &[&allocation], 0)));
    assert_eq!(
        ends.map(|status| (status.state, status.timed_out)),
        [(State::Cancelled, false), (State::Failed, true)]
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_run_succeeds_exactly_if_its_last_attempt_exits_with_0_unasked(
        earlier in prop::collection::vec(prop::sample::select(&["Started", "0", "1", "Restarting"][..]), 0..5),
        last in Just(["0", "1", "Killing", "Restart Signaled"]).prop_shuffle(),
        client in "running|complete|failed|lost|unknown",
        is_stopped: bool,
    ) {
        let allocation = allocation(&client, "dead", &[&earlier[..], &["Started"], &last].concat());
        let state = status::of(&run(json!({ "Stop": is_stopped }), &[&allocation], 0)).state;
        prop_assert!(state.has_ended());
        prop_assert_eq!(state == State::Succeeded, last[0] == "0");
    }
}

/// `answer` gets the target of each request. The status 0 drops the connection.
fn mock(mut answer: impl FnMut(&str) -> (u16, String) + Send + 'static) -> Box<dyn Provider> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let api = Api::at(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap()).unwrap();
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            let mut connection = BufReader::new(connection.unwrap());
            let head: Vec<_> =
                connection.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            connection.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
            if let (status @ 1.., body) = answer(head[0].split(' ').nth(1).unwrap()) {
                write!(connection.get_mut(), "HTTP/1.1 {status} -\r\nConnection: close\r\n\r\n{body}")
                    .unwrap();
            }
        }
    });
    Box::new(Nomad { api, dispatching: Mutex::default() })
}

#[tokio::test]
async fn a_dispatch_is_repeated_with_one_token() {
    let mut answers = [
        (429, ""),
        (0, ""),
        (500, "Dispatch request included unpermitted metadata keys"),
        (500, "No cluster leader"),
        (200, r#"{"DispatchedJobID": "a/1", "EvalID": "e"}"#),
    ]
    .into_iter();
    let (sender, tokens) = mpsc::channel();
    let nomad = mock(move |target| match target.split_once("idempotency_token=") {
        Some((_, token)) => {
            sender.send(token.to_owned()).unwrap();
            answers.next().map(|(status, body)| (status, body.to_owned())).unwrap()
        }
        None => (200, json!({ "Meta": { MARK: "$" } }).to_string()),
    });
    let manifest = Manifest::from_json(r#"{"name": "a", "image_and_tag": "a:1"}"#).unwrap().manifest;
    assert_eq!(nomad.submit(&manifest, &Parameters::new()).await.unwrap(), "a/1");
    let tokens: Vec<_> = tokens.try_iter().collect();
    assert_eq!(tokens, [tokens[0].as_str(); 5]);
}

#[tokio::test]
async fn a_log_goes_on_where_it_broke_off_and_says_what_is_missing() {
    let files = ["stdout.10", "stdout.9", "stderr.0"]
        .map(|name| json!({ "Name": format!("main.{name}"), "Size": 2 }));
    let nomad = mock(move |target| {
        let answers = [
            ("allocations", json!([allocation("complete", "dead", &["Started", "0"])]).to_string()),
            ("/job/", json!({ "Meta": { MARK: "$" } }).to_string()),
            ("/ls/", json!(files).to_string()),
            ("stdout.9&offset=0", "ab".to_owned()),
            ("stdout.10&offset=0", "c".to_owned()),
            ("stdout.10&offset=1", "d".to_owned()),
        ];
        let found = answers.into_iter().find(|(part, _)| target.contains(part));
        found.map_or((403, String::new()), |(_, body)| (200, body))
    });
    let mut log = Vec::new();
    let status = nomad.follow("a/1", &mut |_, bytes: &[u8]| log.extend_from_slice(bytes), |_| {}).await;
    assert_eq!(status.unwrap().state, State::Succeeded);
    let log = String::from_utf8(log).unwrap();
    let expected = "\ngossamer: up to 90 MiB of stdout are missing here: Nomad has rotated them away\nabcd\n\
        gossamer: the rest of the log is missing: access is denied";
    assert!(log.starts_with(expected), "{log}");
}

#[test]
fn a_step_in_an_image_has_no_timer_and_enough_shares() {
    let text = "{ name: a, image_and_tag: 'a:1', command: [sh], execution_timeout: 5, config: { step: { cpu_millis: { request: 1 } } } }";
    let job = definition::of(&Manifest::from_yaml(text).unwrap().manifest).unwrap().job;
    let tasks = job["TaskGroups"][0]["Tasks"].as_array().unwrap();
    let shares: Value = tasks.iter().map(|task| json!([task["Name"], task["Resources"]["CPU"]])).collect();
    assert_eq!(shares, json!([["main", 10], ["keep-log", 10]]));
    assert_eq!(job["Meta"][TIMEOUT], "5");
}

#[tokio::test]
async fn a_step_is_a_job_of_its_own_if_the_token_may_not_dispatch() {
    let nomad = mock(|target| match target.trim_end_matches('?') {
        "/v1/jobs" | "/v1/validate/job" => (200, "{}".to_owned()),
        path if path.starts_with("/v1/evaluations") => (200, "[]".to_owned()),
        path if path.starts_with("/v1/job/") && !path.contains("dispatch") => (404, String::new()),
        _ => (403, String::new()),
    });
    let text = "{ name: a, command: [work], credentials: [{ name: KEY, value: 'db:key' }] }";
    let step = Manifest::from_yaml(text).unwrap().manifest;
    assert_eq!(nomad.start_once(&step, "key").await.unwrap(), manifest::run_name(&step, "key"));
}

#[tokio::test]
async fn only_steps_of_one_name_wait_for_each_other() {
    use futures::FutureExt as _;
    let api = Api::at("http://nomad.test".parse().unwrap()).unwrap();
    let nomad = Nomad { api, dispatching: Mutex::default() };
    let _held = nomad.lock_parent("a").await;
    assert_eq!(["b", "a"].map(|name| nomad.lock_parent(name).now_or_never().is_some()), [true, false]);
}
