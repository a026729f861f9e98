//! Appends events: the only place where sequences are assigned.

use bytes::Bytes;
use gossamer_events::{Action, Event, Occasion, Origin, Sequence};
use gossamer_oci::{Digest, MediaType, RepositoryName, Tag};

use crate::audit;
use crate::catalog::Stamp;
use crate::catalog::column::{microseconds, signed};
use crate::catalog::sql::{self, Batch, Connection, params};
use crate::catalog::sql_catalog::read;

/// An event without a sequence.
pub(super) struct NewEvent<'a> {
    pub(super) repository: &'a RepositoryName,
    pub(super) action: Action,
    pub(super) digest: &'a Digest,
    pub(super) tag: Option<&'a Tag>,
    pub(super) media_type: Option<&'a MediaType>,
    /// Size of the payload.
    pub(super) bytes: u64,
    /// Whether the tag pointed at another manifest before.
    pub(super) replaces: bool,
    pub(super) stamp: &'a Stamp,
}

impl NewEvent<'_> {
    /// What the audit log says of it.
    pub(super) fn entry(&self, sequence: Sequence, file: Option<String>) -> audit::Entry {
        audit::Entry {
            action: self.action.as_str(),
            repository: self.repository.clone(),
            digest: (self.action != Action::RepositoryDelete).then_some(*self.digest),
            tag: self.tag.cloned(),
            file,
            event: Some((sequence, self.stamp.author.origin.clone())),
        }
    }
}

/// Assigns sequences to the events of one change. Rolling back the transaction also releases them.
pub(super) struct Appender {
    head: Sequence,
    events: u64,
    bytes: u64,
    details: Vec<SameDetails>,
}

/// Consecutive events that have the same details, which one statement stores.
struct SameDetails {
    first: Sequence,
    last: Sequence,
    user: Option<String>,
    replaces: bool,
}

impl Appender {
    pub(super) fn after(head: Sequence) -> Self {
        Self { head, events: 0, bytes: 0, details: Vec::new() }
    }

    /// The sequence of the next event.
    pub(super) fn upcoming(&self) -> Sequence {
        self.head.next()
    }

    pub(super) fn append(&mut self, writes: &mut Batch<'_>, new: &NewEvent<'_>) {
        self.head = self.upcoming();
        self.events += 1;
        self.bytes += new.bytes;
        insert(writes, self.head, new);
        self.note_details(new);
    }

    fn note_details(&mut self, NewEvent { replaces, stamp, .. }: &NewEvent<'_>) {
        let delegating = stamp.pusher.as_ref().filter(|pusher| pusher.plugin.is_some());
        let user = delegating.map(|pusher| pusher.principal.as_str());
        match self.details.last_mut() {
            Some(same) if same.user.as_deref() == user && same.replaces == *replaces => same.last = self.head,
            _ => self.details.push(SameDetails {
                first: self.head,
                last: self.head,
                user: user.map(str::to_owned),
                replaces: *replaces,
            }),
        }
    }

    /// Moves the head of the log, and returns the last sequence that was assigned.
    pub(super) fn finish(self, writes: &mut Batch<'_>) -> Option<Sequence> {
        if self.events == 0 {
            return None;
        }
        for SameDetails { first, last, user, replaces } in &self.details {
            if user.is_some() || *replaces {
                let sql = "INSERT INTO event_details (sequence, principal, replaces)
                    SELECT sequence, CAST(?3 AS TEXT), CAST(?4 AS BIGINT) FROM events WHERE sequence BETWEEN ?1 AND ?2";
                let first = signed(first.get());
                let last = signed(last.get());
                writes.execute(sql, params![first, last, user.as_deref(), i64::from(*replaces)]);
            }
        }
        let sql = "UPDATE log SET head = head + ?1, events = events + ?1, bytes = bytes + ?2";
        writes.execute(sql, [self.events, self.bytes].map(signed));
        Some(self.head)
    }
}

/// Appends a single event.
pub(super) fn append(connection: &Connection, new: &NewEvent<'_>) -> sql::Result<Sequence> {
    let mut log = Appender::after(read::newest(connection)?);
    let sequence = log.upcoming();
    let mut writes = Batch::default();
    log.append(&mut writes, new);
    log.finish(&mut writes);
    writes.run(connection).map(|()| sequence)
}

fn insert(writes: &mut Batch<'_>, sequence: Sequence, new: &NewEvent<'_>) {
    let NewEvent { repository, action, digest, tag, media_type, bytes, replaces: _, stamp } = new;
    let event = Event {
        sequence,
        repository: (*repository).clone(),
        digest: **digest,
        tag: tag.cloned(),
        media_type: media_type.cloned(),
        payload: Bytes::new(),
        action: *action,
        origin: stamp.author.origin.clone(),
        time: stamp.at,
        traceparent: stamp.author.traceparent.clone(),
        occasion: Occasion::Live,
    };
    let (plugin, principal) = match &event.origin {
        Origin::Plugin { name } => (Some(name.as_str()), None),
        Origin::External { principal } => (None, Some(principal.as_str())),
    };
    let sql = "INSERT INTO events (sequence, repository, action, digest, tag, media_type, plugin, principal,
            time, traceparent, checksum, bytes)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)";
    writes.execute(
        sql,
        params![
            signed(sequence.get()),
            repository.as_str(),
            action.as_str(),
            digest.to_string(),
            tag.map(Tag::as_str),
            media_type.map(MediaType::as_str),
            plugin,
            principal,
            microseconds(stamp.at),
            stamp.author.traceparent,
            event.checksum().cast_signed(),
            signed(*bytes),
        ],
    );
}
