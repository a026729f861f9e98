//! Pushes mixed with restores, wrong settings, collection and restarts, checked against a model after every step.
//!
//! `GOSSAMER_SEED` chooses the order, and `GOSSAMER_ROUNDS` how often each step is taken.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::process::Process;
use gossamer_tests::receiver::Receiver;
use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::{tool, wait};
use rand::rngs::SmallRng;
use rand::seq::{IteratorRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::ownership::{core, database, objects};

const FILES: &str = "/artifacts/static/docs/file";
const LIST: &str = "/artifacts/static/api/v1/repository/file:list?repository=artifacts/static/docs";

#[derive(Clone, Copy, Debug)]
enum Step {
    Delete,
    Collect,
    Restart,
    WrongSettings,
    BackUp,
    Restore,
    CopyCore,
    RollBackCore,
    CopyPlugin,
    RollBackPlugin,
}

/// Each name is a tag of `team/app` and a file of the static plugin.
type Names = BTreeSet<String>;

struct World {
    plugin: Option<Process>,
    core: StandaloneCore,
    postgres: Option<&'static Postgres>,
    /// The URL of the present database.
    database: Option<String>,
    s3: S3,
    receiver: Receiver,
    chance: SmallRng,
    promised: Names,
    snapshots: Vec<Names>,
    /// What the plain copy has, and its database.
    copy: (Names, Option<String>),
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_promised_is_lost_with_sqlite_and_files() {
    run(None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_promised_is_lost_with_postgresql_and_a_bucket() {
    let Some(postgres) = Postgres::shared() else { return };
    run(Some(postgres)).await;
}

async fn run(postgres: Option<&'static Postgres>) {
    use Step::{
        BackUp, Collect, CopyCore, CopyPlugin, Delete, Restart, Restore, RollBackCore, RollBackPlugin,
        WrongSettings,
    };
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse::<u64>().unwrap());
    let (seed, rounds) = (setting("GOSSAMER_SEED", 1), setting("GOSSAMER_ROUNDS", 1));
    let mut world = World::start(postgres, seed).await;
    let all = [
        Delete,
        Delete,
        Collect,
        Collect,
        Restart,
        WrongSettings,
        BackUp,
        Restore,
        CopyCore,
        RollBackCore,
        CopyPlugin,
        RollBackPlugin,
    ];
    let mut steps: Vec<_> = (0..rounds).flat_map(|_| all).collect();
    steps.shuffle(&mut world.chance);
    for (number, step) in [BackUp, CopyCore, CopyPlugin].into_iter().chain(steps).chain([Collect]).enumerate()
    {
        println!("seed {seed}, step {number}: {step:?}");
        world.push(format!("n{number}")).await;
        world.take(step).await;
        world.check().await;
    }
    world.core.run(&["verify", "--config", "core.toml"]);
}

impl World {
    async fn start(postgres: Option<&'static Postgres>, seed: u64) -> Self {
        let mut world = Self {
            plugin: None,
            core: core(""),
            postgres,
            database: postgres.map(Postgres::database),
            s3: S3::start(),
            receiver: Receiver::start().await,
            chance: SmallRng::seed_from_u64(seed),
            promised: Names::new(),
            snapshots: Vec::new(),
            copy: (Names::new(), None),
        };
        world.start_core();
        let webhook = crate::sinks::webhook(&world.receiver.url(), json!({}));
        let put = world.core.client().put(format!("{}/api/v1/webhooks/ci", world.core.base()));
        put.json(&webhook).send().await.unwrap().error_for_status().unwrap();
        let token = world.core.run(&[
            "token",
            "create",
            "--plugin",
            "static",
            "--media-types",
            "application/vnd.ciq.static.*",
        ]);
        std::fs::write(world.core.path("token"), token["token"].as_str().unwrap()).unwrap();
        world.start_plugin();
        world
    }

    fn configure(&self) {
        let stores = self.database.as_ref().map(|url| database(url) + &objects(&self.s3, "main"));
        self.core.configure(
            &(stores.unwrap_or_default() + "registry.collection = { grace_seconds = 1, undo_seconds = 0 }\n"),
        );
    }

    fn start_core(&mut self) {
        self.configure();
        self.core.start();
    }

    fn start_plugin(&mut self) {
        let mut command = self.core.command(&["plugin", "run", "static"]);
        command.env("GOSSAMER_DATA", self.core.path("plugin")).env("GOSSAMER_JOIN_FILE", "token");
        command.env("GOSSAMER_LISTEN", "127.0.0.1:0").env("GOSSAMER_BIND", "127.0.0.1:0");
        self.plugin = Some(Process::start(&mut command, &self.core.path("plugin.log")));
    }

    async fn push(&mut self, name: String) {
        self.core.push(&name).await;
        let put =
            || self.core.client().put(format!("{}{FILES}/{name}", self.core.base())).body(name.repeat(2));
        wait::until("the plugin stores the file", async || put().send().await.unwrap().status().is_success())
            .await;
        let has_arrived = || self.receiver.taken().iter().any(|event| event.json()["data"]["tag"] == *name);
        wait::until("the push is delivered", async || has_arrived()).await;
        self.promised.insert(name);
    }

    async fn take(&mut self, step: Step) {
        match step {
            Step::Delete => self.delete().await,
            Step::Collect => drop(self.core.run(&["gc", "--force"])),
            Step::Restart => self.start_core(),
            Step::WrongSettings => {
                let right = self.database.as_deref().map(database).unwrap_or_default();
                let mut wrong = vec![right + &objects(&self.s3, "mian")];
                if let Some(postgres) = self.postgres {
                    wrong
                        .extend([String::new(), database(&postgres.database()) + &objects(&self.s3, "main")]);
                }
                for settings in wrong {
                    self.core.configure(&settings);
                    self.core.refuses("Correct `");
                }
                self.start_core();
            }
            Step::BackUp => {
                self.core.run(&["backup", "backups"]);
                if self.snapshots.is_empty() {
                    super::keep_key(&self.core);
                }
                self.snapshots.push(self.promised.clone());
            }
            Step::Restore => {
                let index = self.chance.random_range(0..self.snapshots.len());
                self.core.lose("data");
                (self.promised, self.database) =
                    (self.snapshots[index].clone(), self.postgres.map(Postgres::database));
                self.configure();
                self.core.run(&[
                    "restore",
                    "backups",
                    "--reuse-store",
                    super::WITH_KEY,
                    "--snapshot",
                    &(index + 1).to_string(),
                ]);
                self.start_core();
            }
            Step::CopyCore => {
                self.copy = (self.promised.clone(), self.copy_core("", "-copy", self.database.clone()));
                self.start_core();
            }
            Step::RollBackCore => {
                (self.promised, self.database) =
                    (self.copy.0.clone(), self.copy_core("-copy", "", self.copy.1.clone()));
                self.start_core();
            }
            Step::CopyPlugin => self.copy_plugin("plugin", "plugin-copy"),
            Step::RollBackPlugin => self.copy_plugin("plugin-copy", "plugin"),
        }
    }

    async fn delete(&mut self) {
        let name = self.promised.iter().choose(&mut self.chance).unwrap().clone();
        let manifest = self.core.get(&format!("/v2/team/app/manifests/{name}")).await.unwrap();
        let digest = gossamer_tests::oci::digest(manifest.as_bytes());
        for path in [format!("/v2/team/app/manifests/{digest}"), format!("{FILES}/{name}")] {
            let delete = self.core.client().delete(format!("{}{path}", self.core.base()));
            delete.send().await.unwrap().error_for_status().unwrap();
        }
        self.promised.remove(&name);
    }

    /// Copies disk and bucket between the names with these endings. Returns a copy of the database.
    fn copy_core(&mut self, from: &str, to: &str, database: Option<String>) -> Option<String> {
        self.core.kill();
        copy(&self.core.path(&format!("data{from}")), &self.core.path(&format!("data{to}")));
        let postgres = self.postgres?;
        copy(&self.s3.bucket().join(format!("main{from}")), &self.s3.bucket().join(format!("main{to}")));
        let (old, new) = (database?, postgres.database());
        let [old_name, new_name] = [&old, &new].map(|url| url.rsplit('/').next().unwrap());
        postgres.ask("postgres", &format!("DROP DATABASE {new_name}"));
        postgres.ask("postgres", &format!("CREATE DATABASE {new_name} TEMPLATE {old_name}"));
        Some(new)
    }

    fn copy_plugin(&mut self, from: &str, to: &str) {
        self.plugin = None;
        copy(&self.core.path(from), &self.core.path(to));
        self.start_plugin();
    }

    async fn check(&self) {
        assert_eq!(Names::from_iter(self.core.pull_all().await), self.promised);
        wait::until("the plugin lists what the registry has", async || {
            wait::equal(self.listed().await.as_ref(), Some(&self.promised))
        })
        .await;
        for name in &self.promised {
            assert_eq!(self.core.get(&format!("{FILES}/{name}")).await, Some(name.repeat(2)));
        }
        let mut seen = BTreeMap::new();
        for event in self.receiver.taken() {
            let first = seen.entry(event.header("webhook-id").to_owned()).or_insert_with(|| event.json());
            assert_eq!(*first, event.json(), "two events have one id");
        }
    }

    async fn listed(&self) -> Option<Names> {
        let list: Value = serde_json::from_str(&self.core.get(LIST).await?).unwrap();
        Some(
            list["repository_files"]
                .as_array()
                .unwrap()
                .iter()
                .map(|file| file["name"].as_str().unwrap().to_owned())
                .collect(),
        )
    }
}

fn copy(from: &std::path::Path, to: &std::path::Path) {
    if to.exists() {
        std::fs::remove_dir_all(to).unwrap();
    }
    tool::run(Command::new("cp").arg("-a").args([from, to]));
}
