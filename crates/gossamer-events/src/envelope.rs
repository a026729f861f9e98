//! An event as a CloudEvent 1.0 (<https://github.com/cloudevents/spec>), in both content modes.
//!
//! | attribute | value |
//! |---|---|
//! | `id` | `<timeline>-<sequence>`: unique, and the same for every delivery; with `-again-<order>` if an operator requested another delivery |
//! | `source` | `gossamer://<mesh>/<repository>` |
//! | `type` | `io.github.gossamer-mesh.` and the action: `manifest-put`, `manifest-delete`, `tag-put`, `tag-delete`, `repository-delete` |
//! | `subject` | `<tag>` for a tag, `<digest>` for a manifest; missing for a repository |
//! | `time` | when the event was committed |
//! | `datacontenttype` | `application/json` |
//! | `sequence` | 20 digits, so that text order is commit order (the Sequence extension) |
//! | `traceparent` | from the request that made the change, if it had one (the Distributed Tracing extension) |

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use time::format_description::well_known::Rfc3339;

use crate::{Action, Event, EventId, LogId, Occasion, Origin, Summary, TimelineId};

/// How a CloudEvent is laid out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// One JSON document, `application/cloudevents+json`, which the signature covers entirely.
    #[default]
    Structured,
    /// Attributes in `ce-*` headers, data in the body.
    Binary,
}

/// An event ready to be sent: headers in lower case, and the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The attribute `id`, which lets a receiver recognise a redelivery.
    pub id: String,
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

/// What all events of one sink have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The name of the mesh, for `source`.
    pub mesh: String,
    pub mode: Mode,
    /// Larger manifests are left out of the data; the receiver pulls them by digest.
    pub manifest_bytes_max: usize,
}

/// The context attributes, in their order in the output.
#[derive(Serialize)]
struct Attributes {
    specversion: &'static str,
    id: String,
    source: String,
    #[serde(rename = "type")]
    kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    time: String,
    datacontenttype: &'static str,
    sequence: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    traceparent: Option<String>,
}

#[derive(Serialize)]
struct Structured<'a> {
    #[serde(flatten)]
    attributes: &'a Attributes,
    data: &'a RawValue,
}

