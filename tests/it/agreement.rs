//! Several cores route alike: when connected, when separated, after a partition, and from their caches.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use gossamer_tests::mesh::TestMesh;
use gossamer_tests::oci::{self, Artifact};
use gossamer_tests::split_network::{Side, SplitNetwork};
use gossamer_wire::Announcement;
use reqwest::{Method, StatusCode};
use serde_json::Value;

use crate::{PROGRAMS, core};

const LISTING: &str = "/artifacts/static/docs/";

async fn api(mesh: &TestMesh, base: &str, path: &str) -> Value {
    mesh.client().get(format!("{base}{path}")).send().await.unwrap().json().await.unwrap()
}

async fn status(mesh: &TestMesh, base: &str, path: &str) -> StatusCode {
    mesh.client().get(format!("{base}{path}")).send().await.unwrap().status()
}

/// What a core reports about routes: their digest, how many cores it sees, whether all agree, and who serves `static`.
#[derive(Debug, PartialEq)]
struct Routes {
    digest: String,
    cores: usize,
    agree: bool,
    instances: BTreeSet<String>,
}

async fn routes(mesh: &TestMesh, base: &str) -> Routes {
    let said = api(mesh, base, "/api/v1/routes").await;
    let cores = said["cores"].as_array().unwrap();
    let routes = said["routes"].as_array().unwrap().iter().find(|route| route["plugin"] == "static");
    let instances = routes.map(|route| route["instances"].as_array().unwrap().clone()).unwrap_or_default();
    Routes {
        digest: said["digest"].as_str().unwrap().to_owned(),
        cores: cores.len(),
        agree: cores.iter().all(|core| core["agrees"] == true),
        instances: instances.iter().map(|instance| instance["node"].as_str().unwrap().to_owned()).collect(),
    }
}

/// Waits until every core of `bases` sees this many cores and instances and agrees with all cores that it sees.
async fn until_agreed(mesh: &TestMesh, bases: &[&String], cores: usize, instances: usize) {
    let what = format!("{bases:?} agree on {cores} cores and {instances} instances");
    mesh.until(&what, async || {
        let mut seen: Vec<Routes> = Vec::new();
        for base in bases {
            seen.push(routes(mesh, base).await);
        }
        let first = &seen[0];
        let is_whole = first.agree && first.cores == cores && first.instances.len() == instances;
        is_whole && seen.iter().all(|routes| routes == first)
    })
    .await;
}

