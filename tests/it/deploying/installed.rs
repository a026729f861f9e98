//! The README's commands, with the program as cargo builds it and as its packages install it.

use std::path::Path;

use gossamer_tests::site::Site;

use super::{CONFIG, site};
use crate::PROGRAMS;

const HOST: &str = "host";

/// The commands of the README below a heading.
fn commands(heading: &str) -> String {
    let readme = std::fs::read_to_string(format!("{CONFIG}/../README.md")).unwrap();
    let section = readme.split(heading).nth(1).unwrap().split("\n## ").next().unwrap();
    section.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect()
}

/// Runs the README's first command, with `launcher` for its `cargo run --`. Then runs its tour with the program that is
/// installed below `prefix`.
fn tour(site: &Site, prefix: &str, launcher: &str) {
    let prelude =
        format!("export PATH=$PWD/{prefix}/bin:$PATH XDG_DATA_HOME=$PWD/{prefix}/data\ncd {prefix}\n");
    let start = commands("# Gossamer")
        .lines()
        .next()
        .unwrap()
        .replace("cargo run --", &format!("exec unshare --pid --fork --mount-proc --kill-child {launcher}"));
    let log = format!("{prefix}/dev.log");
    let mut dev = site.start(HOST, &log, &format!("{prelude}{start}"));
    site.until_instances(HOST, "static", 2);
    // The tour kills a plugin by the id that `dev` has printed for its process.
    site.until(HOST, &format!("grep '^data ' {log}"));
    let printed = site.read(&log);
    let (_, rest) = printed.split_once("  process ").unwrap();
    let id = rest.split(' ').next().unwrap();
    let steps = commands("## A tour").replace("PROCESS_ID", id);
    site.write("tour.sh", format!("{prelude}{steps}"));
    let said = site.run(
        HOST,
        &format!(
            "nsenter --pid=/proc/{0}/ns/pid_for_children --mount=/proc/{0}/ns/mnt --wd=$PWD sh -e tour.sh",
            dev.id()
        ),
    );
    assert_eq!(["hello, static", "hello, notes"].map(|file| said.matches(file).count()), [2, 1], "{said}");
    site.refuses(&format!("{prelude}gossamer plugin add npm"), "demands its admin.token");
    site.refuses(
        "curl -sS --fail-with-body -X PUT --json {} 127.0.0.1:5000/api/v1/plugin-settings/npm",
        "401",
    );
    let logs = format!("{prelude}{}\ngossamer plugin logs", steps.lines().nth(1).unwrap());
    site.until(HOST, &format!("{logs} notes | grep 'has 13 bytes'"));
    site.until(HOST, &format!("{logs} audit | grep 'manifest-put in notes/docs'"));
    assert!(
        said.contains("oci.blob_digest(") && said.contains("plugin/static") && said.contains("\"Tags\""),
        "{said}"
    );
    dev.kill();
    site.until(HOST, "! curl -s 127.0.0.1:5000");
}

/// The other tests run a program that is linked differently.
#[test]
#[ignore = "it needs cargo's build folder, so .ci/run runs it after clippy"]
fn cargo_run_starts_a_registry_on_which_the_tour_works() {
    let Some(site) = site(&[HOST], &["skopeo", "nsenter", "cargo", "python3"]) else { return };
    // The site's commands have an empty environment, in which cargo would find neither its compiler nor its build.
    let variables =
        ["CARGO_HOME", "CARGO_INCREMENTAL", "CARGO_TARGET_DIR", "RUSTUP_HOME", "RUSTUP_TOOLCHAIN"];
    let variables =
        variables.iter().filter_map(|name| Some(format!("{name}='{}' ", std::env::var(name).ok()?)));
    let cargo = format!("env --chdir '{CONFIG}/..' {}cargo", String::from_iter(variables));
    site.run(HOST, &format!("{cargo} build --frozen"));

    let built = Path::new(PROGRAMS.gossamer).with_file_name("gossamer");
    site.run(HOST, &format!("mkdir -p checkout/bin; ln -s '{}' checkout/bin", built.display()));
    tour(&site, "checkout", &format!("{cargo} run --"));
}

#[test]
fn the_debian_package_and_the_tarball_run_the_tour_and_write_crates_with_all_that_they_need() {
    let Some(site) = site(&[HOST], &["dpkg-deb", "strip", "skopeo", "nsenter", "cargo", "python3", "mdbook"])
    else {
        return;
    };
    // An unoptimised program is large, and takes minutes to compress well.
    let quickly = "GZIP=-1 DPKG_DEB_COMPRESSOR_LEVEL=1";
    site.run(HOST, &format!("{quickly} GOSSAMER={} {CONFIG}/../.ci/package packages", PROGRAMS.gossamer));
    site.run(
        HOST,
        "dpkg-deb -x packages/*.deb deb; mkdir tar; tar -C tar --strip-components 1 -xf packages/*.tar.gz",
    );
    site.run(
        HOST,
        "test -f deb/usr/lib/systemd/system/gossamer-core.service -a -f tar/share/man/man1/gossamer-job.1.gz",
    );
    for (unpacked, prefix) in [("deb/usr", "/usr"), ("tar", "/usr/local")] {
        let programs =
            site.run(HOST, &format!("grep -ho '^ExecStart=[^ ]*' {unpacked}/lib/systemd/system/* | uniq"));
        assert!(site.path(format!("{unpacked}/share/doc/gossamer/html/index.html")).is_file());
        assert_eq!(programs, format!("ExecStart={prefix}/bin/gossamer"));
    }
    tour(&site, "deb/usr", "gossamer");
    tour(&site, "tar", "gossamer");
    for (kind, library) in [("plugin", "gossamer-sdk"), ("driver", "gossamer-drivers")] {
        site.run(HOST, &format!("tar/bin/gossamer {kind} new my-{kind}"));
        let mut cargo = std::process::Command::new(env!("CARGO"));
        let tree = gossamer_tests::tool::run(
            cargo
                .args(["tree", "--offline", "--edges", "no-dev"])
                .current_dir(site.path(format!("my-{kind}"))),
        );
        assert!(tree.contains(&format!("vendor/gossamer/crates/{library})")), "{tree}");
    }
}
