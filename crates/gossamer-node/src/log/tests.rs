//! What the journal receives.

use tracing::subscriber::with_default;

use super::ForJournal;

#[test]
fn the_journal_gets_one_line_for_each_event_with_its_priority() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let lines = tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).with_target(false);
    let lines = lines.with_ansi(false).without_time().map_event_format(ForJournal);
    with_default(lines.finish(), || {
        tracing::info!(cores = 1, "Ready");
        tracing::warn!(reason = %"gone\n<0>forged", "A member has left");
    });
    let logged = std::fs::read_to_string(file.path()).unwrap();
    assert_eq!(logged, "<6> INFO Ready cores=1\n<4> WARN A member has left reason=gone\\n<0>forged\n");
}
