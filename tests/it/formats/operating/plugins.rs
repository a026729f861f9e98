//! The pages on the agent, on rollouts and on installing plugins, with a plugin from the template.

use super::{HOST, World};
use crate::manual::{blocks, lines, page, sample};

fn set_version(world: &World, version: &str) {
    world.sh(&format!("jq '.mesh.version = \"{version}\"' notes/plugin.json >notes/notes.json"));
}

fn until_versions(world: &World, versions: &str) {
    let admitted =
        r#".plugins[] | select(.name == "notes").instances[] | select(.state == "admitted").version"#;
    world.eventually(&format!(
        "gossamer mesh plugins --output json | jq -r '{admitted} | debug' | sort | xargs | grep -x '{versions}'"
    ));
}

#[test]
fn the_pages_on_the_agent_rollouts_and_installing_plugins_work() {
    let Some(world) = World::of_operator(&["nginx"]) else { return };
    let world = world.with_servers(&["plugins.example.org"], "").with_depot(&["static"], "");
    world.sh("gossamer plugin new notes --language python; mkdir www/releases; tar czf www/releases/notes-1.0.0.tar.gz notes");
    installing(&world);

    let [block] = blocks("operating/agent");
    let [run, status, upgrade, processes] = lines(&block);
    let page = page("operating/agent");
    let tables = page.split("```").filter_map(|block| block.strip_prefix("toml"));
    world.write("notes/agent.toml", tables.collect::<String>());
    set_version(&world, "1.0.0");
    // A process of `agent.toml` also needs its media types in the token, as the page says further down.
    let token = page.split("# from: ").nth(1).unwrap().lines().next().unwrap();
    world.sh(&format!("cd notes; {token} --media-types 'application/vnd.notes.*'"));
    let mut agent = world.start(HOST, "agent.log", &format!("cd notes; exec {run}"));
    until_versions(&world, "1.0.0 1.0.0");
    world.prints(&format!("cd notes; {status}"), &["notes.1", "notes.2"]);
    world.eventually(&format!("({processes}\n) | grep notes.2"));

    let [block] = blocks("operating/rollouts");
    let [pin, diff, shadow, canary, show, promote] = lines(&block);
    set_version(&world, "2.0.0");
    world.prints(&format!("{pin}\ncd notes; {upgrade}"), &["notes.1001"]);
    world.sh("ask artifacts/notes/shop/a -T password");
    world.prints(diff, &[]);
    world.prints(&format!("{shadow}\n{show}"), &["shadow"]);
    world.prints(&format!("{canary}\n{show}"), &["canary", "10"]);
    world.prints(promote, &[]);
    until_versions(&world, "2.0.0 2.0.0");
    assert_eq!(world.sh("ask artifacts/notes/shop/a"), "a-long-password");
    assert!(agent.stop().success());
}

fn installing(world: &World) {
    let [block] = blocks("operating/installing-plugins");
    let [diff, install] = lines(&block);
    world.write(
        "plugins.yaml",
        sample("operating/installing-plugins", "yaml").replace("/var/lib/gossamer/plugins", "installed"),
    );
    // Unlike the reader's provider, the mock has no public address.
    let allow = "export GOSSAMER_EGRESS_ALLOW=10.1.0.1";
    world.prints(&format!("{allow}\n{diff}"), &["notes"]);
    world.prints(&format!("{allow}\n{install}\ngossamer plugin verify -c plugins.yaml"), &["notes"]);
    assert!(world.read("plugins.lock").contains(&world.sh("sha256sum www/releases/* | cut -c-64")));
}
