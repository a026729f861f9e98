//! Jobs with what `gossamer plugin install` has installed.

use std::sync::atomic::{AtomicU32, Ordering};

use axum::http::StatusCode;
use gossamer_tests::oci::Artifact;
use gossamer_tests::ports;

use super::{Project, job, peer, plugin};

/// The installer asks a core what runs; there is none at this address.
fn install() -> String {
    format!("gossamer --address 127.0.0.1:{} plugin install", ports::reserve())
}

fn source(provider: &str, path: &str) -> String {
    format!(
        "plugins: {{providers: [{{name: here, {provider}}}], plugins: [{{provider: here, output: show, path: '{path}'}}]}}"
    )
}

#[test]
fn a_job_finds_a_plugin_wherever_it_was_installed_and_a_page_does_not_replace_it() {
    let project = Project::new(&[
        ("other/optimus-plugin-show.yaml", &plugin("show", "task", "echo ran")),
        ("other/plugins.yaml", &source("type: file, url: .", "show.tar.gz")),
        ("j/job.yaml", &job("load", "show", &[])),
    ]);
    let install = format!("{} -c other/plugins.yaml --location far/away", install());
    project.says(
        &format!(
            "tar -C other -czf other/show.tar.gz optimus-plugin-show.yaml; {install}; gossamer job run j"
        ),
        0,
        &["ran\n"],
    );
    for (name, content, cause) in [
        ("a.tar.gz", "Please sign in", "not what its name says"),
        ("b", "\u{feff}\r\n<!DOCTYPE html>", "a web page"),
    ] {
        project.write(&format!("other/{name}"), content);
        project.write("other/plugins.yaml", &source("type: file, url: .", name));
        project.says(&install, 1, &[cause]);
    }
    project.says("gossamer job run j", 0, &["ran\n"]);
}

#[test]
fn a_program_may_be_named_without_its_kind_and_version() {
    let Some(peer) = peer() else { return };
    let project = Project::new(&[]);
    std::os::unix::fs::symlink(
        peer,
        project.0.path().join(format!("optimus-neo_linux_{}", std::env::consts::ARCH)),
    )
    .unwrap();
    let listed: serde_json::Value =
        serde_json::from_str(&project.sh("gossamer job plugins --output json").1).unwrap();
    assert_eq!(
        (listed.as_array().unwrap().len(), &listed[0]["kind"], &listed[0]["problem"]),
        (1, &"task".into(), &().into()),
        "{listed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_installer_waits_out_a_rate_limit_and_takes_a_tag_with_a_digest() {
    static ASKED: AtomicU32 = AtomicU32::new(0);
    let limited = async || {
        let status = if ASKED.fetch_add(1, Ordering::Relaxed) < 2 {
            StatusCode::TOO_MANY_REQUESTS
        } else {
            StatusCode::OK
        };
        (status, [("retry-after", "1")], "#!/bin/sh\n")
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("type: url, url: 'http://{}'", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(limited)).into_future());
    let project = Project::new(&[("plugins.yaml", &source(&url, "tool"))]);
    project.says(&format!("{}; cat .optimus/plugins/show/current/*", install()), 0, &["#!/bin/sh"]);

    let mesh = crate::core().await;
    let pinned = mesh.push("tools/show", "1", &Artifact::file("tool", "pinned")).await;
    mesh.push("tools/show", "1", &Artifact::file("tool", "moved")).await;
    project.write(
        "plugins.yaml",
        &source(&format!("type: oci, url: '{}'", mesh.base()), &format!("tools/show:1@{pinned}")),
    );
    project.says(&format!("{} >/dev/null; cat .optimus/plugins/show/current/*", install()), 0, &["pinned"]);
}
