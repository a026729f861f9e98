//! The one advisory of a run, for guards that refuse malware.

use gossamer_tests::wait;
use serde_json::json;

use super::Product;
use super::formats::package_name;
use crate::names::{Item, Kind, Who};

impl Product {
    pub async fn start_advisories(&mut self) {
        let Item(package, version) = Item::MALWARE;
        let modified = "2026-01-01T00:00:00Z";
        for (kind, ecosystem) in [(Kind::Npm, "npm"), (Kind::Maven, "Maven"), (Kind::Pypi, "PyPI")] {
            let (id, directory) = (format!("MAL-{kind}"), self.mesh.path("osv").join(ecosystem));
            let package = json!({ "ecosystem": ecosystem, "name": package_name(kind, package) });
            let affected = json!({ "package": package, "versions": [version.to_string()] });
            let record = json!({ "id": id, "modified": modified, "affected": [affected] });
            std::fs::create_dir_all(&directory).unwrap();
            std::fs::write(directory.join(format!("{id}.json")), record.to_string()).unwrap();
            std::fs::write(directory.join("modified_id.csv"), format!("{modified},{id}\n")).unwrap();
        }
        self.mesh.start_plugin("advisories", "advisories").await;
        self.has_advisories = true;
        self.until_done("advisories add osv osv").await;
    }

    /// The plugin does that every 15 minutes, by a timer that a wait does not move.
    pub async fn sync_advisories(&self) {
        if self.has_advisories {
            self.until_done("advisories sync").await;
        }
    }

    /// A core that has just started may not have found the plugin yet.
    async fn until_done(&self, command: &str) {
        wait::until(command, async || {
            let answer = self.run(Who::Admin, command);
            if answer.is_success() { Ok(()) } else { Err(answer) }
        })
        .await;
    }
}
