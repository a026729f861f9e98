//! Cores that share a supplied root, PostgreSQL and a bucket: none of them is special.

use std::process::Command;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::process::Process;
use gossamer_tests::{ports, tool, wait};
use serde_json::Value;
use tempfile::TempDir;

use super::{LOOPBACK, NO_FINDINGS, core, site};
use crate::{PROGRAMS, stores};

struct Cores {
    storage: String,
    /// For clients and for gossip.
    ports: [[u16; 2]; 3],
    directory: TempDir,
}

impl Cores {
    fn start(&self, number: usize) -> Process {
        let ([http, gossip], storage) = (self.ports[number], &self.storage);
        let seeds = self.ports.map(|[_, gossip]| format!("localhost:{gossip}"));
        let config = format!(
            "{storage}mesh = 'test'\ndata = 'core-{number}'\nlisten = 'localhost:{http}'\nmesh_listen = '127.0.0.1:0'\n\
             ca = {{ certificate = 'ca.crt', key = 'ca.key' }}\ncluster = {{ listen = '127.0.0.1:{gossip}', seeds = {seeds:?} }}\n"
        );
        std::fs::write(self.directory.path().join(format!("{number}.toml")), config).unwrap();
        self.spawn(number, &format!("core --config {number}.toml"))
    }

    /// A command at the core `number`, with the admin token of the first.
    fn command(&self, number: usize, words: &str) -> Command {
        let mut command = Command::new(PROGRAMS.gossamer);
        command
            .args(words.split(' '))
            .current_dir(&self.directory)
            .env("GOSSAMER_TOKEN_FILE", "core-0/admin.token");
        command.env("GOSSAMER_ADDRESS", format!("127.0.0.1:{}", self.ports[number][0]));
        command
    }

    fn spawn(&self, number: usize, words: &str) -> Process {
        Process::start(
            self.command(number, words).stdout(std::process::Stdio::null()),
            &self.directory.path().join(words.replace(' ', "_")),
        )
    }

    /// The answer of a command, as soon as it succeeds.
    fn ask(&self, number: usize, words: &str) -> Value {
        let printed = wait::blocking(words, || {
            let output = tool::output(self.command(number, words).args(["--output", "json"]));
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            if output.status.success() { Ok(output.stdout) } else { Err(said) }
        });
        serde_json::from_slice(&printed).unwrap()
    }

    fn plugin(&self, number: usize, data: &str) -> Process {
        let token = self.ask(number, "token create --plugin static");
        std::fs::write(self.directory.path().join(format!("{data}.token")), token["token"].as_str().unwrap())
            .unwrap();
        self.spawn(number, &format!("plugin run static --join-file {data}.token --data {data}"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_core_answers_for_the_others_and_the_first_can_be_lost_for_good() {
    let (Some(postgres), Some(openssl)) = (Postgres::shared(), tool::find("openssl")) else { return };
    let (s3, directory) = (S3::start(), tempfile::tempdir().unwrap());
    let root =
        "req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /O=Example/CN=root -keyout ca.key -out ca.crt";
    tool::run(Command::new(openssl).args(root.split(' ')).current_dir(&directory));
    let ports = [(); 3].map(|()| [ports::reserve(), ports::reserve()]);
    let cores = Cores { storage: stores::shared(&postgres.database(), &s3), ports, directory };
    let (first, _second) = (cores.start(0), cores.start(1));
    let plugin = cores.plugin(0, "one");
    cores.ask(1, "push static --repo docs ca.crt");

    let refused = reqwest::get(format!("http://127.0.0.1:{}/artifacts/static/docs/file/ca.crt", ports[0][0]))
        .await
        .unwrap();
    let id = refused.headers()["gossamer-decision"].to_str().unwrap();
    assert_eq!(cores.ask(1, &format!("explain {id}"))["status"], 401);
    let token = cores.ask(0, "token create --plugin yum --uses 5");
    assert_eq!(cores.ask(1, "token list")["tokens"][0]["id"], token["id"]);
    cores.ask(1, &format!("token revoke {}", token["id"].as_str().unwrap()));
    assert_eq!(cores.ask(0, "token list")["tokens"], serde_json::json!([]));
    let said = tool::output(&mut cores.command(1, "ca rotate")).stderr;
    assert!(String::from_utf8_lossy(&said).contains("ca.certificate"));

    drop((first, plugin));
    std::fs::remove_dir_all(cores.directory.path().join("core-0/identity")).unwrap();
    let (_third, _plugin) = (cores.start(2), cores.plugin(1, "two"));
    cores.ask(1, "push static --repo docs ca.key");
    // The third has never met the first, but it accepts the token of the second.
    cores.ask(1, "token create --core");
    std::fs::copy(
        cores.directory.path().join("core-1/admin.token"),
        cores.directory.path().join("core-0/admin.token"),
    )
    .unwrap();
    cores.ask(2, "push static --repo other ca.crt");
    assert_eq!(cores.ask(2, "explain GET /artifacts/static/docs/file/ca.crt")["status"], 200);
}

#[test]
fn a_mesh_can_be_given_its_own_root_but_no_other_and_a_root_near_its_end_is_reported() {
    let Some(site) = site(&["host"], &[]) else { return };
    let with = |directory: &str| {
        format!("{LOOPBACK}ca = {{ certificate = '{directory}/ca.crt', key = '{directory}/ca.key' }}")
    };
    drop(core(&site, "host", LOOPBACK));
    site.run("host", "mkdir own; cp host-data/identity/ca.crt host-data/identity/ca.key own");
    drop(core(&site, "host", &with("own")));
    site.write("other.toml", site.read("host.toml").replace("own/", ""));
    assert!(site.fails("host", "gossamer core --config other.toml").contains("below another root"));
    site.write("other.toml", site.read("host.toml").replace("own/ca.key", "ca.key"));
    assert!(
        site.fails("host", "gossamer config check other.toml")
            .contains("the key is not that of the certificate")
    );

    let renew = |days: u16| {
        site.run(
            "host",
            &format!("openssl req -x509 -key ca.key -days {days} -subj /CN=gossamer -out ca.crt"),
        )
    };
    site.run("host", "rm -r host-data");
    renew(20);
    let ending = core(&site, "host", &with("."));
    assert!(site.fails("host", "gossamer doctor").contains("authority-expiring"));
    site.run("host", "gossamer token create --plugin static >token");
    let _plugin = site.start("host", "plugin.log", "exec gossamer plugin run static --join-file token");
    site.until_instances("host", "static", 1);
    drop(ending);
    renew(3650);
    let _core = core(&site, "host", &with("."));
    site.until_instances("host", "static", 1);
    site.until("host", NO_FINDINGS);
}
