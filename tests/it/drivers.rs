//! Manifests and their drivers with the real binary: processes, containers with a real daemon, and Nomad's own drivers.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;

use gossamer_drivers::conformance::{self, Outcome, Report, Subject};
use gossamer_drivers::container::{self, Container};
use gossamer_drivers::{Driver, Error, Health, Task, exec};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::process::Process;
use gossamer_tests::{tool, wait};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{PROGRAMS, core};

/// The unmodified driver that `gossamer driver new` generates.
const SKELETON: &str = env!("CARGO_BIN_EXE_skeleton-driver");

fn gossamer(directory: &Path, arguments: &[&str]) -> Output {
    tool::output(Command::new(PROGRAMS.gossamer).current_dir(directory).args(arguments))
}

fn said(output: &[u8]) -> String {
    String::from_utf8_lossy(output).into_owned()
}

/// Runs `manifest` with `gossamer manifest run`. Returns the exit code, standard output and standard error.
fn run(directory: &Path, manifest: &Value, arguments: &[&str]) -> (i32, String, String) {
    std::fs::write(directory.join("manifest.json"), manifest.to_string()).unwrap();
    let output = gossamer(directory, &[&["manifest", "run", "manifest.json"], arguments].concat());
    (output.status.code().unwrap(), said(&output.stdout), said(&output.stderr))
}

fn all_hold(reports: &[Report]) {
    let failed = reports.iter().filter(|report| report.outcome != Outcome::Passed);
    let failed = failed.map(|report| format!("\n{report}")).collect::<String>();
    assert!(failed.is_empty() && reports.len() > 20, "{failed}");
}

#[test]
fn errors_in_a_manifest_are_reported_with_their_paths() {
    let directory = TempDir::new().unwrap();
    std::fs::write(directory.path().join("good.yaml"), "name: x\ncommand: [date]\nvolumes: []\n").unwrap();
    std::fs::write(
        directory.path().join("bad.json"),
        r#"{"name": "x", "compute_environment": {"vcpu": "many"}}"#,
    )
    .unwrap();
    let good = gossamer(directory.path(), &["manifest", "check", "good.yaml"]);
    assert!(good.status.success());
    assert_eq!(
        said(&good.stdout),
        "good.yaml: warning: volumes: is not known and has no effect\ngood.yaml: x is valid\n"
    );
    let bad = gossamer(directory.path(), &["manifest", "check", "bad.json", "--output", "json"]);
    assert_eq!(bad.status.code(), Some(1));
    let bad: Value = serde_json::from_slice(&bad.stdout).unwrap();
    assert_eq!(bad["problems"][0]["path"], "compute_environment.vcpu");
    let schema: Value =
        serde_json::from_slice(&gossamer(directory.path(), &["manifest", "schema"]).stdout).unwrap();
    assert_eq!(schema["required"], json!(["name"]));
}

#[test]
fn a_manifest_runs_with_its_parameters_secrets_and_retries() {
    let directory = TempDir::new().unwrap();
    let drivers = "[secrets]\n\"db\" = { file = \"password\" }\n";
    std::fs::write(directory.path().join("drivers.toml"), drivers).unwrap();
    std::fs::write(directory.path().join("password"), "s3cret\n").unwrap();
    // Secrets are not visible in the list of processes.
    let script =
        "echo \"$0 $PASSWORD\"; tr '\\0' ' ' < /proc/$PPID/cmdline; tr '\\0' ' ' < /proc/$$/cmdline; exit 3";
    let manifest = json!({
        "name": "x", "command": ["sh", "-c", script, "Ref::greeting"], "parameters": { "greeting": "hello" },
        "credentials": { "PASSWORD": "db" }, "retry_attempts": 2,
    });
    let arguments = ["--drivers", "drivers.toml", "--parameter", "greeting=good day"];
    let (code, said, complaints) = run(directory.path(), &manifest, &arguments);
    assert_eq!(code, 3, "{complaints}");
    assert_eq!(said.matches("good day s3cret\n").count(), 3, "{said}");
    assert_eq!(said.matches("s3cret").count(), 3, "{said}");
    assert!(complaints.contains("run 3 of 3") && !complaints.contains("s3cret"), "{complaints}");

    let unknown = json!({ "name": "x", "command": ["true"], "credentials": { "A": "file:/etc/shadow" } });
    let (code, _, complaints) = run(directory.path(), &unknown, &[]);
    assert!(code == 1 && complaints.contains("credentials.A"), "{complaints}");
}

