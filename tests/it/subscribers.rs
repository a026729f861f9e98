//! Plugins that subscribe to events: what they get and are told, also among kills and faults of the network.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::{Duration, Instant};

use gossamer_test_stores::packages;
use gossamer_tests::mesh::{Environment, TestMesh};
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::receiver::Receiver;
use gossamer_tests::split_network::{Side, SplitNetwork};
use gossamer_tests::{tool, wait};
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::sinks::{add_webhook, lane};
use crate::{PROGRAMS, governed};

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/subscriber.py");

const SAMPLE: &str = "application/vnd.sample.package.v1";

/// How long nothing may move while two cores disagree: longer than they take to change a verdict and tell each other.
const SPELL: Duration = Duration::from_secs(8);

/// The number of subscribers among kills. `GOSSAMER_SUBSCRIBERS` overrides it.
const SUBSCRIBERS: usize = 3;

const REPOSITORIES: [&str; 4] = ["team/a0", "team/a1", "team/b0", "team/b1"];

/// Patterns that those subscribers take in turn, each with the repositories that it selects.
const SUBSCRIPTIONS: [(&str, &[&str]); 3] =
    [("team/**", &REPOSITORIES), ("team/a*", &["team/a0", "team/a1"]), ("team/*0", &["team/a0", "team/b0"])];

/// The tags of each repository, in order.
type Tags = BTreeMap<String, Vec<String>>;

/// Writes the manifest of an instance. `wants` has the keys of its section `mesh` that select events. The
/// plugin `report` stores a file for each event.
fn describe(mesh: &TestMesh, plugin: &str, instance: &str, mut wants: Value) {
    wants["version"] = json!("1.0.0");
    wants["events"]["path"] = json!("/events");
    let mut environment = json!({
        "INSTANCE": instance,
        "HANDLED": mesh.path(format!("{plugin}.handled")),
        "BUSY": mesh.path(format!("{instance}.busy")),
    });
    if plugin == "report" {
        environment["REPORTS"] = json!("artifacts/report/all");
    }
    let manifest =
        json!({ "name": plugin, "command": ["python3", PROGRAM], "environment": environment, "mesh": wants });
    std::fs::write(mesh.path(format!("{instance}.json")), manifest.to_string()).unwrap();
}

fn sidecar(mesh: &TestMesh, instance: &str) -> Command {
    let mut command = mesh.command();
    command.args(["sidecar", "--manifest"]).arg(mesh.path(format!("{instance}.json")));
    command
}

/// Starts a new instance of `subscriber.py`, and waits until the core routes to it.
async fn join(mesh: &mut TestMesh, plugin: &str, instance: &str, wants: Value) {
    describe(mesh, plugin, instance, wants);
    let command = sidecar(mesh, instance);
    join_with(mesh, plugin, instance, command).await;
}

async fn join_with(mesh: &mut TestMesh, plugin: &str, instance: &str, command: Command) {
    let token = mesh.token(plugin, &[SAMPLE]).await;
    mesh.spawn_plugin(command, instance, &token);
    mesh.until_routed(plugin, instance).await;
}

fn sample(content: &str) -> Artifact {
    Artifact {
        config_type: SAMPLE,
        layer_type: "text/plain",
        title: "sample".to_owned(),
        content: content.into(),
    }
}

