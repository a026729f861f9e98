//! The summaries that a core sends with a batch of events.

use bytes::Bytes;
use gossamer_events::{ContentKind, Summary};

use crate::batch::{BATCH_EVENTS_MAX, ENCODED_BYTES_MAX};
use crate::codec::{self, bounded};
use crate::error::InvalidMessage;
use crate::event;
use crate::proto::event::v1 as proto;

/// Far more than the names in a summary can have. An event with it stays within [`event::BYTES_MAX`].
const BYTES_MAX: usize = 16 * 1024;

/// A summary as one plugin gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    pub summary: Summary,
    /// Whether the plugin gets the event by its subscription, and not by a claim.
    pub is_subscribed: bool,
}

pub fn encode(summary: &Summary, is_subscribed: bool) -> Bytes {
    let summary = proto::Summary {
        repository: summary.repository.clone(),
        kind: summary.kind.as_str().to_owned(),
        package: summary.package.clone(),
        version: summary.version.clone(),
        file: summary.file.clone(),
        user: summary.user.clone(),
        subscribed: is_subscribed,
        replaces: summary.replaces,
    };
    codec::encode(&proto::EventSummary { summary: Some(summary) })
}

/// Reads the summary that stands in front of an encoded event. `None` if the event is from a core that sends none.
pub fn decode(event: &[u8]) -> Result<Option<Received>, InvalidMessage> {
    let proto::EventSummary { summary } = codec::decode(event, event::BYTES_MAX)?;
    let Some(proto::Summary { repository, kind, package, version, file, user, subscribed, replaces }) =
        summary
    else {
        return Ok(None);
    };
    let mut summary = Summary::default();
    summary.repository = repository;
    summary.kind = ContentKind::named(&kind).unwrap_or_default();
    summary.package = package;
    summary.version = version;
    summary.file = file;
    summary.user = user;
    summary.replaces = replaces;
    Ok(Some(Received { summary, is_subscribed: subscribed }))
}

/// Appends an encoded summary for each delivery to an encoded batch.
pub fn with_summaries(batch: &[u8], summaries: Vec<Bytes>) -> Bytes {
    [batch, &codec::encode(&proto::Summaries { summaries })].concat().into()
}

/// Reverses [`with_summaries`]. Empty if the core sends none.
pub fn of_batch(batch: &[u8]) -> Result<Vec<Bytes>, InvalidMessage> {
    let proto::Summaries { summaries } = codec::decode(batch, ENCODED_BYTES_MAX)?;
    bounded("summaries", summaries.len(), BATCH_EVENTS_MAX)?;
    summaries.iter().try_for_each(|summary| bounded("summaries", summary.len(), BYTES_MAX))?;
    Ok(summaries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{self, Delivery};

    #[test]
    fn summaries_travel_beside_a_batch_that_stays_readable_without_them() {
        let mut summary = Summary::default();
        summary.repository = "npm/shop".to_owned();
        summary.kind = ContentKind::Fetched;
        summary.replaces = true;
        summary.version = Some("1.2.0".to_owned());
        let deliveries = vec![Delivery { event: Bytes::from_static(b"\x0a\x01a"), fence: 3 }];
        let plain = batch::encode(&deliveries);
        let extended = with_summaries(&plain, vec![encode(&summary, true)]);

        assert_eq!(batch::decode(&extended).unwrap(), deliveries);
        assert!(of_batch(&plain).unwrap().is_empty());
        let stored = [of_batch(&extended).unwrap().remove(0), deliveries[0].event.clone()].concat();
        assert_eq!(decode(&stored).unwrap(), Some(Received { summary, is_subscribed: true }));
        assert_eq!(decode(&deliveries[0].event).unwrap(), None);
    }
}