/// The owner of the repository `docs`, as a core sees it.
async fn owner(mesh: &TestMesh, base: &str) -> String {
    let explained = api(mesh, base, &format!("/api/v1/explain?method=GET&url={LISTING}")).await;
    explained["replicas"][0]["node"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_cores_and_six_instances_agree_again_after_a_split() {
    let Some(split) = SplitNetwork::new() else { return };
    let (left, right) = (split.environment(Side::Left), split.environment(Side::Right));
    let mut mesh = TestMesh::start_at(PROGRAMS, "", left.clone()).await;
    mesh.start_further_core("second").await;
    mesh.set_environment(right);
    mesh.start_further_core("third").await;
    for number in 1..=6 {
        if number == 4 {
            mesh.set_environment(left.clone());
        }
        mesh.start_plugin("static", &format!("static-{number}")).await;
    }
    let bases = [mesh.base(), mesh.further_core("second").base(), mesh.further_core("third").base()];
    let [first, second, third] = &bases;
    until_agreed(&mesh, &[first, second, third], 3, 6).await;

    split.cut();
    until_agreed(&mesh, &[first, second], 2, 3).await;
    until_agreed(&mesh, &[third], 1, 3).await;
    let [on_left, on_right] = [routes(&mesh, first).await.instances, routes(&mesh, third).await.instances];
    assert!(on_left.is_disjoint(&on_right), "{on_left:?} {on_right:?}");
    for (base, name) in [(first, "left"), (third, "right")] {
        // Each side accepts artifacts, serves them, delivers their events and forwards to the owner that it sees. The
        // owner's list is not checked: the owner compares with a core of its choice, and these cores share no catalog.
        let tag = hex::encode(<md5::Md5 as md5::Digest>::digest(name));
        oci::push(mesh.client(), base, "artifacts/static/docs/files", &tag, &Artifact::file(name, name))
            .await;
        assert_eq!(status(&mesh, base, &format!("/artifacts/static/docs/file/{name}")).await, StatusCode::OK);
        let what = format!("the owner on the {name} has the event");
        mesh.until(&what, async || delivered(&mesh, base).await >= 1.0).await;
        let listing = status(&mesh, base, LISTING).await;
        assert!(!listing.is_server_error(), "the core on the {name} does not reach the owner: {listing}");
    }
    assert!(on_left.contains(&owner(&mesh, first).await));
    assert!(on_right.contains(&owner(&mesh, third).await));

    split.heal();
    until_agreed(&mesh, &[first, second, third], 3, 6).await;
    let owners = [owner(&mesh, first).await, owner(&mesh, second).await, owner(&mesh, third).await];
    assert!(owners.iter().all(|owner| *owner == owners[0]), "{owners:?}");
    for base in &bases {
        let answer = status(&mesh, base, LISTING).await;
        assert!(!answer.is_server_error(), "{base} does not reach the owner: {answer}");
    }
}

/// The number of events that the core at `base` has delivered to the static plugin.
async fn delivered(mesh: &TestMesh, base: &str) -> f64 {
    let metrics = mesh.client().get(format!("{base}/metrics")).send().await.unwrap().text().await.unwrap();
    let counted = "gossamer_fanout_attempts_total{plugin=\"static\",outcome=\"delivered\"} ";
    metrics.lines().find_map(|line| line.strip_prefix(counted)?.parse().ok()).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_that_routes_differently_is_reported_with_the_plugin_and_the_time() {
    let mut mesh = core().await.plugin("static").await;
    // It follows a version that no node announces.
    mesh.set_settings("gateway = { pins = { static = \"9.9.9\" } }\n");
    mesh.start_further_core("second").await;
    let node = mesh.node_of("second").await;

    mesh.until("the first core knows the reason", async || {
        let said = mesh.api("/api/v1/routes").await;
        let cores = said["cores"].as_array().unwrap();
        cores.iter().any(|core| core["node"] == *node && core["differs"][0]["plugin"] == "static")
    })
    .await;
    mesh.until("the core reports since when", async || {
        let metrics = mesh.get("/metrics").await.text().await.unwrap();
        let value = |name: &str| {
            let line = metrics.lines().find(|line| line.starts_with(name))?;
            line.split(' ').next_back()?.parse::<f64>().ok()
        };
        value("gossamer_directory_disagreement_cores ") == Some(1.0)
            && value("gossamer_directory_disagreement_seconds ").is_some_and(|seconds| seconds > 0.0)
    })
    .await;
    let mut command = mesh.command();
    let said = gossamer_tests::tool::run(command.args(["mesh", "routes"]));
    let line = said.lines().find(|line| line.starts_with("static: ")).unwrap_or_else(|| panic!("{said}"));
    assert!(line.contains(&format!("unknown on {node}")), "{said}");

    mesh.further_core("second").process.stop();
    mesh.until("a core that has left no longer counts as disagreeing", async || {
        let metrics = mesh.get("/metrics").await.text().await.unwrap();
        metrics.contains("gossamer_directory_disagreement_cores 0")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_that_never_saw_a_plugin_routes_to_it_from_the_memory_of_others() {
    let mut mesh = core().await.plugin("static").await;
    mesh.process("static-1").kill();
    mesh.until_instances("static", 0).await;
    mesh.start_further_core("second").await;
    let bases = [mesh.base(), mesh.further_core("second").base()];

    until_agreed(&mesh, &[&bases[0], &bases[1]], 2, 0).await;

    let said = api(&mesh, &bases[1], "/api/v1/routes").await;
    assert_eq!(said["routes"][0]["plugin"], "static", "{said:#}");
}

/// Length of what precedes the announcement in a cache file: a seal, a time, a part, and a reason with its length.
fn head_bytes(file: &[u8]) -> usize {
    let (fixed, length) = (32 + 8 + 1, size_of::<u32>());
    let reason = u32::from_be_bytes(file[fixed..fixed + length].try_into().unwrap());
    fixed + length + usize::try_from(reason).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_loads_from_its_disk_only_what_it_has_verified_itself() {
    let mut mesh = core().await.plugin("static").await;
    mesh.until_announcement_is_stored().await;
    mesh.put("/artifacts/static/docs/file/kept", "kept").await;
    mesh.process("static-1").kill();
    let directory = mesh.path("core/announcements");
    let files = || std::fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path());
    let kept = files().next().unwrap();
    let whole = std::fs::read(&kept).unwrap();

    // Another policy with the right name, written by an attacker who does not have this node's key.
    let (head, content) = whole.split_at(head_bytes(&whole));
    let mut forged = Announcement::decode(content).unwrap();
    forged.policy.module = forged.policy.module.replace("/file/", "/elsewhere/");
    forged.version = "99.0.0".parse().unwrap();
    let name = forged.digest().to_string().replace("sha256:", "");
    mesh.core().kill();
    std::fs::write(directory.join(name), [head, &forged.encode()].concat()).unwrap();
    mesh.start_core();
    assert_eq!(mesh.get("/artifacts/static/docs/file/kept").await.status(), StatusCode::OK);
    assert_eq!(mesh.api("/api/v1/routes").await["routes"][0]["version"], env!("CARGO_PKG_VERSION"));
    mesh.until("the forged file is deleted", async || files().count() == 1).await;

    // A damaged file is not used. The catalog has the announcement too, and the file is replaced.
    mesh.core().kill();
    std::fs::write(&kept, &whole[..whole.len() - 1]).unwrap();
    mesh.start_core();
    assert_eq!(mesh.get("/artifacts/static/docs/file/kept").await.status(), StatusCode::OK);
    mesh.until("the file is whole again", async || std::fs::read(&kept).is_ok_and(|now| now == whole)).await;
}

/// Restarts the core with its catalog, but without what its disk has of plugins.
fn restart_without_routes(mesh: &mut TestMesh) {
    std::fs::remove_dir_all(mesh.path("core/announcements")).unwrap();
    drop(std::fs::remove_file(mesh.path("core/rollouts.json"))); // there is none before the first plan
    mesh.start_core();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_core_knows_a_plugin_from_the_catalog_until_it_is_removed() {
    const FILE: &str = "/artifacts/static/docs/file/kept";
    let mut mesh = core().await.plugin("static").await;
    mesh.put(FILE, "kept").await;
    let digest = mesh.api("/api/v1/routes").await["digest"].clone();
    mesh.process("static-1").kill();
    mesh.core().kill();

    let began = Instant::now();
    restart_without_routes(&mut mesh);
    assert_eq!(mesh.api("/api/v1/routes").await["digest"], digest);
    assert_eq!(mesh.get(FILE).await.text().await.unwrap(), "kept");
    for path in [LISTING, "/artifacts/static/api/v1/repository/retention?repository=artifacts/static/docs"] {
        assert_eq!(mesh.get(path).await.status(), StatusCode::SERVICE_UNAVAILABLE, "{path}");
    }
    mesh.eventually("/readyz", StatusCode::OK).await;
    assert!(began.elapsed() >= Duration::from_secs(5), "the core did not wait for its plugin");

    // The catalog of an earlier release has no records, but its event log names the plugin.
    mesh.core().kill();
    let catalog = rusqlite::Connection::open(mesh.path("core/registry/catalog.db")).unwrap();
    assert_eq!(catalog.execute("DELETE FROM credentials WHERE key = 'plugin/static'", []).unwrap(), 1);
    catalog.execute_batch("DROP TABLE duplicates; DROP TABLE arrivals").unwrap(); // of a later step
    catalog.pragma_update(None, "user_version", 21).unwrap(); // before the step that writes them
    drop(catalog);
    restart_without_routes(&mut mesh);
    assert_eq!(mesh.get(FILE).await.status(), StatusCode::SERVICE_UNAVAILABLE);

    let removal = mesh.request(Method::DELETE, "/api/v1/plugins/static").send().await.unwrap();
    assert_eq!(removal.status(), StatusCode::OK);
    mesh.core().kill();
    restart_without_routes(&mut mesh);
    assert_eq!(mesh.get("/readyz").await.status(), StatusCode::OK);
    assert_eq!(mesh.get(FILE).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_whose_core_dies_switches_to_another() {
    let mut mesh = core().await.plugin("static").await;
    mesh.start_further_core("second").await;
    let second = mesh.further_core("second").base();
    let file = |name: &str| format!("{second}/artifacts/static/docs/file/{name}");
    until_agreed(&mesh, &[&mesh.base(), &second], 2, 1).await;
    mesh.put("/artifacts/static/docs/file/before", "before").await; // it has connected to a core

    mesh.core().kill();

    mesh.until("what is put through the other core is stored there", async || {
        let put = mesh.client().put(file("after")).body("after").send().await.unwrap();
        put.status() == StatusCode::CREATED
            && mesh.client().get(file("after")).send().await.unwrap().status() == StatusCode::OK
    })
    .await;
    mesh.start_core();
    until_agreed(&mesh, &[&mesh.base(), &second], 2, 1).await;
    for base in [&mesh.base(), &second] {
        let what = format!("{base} forwards to the plugin");
        mesh.until(&what, async || status(&mesh, base, LISTING).await == StatusCode::OK).await;
    }
}
