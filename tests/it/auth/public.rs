//! Public pull with private push, with real clients: of all repositories and of some, with and without a token realm.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use gossamer_tests::process::Process;
use gossamer_tests::{tool, wait};
use reqwest::Method;
use serde_json::json;

use super::stage::{Stage, basic, bearer, challenge};
use crate::registry::image_layout;
use crate::resources::{rules, user};

const PASSWORD: &str = "long-enough-secret";

const WRITER: &str = r#"{ principals = ["user/pat"], repositories = ["**"], actions = ["pull", "push"] }"#;
const PUBLIC: &str = r#"{ principals = ["anonymous"], repositories = ["public/**"], actions = ["pull"] }"#;

/// The arguments of a client. `HOST` stands for the registry and `NAME` for the repository. Each client keeps its logins
/// below `HOME`, which the test replaces to log out.
struct Client<'a> {
    program: PathBuf,
    common: &'a str,
    login: &'a str,
    /// Commands, separated by `;`.
    push: &'a str,
    pull: &'a str,
}

impl Client<'_> {
    /// Runs the commands with the logins in `home`. Returns what the client said if one fails.
    fn run(&self, stage: &Stage, home: &Path, lines: &str) -> Result<(), String> {
        std::fs::create_dir_all(home).unwrap();
        // Without a file, some clients look for the system's store of credentials.
        let logins = home.join("config.json");
        if !logins.exists() {
            std::fs::write(&logins, r#"{"auths":{"unused.test":{}}}"#).unwrap();
        }
        lines.split(';').try_for_each(|line| {
            let mut command = Command::new(&self.program);
            command
                .current_dir(stage.path(""))
                .args(self.common.split_whitespace())
                .args(line.split_whitespace());
            command.env("HOME", home).env("DOCKER_CONFIG", home).env("XDG_CACHE_HOME", home);
            command.env("REGISTRY_AUTH_FILE", &logins).env("HELM_REGISTRY_CONFIG", &logins);
            let output = tool::output(&mut command);
            let said = || format!("{line}: {}", String::from_utf8_lossy(&output.stderr));
            output.status.success().then_some(()).ok_or_else(said)
        })
    }

    fn check(&self, stage: &Stage) {
        // No rule names kim.
        let users = ["pat", "kim"].map(|name| user(name, PASSWORD, &[]));
        for (is_partly, has_realm) in [(false, false), (false, true), (true, false), (true, true)] {
            let public = if is_partly { PUBLIC.to_owned() } else { PUBLIC.replace("public/**", "**") };
            let core = if has_realm { stage.start_with_tokens("", "") } else { stage.start("") };
            stage.apply(&core, &json!({ "users": users, "rules": rules(&format!("{WRITER}, {public}")) }));
            let what = format!("partly public: {is_partly}, with a realm: {has_realm}");
            let run = |user: &str, lines: &str, name: &str| {
                let home = stage.path(&format!("{user}-{}", core.address().replace(':', "-")));
                self.run(stage, &home, &lines.replace("HOST", core.address()).replace("NAME", name))
            };
            let login = |password| run("pat", &format!("{} -u pat -p {password} HOST", self.login), "");
            let is_refused = |result: Result<(), String>| {
                let said = result.expect_err(&what).to_lowercase();
                let words = [
                    "unauthorized",
                    "denied",
                    "401",
                    "invalid username/password",
                    "credential",
                    "authentication",
                ];
                assert!(words.iter().any(|word| said.contains(word)), "{what}: {said}");
            };
            is_refused(login("mistaken"));
            login(PASSWORD).expect(&what);
            run("pat", self.push, "public/a").expect(&what);
            run("nobody", self.pull, "public/a").expect(&what);
            is_refused(run("nobody", self.push, "public/b"));
            if is_partly {
                run("kim", &format!("{} -u kim -p {PASSWORD} HOST", self.login), "").expect(&what);
                run("kim", self.pull, "public/a").expect(&what);
                run("pat", self.push, "private/a").expect(&what);
                is_refused(run("nobody", self.pull, "private/a"));
                run("pat", self.pull, "private/a").expect(&what);
            }
        }
    }
}

#[test]
fn skopeo_pulls_anonymously_and_pushes_with_a_password() {
    let (Some(program), stage) = (tool::find("skopeo"), Stage::quiet()) else { return };
    image_layout(&stage.path("in"), 1);
    let push = "copy --dest-tls-verify=false oci:in:latest docker://HOST/NAME:1";
    let pull = "copy --src-tls-verify=false docker://HOST/NAME:1 dir:out";
    Client { program, common: "--insecure-policy", login: "login --tls-verify=false", push, pull }
        .check(&stage);
}