/// The events that the plugin's instances have handled, in that order.
fn handled(mesh: &TestMesh, plugin: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(mesh.path(format!("{plugin}.handled"))).unwrap_or_default();
    let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn text(event: &Value, key: &str) -> String {
    event[key].as_str().unwrap_or_default().to_owned()
}

/// Waits until the core has delivered everything to the plugin, and its instances have handled it.
async fn until_idle(mesh: &TestMesh, plugin: &str) {
    mesh.until(&format!("{plugin} has handled everything"), async || {
        let lane = lane(mesh, plugin).await;
        let inboxes = lane["inboxes"].as_array().cloned().unwrap_or_default();
        let is_empty = !inboxes.is_empty() && inboxes.iter().all(|inbox| inbox["pending"] == 0);
        if lane["lag"] == 0 && is_empty { Ok(()) } else { Err(lane) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_push_reaches_its_claimant_and_each_subscriber_within_its_limit() {
    if tool::find("python3").is_none() {
        return;
    }
    let limit = "gateway.subscriptions = { limited = { repositories = ['team/open'] } }\n";
    let mut mesh = TestMesh::start_with(PROGRAMS, limit).await;
    join(&mut mesh, "index", "index-1", json!({ "media_types": [SAMPLE] })).await;
    join(&mut mesh, "report", "report-1", json!({ "subscribe": {} })).await;
    join(&mut mesh, "limited", "limited-1", json!({ "subscribe": { "media_types": [SAMPLE] } })).await;

    for repository in ["team/closed", "team/open"] {
        mesh.push(repository, "v1", &sample(repository)).await;
    }

    // The subscriber `report` selects its own repository too, and must not be called for what it stores there.
    let both = ["team/closed", "team/open"];
    for (plugin, expected) in [("report", &both[..]), ("index", &both[..]), ("limited", &both[1..])] {
        mesh.until(&format!("{plugin} has its events"), async || {
            handled(&mesh, plugin).len() >= expected.len()
        })
        .await;
        until_idle(&mesh, plugin).await;
        let mut repositories: Vec<_> =
            handled(&mesh, plugin).iter().map(|one| text(one, "repository")).collect();
        repositories.sort_unstable();
        assert_eq!(repositories, expected, "{plugin}");
    }
    for event in handled(&mesh, "report") {
        let report = format!("/v2/artifacts/report/all/manifests/report-{}", event["sequence"]);
        assert_eq!(mesh.get(&report).await.status(), StatusCode::OK, "{report}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_from_now_gets_no_earlier_event_even_after_it_has_lost_its_inbox() {
    if tool::find("python3").is_none() {
        return;
    }
    let mut mesh = crate::core().await;
    mesh.push("team/app", "before", &sample("before")).await;
    let wants = json!({ "subscribe": {}, "events": { "from": "now", "concurrency": 1 } });
    join(&mut mesh, "scan", "scan-1", wants).await;
    mesh.push("team/app", "after", &sample("after")).await;
    mesh.until("it has an event", async || !handled(&mesh, "scan").is_empty()).await;
    until_idle(&mesh, "scan").await;
    assert_eq!(mesh.api("/api/v1/events/1").await["subscribers"], json!([]));

    assert!(mesh.process("scan-1").stop().success());
    std::fs::remove_file(mesh.path("scan-1/plugin.db")).unwrap();
    let command = sidecar(&mesh, "scan-1");
    mesh.spawn_plugin(command, "scan-1", "");
    mesh.until("it has recovered", async || handled(&mesh, "scan").len() >= 2).await;
    let tags: Vec<_> = handled(&mesh, "scan").iter().map(|event| text(event, "tag")).collect();
    assert_eq!(tags, ["after", "after"]);
}

/// The fields of an event that speak of what a user did.
fn summary(event: &Value) -> Value {
    let keys = ["repository_name", "kind", "package", "version", "file", "user"];
    keys.into_iter().map(|key| (key, event[key].clone())).collect()
}

fn summaries_at(receiver: &Receiver) -> Vec<Value> {
    receiver.taken().iter().map(|one| summary(&one.json()["data"])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_and_webhooks_learn_who_has_published_which_version() {
    if tool::find("python3").is_none() {
        return;
    }
    let all = Receiver::start().await;
    let lean = Receiver::start().await;
    let rule = r#"{ principals = ["user/ann"], repositories = ["artifacts/npm/shop/**"], actions = ["*"] }"#;
    let mut mesh = governed::start(rule, None).await.plugin("npm").await;
    let of_all = add_webhook(&mesh, &all.url(), json!({ "name": "all" })).await;
    let of_lean = add_webhook(&mesh, &lean.url(), json!({ "name": "lean", "derived": false })).await;
    let wants = json!({ "subscribe": { "repositories": ["npm/shop"], "derived": false } });
    join(&mut mesh, "news", "news-1", wants).await;

    let mut published = Vec::new();
    for version in ["1.0.0", "1.1.0"] {
        let mut body = packages::npm_publish("demo", version, &packages::npm_tarball("demo", version, ""));
        // The format keeps a tag in a file of its own.
        body["dist-tags"] = json!({ "latest": version });
        let request = governed::request(&mesh, "ann", Method::PUT, "/artifacts/npm/shop/demo");
        let answer = request.json(&body).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::CREATED, "{}", answer.text().await.unwrap());
        published.push(json!({
            "repository_name": "npm/shop", "kind": "published", "package": "demo", "version": version,
            "file": format!("demo/-/demo-{version}.tgz"), "user": "user/ann",
        }));
    }

    mesh.until("the subscriber has both versions", async || handled(&mesh, "news").len() >= 2).await;
    until_idle(&mesh, "news").await;
    assert_eq!(handled(&mesh, "news").iter().map(summary).collect::<Vec<_>>(), published);
    for (sink, receiver) in [(&of_all, &all), (&of_lean, &lean)] {
        mesh.until(&format!("{sink} has everything"), async || {
            receiver.taken().len() >= 2 && lane(&mesh, sink).await["lag"] == 0
        })
        .await;
    }
    assert_eq!(summaries_at(&lean), published);
    let (derived, others): (Vec<_>, Vec<_>) =
        summaries_at(&all).into_iter().partition(|one| one["kind"] == "derived");
    assert_eq!(others, published);
    assert!(derived.iter().any(|one| one["file"] == "demo/-/tags/latest"), "{derived:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attachment_has_the_package_and_the_version_of_its_subject() {
    let mesh = crate::core().await.plugin("npm").await;
    let body = packages::npm_publish("demo", "1.0.0", &packages::npm_tarball("demo", "1.0.0", ""));
    let published = mesh.request(Method::PUT, "/artifacts/npm/shop/demo").json(&body).send().await.unwrap();
    assert_eq!(published.status(), StatusCode::CREATED);
    let of_kind = async |kind: &str| {
        let mut events = mesh.api("/api/v1/events").await["events"].as_array().unwrap().clone();
        events.retain(|event| event["kind"] == kind);
        events
    };
    let part = "artifacts/npm/shop/files";
    let package = text(&of_kind("published").await[0], "digest");
    mesh.push(part, &format!("{}.sig", package.replace(':', "-")), &sample("report")).await;
    // The second referrer is about the first.
    let mut subject = mesh.get(&format!("/v2/{part}/manifests/{package}")).await.text().await.unwrap();
    for _ in 0..2 {
        let mut referrer = sample("report").manifest();
        referrer["subject"] = json!({
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "digest": oci::digest(subject.as_bytes()),
            "size": subject.len(),
        });
        subject = referrer.to_string();
        let digest = oci::digest(subject.as_bytes());
        let stored = oci::put_manifest(mesh.client(), &mesh.base(), part, &digest, &subject).await;
        assert_eq!(stored.status(), StatusCode::CREATED);
    }

    let named = |event: &Value| format!("{}@{}", text(event, "package"), text(event, "version"));
    assert_eq!(of_kind("attached").await.iter().map(named).collect::<Vec<_>>(), ["demo@1.0.0"; 3]);
}

// === An instance that gossips and cannot be reached ===

/// Two hosts, if the machine has these programs.
fn split_network(programs: &[&str]) -> Option<SplitNetwork> {
    for program in programs {
        tool::find(program)?;
    }
    SplitNetwork::new()
}

/// Pushes at the core with this base URL, and returns the instance of `scan` that is the first to handle the event.
async fn handler(mesh: &TestMesh, base: &str, repository: &str, tag: &str) -> String {
    oci::push(mesh.client(), base, repository, tag, &sample(tag)).await;
    let is_ours = |event: &Value| event["repository"] == repository && event["tag"] == tag;
    let what = format!("{repository}:{tag} is handled");
    let event = mesh.until(&what, async || handled(mesh, "scan").into_iter().find(is_ours)).await;
    text(&event, "instance")
}

async fn repository_of(mesh: &TestMesh, instance: &str) -> String {
    for number in 0..64 {
        let repository = format!("team/r{number}");
        if handler(mesh, &mesh.base(), &repository, "first").await == instance {
            return repository;
        }
    }
    panic!("{instance} owns no repository");
}

/// The port at which an instance of `scan` takes requests and events.
async fn service_port(mesh: &TestMesh, instance: &str) -> String {
    let node = mesh.node_of(instance).await;
    let plugins = mesh.api("/api/v1/plugins").await;
    let instances = plugins["plugins"][0]["instances"].as_array().unwrap();
    let service = text(instances.iter().find(|one| one["node"] == node).unwrap(), "service");
    service.rsplit(':').next().unwrap().to_owned()
}

fn nft(environment: &Environment, ruleset: &str) {
    let (program, arguments) = environment.enter.split_first().unwrap();
    tool::run(Command::new(program).args(arguments).args(["nft", ruleset]));
}

/// How often a repository has changed its owner at either core.
fn moves(mesh: &TestMesh) -> usize {
    let logs = ["core.log", "second.log"].map(|log| std::fs::read_to_string(mesh.path(log)).unwrap());
    logs.iter().map(|log| log.matches("Another instance owns this now").count()).sum()
}

/// Waits until the core with this base URL routes requests to so many instances of `scan`.
async fn until_routed_at(mesh: &TestMesh, base: &str, count: usize) {
    mesh.until(&format!("{base} routes to {count} instances"), async || {
        let answer = mesh.client().get(format!("{base}/api/v1/routes")).send().await.unwrap();
        let routes: Value = answer.json().await.unwrap();
        wait::equal(routes["routes"][0]["instances"].as_array().map_or(0, Vec::len), count)
    })
    .await;
}

/// Each core has a log of its own, so both deliver events.
#[tokio::test(flavor = "multi_thread")]
async fn an_instance_that_one_core_cannot_reach_loses_its_events_at_both_until_it_can() {
    let Some(split) = split_network(&["python3", "nft"]) else { return };
    let left = split.environment(Side::Left);
    let right = split.environment(Side::Right);
    let mut mesh = TestMesh::start_at(PROGRAMS, "", left.clone()).await;
    join(&mut mesh, "scan", "near", json!({ "subscribe": {} })).await;
    mesh.set_environment(right.clone());
    mesh.start_further_core("second").await;
    describe(&mesh, "scan", "far", json!({ "subscribe": {} }));
    let mut far = sidecar(&mesh, "far");
    far.env("GOSSAMER_HEALTH", format!("{}:9100", right.ip));
    join_with(&mut mesh, "scan", "far", far).await;
    let readyz = format!("http://{}:9100/readyz", right.ip);
    let readiness =
        async |mesh: &TestMesh| mesh.client().get(&readyz).send().await.unwrap().text().await.unwrap();
    let bases = [mesh.base(), mesh.further_core("second").base()];
    until_routed_at(&mesh, &bases[1], 2).await;
    let repository = repository_of(&mesh, "far").await;
    assert_eq!(handler(&mesh, &bases[1], &repository, "second").await, "far");

    // The second core is on the instance's own host, so the firewall does not concern it.
    let port = service_port(&mesh, "far").await;
    nft(&right, "add table inet wall; add chain inet wall arriving { type filter hook input priority 0; }");
    nft(&right, &format!("add rule inet wall arriving ip saddr {} tcp dport {port} drop", left.ip));
    assert_eq!(handler(&mesh, &bases[0], &repository, "walled-0").await, "near");
    until_routed_at(&mesh, &bases[1], 1).await;
    assert_eq!(handler(&mesh, &bases[1], &repository, "walled-1").await, "near");
    mesh.until("the instance says that it cannot be reached", async || {
        let said = readiness(&mesh).await;
        if said.contains("[-] cores") && said.contains("cannot reach it") { Ok(()) } else { Err(said) }
    })
    .await;

    mesh.until("each core has logged its move", async || moves(&mesh) >= bases.len()).await;
    let moved = moves(&mesh);
    let end = Instant::now() + SPELL;
    for (round, base) in bases.iter().cycle().enumerate().take_while(|_| Instant::now() < end) {
        assert_eq!(handler(&mesh, base, &repository, &format!("during-{round}")).await, "near");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(moves(&mesh), moved);

    nft(&right, "delete table inet wall");
    for (number, base) in bases.iter().enumerate() {
        until_routed_at(&mesh, base, 2).await;
        assert_eq!(handler(&mesh, base, &repository, &format!("back-{number}")).await, "far");
    }
    mesh.until("the instance is ready again", async || wait::equal(readiness(&mesh).await, "ok\n")).await;
}

// === Kills and a partition ===

/// A mesh on two hosts with the core on the left one, and what was pushed to it.
struct Trial {
    // The processes must end before their network does.
    mesh: TestMesh,
    split: SplitNetwork,
    subscribers: Vec<Subscriber>,
    pushed: Tags,
    rng: SmallRng,
}

#[derive(Clone)]
struct Subscriber {
    name: String,
    pattern: &'static str,
    selects: &'static [&'static str],
    instances: Vec<(Side, String)>,
}

impl Subscriber {
    fn wants(&self) -> Value {
        json!({ "subscribe": { "repositories": [self.pattern] } })
    }
}

impl Trial {
    /// Every subscriber has an instance on the right host, and every second one also on the left.
    async fn start(split: SplitNetwork, count: usize, seed: u64) -> Self {
        let mut mesh = TestMesh::start_at(PROGRAMS, "", split.environment(Side::Left)).await;
        let mut subscribers = Vec::new();
        for number in 0..count {
            let name = format!("s{number}");
            let (pattern, selects) = SUBSCRIPTIONS[number % SUBSCRIPTIONS.len()];
            let mut instances = vec![(Side::Right, format!("{name}-right"))];
            instances.extend(number.is_multiple_of(2).then(|| (Side::Left, format!("{name}-left"))));
            let subscriber = Subscriber { name, pattern, selects, instances };
            for (side, instance) in &subscriber.instances {
                mesh.set_environment(split.environment(*side));
                join(&mut mesh, &subscriber.name, instance, subscriber.wants()).await;
            }
            subscribers.push(subscriber);
        }
        Self { mesh, split, subscribers, pushed: Tags::new(), rng: SmallRng::seed_from_u64(seed) }
    }

    /// One or two new tags in each repository.
    async fn push(&mut self) {
        for repository in REPOSITORIES {
            for _ in 0..self.rng.random_range(1..=2_u8) {
                let tags = self.pushed.entry(repository.to_owned()).or_default();
                let tag = format!("v{}", tags.len());
                self.mesh.push(repository, &tag, &sample(&tag)).await;
                tags.push(tag);
            }
        }
    }

    /// Lets the instance store events that it cannot handle.
    async fn build_backlog(&mut self, plugin: &str, instance: &str) {
        std::fs::write(self.mesh.path(format!("{instance}.busy")), "").unwrap();
        self.push().await;
        let what = format!("everything is delivered to {plugin}");
        self.mesh.until(&what, async || wait::equal(lane(&self.mesh, plugin).await["lag"].clone(), 0)).await;
    }

    fn release(&self, instance: &str) {
        std::fs::remove_file(self.mesh.path(format!("{instance}.busy"))).unwrap();
    }

    /// Kills one instance of a subscriber with a backlog, and starts it again or replaces it with an empty one.
    async fn kill(&mut self, number: usize, keeps_disk: bool) {
        let subscriber = self.subscribers[number].clone();
        let place = self.rng.random_range(0..subscriber.instances.len());
        let (side, instance) = &subscriber.instances[place];
        println!("killing {instance}; it keeps its disk: {keeps_disk}");
        self.build_backlog(&subscriber.name, instance).await;
        self.mesh.process(instance).kill();
        self.push().await;
        self.mesh.set_environment(self.split.environment(*side));
        if keeps_disk {
            self.release(instance);
            let command = sidecar(&self.mesh, instance);
            self.mesh.spawn_plugin(command, instance, "");
        } else {
            let successor = format!("{instance}-new");
            join(&mut self.mesh, &subscriber.name, &successor, subscriber.wants()).await;
            self.subscribers[number].instances[place].1 = successor;
        }
    }

    /// The first subscriber's instance on the left must take over from the one that is cut off with a backlog.
    async fn partition(&mut self) {
        let subscriber = self.subscribers[0].clone();
        let (_, cut_off) = &subscriber.instances[0];
        println!("cutting {cut_off} and the other instances on its host off");
        self.build_backlog(&subscriber.name, cut_off).await;
        self.split.cut();
        self.push().await;
        self.assert_complete(&subscriber).await;
        self.release(cut_off);
        self.split.heal();
    }

    fn restart_core(&mut self) {
        self.mesh.core().kill();
        self.mesh.set_environment(self.split.environment(Side::Left));
        self.mesh.start_core();
    }

    /// Waits until the subscriber has handled all that it selects, and checks the order of the first handlings.
    async fn assert_complete(&self, subscriber: &Subscriber) {
        let mut expected = self.pushed.clone();
        expected.retain(|repository, _| subscriber.selects.contains(&repository.as_str()));
        let count = |tags: &Tags| tags.values().map(Vec::len).sum::<usize>();
        let look = async || {
            let found = first_handlings(&self.mesh, &subscriber.name);
            if count(&found) >= count(&expected) { Ok(found) } else { Err(format!("{found:?}")) }
        };
        let found = self.mesh.until(&format!("{} has handled {expected:?}", subscriber.name), look).await;
        assert_eq!(found, expected, "{}", subscriber.name);
    }
}

fn first_handlings(mesh: &TestMesh, plugin: &str) -> Tags {
    let mut found = Tags::new();
    for event in handled(mesh, plugin) {
        let tags = found.entry(text(&event, "repository")).or_default();
        let tag = text(&event, "tag");
        if !tags.contains(&tag) {
            tags.push(tag);
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn every_subscriber_handles_every_event_in_order_despite_kills_and_a_partition() {
    let Some(split) = split_network(&["python3"]) else { return };
    let count = std::env::var("GOSSAMER_SUBSCRIBERS").map_or(SUBSCRIBERS, |text| text.parse().unwrap());
    let seed = std::env::var("GOSSAMER_SEED").map_or_else(|_| rand::random(), |text| text.parse().unwrap());
    println!("GOSSAMER_SEED={seed}");
    let mut trial = Trial::start(split, count, seed).await;

    let mut victims = Vec::from_iter(0..count);
    victims.shuffle(&mut trial.rng);
    let partition_after = trial.rng.random_range(0..count);
    for (round, victim) in victims.into_iter().enumerate() {
        let keeps_disk = !round.is_multiple_of(2);
        trial.kill(victim, keeps_disk).await;
        if round == partition_after {
            trial.partition().await;
        }
    }
    trial.restart_core();
    trial.push().await;

    for subscriber in &trial.subscribers {
        trial.assert_complete(subscriber).await;
    }
}
