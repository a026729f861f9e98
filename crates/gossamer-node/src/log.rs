//! Logging to standard error: lines for people on a terminal and in systemd's journal, JSON elsewhere.

use std::fmt;
use std::fs::File;
use std::io::{IsTerminal as _, stderr};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

pub use gossamer_failure::Chain;

/// Turns the lines of `F` into lines for the journal.
struct ForJournal<F>(F);

/// Starts logging with `filter`, in the syntax of `GOSSAMER_LOG`, or else with `default`. Plugins do this by themselves.
pub fn start_logging(filter: Option<&str>, default: &str) {
    let wanted = EnvFilter::try_new(filter.unwrap_or(default));
    let refused = wanted.as_ref().err().map(ToString::to_string);
    let lines = tracing_subscriber::fmt()
        .with_env_filter(wanted.unwrap_or_else(|_| EnvFilter::new(default)))
        .with_writer(stderr);
    let started = if stderr().is_terminal() {
        lines.with_target(false).try_init()
    } else if is_journal() {
        // The journal records the time itself.
        lines.with_target(false).with_ansi(false).without_time().map_event_format(ForJournal).try_init()
    } else {
        lines.json().flatten_event(true).try_init()
    };
    drop(started); // a process that embeds this one may have set up logging already
    if let Some(error) = refused {
        tracing::warn!(error, "GOSSAMER_LOG is not a valid filter, using the default");
    }
}

/// Returns whether systemd has connected standard error to its journal. (`$JOURNAL_STREAM` in systemd.exec(5))
fn is_journal() -> bool {
    let Ok(stream) = std::env::var("JOURNAL_STREAM") else { return false };
    let ours = stderr().as_fd().try_clone_to_owned().and_then(|stderr| File::from(stderr).metadata());
    ours.is_ok_and(|ours| stream == format!("{}:{}", ours.dev(), ours.ino()))
}

// === impl ForJournal ===

impl<F, S, N> FormatEvent<S, N> for ForJournal<F>
where
    F: FormatEvent<S, N>,
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut line = String::new();
        self.0.format_event(context, Writer::new(&mut line), event)?;
        // The journal makes an entry of each line, and takes its priority from the beginning. (sd-daemon(3))
        let line = line.trim_end().replace('\n', "\\n");
        writeln!(writer, "<{}>{line}", priority(*event.metadata().level()))
    }
}

fn priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    }
}

#[cfg(test)]
mod tests;
