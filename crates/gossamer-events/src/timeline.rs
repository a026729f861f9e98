//! Timelines, which tell apart the events that a log has had at one sequence, before and after it went back in time.

use std::fmt;
use std::str::FromStr;

use crate::{InvalidLogId, LogId, Sequence};

/// Identifies consecutive events of a log: 16 random bytes, written as 32 lower-case hex digits.
///
/// A writer cannot tell its log from an earlier copy of it, so it begins a new timeline whenever the log may have been
/// replaced. No timeline therefore has a sequence twice. The first timeline has the ID of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimelineId(LogId);

/// Identifies an event for ever, even if its log loses it. Written as `<timeline>-<sequence>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct EventId {
    pub timeline: TimelineId,
    pub sequence: Sequence,
}

/// The text does not identify an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an event ID is 32 lower-case hex digits, a hyphen and a sequence")]
#[non_exhaustive]
pub struct InvalidEventId;

/// The events of one timeline from `first` up to and including `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Span {
    pub timeline: TimelineId,
    pub first: Sequence,
    pub last: Sequence,
}

/// The events that a log has, or that a reader has seen of it: one span per timeline, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History(Vec<Span>);

// === impl TimelineId ===

impl TimelineId {
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(LogId::from_bytes(bytes))
    }

    pub const fn as_bytes(&self) -> &[u8; 16] {
        self.0.as_bytes()
    }

    /// The timeline with which a log begins.
    pub const fn first_of(log: LogId) -> Self {
        Self(log)
    }
}

impl FromStr for TimelineId {
    type Err = InvalidLogId;

    fn from_str(text: &str) -> Result<Self, InvalidLogId> {
        text.parse().map(Self)
    }
}

impl fmt::Display for TimelineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

// === impl EventId ===

impl EventId {
    pub const fn new(timeline: TimelineId, sequence: Sequence) -> Self {
        Self { timeline, sequence }
    }
}

impl FromStr for EventId {
    type Err = InvalidEventId;

    fn from_str(text: &str) -> Result<Self, InvalidEventId> {
        let (timeline, sequence) = text.split_once('-').ok_or(InvalidEventId)?;
        let sequence = sequence.parse().map(Sequence::new).map_err(|_| InvalidEventId)?;
        Ok(Self { timeline: timeline.parse().map_err(|_| InvalidEventId)?, sequence })
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.timeline, self.sequence)
    }
}

// === impl Span ===

impl Span {
    pub const fn new(timeline: TimelineId, first: Sequence, last: Sequence) -> Self {
        Self { timeline, first, last }
    }

    /// The ID of its last event.
    pub const fn end(&self) -> EventId {
        EventId::new(self.timeline, self.last)
    }
}

impl From<EventId> for Span {
    fn from(event: EventId) -> Self {
        Self::new(event.timeline, event.sequence, event.sequence)
    }
}

// === impl History ===

impl History {
    /// The history of a log whose later timelines begin with these events, in order.
    pub fn of_log(log: LogId, beginnings: &[EventId], head: Sequence) -> Self {
        let origin = EventId::new(TimelineId::first_of(log), Sequence::ZERO.next());
        let firsts = std::iter::once(&origin).chain(beginnings);
        let lasts = beginnings.iter().map(|next| next.sequence.previous().min(head)).chain([head]);
        let spans = firsts.zip(lasts).map(|(first, last)| Span::new(first.timeline, first.sequence, last));
        Self(spans.filter(|span| span.first <= span.last).collect())
    }

    pub fn spans(&self) -> &[Span] {
        &self.0
    }

    /// The highest sequence.
    pub fn head(&self) -> Sequence {
        self.0.iter().map(|span| span.last).max().unwrap_or_default()
    }

    /// Adds events that a reader has seen.
    pub fn add(&mut self, span: Span) {
        match self.0.iter_mut().find(|known| known.timeline == span.timeline) {
            Some(known) => {
                (known.first, known.last) = (known.first.min(span.first), known.last.max(span.last))
            }
            None => self.0.push(span),
        }
    }

    /// The ID of the log's event at this sequence.
    pub fn event(&self, sequence: Sequence) -> Option<EventId> {
        let span = self.0.iter().rfind(|span| (span.first..=span.last).contains(&sequence))?;
        Some(EventId::new(span.timeline, sequence))
    }

    /// The part up to and including `last`, and of that the newest `spans_max` timelines.
    pub fn through(&self, last: Sequence, spans_max: usize) -> Self {
        let begun = self.0.iter().filter(|span| span.first <= last);
        let older = begun.clone().count().saturating_sub(spans_max);
        Self(begun.skip(older).map(|span| Span { last: span.last.min(last), ..*span }).collect())
    }

    /// `None` if this log has all events that a reader has seen. Otherwise the sequence that divides what the reader
    /// saw before the log went back: the log has the events up to it, and none of the later ones.
    pub fn lost_after(&self, seen: &Self) -> Option<Sequence> {
        let lost = seen.0.iter().filter(|span| self.last_of(span.timeline) < span.last);
        lost.map(|span| self.last_of(span.timeline).max(span.first.previous())).min()
    }

    /// Where a reader that follows the log continues, so that it misses nothing, if the log has lost some of what it
    /// has seen.
    pub fn resume_after(&self, seen: &Self) -> Option<Sequence> {
        self.lost_after(seen)?;
        seen.0.iter().map(|span| self.last_of(span.timeline).min(span.last)).max()
    }

    fn last_of(&self, timeline: TimelineId) -> Sequence {
        self.0.iter().rfind(|span| span.timeline == timeline).map_or(Sequence::ZERO, |span| span.last)
    }
}

impl FromIterator<Span> for History {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Self {
        let mut history = Self::default();
        spans.into_iter().for_each(|span| history.add(span));
        history
    }
}

#[cfg(test)]
mod tests;
