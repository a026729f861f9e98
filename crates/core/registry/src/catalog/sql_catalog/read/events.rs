//! Reads the log, and compares each event with its checksum.

use std::ops::RangeInclusive;

use bytes::Bytes;
use gossamer_events::{
    Action, CACHE_PRINCIPAL, Details, Event, Found, Head, Occasion, Origin, Sequence, UNKNOWN_AUTHOR,
};
use gossamer_oci::{Digest, MediaType, RepositoryName};

use crate::catalog::column::{invalid, limit, maybe_parsed, microseconds, parsed, signed, time, unsigned};
use crate::catalog::sql::{self, Connection, Optional, Row, ValueRef, params};
use crate::catalog::{Damage, EventsFilter, EventsQuery, Extent, Gap, Heads, ListedEvent, Retention};

/// A condition on events `e`: no letter depends on the row. Events that put something can be reconstructed from what
/// still exists, and a backfill consists of these; deletions cannot.
pub(in crate::catalog::sql_catalog) const NO_LETTERS: &str =
    "NOT EXISTS (SELECT 1 FROM letters l WHERE l.sequence = e.sequence AND l.cause <> 'backfill')";

/// Whoever may push can invent media types.
const MEDIA_TYPES_MAX: usize = 10_000;

pub(in crate::catalog::sql_catalog) fn heads(
    connection: &Connection,
    query: &EventsQuery,
) -> sql::Result<Heads> {
    const ALL: &str = "SELECT * FROM events WHERE sequence > ?1 ORDER BY sequence LIMIT ?2";
    const ONE: &str = "SELECT * FROM events
        WHERE sequence > ?1 AND repository = ?3 ORDER BY sequence LIMIT ?2";
    let EventsQuery { repository, after, limit: entries } = query;
    let (after, entries) = (signed(after.get()), limit(*entries));
    let name = repository.as_ref().map(RepositoryName::as_str);
    let mut heads = Heads::default();
    let read = |row: &Row<'_>| {
        heads.rows += 1;
        let sequence = Sequence::new(unsigned(row, "sequence")?);
        if let Some(reason) = damage(row, sequence) {
            heads.damaged.push((sequence, reason));
        }
        if let Ok(repository) = parsed(row, "repository") {
            let media_type = maybe_parsed(row, "media_type").unwrap_or_default();
            heads.heads.push(Head { sequence, repository, media_type });
        }
        Ok(true)
    };
    match name {
        Some(name) => connection.prepare_cached(ONE)?.each(params![after, entries, name], read)?,
        None => connection.prepare_cached(ALL)?.each([after, entries], read)?,
    }
    Ok(heads)
}

/// What is wrong with a row of `events`. Rows written before checksums were introduced cannot be checked.
fn damage(row: &Row<'_>, sequence: Sequence) -> Option<String> {
    let checked = event(row, sequence, Bytes::new())
        .and_then(|event| Ok((event.checksum(), row.get::<Option<i64>>("checksum")?)));
    match checked {
        Ok((_, None)) => None,
        Ok((actual, Some(written))) if actual == written.cast_unsigned() => None,
        Ok(_) => Some("it differs from its checksum".to_owned()),
        Err(error) => Some(format!("it cannot be read: {error}")),
    }
}

pub(in crate::catalog::sql_catalog) fn one(
    connection: &Connection,
    repository: &RepositoryName,
    sequence: Sequence,
) -> sql::Result<Found> {
    let sql = "SELECT e.*, c.bytes AS payload FROM events e LEFT JOIN contents c ON c.digest = e.digest
        WHERE e.sequence = ?1";
    let found = connection
        .prepare_cached(sql)?
        .query_row([signed(sequence.get())], |row| {
            if let Some(reason) = damage(row, sequence) {
                return Ok(Found::Damaged { reason });
            }
            Ok(whole(event(row, sequence, payload(row)?)?))
        })
        .optional()?;
    match found {
        Some(found) => Ok(found),
        None => reconstruct(connection, repository, sequence),
    }
}

pub(in crate::catalog::sql_catalog) fn details(
    connection: &Connection,
    event: &Event,
) -> sql::Result<Details> {
    let recorded = |row: &Row<'_>| {
        Ok(Details { user: row.get("principal")?, replaces: row.get::<i64>("replaces")? != 0, plugin: None })
    };
    let details = connection
        .prepare_cached("SELECT principal, replaces FROM event_details WHERE sequence = ?1")?
        .query_row([signed(event.sequence.get())], recorded)
        .optional()?;
    match details {
        Some(details) => Ok(details),
        None => Ok(Details {
            user: pusher(connection, event)?,
            replaces: false,
            plugin: storing_plugin(connection, event)?,
        }),
    }
}

