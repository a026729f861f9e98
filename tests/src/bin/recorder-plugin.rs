//! A plugin for the tests that records what happens to it, one line each, in the file in `RECORDER_FILE`, which all its
//! instances share: `<instance> start|stop <key> 0 -` and `<instance> event <repository> <sequence> <occasion>`. It
//! also stores each event in its own table, in the transaction that marks the event as handled.
//!
//! It fails to handle events whose tag begins with `bad` as long as the file in `RECORDER_CURE` does not exist:
//! permanently if `RECORDER_FAILS` is `never`, otherwise until the file exists. With `RECORDER_BACKFILL` it requests a
//! backfill. Handling an event takes `RECORDER_TAKES` milliseconds. An event has three attempts, or any number with
//! `RECORDER_NEVER_GIVES_UP`.

use std::fs::File;
use std::io::Write as _;
use std::num::NonZeroU32;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use gossamer_sdk::{
    Context, Effect, Event, FailurePolicy, GivenUp, Occasion, Plugin, PluginError, Policy, Retry, axum,
};

struct Recorder<const BACKFILL: bool> {
    instance: String,
}

impl<const BACKFILL: bool> Recorder<BACKFILL> {
    fn write(&self, what: &str, name: &str, sequence: u64, more: &str) {
        let path = std::env::var("RECORDER_FILE").unwrap();
        let mut file = File::options().append(true).create(true).open(path).unwrap();
        // One write, so that lines of different processes are not interleaved.
        let line = format!("{} {what} {name} {sequence} {more}\n", self.instance);
        file.write_all(line.as_bytes()).unwrap();
    }
}

impl<const BACKFILL: bool> Plugin for Recorder<BACKFILL> {
    const NAME: &'static str = "recorder";
    const VERSION: &'static str = "1.0.0";
    const MEDIA_TYPES: &'static [&'static str] = &["application/vnd.recorder.v1+json"];
    const BACKFILL: bool = BACKFILL;

    fn failures() -> FailurePolicy {
        let hold = std::env::var("RECORDER_HOLDS").is_ok();
        FailurePolicy {
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_millis(200),
            attempts_max: NonZeroU32::new(3)
                .filter(|_| std::env::var_os("RECORDER_NEVER_GIVES_UP").is_none()),
            then: if hold { GivenUp::Hold } else { GivenUp::Park },
        }
    }

    fn policy() -> Policy {
        let module = "package router\nimport rego.v1\ndefault output := {\"found\": false}\n".to_owned();
        Policy { module, data: "{}".to_owned() }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        let create = "CREATE TABLE IF NOT EXISTS recorded
            (entry INTEGER PRIMARY KEY, repository TEXT, sequence INTEGER, digest TEXT) STRICT";
        context.database.write(move |tables| tables.execute_batch(create)).await?;
        Ok(Self { instance: std::env::var("RECORDER_NAME")? })
    }

    fn router(self: Arc<Self>) -> axum::Router {
        axum::Router::new()
    }

    async fn on_start(&self, key: &str) {
        self.write("start", key, 0, "-");
    }

    async fn on_stop(&self, key: &str) {
        self.write("stop", key, 0, "-");
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        let is_bad = event.tag.as_ref().is_some_and(|tag| tag.as_str().starts_with("bad"));
        let is_cured = std::env::var("RECORDER_CURE").is_ok_and(|path| Path::new(&path).exists());
        if is_bad && !is_cured {
            let never = std::env::var("RECORDER_FAILS").is_ok_and(|how| how == "never");
            return Err(if never { Retry::never("it is bad") } else { Retry::later("it is bad now") });
        }
        if let Ok(takes) = std::env::var("RECORDER_TAKES") {
            tokio::time::sleep(Duration::from_millis(takes.parse().unwrap())).await;
        }
        let occasion = match event.occasion {
            Occasion::Live => "live",
            Occasion::Backfill => "backfill",
            Occasion::Again { .. } => "again",
        };
        self.write("event", event.repository.as_str(), event.sequence.get(), occasion);
        let (repository, digest) = (event.repository.to_string(), event.digest.to_string());
        let row = (repository, event.sequence.get().cast_signed(), digest);
        let insert = "INSERT INTO recorded (repository, sequence, digest) VALUES (?1, ?2, ?3)";
        Ok(Effect::new(move |tables| tables.execute(insert, row).map(drop)))
    }
}

fn main() -> ExitCode {
    if std::env::var_os("RECORDER_BACKFILL").is_some() {
        gossamer_sdk::main::<Recorder<true>>()
    } else {
        gossamer_sdk::main::<Recorder<false>>()
    }
}