#[test]
fn the_result_of_a_manifest_can_be_printed_for_programs() {
    let directory = TempDir::new().unwrap();
    let manifest = json!({ "name": "x", "command": ["sh", "-c", "echo said; exit 3"] });
    let (code, said, others) = run(directory.path(), &manifest, &["--output", "json"]);
    let told: Value = serde_json::from_str(&said).unwrap();
    assert_eq!((code, &told["exit"]["ended"], &told["runs"]), (3, &json!({ "code": 3 }), &json!(1)));
    assert!(others.contains("said\n"), "{others}");
}

#[test]
fn a_manifest_that_times_out_is_not_retried() {
    let directory = TempDir::new().unwrap();
    let manifest = json!({
        "name": "x", "command": ["sh", "-c", "echo once; exec sleep 1000"], "execution_timeout": 1, "retry_attempts": 5,
    });
    let (code, said, complaints) = run(directory.path(), &manifest, &[]);
    assert_eq!((code, said.as_str()), (124, "once\n"), "{complaints}");
}

#[test]
fn a_task_does_not_inherit_ignored_signals() {
    let directory = TempDir::new().unwrap();
    let manifest = json!({ "name": "x", "command": ["grep", "SigIgn", "/proc/self/status"] });
    std::fs::write(directory.path().join("manifest.json"), manifest.to_string()).unwrap();
    let mut deaf = Command::new("sh");
    deaf.args(["-c", "trap '' HUP INT; exec \"$0\" manifest run manifest.json", PROGRAMS.gossamer]);
    let said = tool::run(deaf.current_dir(directory.path()));
    let ignored = u64::from_str_radix(said.trim_start_matches("SigIgn:").trim(), 16).unwrap();
    assert_eq!(ignored & 0x7fff_ffff, 0, "no signal may be ignored except real-time ones: {said}");
}

/// A container daemon with its own data directory, which ends with the test.
pub(crate) struct Daemon {
    directory: TempDir,
    process: Process,
}

impl Daemon {
    pub(crate) async fn docker() -> Option<Self> {
        let dockerd = tool::find("dockerd")?;
        let directory = TempDir::new().unwrap();
        let path = |name: &str| directory.path().join(name);
        let mut command = Command::new(dockerd);
        command.args(["--iptables=false", "--ip6tables=false", "--bridge=none"]);
        command.arg("--data-root").arg(path("data")).arg("--exec-root").arg(path("exec"));
        command.arg("-p").arg(path("pid")).arg("-H").arg(format!("unix://{}", path(SOCKET).display()));
        Some(Self::start(&mut command, directory).await)
    }

    /// Podman's daemon, which pulls from `registry` over plain HTTP.
    async fn podman(registry: &str) -> Option<Self> {
        // Podman prefers crun, which refuses machines with control groups of both versions.
        let (podman, runc) = (tool::find("podman")?, tool::find("runc")?);
        let directory = TempDir::new().unwrap();
        let path = |name: &str| directory.path().join(name);
        // Podman's default limits are higher than some root users may set.
        let limits = "[containers]\ndefault_ulimits = [\"nofile=1024:1024\", \"nproc=1024:1024\"]\n";
        std::fs::write(path("containers.conf"), limits).unwrap();
        let plain = format!("[[registry]]\nlocation = \"{registry}\"\ninsecure = true\n");
        std::fs::write(path("registries.conf"), plain).unwrap();
        let mut command = Command::new(podman);
        command.env("CONTAINERS_CONF", path("containers.conf"));
        command.env("CONTAINERS_REGISTRIES_CONF", path("registries.conf"));
        // Each answer with its version would take a second, in which dpkg searches for the packages of its helpers.
        command.env("DPKG_ADMINDIR", path("no-packages"));
        command.arg("--root").arg(path("root")).arg("--runroot").arg(path("run"));
        command.arg("--tmpdir").arg(path("tmp")).arg("--runtime").arg(runc);
        command.args(["--storage-driver", "vfs", "--cgroup-manager", "cgroupfs", "system", "service"]);
        // It exits on its own after this many seconds without a request.
        command.args(["--time", "300"]).arg(format!("unix://{}", path(SOCKET).display()));
        Some(Self::start(&mut command, directory).await)
    }

