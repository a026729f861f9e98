//! Where the cores of a run keep the registry.

use gossamer_test_stores::{Postgres, S3};

use super::{REGISTRY, SETTINGS};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// One core, with SQLite and files.
    Local,
    /// Two cores, with PostgreSQL and a bucket.
    Shared,
}

pub(super) struct Stores {
    shared: Option<(String, S3)>,
}

impl Stores {
    pub(super) fn new(storage: Storage) -> Self {
        Self { shared: (storage == Storage::Shared).then(|| (database(0), S3::start())) }
    }

    pub(super) fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    pub(super) fn settings(&self) -> String {
        let Some((database, s3)) = &self.shared else {
            return format!("{SETTINGS}registry = {{ {REGISTRY} }}\n");
        };
        let (endpoint, key, secret) = (s3.endpoint(), S3::ACCESS_KEY, S3::SECRET_KEY);
        let options = format!(
            "endpoint = {endpoint:?}, region = 'us-east-1', allow_http = 'true', access_key_id = {key:?}, \
             secret_access_key = {secret:?}"
        );
        let objects = format!("objects = {{ url = 's3://{}/mesh', options = {{ {options} }} }}", S3::BUCKET);
        format!("{SETTINGS}registry = {{ {REGISTRY}, postgres = {{ url = {database:?} }}, {objects} }}\n")
    }

    pub(super) fn set_clock(&self, hours_ahead: u64) {
        if let Some((database, _)) = &self.shared {
            set_clock(database, hours_ahead);
        }
    }

    /// As after the loss of the database.
    pub(super) fn replace_database(&mut self, hours_ahead: u64) {
        if let Some((url, _)) = &mut self.shared {
            *url = database(hours_ahead);
        }
    }
}

/// Cores take some times from the database, so a function of ours hides its clock.
fn database(hours_ahead: u64) -> String {
    let postgres = Postgres::shared().unwrap();
    let url = postgres.database();
    let name = url.rsplit('/').next().unwrap();
    postgres.ask(&url, &format!("ALTER DATABASE {name} SET search_path = public, calendar, pg_catalog"));
    postgres.ask(&url, "CREATE SCHEMA calendar");
    set_clock(&url, hours_ahead);
    url
}

fn set_clock(database: &str, hours_ahead: u64) {
    let function = format!(
        "CREATE OR REPLACE FUNCTION calendar.clock_timestamp() RETURNS timestamptz LANGUAGE sql \
         AS $$ SELECT pg_catalog.clock_timestamp() + interval '{hours_ahead} hours' $$"
    );
    Postgres::shared().unwrap().ask(database, &function);
}
