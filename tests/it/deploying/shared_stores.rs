//! PostgreSQL and a bucket for the cores of a site.

use std::process::Command;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::process::Process;
use gossamer_tests::site::Site;

use crate::stores;

pub(crate) struct SharedStores {
    /// The keys that name both stores, for the top of `core.toml`.
    pub(crate) settings: String,
    _relays: [Process; 2],
    bucket: S3,
}

impl SharedStores {
    /// The bucket is outside the site's network, so socat relays to it from the first host.
    pub(crate) fn reach(site: &Site, postgres: &Postgres) -> Self {
        let bucket = S3::start();
        let endpoint = bucket.endpoint();
        let port = endpoint.rsplit(':').next().unwrap();
        let mut outside = Command::new("socat");
        outside
            .args(["unix-listen:s3,fork,backlog=64", &format!("tcp:127.0.0.1:{port},nodelay")])
            .current_dir(site.path(""));
        let outside = Process::start(&mut outside, &site.path("outside.log"));
        let inside = format!("exec socat tcp-listen:{port},fork,backlog=64,nodelay unix:s3");
        let inside = site.start(site.first_host(), "inside.log", &inside);
        site.eventually(&format!("curl -sS {endpoint}"));
        let settings = stores::shared(&postgres.database(), &bucket);
        Self { settings, _relays: [outside, inside], bucket }
    }

    pub(crate) fn endpoint(&self) -> String {
        self.bucket.endpoint()
    }
}
