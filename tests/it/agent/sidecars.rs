//! Programs behind a sidecar under an agent: their environment, how they are stopped, and what is left of them.

use std::path::PathBuf;

use gossamer_tests::tool;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::Agent;
use super::daemon::{Daemon, IMAGE};

/// An agent with one process, which is a plugin behind a sidecar.
async fn with(manifest: Value, more: &str) -> Agent {
    let mut agent = Agent::new().await;
    agent.add("it", &[], more);
    agent.manifest("it", &manifest);
    agent
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_gets_its_secrets_and_completes_when_it_exits() {
    let manifest = json!({
        "name": "it", "command": ["sh", "-c", "echo \"it has $PASSWORD\""],
        "credentials": { "PASSWORD": "db" }, "mesh": { "version": "1.0.0" },
    });
    let mut agent = with(manifest, "restart = \"on_failure\"\n").await;
    agent.config.insert_str(0, "drivers = \"drivers.toml\"\n");
    // Sidecars do not inherit the agent's environment.
    std::fs::write(agent.path("drivers.toml"), "[secrets]\ndb = { env = \"ONLY_THE_AGENTS\" }\n").unwrap();
    agent.variables.insert("ONLY_THE_AGENTS", "s3cret");
    agent.start();
    agent.until("it", "done").await;
    let said = agent.run(&["logs", "it"]);
    assert!(said.contains("it has s3cret\n"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_that_cannot_run_on_this_machine_is_not_retried() {
    let manifest = json!({
        "name": "it", "command": ["true"], "privileged": true, "mesh": { "version": "1.0.0" },
    });
    let mut agent = with(manifest, "").await;
    agent.start();
    agent.until("it", "given_up").await;
    let [it] = agent.status("it").try_into().unwrap();
    assert!(it["failures"] == 0 && it["reason"].as_str().unwrap().contains("privileged"), "{it}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_instance_has_its_own_limits() {
    let manifest = json!({
        "name": "it", "command": ["sleep", "1000"], "mesh": { "version": "1.0.0" },
        "compute_environment": { "memory": 64 },
    });
    let mut agent = with(manifest, "instances = 2\n").await;
    agent.start();
    let groups = |instance| -> Option<Value> {
        let record: PathBuf =
            agent.path(&format!("data/processes/it.{instance}/0/mesh/program/driver/task.json"));
        let record: Value = serde_json::from_slice(&std::fs::read(record).ok()?).unwrap();
        Some(record["surroundings"]["groups"].clone())
    };
    agent.mesh.until("both instances run", async || groups(1).is_some() && groups(2).is_some()).await;
    let (one, other) = (groups(1).unwrap(), groups(2).unwrap());
    // Where no control group can be created, each process is limited separately.
    assert!(one != other || one == json!([]), "{one}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_can_claim_more_than_before_even_with_its_old_home() {
    if tool::find("python3").is_none() {
        return;
    }
    let manifest = |media_types: &[&str]| {
        json!({
            "name": "it", "command": ["python3", crate::sidecar::fixture("notes.py")],
            "mesh": { "version": "1.0.0", "health": "/healthz", "media_types": media_types },
        })
    };
    let mut agent = with(manifest(&["application/vnd.notes.one"]), "").await;
    agent.start();
    agent.until("it", "running").await;
    agent.manifest("it", &manifest(&["application/vnd.notes.one", "application/vnd.notes.two"]));
    assert_eq!(agent.run(&["upgrade"]), "replace it.1\n");
    let upgraded = agent.until("it", "running").await;
    // The next run uses the same home directory as the first, with its certificate.
    agent.run(&["restart", "it"]);
    agent.gone(&upgraded).await;
    agent.until("it", "running").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sidecar_that_is_killed_leaves_no_container_behind() {
    let manifest = json!({
        "name": "it", "driver": "container", "image_and_tag": IMAGE, "mesh": { "version": "1.0.0" },
    });
    // The port of a container cannot be private.
    let mut agent = with(manifest, "confine = false").await;
    agent.config.insert_str(0, "drivers = \"drivers.toml\"\n");
    let daemon = Daemon::start(&agent.path(""));
    agent.start();
    agent.mesh.until("its container runs", async || daemon.running().len() == 1).await;
    let [first] = daemon.running().try_into().unwrap();
    agent.mesh.until("its process is known", async || agent.status("it")[0]["pid"].is_i64()).await;
    let pid = agent.status("it")[0]["pid"].as_i64().unwrap();
    kill_process(Pid::from_raw(pid.try_into().unwrap()).unwrap(), Signal::KILL).unwrap();
    agent.mesh.until("the container is removed", async || !daemon.containers().contains(&first)).await;
    agent.mesh.until("another container runs", async || daemon.running().len() == 1).await;
    assert!(agent.process.as_mut().unwrap().stop().success());
    assert_eq!(daemon.containers(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_never_arrives_does_not_prevent_stopping() {
    let mut agent = Agent::new().await;
    agent.config.insert_str(0, "drivers = \"drivers.toml\"\n");
    agent.add("it", &[], "");
    agent.manifest("it", &json!({ "name": "it", "driver": "container", "image_and_tag": "never:1" }));
    let daemon = Daemon::start(&agent.path(""));
    agent.start();
    agent.mesh.until("the driver pulls the image", async || daemon.pulls() == 1).await;
    agent.run(&["stop", "it"]);
    agent.until("it", "stopped").await;
    agent.run(&["start", "it"]);
    agent.mesh.until("the driver pulls the image again", async || daemon.pulls() == 2).await;
    assert!(agent.process.as_mut().unwrap().stop().success());
    assert_eq!(daemon.containers(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_is_replaced_side_by_side_until_it_has_state_and_then_stays_in_its_home() {
    if tool::find("python3").is_none() {
        return;
    }
    let script = "NOTES_GREETING=\"$GOSSAMER_TASK_DIR\" exec python3 \"$0\"";
    let manifest = json!({
        "name": "it", "command": ["sh", "-c", script, crate::sidecar::fixture("notes.py")],
        "mesh": { "version": "1.0.0", "health": "/healthz" },
    });
    let mut agent = with(manifest, "").await;
    agent.start();
    let directory = async || {
        agent.until("it", "running").await;
        PathBuf::from(agent.mesh.get("/artifacts/it/x").await.text().await.unwrap().trim())
    };
    let restarted = async || {
        let pids = agent.until("it", "running").await;
        agent.run(&["restart", "it"]);
        agent.gone(&pids).await;
        directory().await
    };
    let (first, second) = (directory().await, restarted().await);
    assert_ne!(first, second, "without state, it starts in another home");
    std::fs::write(first.join("seen"), "written while it was drained").unwrap();
    assert_eq!(restarted().await, second);
    assert!(second.join("seen").exists());
}
