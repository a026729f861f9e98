//! What happens to the machine: time, restarts, outages, and the restore of the whole registry.

use std::os::unix::fs::FileExt as _;

use gossamer_tests::{tool, wait};

use super::Product;
use crate::names::{Place, Repo, Who};
use crate::step::Operation;

impl Product {
    /// Does the part of an operation that no command does.
    pub(super) async fn operate(&mut self, operation: Operation) {
        match operation {
            Operation::Wait { hours } => self.wait(hours),
            Operation::Export => {
                let mut export = self.mesh.command();
                export.arg("export").env("GOSSAMER_TOKEN", gossamer_tests::mesh::ADMIN_TOKEN);
                std::fs::write(self.mesh.path("registry.toml"), tool::run(&mut export)).unwrap();
            }
            Operation::Restore => self.restore().await,
            Operation::RestartCore { is_killed } => {
                self.stop_cores(is_killed);
                self.start_cores().await;
            }
            Operation::RestartPlugin(kind) => {
                let name = kind.to_string();
                self.mesh.process(&name).kill();
                self.mesh.restart_plugin(&name, &name).await;
                self.until_routed().await;
            }
            Operation::Outage(true) => self.upstream.go_down(),
            Operation::Outage(false) => self.upstream.recover(),
            Operation::Backup => self.check_backups(),
            Operation::Collect { .. }
            | Operation::Apply
            | Operation::Offer(..)
            | Operation::Subscriber { .. } => {}
        }
    }

    /// No restore point so far has a key in clear.
    fn check_backups(&self) {
        for entry in std::fs::read_dir(self.mesh.path("backups/snapshots")).into_iter().flatten() {
            let path = entry.unwrap().path();
            let stored = std::fs::read(&path).unwrap();
            assert!(!String::from_utf8_lossy(&stored).contains("PRIVATE KEY"), "{}", path.display());
        }
    }

    fn wait(&mut self, hours: u64) {
        self.hours_ahead += hours;
        let clock = std::fs::File::options().write(true).open(self.mesh.path("clock")).unwrap();
        clock.write_all_at(&(self.hours_ahead * 3600).to_ne_bytes(), 0).unwrap();
        self.stores.set_clock(self.hours_ahead);
    }

    async fn restore(&mut self) {
        self.check_backups();
        self.stop_cores(true);
        if self.stores.is_shared() {
            let before = self.stores.settings();
            self.stores.replace_database(self.hours_ahead);
            self.mesh.set_settings(&self.stores.settings());
            let config = std::fs::read_to_string(self.mesh.path("core.toml")).unwrap();
            std::fs::write(self.mesh.path("core.toml"), config.replace(&before, &self.stores.settings()))
                .unwrap();
            self.administer("restore backups --config core.toml --reuse-store");
        } else {
            std::fs::remove_dir_all(self.mesh.path("core/registry")).unwrap();
            self.administer("restore backups --config core.toml");
        }
        self.start_cores().await;
        // A webhook is not told what a restore has lost, so its receiver begins anew.
        // A second restore has removed it already, since the one in the backup was deleted after the first.
        if self.get(Who::Admin, "/api/v1/webhooks/first").await.is_success() {
            self.administer("webhook delete first");
        }
        self.outdated_events = self.subscriber.received().len();
        self.subscribe("first", &self.subscriber);
    }

    pub(super) fn core_ids(&mut self) -> Vec<u32> {
        let second = self.stores.is_shared().then(|| self.mesh.further_core("second").process.id());
        [self.mesh.core_id()].into_iter().chain(second).collect()
    }

    fn stop_cores(&mut self, is_killed: bool) {
        if self.stores.is_shared() {
            self.mesh.further_core("second").process.kill();
        }
        if is_killed {
            self.mesh.core().kill();
        } else {
            self.mesh.core().stop();
        }
    }

    async fn start_cores(&mut self) {
        self.mesh.start_core();
        if self.stores.is_shared() {
            self.mesh.start_further_core("second").await;
        }
        self.until_routed().await;
    }

    /// A setting is in force at the other core within two seconds, and at once when that reads a resource.
    pub async fn spread_settings(&mut self) {
        for core in (0..self.cores.len()).filter(|_| self.stores.is_shared()) {
            self.core = core;
            assert!(self.get(Who::Admin, "/api/v1/teams/shop").await.is_success());
        }
    }

    /// Waits until each core gets answers from each plugin.
    pub(super) async fn until_routed(&mut self) {
        for core in 0..self.cores.len() {
            self.core = core;
            for kind in &self.kinds {
                let repository = Repo(*kind, Place::Web).long();
                let path = format!("/artifacts/{kind}/api/v1/repository/retention?repository={repository}");
                wait::until("the plugin answers", async || {
                    let answer = self.get(Who::Admin, &path).await;
                    if answer.is_success() { Ok(()) } else { Err(answer) }
                })
                .await;
            }
        }
    }
}
