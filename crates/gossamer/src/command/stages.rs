//! The progress of work on a whole registry: a bar for each stage on a terminal, and lines elsewhere.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_server::backup::ProgressCallback;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

const BAR: &str = "{prefix:<16} {wide_bar} {percent:>3} %  {eta}";

/// How often a log gets a line.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// Shows what it is called with. The last bar ends when it is dropped.
pub(super) fn show() -> ProgressCallback {
    let present: Mutex<Option<(&str, ProgressBar)>> = Mutex::default();
    Arc::new(move |progress| {
        let mut present = present.lock().unwrap_or_else(PoisonError::into_inner);
        present.take_if(|(stage, _)| *stage != progress.stage);
        let (_, bar) = present.get_or_insert_with(|| (progress.stage, begin(progress.stage)));
        bar.set_length(progress.total);
        bar.set_position(progress.done);
        if bar.is_hidden() && bar.elapsed() >= LINE_EVERY {
            eprintln!("{}: {} %", bar.prefix(), progress.done.saturating_mul(100) / progress.total.max(1));
            bar.reset_elapsed();
        }
    })
}

fn begin(stage: &str) -> ProgressBar {
    let what = match stage {
        "blobs" => "Copying blobs",
        "rows" => "Copying rows",
        "import" => "Importing",
        "recheck" => "Comparing with the source",
        "group" => "Comparing a group",
        "snapshots" => "Reading catalogs",
        "prune" => "Removing blobs",
        "tags" => "Comparing tags",
        "restore" => "Restoring",
        "repair" => "Repairing blobs",
        "presence" => "Checking blobs",
        "verify" => "Hashing blobs",
        _ => "Comparing rows",
    };
    let bar = ProgressBar::new(0).with_prefix(what).with_finish(ProgressFinish::Abandon);
    if bar.is_hidden() {
        eprintln!("{what}");
    }
    match ProgressStyle::with_template(BAR) {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}