fn is_rebuilt(event: &Event) -> bool {
    matches!(&event.origin, Origin::External { principal } if principal == UNKNOWN_AUTHOR)
}

fn storing_plugin(connection: &Connection, event: &Event) -> sql::Result<Option<gossamer_oci::PluginName>> {
    if !is_rebuilt(event) {
        return Ok(None);
    }
    let sql =
        "SELECT CASE WHEN p.principal LIKE 'plugin/%' THEN substr(p.principal, 8) ELSE p.plugin END AS plugin
        FROM repositories r JOIN pushes p ON p.repository = r.id AND p.manifest = ?2 WHERE r.name = ?1";
    let manifest = params![event.repository.as_str(), event.digest.to_string()];
    let push =
        connection.prepare_cached(sql)?.query_row(manifest, |row| maybe_parsed(row, "plugin")).optional()?;
    Ok(push.flatten())
}

/// Who pushed the manifest of an event that does not name its user: one that is trimmed, or that a plugin caused at an
/// older core.
fn pusher(connection: &Connection, event: &Event) -> sql::Result<Option<String>> {
    let is_rebuilt = is_rebuilt(event);
    let is_by_plugin = matches!(event.origin, Origin::Plugin { .. });
    let is_manifest = event.action == Action::ManifestPut;
    if !(is_rebuilt || (is_by_plugin && is_manifest)) {
        return Ok(None);
    }
    let sql = "SELECT p.principal, p.at FROM repositories r JOIN pushes p ON p.repository = r.id AND p.manifest = ?2
        WHERE r.name = ?1 AND p.principal NOT LIKE 'plugin/%'";
    let read = |row: &Row<'_>| Ok((row.get::<String>("principal")?, time(row, "at")?));
    let manifest = params![event.repository.as_str(), event.digest.to_string()];
    let push = connection.prepare_cached(sql)?.query_row(manifest, read).optional()?;
    // Anyone may have set a further tag, except in a cache, where nobody else writes.
    let push = push.filter(|(principal, _)| is_manifest || principal.starts_with(CACHE_PRINCIPAL));
    // A file whose facts have changed keeps the record of its first push, which is not this change.
    Ok(push.filter(|(_, at)| is_rebuilt || *at == event.time).map(|(principal, _)| principal))
}

/// The event, if its payload matches its digest.
fn whole(event: Event) -> Found {
    let digest = event.digest;
    if Digest::of(digest.algorithm(), &event.payload) == digest
        || crate::catalog::erased::is_rest_of(&digest, &event.payload)
    {
        Found::Whole(Box::new(event))
    } else {
        Found::Damaged { reason: format!("the manifest no longer matches {digest}") }
    }
}

/// Reconstructs the event from what it put.
fn reconstruct(
    connection: &Connection,
    repository: &RepositoryName,
    sequence: Sequence,
) -> sql::Result<Found> {
    let sql = "SELECT r.name AS repository, m.digest, t.name AS tag, m.artifact_type AS media_type,
            c.bytes AS payload, m.pushed AS time, NULL AS plugin, ?3 AS principal, NULL AS traceparent,
            CASE WHEN m.sequence = ?2 THEN 'manifest-put' ELSE 'tag-put' END AS action
        FROM repositories r
        LEFT JOIN tags t ON t.repository = r.id AND t.sequence = ?2
        JOIN manifests m ON m.repository = r.id AND m.digest = coalesce(t.digest,
            (SELECT u.digest FROM manifests u WHERE u.repository = r.id AND u.sequence = ?2 LIMIT 1))
        JOIN contents c ON c.digest = m.digest
        WHERE r.name = ?1 LIMIT 1";
    let found = connection
        .prepare_cached(sql)?
        .query_row(params![repository.as_str(), signed(sequence.get()), UNKNOWN_AUTHOR], |row| {
            Ok(whole(event(row, sequence, payload(row)?)?))
        })
        .optional()?;
    Ok(found.unwrap_or(Found::Gone))
}

