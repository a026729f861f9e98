//! Adds to a listed event what it means to users, which takes its manifest.

use bytes::Bytes;
use gossamer_events::{Event, EventLog as _, Found, Summary};
use gossamer_registry::{Error, ListedEvent, Registry};
use gossamer_server_delivery::fanout::summarise;
use gossamer_server_routing::directory::Snapshot;

/// An event with its summary. It does not hold the manifest, so a page of events stays small.
pub(super) struct Described {
    pub(super) listed: ListedEvent,
    /// `None` if the event's row cannot be read.
    pub(super) summary: Option<Summary>,
    /// Whether the summary was made with the manifest.
    is_whole: bool,
}

impl Described {
    /// Also returns the manifest, unless the event is damaged or was trimmed since it was listed.
    pub(super) async fn read(
        registry: &Registry,
        snapshot: &Snapshot,
        mut listed: ListedEvent,
    ) -> Result<(Self, Option<Bytes>), Error> {
        let found = match (&listed.event, &listed.damage) {
            (Some(event), None) => Some(registry.event(&event.repository, listed.sequence).await?),
            (None, _) | (Some(_), Some(_)) => None,
        };
        match found {
            Some(Found::Whole(event)) => {
                let summary = summarise(registry, snapshot, &event).await?;
                let described = Self { listed, summary: Some(summary), is_whole: true };
                return Ok((described, Some(event.payload)));
            }
            Some(Found::Damaged { reason }) => listed.damage = Some(reason),
            Some(Found::Gone) | None => {}
        }
        let summary = listed.event.as_ref().map(|event| snapshot.summary(event));
        Ok((Self { listed, summary, is_whole: false }, None))
    }

    /// The event and its summary, if its manifest was read.
    pub(super) fn whole(&self) -> Option<(&Event, &Summary)> {
        self.listed.event.as_ref().zip(self.summary.as_ref()).filter(|_| self.is_whole)
    }
}
