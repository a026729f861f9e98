//! The progress of a push or a download, on standard error: a bar on a terminal, and elsewhere a line now and then.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::TryStreamExt as _;
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use reqwest::Body;
use tokio::fs::File;
use tokio_util::io::ReaderStream;

const BAR: &str = "{msg} {wide_bar} {bytes} of {total_bytes}  {bytes_per_sec}  {eta}";
const REDRAW_EVERY: Duration = Duration::from_millis(200);

/// How often a log gets a line. A shorter push prints none.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// The bar is removed when this is dropped.
pub(in crate::command) struct Progress {
    bar: ProgressBar,
    files: usize,
    done: AtomicUsize,
}

impl Progress {
    pub(in crate::command) fn new(files: usize, bytes: u64) -> Self {
        let style = ProgressStyle::with_template(BAR).unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = ProgressBar::new(bytes).with_style(style);
        let progress = Self { bar, files, done: AtomicUsize::new(0) };
        progress.show_files(0);
        if !progress.bar.is_hidden() {
            progress.bar.enable_steady_tick(REDRAW_EVERY);
        }
        progress
    }

    pub(in crate::command) fn of<'a>(files: impl Iterator<Item = &'a (PathBuf, String)>) -> Self {
        let (count, bytes) = files.fold((0, 0), |(count, bytes), (file, _)| (count + 1, bytes + size(file)));
        Self::new(count, bytes)
    }

    pub(in crate::command) async fn during<T>(&self, uploads: impl Future<Output = T>) -> T {
        self.report("Uploading", uploads).await
    }

    /// Runs the transfers. The lines go on while they stall, so that a log shows where.
    pub(in crate::command) async fn report<T>(&self, doing: &str, transfers: impl Future<Output = T>) -> T {
        let mut transfers = Box::pin(transfers);
        loop {
            if let Ok(outcome) = tokio::time::timeout(LINE_EVERY, &mut transfers).await {
                return outcome;
            }
            if self.bar.is_hidden() {
                let total = HumanBytes(self.bar.length().unwrap_or_default());
                eprintln!("{doing}: {}, {} of {total}", self.bar.message(), HumanBytes(self.bar.position()));
            }
        }
    }

    /// A body whose bytes count as the connection takes them.
    pub(in crate::command) fn body(&self, content: File) -> Body {
        let bar = self.bar.clone();
        let pieces = ReaderStream::with_capacity(content, 256 * 1024);
        Body::wrap_stream(pieces.inspect_ok(move |piece| bar.inc(piece.len() as u64)))
    }

    pub(in crate::command) fn advance(&self, bytes: usize) {
        self.bar.inc(bytes as u64);
    }

    /// Counts a file that has arrived.
    pub(in crate::command) fn stored(&self) {
        self.show_files(self.done.fetch_add(1, Ordering::Relaxed) + 1);
    }

    /// Counts a file that the repository has already.
    pub(in crate::command) fn skipped(&self, file: &Path) {
        self.bar.dec_length(size(file));
        self.stored();
    }

    /// Lets `print` write lines above the bar.
    pub(in crate::command) fn above(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    fn show_files(&self, done: usize) {
        self.bar.set_message(format!("{done}/{} files", self.files));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// The upload reports a file that cannot be read.
fn size(file: &Path) -> u64 {
    file.metadata().map_or(0, |about| about.len())
}
