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

    // The version is published anew, with a file of another name.
    new.wheel("again", "lost", "1.0");
    new.sh(&format!(
        "gossamer package delete pypi/tools lost@1.0 --forget; mv again/* lost-1.0-py2-none-any.whl
        curl -fsS -u ada:a-long-password -F :action=file_upload -F protocol_version=1 -F name=lost -F version=1.0 \
          -F content=@lost-1.0-py2-none-any.whl {CORE}/artifacts/pypi/tools/"
    ));
    for flag in ["", "--overwrite"] {
        new.refuses(&format!("{restore} pypi/tools {flag}"), "two builds");
    }
    assert!(new.sh(&format!("{restore} pypi/tools --only-missing")).contains("Restored 0 tags"));
}

#[test]
fn a_restore_lists_all_refs_and_neither_freezes_other_files_nor_takes_over_jobs() {
    let Some(world) = World::new(&["ostree", "oras", "gpg"]) else { return };
    let world = world.with_core("", &["static", "ostree"]);
    world.sh("gossamer login --token-file admin.token; mkdir tree; echo a >tree/a
        push() { ostree init --repo=$1 --mode=archive; ostree commit --repo=$1 -b $1 tree; gossamer push ostree --repo os $1; }
        push first-ref; gossamer push static --repo now tree; gossamer repo snapshot static/now static/then
        oras push --plain-http -u admin --password-stdin 127.0.0.1:5000/artifacts/jobs/demo/project:old tree/a <admin.token
        gossamer backup backups --config core.toml
        push second-ref; gossamer repo delete-snapshot static/then; gossamer push static --repo then password");
    let restore = "gossamer restore backups --overwrite --repository artifacts";
    world.sh(&format!(
        "{restore}/ostree/os; curl -fLO {CORE}/artifacts/ostree/os/repo/summary; grep -q first-ref summary; grep -q second-ref summary"
    ));
    world.sh(&format!(
        "export GNUPGHOME=$HOME/gpg; mkdir -m 700 gpg; gpg --batch --passphrase '' --quick-generate-key os@example.org ed25519 sign never
        ostree pull-local --repo=second-ref first-ref; ostree summary --repo=second-ref -u --gpg-sign=os@example.org
        gossamer push ostree --repo os second-ref; {restore}/ostree/os
        curl -fL {CORE}/artifacts/ostree/os/repo/summary | cmp second-ref/summary"
    ));
    world.refuses(&format!("{restore}/static/then"), "delete it first");
    world.sh(&format!("gossamer repo delete -y artifacts/static/then; {restore}/static/then"));
    world.refuses(&format!("{restore}/jobs/demo"), "gossamer job deploy");
    world.refuses("gossamer repo delete -y artifacts/jobs/demo", "would keep running");
}