    async fn start(command: &mut Command, directory: TempDir) -> Self {
        // Podman's monitor leaves a file in its working directory for each container that ran out of memory.
        let mut process = Process::start(command.current_dir(&directory), &directory.path().join("log"));
        wait::until("the daemon listens", async || {
            assert!(process.is_running(), "the daemon did not start");
            directory.path().join(SOCKET).exists()
        })
        .await;
        Self { directory, process }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.path().join(SOCKET)
    }

    /// Runs the conformance suite with images of `mesh`, and checks that no container is left.
    async fn conforms(&self, mesh: &TestMesh) {
        let config = container::Config { socket: self.socket(), registry: Some(mesh.registry().to_owned()) };
        let subject = Containers(config);
        all_hold(&conformance::run(&subject, &mesh.path("tasks")).await);
        let mut list = Command::new("curl");
        list.args(["-s", "--unix-socket"]).arg(&subject.0.socket);
        let left = tool::run(list.arg("http://daemon/containers/json?all=1"));
        assert_eq!(left.trim(), "[]", "containers stay behind");
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // Stopped in order, so that it unmounts its filesystems.
        if !std::thread::panicking() {
            self.process.stop();
        }
    }
}

/// Name of the daemon's socket in its directory.
const SOCKET: &str = "daemon.sock";

/// An image with a shell, pushed to the mesh's own registry as `tools/sh:1`.
pub(crate) fn push_shell(mesh: &TestMesh) -> Option<()> {
    let (buildah, busybox) = (tool::find("buildah")?, tool::find("busybox")?);
    let bin = mesh.path("rootfs/bin");
    std::fs::create_dir_all(&bin).unwrap();
    std::fs::copy(busybox, bin.join("busybox")).unwrap();
    for applet in [
        "sh", "cat", "date", "echo", "env", "false", "grep", "head", "id", "kill", "ls", "sleep", "stty",
        "tail", "wc",
    ] {
        std::os::unix::fs::symlink("busybox", bin.join(applet)).unwrap();
    }
    let buildah = |arguments: &[&str]| {
        let mut command = Command::new(&buildah);
        command.arg("--root").arg(mesh.path("root")).arg("--runroot").arg(mesh.path("run"));
        tool::run(command.args(["--storage-driver", "vfs"]).args(arguments)).trim().to_owned()
    };
    let container = buildah(&["from", "scratch"]);
    buildah(&["add", "--quiet", &container, &mesh.path("rootfs").display().to_string(), "/"]);
    let image = buildah(&["commit", "--quiet", &container]);
    buildah(&[
        "push",
        "--quiet",
        "--tls-verify=false",
        &image,
        &format!("docker://{}/tools/sh:1", mesh.registry()),
    ]);
    Some(())
}

/// The `container` driver with images of the mesh.
struct Containers(container::Config);

#[async_trait::async_trait]
impl Subject for Containers {
    async fn driver(&self) -> Result<Arc<dyn Driver>, Error> {
        let executor =
            exec::Config { executor: PROGRAMS.gossamer.into(), arguments: vec!["executor".into()] };
        Ok(Arc::new(Container::new(self.0.clone(), executor).await))
    }

