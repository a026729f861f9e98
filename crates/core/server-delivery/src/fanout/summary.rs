//! Says what an event means to users, from what the log has and what plugins declare.

use gossamer_events::{ContentKind, Event, EventLog, Origin, Summary, subject_of};

use super::Destinations;

/// How many attachments may lead to a package, as the signature of its SBOM does with two.
const ATTACHMENTS_MAX: usize = 4;

/// What the event, read with its manifest, means to users.
pub async fn summarise<L: EventLog>(
    log: &L,
    destinations: &impl Destinations,
    event: &Event,
) -> Result<Summary, L::Error> {
    let details = log.details(event).await?;
    // A plugin's own records are told by their author, whom a trimmed event does not name.
    let by_plugin = |name| Event { origin: Origin::Plugin { name }, ..event.clone() };
    let with_author = details.plugin.clone().map(by_plugin);
    let mut summary =
        destinations.summary(with_author.as_ref().unwrap_or(event)).with_details(event, details);
    // Whoever pushes can give a package a subject, and must not pass it off as another one by that.
    if summary.kind == ContentKind::Attached
        && summary.package.is_none()
        && event.repository.plugin().is_some()
        && let Some(subject) = summarise_subject(log, destinations, event).await?
    {
        summary.package = subject.package;
        summary.version = subject.version;
    }
    Ok(summary)
}

/// The summary of the package that an attachment is about.
async fn summarise_subject<L: EventLog>(
    log: &L,
    destinations: &impl Destinations,
    attachment: &Event,
) -> Result<Option<Summary>, L::Error> {
    let mut event = attachment.clone();
    for _ in 0..ATTACHMENTS_MAX {
        let Some(digest) = subject_of(&event) else { break };
        let Some(payload) = log.subject(&event.repository, digest).await? else { break };
        event = Event { digest, payload, tag: None, ..event };
        let summary = destinations.summary(&event);
        if summary.package.is_some() {
            return Ok(Some(summary));
        }
    }
    Ok(None)
}
