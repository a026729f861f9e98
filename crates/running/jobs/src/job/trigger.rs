//! `on`: the pushes that start a job.

use std::num::NonZeroU16;

use gossamer_drivers::manifest::document::{Node, Place};
use gossamer_events::RepositoryPattern;
use gossamer_oci::{MediaType, RepositoryName};

use crate::document::{concurrency, list, word};
use crate::interval::Interval;

const SWEEP_CONCURRENCY: u16 = 2;

/// The pushes that start a deployed job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    repositories: Vec<RepositoryPattern>,
    /// In lower case, perhaps ending in `*`. Empty for all.
    media_types: Vec<String>,
    sweep: Sweep,
}

/// `on.sweep`: how the job runs over what is already stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Sweep {
    interval: Option<Interval>,
    concurrency: Option<NonZeroU16>,
}

impl Trigger {
    pub fn matches(&self, repository: &RepositoryName, media_type: Option<&MediaType>) -> bool {
        let pushed = media_type.map(|pushed| pushed.as_str().to_ascii_lowercase()).unwrap_or_default();
        let fits = |wanted: &String| {
            wanted.strip_suffix('*').map_or(pushed == *wanted, |start| pushed.starts_with(start))
        };
        self.follows(repository) && (self.media_types.is_empty() || self.media_types.iter().any(fits))
    }

    pub fn follows(&self, repository: &RepositoryName) -> bool {
        // Cores keep their own records there, beside the images of a cache or a snapshot.
        let is_internal =
            ["/gossamer.cache", "/gossamer.snapshot"].iter().any(|end| repository.as_str().ends_with(end));
        !is_internal && self.repositories.iter().any(|pattern| pattern.matches(repository))
    }

    pub fn sweep_interval(&self) -> Option<&Interval> {
        self.sweep.interval.as_ref()
    }

    pub fn sweep_concurrency(&self) -> u16 {
        self.sweep.concurrency.map_or(SWEEP_CONCURRENCY, NonZeroU16::get)
    }

    pub fn repositories(&self) -> impl Iterator<Item = &str> {
        self.repositories.iter().map(RepositoryPattern::as_str)
    }

    pub(super) fn read(place: Place<'_>, node: Node) -> Option<Self> {
        let (known, findings) = (place.findings.warnings.len(), place.findings);
        let mut fields = Place { path: place.path, findings: &mut *findings }.fields(node)?;
        let repositories = fields.required("repositories", |place, node| some(place, node, word));
        let media_types =
            fields.optional("media_types", |place, node| some(place, node, media_type)).unwrap_or_default();
        let sweep = fields.optional("sweep", sweep).unwrap_or_default();
        fields.end();
        // A mistyped key would start the job for more than its author means.
        let unknown = findings.warnings.split_off(known);
        findings.errors.extend(unknown);
        Some(Self { repositories: repositories?, media_types, sweep })
    }
}

fn sweep(place: Place<'_>, node: Node) -> Option<Sweep> {
    let mut fields = place.fields(node)?;
    let interval = fields.optional("interval", word);
    let concurrency = fields.optional("concurrency", concurrency);
    fields.end();
    Some(Sweep { interval, concurrency })
}

/// One value, or a list that is not empty.
fn some<T>(mut place: Place<'_>, node: Node, read: impl Fn(Place<'_>, Node) -> Option<T>) -> Option<Vec<T>> {
    if node == Node::List(Vec::new()) {
        place.wrong("must not be empty");
    }
    if matches!(node, Node::List(_)) { list(place, node, read) } else { Some(vec![read(place, node)?]) }
}

fn media_type(mut place: Place<'_>, node: Node) -> Option<String> {
    let text = place.hear(node.scalar())?;
    let example = text.strip_suffix('*').map_or(text.clone(), |start| format!("{start}x"));
    place.hear(
        example.parse::<MediaType>().map_err(|_| format!("{text:?} is not a media type, which may end in *")),
    )?;
    Some(text.to_ascii_lowercase())
}