/// The data. Repeats everything that the attributes say about the change, so that signing the data is enough.
#[derive(Serialize)]
struct Data<'a> {
    id: &'a str,
    mesh: &'a str,
    log: String,
    sequence: u64,
    action: &'static str,
    repository: &'a str,
    digest: Option<String>,
    tag: Option<&'a str>,
    media_type: Option<&'a str>,
    origin: By<'a>,
    time: &'a str,
    /// Byte for byte, so that it hashes to `digest`.
    manifest: Option<&'a RawValue>,
    /// Whether the manifest was left out, because it is too large or cannot be embedded unchanged.
    manifest_omitted: bool,
    /// Why the event is delivered now: `live`, `backfill` or `again`.
    occasion: &'static str,
    repository_name: &'a str,
    kind: &'static str,
    package: Option<&'a str>,
    version: Option<&'a str>,
    file: Option<&'a str>,
    user: Option<&'a str>,
    replaces: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum By<'a> {
    Principal(&'a str),
    Plugin(&'a str),
}

const TYPE_PREFIX: &str = "io.github.gossamer-mesh.";
const STRUCTURED: &str = "application/cloudevents+json; charset=utf-8";
const JSON: &str = "application/json";

/// The id that lets a receiver tell a redelivery, which it should drop, from a new event, for an event in the first
/// timeline of its log.
pub fn id(log: LogId, event: &Event) -> String {
    id_in(TimelineId::first_of(log), event)
}

fn id_in(timeline: TimelineId, event: &Event) -> String {
    let id = EventId::new(timeline, event.sequence);
    match event.occasion {
        Occasion::Live | Occasion::Backfill => id.to_string(),
        Occasion::Again { order } => format!("{id}-again-{order}"),
    }
}

// === impl Envelope ===

impl Envelope {
    /// Like [`wrap_in`](Self::wrap_in), for an event in the first timeline of its log.
    pub fn wrap(&self, log: LogId, event: &Event) -> Result<Message, serde_json::Error> {
        self.wrap_in(log, TimelineId::first_of(log), event)
    }

    /// Converts the event to the message that is sent.
    pub fn wrap_in(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
    ) -> Result<Message, serde_json::Error> {
        self.wrap_summarised(log, timeline, event, &Summary::of(event))
    }

    /// Like [`wrap_in`](Self::wrap_in), with the summary that a core has made.
    #[doc(hidden)]
    pub fn wrap_summarised(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: &Event,
        summary: &Summary,
    ) -> Result<Message, serde_json::Error> {
        let attributes = self.attributes(timeline, event);
        let data = self.data(log, event, summary, &attributes)?;
        let id = attributes.id.clone();
        Ok(match self.mode {
            Mode::Structured => {
                let body = serde_json::to_vec(&Structured { attributes: &attributes, data: &data })?;
                let headers = vec![("content-type".to_owned(), STRUCTURED.to_owned())];
                Message { id, headers, body: body.into() }
            }
            Mode::Binary => {
                Message { id, headers: headers(&attributes), body: String::from(data.get()).into() }
            }
        })
    }

    fn attributes(&self, timeline: TimelineId, event: &Event) -> Attributes {
        let subject = match event.action {
            Action::ManifestPut | Action::ManifestDelete => Some(event.digest.to_string()),
            Action::TagPut | Action::TagDelete => event.tag.as_ref().map(ToString::to_string),
            Action::RepositoryDelete => None,
        };
        Attributes {
            specversion: "1.0",
            id: id_in(timeline, event),
            source: format!("gossamer://{}/{}", self.mesh, event.repository),
            kind: format!("{TYPE_PREFIX}{}", event.action),
            subject,
            // Formatting fails only for years that RFC 3339 cannot represent.
            time: event.time.format(&Rfc3339).unwrap_or_default(),
            datacontenttype: JSON,
            sequence: format!("{:020}", event.sequence.get()),
            traceparent: event.traceparent.clone(),
        }
    }

    fn data(
        &self,
        log: LogId,
        event: &Event,
        summary: &Summary,
        attributes: &Attributes,
    ) -> Result<Box<RawValue>, serde_json::Error> {
        let payload = &event.payload;
        let fits = !payload.is_empty() && payload.len() <= self.manifest_bytes_max;
        let manifest: Option<&RawValue> = if fits { verbatim(payload) } else { None };
        let data = Data {
            id: &attributes.id,
            mesh: &self.mesh,
            log: log.to_string(),
            sequence: event.sequence.get(),
            action: event.action.as_str(),
            repository: event.repository.as_str(),
            digest: (event.action != Action::RepositoryDelete).then(|| event.digest.to_string()),
            tag: event.tag.as_ref().map(AsRef::as_ref),
            media_type: event.media_type.as_ref().map(AsRef::as_ref),
            origin: match &event.origin {
                Origin::External { principal } => By::Principal(principal),
                Origin::Plugin { name } => By::Plugin(name.as_str()),
            },
            time: &attributes.time,
            manifest,
            manifest_omitted: manifest.is_none() && !payload.is_empty(),
            occasion: match event.occasion {
                Occasion::Live => "live",
                Occasion::Backfill => "backfill",
                Occasion::Again { .. } => "again",
            },
            repository_name: &summary.repository,
            kind: summary.kind.as_str(),
            package: summary.package.as_deref(),
            version: summary.version.as_deref(),
            file: summary.file.as_deref(),
            user: summary.user.as_deref(),
            replaces: summary.replaces,
        };
        serde_json::value::to_raw_value(&data)
    }
}

/// The manifest as a piece of JSON text; none if white space around it would be lost, which would change its digest.
fn verbatim(payload: &[u8]) -> Option<&RawValue> {
    let raw: &RawValue = serde_json::from_slice(payload).ok()?;
    (raw.get().len() == payload.len()).then_some(raw)
}

/// The attributes as headers, for binary mode (HTTP binding, section 3.1.3).
fn headers(attributes: &Attributes) -> Vec<(String, String)> {
    let Attributes { specversion, id, source, kind, subject, time, datacontenttype, sequence, traceparent } =
        attributes;
    let mut headers = vec![("content-type".to_owned(), (*datacontenttype).to_owned())];
    let named = [
        ("ce-specversion", Some(*specversion)),
        ("ce-id", Some(id)),
        ("ce-source", Some(source)),
        ("ce-type", Some(kind)),
        ("ce-subject", subject.as_deref()),
        ("ce-time", Some(time)),
        ("ce-sequence", Some(sequence)),
        ("ce-traceparent", traceparent.as_deref()),
    ];
    let given = named.into_iter().filter_map(|(name, value)| Some((name.to_owned(), encoded(value?))));
    headers.extend(given);
    headers
}

/// A header's value (HTTP binding, section 3.1.3.2): `"`, `%` and anything but printable ASCII is percent-encoded.
fn encoded(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for byte in value.bytes() {
        if (0x21..=0x7e).contains(&byte) && byte != b'"' && byte != b'%' {
            text.push(char::from(byte));
        } else {
            text.push_str(&format!("%{byte:02X}"));
        }
    }
    text
}

#[cfg(test)]
mod tests;
