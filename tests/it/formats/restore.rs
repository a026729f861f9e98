//! The repositories of plugins are restored one by one, into another registry whose plugins run.

use super::{CORE, World};

const PLUGINS: [&str; 3] = ["static", "yum", "pypi"];

#[test]
fn running_plugins_serve_restored_repositories_and_a_snapshot_stays_one() {
    let [Some(old), Some(new)] = [(); 2].map(|()| World::new(&[])) else { return };
    let [old, new] = [old, new].map(|world| world.with_core("", &PLUGINS));
    for (world, name) in [(&old, "lost"), (&new, "later")] {
        world.rpm("rpms", name, "1.0");
        world.wheel("wheels", name, "1.0");
        world.sh("gossamer login --token-file admin.token; gossamer push yum --repo tools rpms");
        world.sh(&format!(
            "curl -fsS -u ada:a-long-password -F :action=file_upload -F protocol_version=1 -F name={name} -F version=1.0 \
             -F content=@$(echo wheels/*) {CORE}/artifacts/pypi/tools/"
        ));
    }
    old.sh(
        "echo text >note; gossamer push static --repo tools note; gossamer repo snapshot yum/tools yum/then",
    );
    old.sh("gossamer backup backups --config core.toml");

    let restore = format!("gossamer restore {} --repository", old.path("backups").display());
    // The second time, what the plugins have generated meanwhile is no conflict.
    for name in ["static/tools", "yum/tools", "yum/then", "pypi/tools"].repeat(2) {
        new.sh(&format!("{restore} artifacts/{name}"));
    }
    assert_eq!(new.get("/artifacts/static/tools/file/note"), "text");
    for page in ["simple/", "simple/lost/"] {
        new.eventually(&format!("curl -fsSL {CORE}/artifacts/pypi/tools/{page} | grep -q lost"));
    }
    assert!(new.get("/artifacts/pypi/tools/simple/").contains("later"));
    let get = format!("curl -fsSL {CORE}/artifacts/yum/tools/repo");
    new.eventually(&format!(
        "{get}/$({get}/repodata/repomd.xml | grep -o 'repodata/[0-9a-f]*-primary[a-z.]*') | gunzip | grep 'packages=.2'"
    ));
    let frozen = "/artifacts/yum/then/repo/repodata/repomd.xml";
    assert_eq!(new.get(frozen), old.get(frozen));
    new.refuses("gossamer push yum --repo then rpms", "is a snapshot");
}