#[test]
fn podman_pulls_anonymously_and_pushes_with_a_password() {
    let (Some(program), stage) = (tool::find("podman"), Stage::quiet()) else { return };
    image_layout(&stage.path("in"), 1);
    std::fs::write(stage.path("policy"), r#"{"default":[{"type":"insecureAcceptAnything"}]}"#).unwrap();
    let [root, run, tmp] = ["root", "run", "tmp"].map(|name| stage.path(name).display().to_string());
    let common = &format!(
        "--root {root} --runroot {run} --tmpdir {tmp} --storage-driver vfs --cgroup-manager cgroupfs --events-backend none"
    );
    let push = "pull --signature-policy=policy oci:in:latest; \
                push --signature-policy=policy --tls-verify=false localhost/in HOST/NAME:1; rmi --all --force";
    let pull = "pull --signature-policy=policy --tls-verify=false HOST/NAME:1; rmi --all --force";
    Client { program, common, login: "login --tls-verify=false", push, pull }.check(&stage);
}

#[test]
fn oras_pulls_anonymously_and_pushes_with_a_password() {
    let (Some(program), stage) = (tool::find("oras"), Stage::quiet()) else { return };
    std::fs::write(stage.path("file"), "content").unwrap();
    let (push, pull) = ("push --plain-http HOST/NAME:1 file", "pull --plain-http -o out HOST/NAME:1");
    Client { program, common: "", login: "login --plain-http", push, pull }.check(&stage);
}

#[test]
fn helm_pulls_anonymously_and_pushes_with_a_password() {
    let (Some(program), stage) = (tool::find("helm"), Stage::quiet()) else { return };
    std::fs::create_dir(stage.path("chart")).unwrap();
    std::fs::write(stage.path("chart/Chart.yaml"), "apiVersion: v2\nname: chart\nversion: 1.0.0\n").unwrap();
    let push = "package chart; push --plain-http chart-1.0.0.tgz oci://HOST/NAME";
    let pull = "pull --plain-http --version 1.0.0 oci://HOST/NAME/chart";
    Client { program, common: "", login: "registry login --plain-http", push, pull }.check(&stage);
}

#[test]
fn docker_pulls_anonymously_and_pushes_with_a_password() {
    let (Some(program), Some(dockerd)) = (tool::find("docker"), tool::find("dockerd")) else { return };
    let Some(()) = tool::root() else { return };
    let mut stage = Stage::quiet();
    // The daemon gets its own network, and its own copies of what it would change on the machine.
    let script = "ip link set lo up && mount --bind -o ro /proc/sys /proc/sys && mount -t tmpfs none /run && \
        echo '{\"deprecated-key-path\": \"key.json\"}' >daemon.json && mount -t tmpfs none /opt && \
        exec \"$0\" --config-file daemon.json --iptables=false --ip6tables=false --ip-forward=false --bridge=none \
        --storage-driver vfs --data-root \"$PWD/data\" --exec-root \"$PWD/exec\" -H \"unix://$PWD/socket\"";
    let mut command = Command::new("unshare");
    command.args(["--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", script]).arg(dockerd);
    let mut daemon =
        Process::start(command.current_dir(stage.path("")).stdout(Stdio::null()), &stage.path("log"));
    wait::blocking("dockerd listens", || {
        assert!(daemon.is_running(), "dockerd did not start");
        stage.path("socket").exists()
    });
    stage.start_cores_in_network_of(daemon.id());
    let mut archive = tar::Builder::new(std::fs::File::create(stage.path("layer.tar")).unwrap());
    archive.append_path_with_name(stage.path("daemon.json"), "file").unwrap();
    archive.finish().unwrap();
    let common = &format!("-H unix://{}", stage.path("socket").display());
    let push = "import layer.tar HOST/NAME:1; push HOST/NAME:1; rmi HOST/NAME:1";
    Client { program, common, login: "login", push, pull: "pull HOST/NAME:1; rmi HOST/NAME:1" }.check(&stage);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scope_that_a_challenge_names_suffices() {
    let stage = Stage::quiet();
    let core = stage
        .start_with_tokens("", "")
        .with(&json!({ "rules": rules(&WRITER.replace("\"push\"", "\"*\"")) }));
    // Only this user has a bcrypt hash, which takes three times as long to check.
    core.user(&["create", "pat", "--scheme", "bcrypt"], PASSWORD);
    let pat = ("pat", PASSWORD);
    let manifest = core.push("team/app", "1", pat).await;
    let blob = manifest["layers"][0]["digest"].as_str().unwrap();
    let upload = async || {
        let started = core.request(Method::POST, "/v2/team/app/blobs/uploads/", &basic(pat)).send().await;
        started.unwrap().headers()["location"].to_str().unwrap().to_owned()
    };
    let (first, second) = (upload().await, upload().await);
    let rows = [
        ("GET", "/v2/_catalog".to_owned(), 200),
        ("GET", "/v2/team/app/tags/list".to_owned(), 200),
        ("GET", "/v2/team/app/manifests/1".to_owned(), 200),
        ("HEAD", format!("/v2/team/app/blobs/{blob}"), 200),
        ("GET", format!("/v2/team/app/referrers/{blob}"), 200),
        ("POST", "/v2/team/app/blobs/uploads/".to_owned(), 202),
        ("POST", format!("/v2/team/copy/blobs/uploads/?mount={blob}&from=team/app"), 201),
        ("GET", first.clone(), 204),
        ("HEAD", first.clone(), 204),
        ("PATCH", first.clone(), 202),
        ("DELETE", first, 204),
        ("PUT", format!("{second}?digest={}", gossamer_tests::oci::digest(b"")), 201),
        ("DELETE", "/v2/team/app/manifests/1".to_owned(), 202),
        ("DELETE", format!("/v2/team/copy/blobs/{blob}"), 202),
    ];
    for (method, path, status) in rows {
        let request = || core.client.request(method.parse().unwrap(), core.url(&path));
        let (_, _, scope) = challenge(&request().send().await.unwrap());
        let token = core.ask_token(&scope, Some(pat)).await;
        let answer = request().header("authorization", bearer(token["token"].as_str().unwrap())).send().await;
        assert_eq!(answer.unwrap().status(), status, "{method} {path} with {scope}");
    }
}
