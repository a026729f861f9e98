//! One lock for many machines, and agents that run what is installed.

use std::fs;

use gossamer_tests::oci::Artifact;
use reqwest::StatusCode;

use super::{Machine, archive, read};
use crate::agent::Agent;
use crate::goplugin::GUEST;
use crate::{core, sidecar};

#[tokio::test(flavor = "multi_thread")]
async fn machines_install_exactly_what_was_published_in_the_core() {
    let mesh = core().await.plugin("static").await;
    let artifact = Artifact::file("bq", "#!/bin/sh\necho from the registry");
    mesh.push("tools/bq", "1.0.0", &artifact).await;
    let server = Machine::beside(&mesh.base());
    server.configure(
        &format!("type: oci, url: '{}'", mesh.base()),
        "path: 'tools/bq:{version}', config: {version: 1.0.0}",
    );
    assert!(server.fails(&["sync"], 3).contains("gossamer plugin publish"));
    server.run(&["install"]);
    assert!(server.run(&["publish"]).contains("Published 1 plugins as gossamer/plugins:latest"));

    let client = Machine::beside(&mesh.base());
    client.run(&["sync"]);
    assert_eq!(read(&client.installed("bq", "bq")).into_bytes(), artifact.content);
    assert_eq!(client.run(&["install", "--mode", "client"]), "All plugins are installed.\n");
    assert_eq!(client.run(&["verify"]), "bq: intact\n");
    let listed = client.json(&["list"]);
    assert_eq!(listed["plugins"][0]["state"], "installed", "{listed:#}");
    assert!(client.run(&["list"]).contains(&format!("oci://{}/tools/bq:1.0.0", mesh.registry())));

    // Announced plugins of the same name are compared.
    server.configure(
        &format!("type: oci, url: '{}'", mesh.base()),
        "path: 'tools/bq:1.0.0', config: {version: 9.0.0}",
    );
    let text = read(&server.path("plugins.yaml")).replace("output: bq", "output: static");
    fs::write(server.path("plugins.yaml"), text).unwrap();
    server.run(&["install"]);
    let said = server.run(&["diff"]);
    assert!(said.contains("note: the mesh runs static ") && said.contains(" instead of 9.0.0"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_runs_installed_plugins_and_replaces_them_after_an_upgrade() {
    let machine = Machine::new();
    let file = |name: &str| fs::read(sidecar::fixture(name)).unwrap();
    let system = if cfg!(target_arch = "aarch64") { "linux_arm64" } else { "linux_amd64" };
    // The guest expects a different cookie than Optimus' plugins.
    let neo = format!("#!/bin/sh\n[ -n \"$OP_PLUGIN_MAGIC_COOKIE\" ] && BASIC_PLUGIN=hello exec {GUEST}\n");
    let offer = |version: &str| {
        let notes = ["notes.json", "notes.py", "media-types"].map(|name| (name, file(name)));
        let mut notes: Vec<_> = notes.iter().map(|(name, content)| (*name, &content[..])).collect();
        notes.push(("version", version.as_bytes()));
        fs::write(machine.path("notes.tgz"), archive(&notes)).unwrap();
        fs::write(
            machine.path("neo.tgz"),
            archive(&[(&format!("optimus-task-neo_0.2.0_{system}"), neo.as_bytes())]),
        )
        .unwrap();
        let text = format!(
            "plugins:\n  providers: [{{type: file, name: here, url: .}}]\n  plugins:\n  \
             - {{provider: here, output: notes, path: notes.tgz, config: {{version: {version}}}}}\n  \
             - {{provider: here, output: neo, path: neo.tgz}}\n"
        );
        fs::write(machine.path("plugins.yaml"), text).unwrap();
        machine.run(&["install"]);
    };
    offer("1.0.0");
    assert!(machine.run(&["discover"]).contains("optimus-task-neo_0.2.0"));

    let mut agent = Agent::new().await;
    let plugins = machine.path(".optimus/plugins");
    agent.configure_with(&format!(
        "plugins = {plugins:?}\n[[process]]\nname = \"notes\"\ninstalled = \"notes\"\nmanifest = \"notes.json\"\n\
         [[process]]\nname = \"neo\"\ninstalled = \"neo\"\nexpose = [{GUEST:?}]\n"
    ));
    agent.start();
    let before = agent.until("notes", "running").await;
    let neo = agent.until("neo", "running").await;
    agent.mesh().eventually("/artifacts/notes/", StatusCode::OK).await;
    agent.mesh().eventually("/artifacts/task-neo/services", StatusCode::OK).await;

    offer("1.1.0");
    agent.run(&["upgrade"]);
    agent.gone(&before).await;
    agent.until("notes", "running").await;
    assert_eq!(agent.until("neo", "running").await, neo, "a plugin that did not change goes on");
}