    fn adapt(&self, task: Task) -> Task {
        let mut config = task.config;
        config.insert("network".to_owned(), "none".into());
        Task { image: Some("tools/sh:1".parse().unwrap()), config, ..task }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_of_the_meshs_own_images_do_what_every_task_does() {
    let Some(docker) = Daemon::docker().await else { return };
    let mesh = core().await;
    let Some(()) = push_shell(&mesh) else { return };
    docker.conforms(&mesh).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn podmans_containers_do_what_every_task_does() {
    let mesh = core().await;
    let Some(podman) = Daemon::podman(mesh.registry()).await else { return };
    let Some(()) = push_shell(&mesh) else { return };
    podman.conforms(&mesh).await;
}

#[tokio::test]
async fn without_a_daemon_the_container_driver_reports_that() {
    let nowhere = container::Config { socket: "/no/such.sock".into(), registry: None };
    let driver = Containers(nowhere).driver().await.unwrap();
    let known = driver.fingerprint().borrow().clone();
    assert_eq!(known.health, Health::Undetected);
    assert!(known.description.contains("/no/such.sock"), "{known:?}");
}

/// A third-party program, installed by `tests/fixtures/nomad/peers target/nomad-peers`.
fn peer(name: &str) -> Option<PathBuf> {
    gossamer_tests::tool::find_peer("nomad", name)
}

fn test_driver(program: &str, config: &str) {
    let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let output = gossamer(directory.path(), &["driver", "test", program, "--config", config]);
    assert!(output.status.success(), "{}{}", said(&output.stdout), said(&output.stderr));
}

#[test]
fn nomads_own_driver_does_what_every_driver_does() {
    let Some(driver) = peer("raw-exec") else { return };
    test_driver(&driver.display().to_string(), r#"{"enabled": true}"#);
}

#[test]
fn a_new_driver_does_what_every_driver_does() {
    test_driver(SKELETON, "{}");
}

#[test]
fn a_task_of_a_plugin_ends_with_the_process_that_started_it() {
    let directory = TempDir::new().unwrap();
    let drivers = format!("[[nomad]]\nprogram = {SKELETON:?}\n");
    std::fs::write(directory.path().join("drivers.toml"), drivers).unwrap();
    let manifest = json!({ "name": "x", "command": ["sh", "-c", "echo $$ > pid; exec sleep 1000"] });
    std::fs::write(directory.path().join("manifest.json"), manifest.to_string()).unwrap();
    let mut command = Command::new(PROGRAMS.gossamer);
    command.current_dir(directory.path()).args([
        "manifest",
        "run",
        "manifest.json",
        "--drivers",
        "drivers.toml",
    ]);
    command.args(["--driver", "{{name}}", "--directory", "run"]);
    let mut agent = Process::start(&mut command, &directory.path().join("log"));
    let file = directory.path().join("run/task/local/pid");
    let written = || std::fs::read_to_string(&file).ok().filter(|pid| pid.ends_with('\n'));
    let pid = wait::blocking("the task starts", written);
    agent.kill();
    wait::blocking("the task ends", || !Path::new("/proc").join(pid.trim()).exists());
}

#[test]
fn a_new_driver_is_written_with_its_name() {
    let directory = TempDir::new().unwrap();
    assert!(gossamer(directory.path(), &["driver", "new", "hello"]).status.success());
    for file in ["Cargo.toml", "README.md", "src/main.rs", "example.json"] {
        let text = std::fs::read_to_string(directory.path().join("hello").join(file)).unwrap();
        assert!(text.contains("hello") && !text.contains("{{"), "{file}: {text}");
    }
    let manifest = std::fs::read_to_string(directory.path().join("hello/Cargo.toml")).unwrap();
    assert!(manifest.contains("/crates/gossamer-drivers\" }"), "it is built with this library: {manifest}");
    let again = gossamer(directory.path(), &["driver", "new", "hello"]);
    assert!(said(&again.stderr).contains("already exists"), "{}", said(&again.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_result_in_an_image_even_if_one_fails() {
    let mesh = core().await;
    let Some(()) = push_shell(&mesh) else { return };
    let build = |base: &str, steps: Value, push: Option<String>| {
        let config = json!({ "base": base, "step": steps, "push": push });
        json!({ "name": "build", "driver": "build-steps", "environment": { "STORAGE_DRIVER": "vfs" }, "config": config })
    };
    let (directory, remote) = (mesh.path(""), format!("{}/built/it:1", mesh.registry()));
    let base = format!("{}/tools/sh:1", mesh.registry());

    let steps = json!([{ "run": "echo one > /one" }, { "run": "cat /one" }]);
    let (code, said, complaints) =
        run(&directory, &build(&base, steps, Some(remote.clone())), &["--directory", "first"]);
    assert_eq!(code, 0, "{said}{complaints}");
    assert!(said.contains("\none\n"), "{said}");
    let pushed = mesh.get("/v2/built/it/manifests/1").await;
    assert_eq!(pushed.status(), 200);

    // With the layout that the first run has left, and with a step that fails.
    std::fs::create_dir_all(mesh.path("second/alloc")).unwrap();
    std::fs::rename(mesh.path("first/alloc/image"), mesh.path("second/alloc/base")).unwrap();
    let steps = json!([{ "run": "cat /one; exit 9" }, { "run": "echo never" }]);
    let (code, said, complaints) =
        run(&directory, &build("oci:base", steps, Some(remote)), &["--directory", "second"]);
    assert_eq!(code, 9, "{said}{complaints}");
    assert!(said.contains("one\n") && !said.contains("never") && !said.contains("pushed"), "{said}");
    let layout = std::fs::read_to_string(mesh.path("second/alloc/image/index.json")).unwrap();
    assert!(layout.contains("manifest"), "{layout}");
}
