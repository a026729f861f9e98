//! The provider `go`, with the real go and a module proxy in a directory. The programs import nothing, to compile fast.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use gossamer_tests::{tool, wait};
use serde_json::Value;
use zip::write::{SimpleFileOptions, ZipWriter};

use super::{Machine, read};
use crate::core;

const PACKAGE: &str = "path: example.test/tools/bq";

/// Gives the machine a go that reaches nothing by itself, and a module cache of its own.
fn with_go(mut machine: Machine) -> Machine {
    machine.variables = vec![
        ("GOPROXY", "off".into()),
        ("GOSUMDB", "off".into()),
        ("GOTOOLCHAIN", "local".into()),
        ("GOCACHE", tool::go_cache().into()),
        ("GOMODCACHE", machine.path("modules").into()),
        ("GOENV", machine.path("go.env").into()),
        ("XDG_CONFIG_HOME", machine.path(".config").into()),
    ];
    tool::run(Command::new("go").args(["telemetry", "off"]).envs(machine.variables.clone()));
    machine
}

/// Adds the latest version, whose `main` has this body, and returns the provider.
fn release(proxy: &Path, version: &str, body: &str) -> String {
    let directory = proxy.join("example.test/tools/@v");
    fs::create_dir_all(&directory).unwrap();
    let file = |ending: &str| directory.join(format!("{version}.{ending}"));
    let module = "module example.test/tools\n\ngo 1.21\n";
    fs::write(directory.join("list"), version).unwrap();
    fs::write(file("info"), format!(r#"{{"Version": "{version}"}}"#)).unwrap();
    fs::write(file("mod"), module).unwrap();
    let mut archive = ZipWriter::new(fs::File::create(file("zip")).unwrap());
    for (name, text) in
        [("go.mod", module), ("bq/main.go", &format!("package main\nfunc main() {{ {body} }}\n"))]
    {
        archive
            .start_file(format!("example.test/tools@{version}/{name}"), SimpleFileOptions::default())
            .unwrap();
        archive.write_all(text.as_bytes()).unwrap();
    }
    archive.finish().unwrap();
    format!("type: go, url: 'file://{}'", proxy.display())
}

fn printed(machine: &Machine) -> String {
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let program = machine.installed("bq", &format!("optimus-bq_linux_{arch}"));
    String::from_utf8(tool::output(&mut Command::new(program)).stderr).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_machine_gets_the_build_that_was_locked() {
    let Some(_go) = tool::find("go") else { return };
    let mesh = core().await;
    let [first, mut second, mut third] = [(); 3].map(|()| with_go(Machine::beside(&mesh.base())));
    let proxy = first.path("proxy");
    let provider = release(&proxy, "v1.0.0", "print(1)");
    first.configure(&provider, PACKAGE);
    assert!(first.run(&["diff"]).contains("#example.test/tools/bq@latest"));
    assert_eq!(first.json(&["install"])["steps"][1]["step"], "install");
    assert_eq!(printed(&first), "1");

    // Neither a later platform nor an update that fails for one platform leads to a mix of versions.
    release(&proxy, "v1.1.0", "var large int = 1 << 40; print(large)");
    let plugin = format!("{PACKAGE}, config: {{platforms: [linux/mips]}}");
    first.configure(&provider, &plugin);
    first.run(&["install"]);
    let lock = read(&first.path("plugins.lock"));
    assert_eq!(lock.matches("\"v1.0.0 h1:").count(), 2, "{lock}");
    let said = first.fails(&["install", "--update"], 1);
    assert!(said.contains("for linux/mips") && said.contains("main.go:2"), "{said}");
    assert_eq!(read(&first.path("plugins.lock")), lock);

    second.configure(&provider, &plugin);
    fs::write(second.path("plugins.lock"), lock.replace("= go1.", "= go1.0.")).unwrap();
    assert!(second.fails(&["install"], 1).contains("locked as built by go1.0."));
    fs::write(second.path("plugins.lock"), &lock).unwrap();
    fs::write(second.path("go.env"), "GOFLAGS=-ldflags=-s\n").unwrap();
    second.variables.extend([("GOAMD64", "v2".into()), ("GOBIN", second.path("bin").into())]);
    second.run(&["install", "--locked"]);
    assert_eq!(second.run(&["verify"]), "bq: intact\n");
    second.run(&["publish"]);

    release(&proxy, "v1.0.0", "print(666)");
    third.configure(&provider, &plugin);
    fs::write(third.path("plugins.lock"), &lock).unwrap();
    assert!(third.fails(&["install"], 1).contains("but v1.0.0 h1:"));
    third.variables.push(("PATH", third.path("nothing").into()));
    assert!(third.fails(&["install"], 1).contains("go is needed"));
    third.run(&["sync"]);
    assert_eq!(printed(&third), "1");

    first.configure(&provider, &format!("{PACKAGE}, config: {{version: 1.2.0}}"));
    assert!(first.fails(&["install"], 3).contains("@v1.2.0"));
    release(&proxy, "v1.2.0", "print(2)");
    first.run(&["install"]);
    // What a build leaves that was killed.
    let left = first.path(".optimus/plugins/.gossamer/partial/.tmp1");
    fs::create_dir_all(left.join("path")).unwrap();
    assert_eq!(first.json(&["clean"])["steps"][0]["step"], "remove");
    assert!(!left.exists());
    assert_eq!(printed(&first), "2");
    for machine in [first, second, third] {
        // Its directories are read-only.
        tool::run(Command::new("chmod").args(["-R", "u+w"]).arg(machine.path("modules")));
    }
}

#[test]
fn a_build_that_hangs_ends_with_the_installation_or_at_its_timeout() {
    let Some(go) = tool::find("go") else { return };
    let mut machine = with_go(Machine::new());
    // With a wrapper, what hangs is the child of a child, as git or the compiler would be.
    fs::write(machine.path("go"), format!("#!/bin/sh\n{go:?} \"$@\"\nexit $?\n")).unwrap();
    fs::set_permissions(machine.path("go"), fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", machine.path("").display(), std::env::var("PATH").unwrap());
    machine.variables.push(("PATH", path.into()));
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let provider = format!("type: go, url: 'http://{}'", silent.local_addr().unwrap());

    machine.configure(&provider, PACKAGE);
    let mut installation = machine.command(&["install"]).spawn().unwrap();
    let accepted = wait::blocking("go connects, or the installation ends", || {
        let accepted = silent.accept();
        (accepted.is_ok() || installation.try_wait().unwrap().is_some()).then_some(accepted)
    });
    installation.kill().unwrap();
    installation.wait().unwrap();
    let (mut connection, _) = accepted.unwrap();
    connection.set_read_timeout(Some(std::time::Duration::from_secs(120))).unwrap();
    connection.read_to_end(&mut Vec::new()).expect("the connection ends with go");

    machine.configure(&format!("{provider}, timeout: 1s"), PACKAGE);
    let output = tool::output(&mut machine.command(&["install", "--output", "json"]));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(!output.status.success());
    assert!(report["failures"][0]["error"].as_str().unwrap().contains("go was stopped after 1s"), "{report}");
}
