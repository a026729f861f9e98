//! `gossamer manifest run` where operators use it: with logs, under a service manager, with builds and private images.

use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::tool;
use serde_json::json;

use super::Project;
use crate::PROGRAMS;
use crate::drivers::{Daemon, push_shell};

#[test]
fn the_output_survives_a_file_and_a_socket_and_numbers_keep_their_text() {
    let project = Project::new(&[(
        "m.yaml",
        "name: t\ncommand: [sh, -c, 'echo $0 $1; echo $V >&2; exit 3', 3.10, 007]\nenvironment: {V: 0755}",
    )]);
    let expected = "3.10 007\n0755\ngossamer: t exited with 3\n";
    assert_eq!(project.sh("gossamer manifest run m.yaml >log 2>&1").0, 3);
    assert_eq!(project.read("log"), expected);

    let ((mut ours, theirs), mut said) = (UnixStream::pair().unwrap(), String::new());
    let theirs = OwnedFd::from(theirs);
    project
        .command(&["manifest", "run", "m.yaml"])
        .stdout(theirs.try_clone().unwrap())
        .stderr(theirs)
        .status()
        .unwrap();
    ours.read_to_string(&mut said).unwrap();
    assert_eq!(said, expected);
}

#[test]
fn the_steps_of_a_build_get_environment_and_credentials_and_the_image_does_not() {
    let (Some(_), Some(busybox)) = (tool::find("buildah"), tool::find("busybox")) else { return };
    let manifest = json!({ "name": "t", "driver": "build-steps", "credentials": { "KEY": "key" },
        "environment": { "STORAGE_DRIVER": "vfs", "COLOUR": "it's\n$green" },
        "config": { "step": [{ "add": "root", "to": "/" }, { "run": "echo \"<$COLOUR|$KEY>\"" }] } });
    let project = Project::new(&[
        ("m.json", &manifest.to_string()),
        ("key", "s3cret"),
        ("drivers.toml", "[secrets]\nkey = { file = 'key' }"),
    ]);
    let run = format!(
        "mkdir -p run/alloc/root/bin; cp {} run/alloc/root/bin/sh; gossamer manifest run m.json --directory run --drivers drivers.toml",
        busybox.display()
    );
    project.says(&run, 0, &["<it's\n$green|s3cret>"]);
    project.says("zcat -f run/alloc/image/blobs/*/* | grep -ac s3cret", 1, &["0\n"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_image_is_pulled_with_the_login_of_the_user() {
    let (Some(docker), Some(_)) = (Daemon::docker().await, tool::find("skopeo")) else { return };
    let (open, mut private) = (crate::core().await, StandaloneCore::new(PROGRAMS.gossamer, ""));
    let Some(()) = push_shell(&open) else { return };
    private.start();
    private.run(&["import", &open.base()]);
    let host = private.base().replace("http://", "");
    let manifest =
        json!({ "name": "t", "image_and_tag": format!("{host}/tools/sh:1"), "command": ["echo", "pulled"] });
    let project = Project::new(&[
        ("m.json", &manifest.to_string()),
        ("drivers.toml", &format!("[container]\nsocket = {:?}", docker.socket())),
    ]);
    let run = "gossamer manifest run m.json --drivers drivers.toml";
    assert_ne!(project.sh(run).0, 0);
    let login = format!(
        "skopeo login --tls-verify=false --authfile .docker/config.json -u admin --password-stdin {host} <{}",
        private.path("data/admin.token").display()
    );
    project.says(&format!("{login}; {run}"), 0, &["pulled\n"]);
}