pub(in crate::catalog::sql_catalog) fn list(
    connection: &Connection,
    filter: &EventsFilter,
    entries: usize,
) -> sql::Result<Vec<ListedEvent>> {
    let EventsFilter { repository, below, from, since, until, newest_first } = filter;
    let (comparison, order, default) = if *newest_first { ("<", "DESC", i64::MAX) } else { (">", "ASC", 0) };
    let bounds = [(since, ">="), (until, "<")];
    let name = repository.as_ref().map_or("", RepositoryName::as_str);
    // '0' comes after '/'.
    let below_bounds = below.as_ref().map(|name| [name.to_string(), format!("{name}/"), format!("{name}0")]);
    // Conditions that do not apply are left out, so that the right index is used.
    let mut sql = format!("SELECT * FROM events WHERE sequence {comparison} ?1");
    let mut parameters = vec![ValueRef::Integer(from.map_or(default, |from| signed(from.get())))];
    if !name.is_empty() {
        parameters.push(ValueRef::Text(name));
        sql.push_str(&format!(" AND repository = ?{}", parameters.len()));
    }
    if let Some([whole, first, last]) = &below_bounds {
        let at = parameters.len();
        parameters.extend([whole, first, last].map(|text| ValueRef::Text(text)));
        let (whole, first, last) = (at + 1, at + 2, at + 3);
        sql.push_str(&format!(
            " AND (repository = ?{whole} OR (repository > ?{first} AND repository < ?{last}))"
        ));
    }
    for (bound, comparison) in bounds {
        if let Some(bound) = bound {
            parameters.push(ValueRef::Integer(microseconds(*bound)));
            sql.push_str(&format!(" AND time {comparison} ?{}", parameters.len()));
        }
    }
    parameters.push(ValueRef::Integer(limit(entries)));
    sql.push_str(&format!(" ORDER BY sequence {order} LIMIT ?{}", parameters.len()));
    connection
        .prepare_cached(&sql)?
        .query_map(parameters.as_slice(), |row| {
            let sequence = Sequence::new(unsigned(row, "sequence")?);
            Ok(ListedEvent {
                event: event(row, sequence, Bytes::new()).ok(),
                sequence,
                bytes: unsigned(row, "bytes").unwrap_or_default(),
                damage: damage(row, sequence),
            })
        })?
        .collect()
}

pub(in crate::catalog::sql_catalog) fn stored_media_types(
    connection: &Connection,
    manifests_max: usize,
) -> sql::Result<Option<Vec<MediaType>>> {
    let sql = "SELECT artifact_type, count(*) AS total
        FROM (SELECT artifact_type FROM manifests LIMIT ?1) AS searched GROUP BY artifact_type LIMIT ?2";
    // One row beyond a bound shows that it was exceeded.
    let bounds = [limit(manifests_max.saturating_add(1)), limit(MEDIA_TYPES_MAX + 1)];
    let mut media_types: Vec<MediaType> = Vec::new();
    let mut manifests: u64 = 0;
    connection.prepare_cached(sql)?.each(bounds, |row| {
        let media_type: Option<MediaType> = maybe_parsed(row, "artifact_type")?;
        media_types.extend(media_type);
        manifests += unsigned(row, "total")?;
        Ok(true)
    })?;
    let is_whole = manifests <= manifests_max as u64 && media_types.len() < MEDIA_TYPES_MAX;
    Ok(is_whole.then_some(media_types))
}

/// The events count too, so that a plugin which handles one finds a deleted manifest missing, and not forbidden.
pub(in crate::catalog::sql_catalog) fn media_types_in(
    connection: &Connection,
    repository: &RepositoryName,
) -> sql::Result<Vec<MediaType>> {
    let sql = "SELECT m.artifact_type FROM manifests m JOIN repositories r ON r.id = m.repository WHERE r.name = ?1
        UNION SELECT media_type
        FROM (SELECT media_type FROM events WHERE repository = ?1 ORDER BY sequence DESC LIMIT 10000) AS latest";
    let mut media_types = Vec::new();
    connection.prepare_cached(sql)?.each(params![repository.as_str()], |row| {
        let media_type: Option<MediaType> = maybe_parsed(row, "artifact_type")?;
        media_types.extend(media_type);
        Ok(media_types.len() < MEDIA_TYPES_MAX)
    })?;
    Ok(media_types)
}

pub(in crate::catalog::sql_catalog) fn extent(connection: &Connection) -> sql::Result<Extent> {
    let oldest = connection
        .prepare_cached("SELECT sequence, time FROM events ORDER BY sequence LIMIT 1")?
        .query_row(params![], |row| Ok((Sequence::new(unsigned(row, "sequence")?), time(row, "time")?)))
        .optional()?;
    connection.prepare_cached("SELECT head, events, bytes FROM log")?.query_row(params![], |row| {
        let head = Sequence::new(unsigned(row, "head")?);
        Ok(Extent { head, events: unsigned(row, "events")?, bytes: unsigned(row, "bytes")?, oldest })
    })
}

/// The first and the last of the oldest events that can be dropped because of age, number or size.
pub(in crate::catalog::sql_catalog) fn trimmable(
    connection: &Connection,
    retention: &Retention,
    (extent, entries): (&Extent, usize),
) -> sql::Result<Option<RangeInclusive<Sequence>>> {
    let Retention { since, bytes, events } = retention;
    // Events that cannot be dropped must not cause others to be dropped in their place.
    let mut bytes_over = match bytes {
        Some(keep) => {
            extent.bytes.saturating_sub(with_letters(connection, "sum(bytes)")?).saturating_sub(*keep)
        }
        None => 0,
    };
    let mut events_over = match events {
        Some(keep) => {
            extent.events.saturating_sub(with_letters(connection, "count(*)")?).saturating_sub(*keep)
        }
        None => 0,
    };
    let mut found: Option<RangeInclusive<Sequence>> = None;
    let sql = format!(
        "SELECT e.sequence, e.time, e.bytes FROM events e WHERE {NO_LETTERS} ORDER BY e.sequence LIMIT ?1"
    );
    connection.prepare_cached(&sql)?.each([limit(entries)], |row| {
        let is_old = match since {
            Some(since) => time(row, "time")? < *since,
            None => false,
        };
        if !is_old && bytes_over == 0 && events_over == 0 {
            return Ok(false);
        }
        bytes_over = bytes_over.saturating_sub(unsigned(row, "bytes")?);
        events_over = events_over.saturating_sub(1);
        let sequence = Sequence::new(unsigned(row, "sequence")?);
        found = Some(found.as_ref().map_or(sequence, |found| *found.start())..=sequence);
        Ok(true)
    })?;
    Ok(found)
}

/// An aggregate over the events that do not meet [`NO_LETTERS`].
fn with_letters(connection: &Connection, aggregate: &str) -> sql::Result<u64> {
    let sql = format!(
        "SELECT CAST(coalesce({aggregate}, 0) AS BIGINT) FROM events
         WHERE sequence IN (SELECT sequence FROM letters WHERE cause <> 'backfill')"
    );
    connection.integer(&sql).map(i64::unsigned_abs)
}

pub(in crate::catalog::sql_catalog) fn gaps(
    connection: &Connection,
    entries: usize,
) -> sql::Result<Vec<Gap>> {
    connection
        .prepare_cached("SELECT subscriber, first, last, events, at FROM gaps ORDER BY id DESC LIMIT ?1")?
        .query_map([limit(entries)], |row| {
            Ok(Gap {
                subscriber: parsed(row, "subscriber")?,
                first: Sequence::new(unsigned(row, "first")?),
                last: Sequence::new(unsigned(row, "last")?),
                events: unsigned(row, "events")?,
                at: time(row, "at")?,
            })
        })?
        .collect()
}

pub(in crate::catalog::sql_catalog) fn damages(
    connection: &Connection,
    entries: usize,
) -> sql::Result<Vec<Damage>> {
    connection
        .prepare_cached("SELECT sequence, reason, found FROM damage ORDER BY sequence LIMIT ?1")?
        .query_map([limit(entries)], |row| {
            let sequence = Sequence::new(unsigned(row, "sequence")?);
            Ok(Damage { sequence, reason: row.get("reason")?, found: time(row, "found")? })
        })?
        .collect()
}

fn payload(row: &Row<'_>) -> sql::Result<Bytes> {
    Ok(row.get::<Option<Vec<u8>>>("payload")?.map(Bytes::from).unwrap_or_default())
}

fn event(row: &Row<'_>, sequence: Sequence, payload: Bytes) -> sql::Result<Event> {
    let origin = match maybe_parsed(row, "plugin")? {
        Some(name) => Origin::Plugin { name },
        None => Origin::External { principal: row.get("principal")? },
    };
    Ok(Event {
        sequence,
        repository: parsed(row, "repository")?,
        digest: parsed(row, "digest")?,
        tag: maybe_parsed(row, "tag")?,
        media_type: maybe_parsed(row, "media_type")?,
        payload,
        action: action(row.get_ref("action")?.as_str()?)?,
        origin,
        time: time(row, "time")?,
        traceparent: row.get("traceparent")?,
        occasion: Occasion::Live,
    })
}

fn action(name: &str) -> sql::Result<Action> {
    Action::ALL
        .into_iter()
        .find(|action| action.as_str() == name)
        .ok_or_else(|| invalid(format!("unknown action {name}").into()))
}
