//! Reads letters, backfills, owners, and the progress of all subscribers.

use gossamer_events::{
    Backfill, Cursors, DeadLetter, Head, Holding, Lane, Owner, Ownership, Sequence, SubscriberName,
};
use gossamer_oci::RepositoryName;

use crate::catalog::column::{invalid, limit, maybe_parsed, parsed, signed, time, unsigned};
use crate::catalog::sql::{self, Connection, Optional, Row, params};
use crate::catalog::{LetterCount, LettersFilter};

pub(in crate::catalog::sql_catalog) fn cursors(
    connection: &Connection,
    subscriber: &SubscriberName,
) -> sql::Result<Option<Cursors>> {
    // A single statement, so that the mark and the lanes are consistent.
    let sql = "SELECT '' AS repository, sequence FROM low_water_marks WHERE plugin = ?1
        UNION ALL
        SELECT repository, sequence FROM lane_cursors WHERE plugin = ?1
            AND sequence > coalesce((SELECT sequence FROM low_water_marks WHERE plugin = ?1), 0)";
    let mut cursors = None;
    connection.prepare_cached(sql)?.each([subscriber.as_str()], |row| {
        let known: &mut Cursors = cursors.get_or_insert_default();
        let sequence = Sequence::new(unsigned(row, "sequence")?);
        if row.get_ref("repository")?.as_str()?.is_empty() {
            known.low = sequence;
        } else {
            known.lanes.push((parsed(row, "repository")?, sequence));
        }
        Ok(true)
    })?;
    Ok(cursors)
}

pub(in crate::catalog::sql_catalog) fn low_water_marks(
    connection: &Connection,
) -> sql::Result<Vec<(SubscriberName, Sequence)>> {
    let sql = "SELECT plugin, sequence FROM low_water_marks UNION
        SELECT DISTINCT plugin, 0 FROM lane_cursors WHERE plugin NOT IN (SELECT plugin FROM low_water_marks)
        ORDER BY plugin";
    connection
        .prepare_cached(sql)?
        .query_map(params![], |row| Ok((parsed(row, "plugin")?, Sequence::new(unsigned(row, "sequence")?))))?
        .collect()
}

pub(in crate::catalog::sql_catalog) fn letters(
    connection: &Connection,
    filter: &LettersFilter,
    entries: usize,
) -> sql::Result<Vec<DeadLetter>> {
    let LettersFilter { subscriber, repository, sequence, parked, after } = filter;
    let sql = "SELECT * FROM letters
        WHERE (?1 IS NULL OR subscriber = ?1) AND (?2 IS NULL OR repository = ?2)
            AND (?3 IS NULL OR sequence = ?3) AND (?4 = 0 OR state = 'parked')
            AND (subscriber, sequence) > (?5, ?6)
        ORDER BY subscriber, sequence LIMIT ?7";
    let (after_subscriber, after_sequence) =
        after.as_ref().map_or(("", 0), |(name, sequence)| (name.as_str(), signed(sequence.get())));
    let parameters = params![
        subscriber.as_ref().map(SubscriberName::as_str),
        repository.as_ref().map(RepositoryName::as_str),
        sequence.map(|sequence| signed(sequence.get())),
        parked,
        after_subscriber,
        after_sequence,
        limit(entries),
    ];
    connection.prepare_cached(sql)?.query_map(parameters, letter)?.collect()
}

pub(in crate::catalog::sql_catalog) fn letter_counts(
    connection: &Connection,
) -> sql::Result<Vec<LetterCount>> {
    let sql = "SELECT subscriber, count(*) FILTER (WHERE state = 'parked') AS parked,
            count(*) FILTER (WHERE state = 'due') AS due
        FROM letters GROUP BY subscriber";
    connection
        .prepare_cached(sql)?
        .query_map(params![], |row| {
            let subscriber = parsed(row, "subscriber")?;
            Ok(LetterCount { subscriber, parked: unsigned(row, "parked")?, due: unsigned(row, "due")? })
        })?
        .collect()
}

pub(in crate::catalog::sql_catalog) fn due_lanes(
    connection: &Connection,
    subscriber: &SubscriberName,
    after: Option<&RepositoryName>,
    entries: usize,
) -> sql::Result<Vec<RepositoryName>> {
    let sql = "SELECT DISTINCT repository FROM letters
        WHERE subscriber = ?1 AND state = 'due' AND repository > ?2 ORDER BY repository LIMIT ?3";
    let after = after.map_or("", RepositoryName::as_str);
    connection
        .prepare_cached(sql)?
        .query_map(params![subscriber.as_str(), after, limit(entries)], |row| parsed(row, "repository"))?
        .collect()
}

pub(in crate::catalog::sql_catalog) fn due(
    connection: &Connection,
    lane: &Lane,
    after: Sequence,
    entries: usize,
) -> sql::Result<Vec<DeadLetter>> {
    let sql = "SELECT * FROM letters WHERE subscriber = ?1 AND repository = ?2 AND state = 'due'
            AND sequence > ?3 ORDER BY sequence LIMIT ?4";
    let (subscriber, repository) = (lane.subscriber.as_str(), lane.repository.as_str());
    let parameters = params![subscriber, repository, signed(after.get()), limit(entries)];
    connection.prepare_cached(sql)?.query_map(parameters, letter)?.collect()
}

fn letter(row: &Row<'_>) -> sql::Result<DeadLetter> {
    Ok(DeadLetter {
        lane: Lane { subscriber: parsed(row, "subscriber")?, repository: parsed(row, "repository")? },
        sequence: Sequence::new(unsigned(row, "sequence")?),
        state: parsed(row, "state")?,
        cause: parsed(row, "cause")?,
        attempts: row.get("attempts")?,
        reason: row.get("reason")?,
        since: time(row, "since")?,
    })
}

pub(in crate::catalog::sql_catalog) fn backfill(
    connection: &Connection,
    subscriber: &SubscriberName,
) -> sql::Result<Option<Backfill>> {
    connection
        .prepare_cached("SELECT through, repository, sequence FROM backfills WHERE subscriber = ?1")?
        .query_row([subscriber.as_str()], |row| {
            let through = Sequence::new(unsigned(row, "through")?);
            let repository: Option<RepositoryName> = maybe_parsed(row, "repository")?;
            let sequence: Option<i64> = row.get("sequence")?;
            let sequence = sequence.map(|number| Sequence::new(number.unsigned_abs()));
            Ok(Backfill { through, reached: repository.zip(sequence) })
        })
        .optional()
}

pub(in crate::catalog::sql_catalog) fn selection(
    connection: &Connection,
    subscriber: &SubscriberName,
) -> sql::Result<Option<String>> {
    connection
        .prepare_cached("SELECT selection FROM low_water_marks WHERE plugin = ?1 AND selection IS NOT NULL")?
        .query_row([subscriber.as_str()], |row| row.get("selection"))
        .optional()
}

/// One repository after the other, so that each is read through its own index.
pub(in crate::catalog::sql_catalog) fn backfill_heads(
    connection: &Connection,
    after: &Backfill,
    entries: usize,
) -> sql::Result<Vec<Head>> {
    let (mut name, mut sequence) = match &after.reached {
        Some((repository, sequence)) => (repository.to_string(), *sequence),
        None => (String::new(), Sequence::ZERO),
    };
    let mut heads = Vec::new();
    while heads.len() < entries {
        if !name.is_empty() {
            let room = entries.saturating_sub(heads.len());
            heads.extend(backfill_heads_in(connection, &name, (sequence, after.through), room)?);
            if heads.len() >= entries {
                break;
            }
        }
        let next: Option<String> = connection
            .prepare_cached("SELECT name FROM repositories WHERE name > ?1 ORDER BY name LIMIT 1")?
            .query_row([name.as_str()], |row| row.get("name"))
            .optional()?;
        let Some(next) = next else { break };
        (name, sequence) = (next, Sequence::ZERO);
    }
    Ok(heads)
}

fn backfill_heads_in(
    connection: &Connection,
    repository: &str,
    (after, through): (Sequence, Sequence),
    entries: usize,
) -> sql::Result<Vec<Head>> {
    let sql = "SELECT ?1 AS repository, sequence, artifact_type FROM (
            SELECT * FROM (SELECT m.sequence, m.artifact_type FROM repositories r
                JOIN manifests m ON m.repository = r.id AND m.sequence > ?2 AND m.sequence <= ?3
                WHERE r.name = ?1 ORDER BY m.sequence LIMIT ?4) AS put
            UNION
            SELECT * FROM (SELECT t.sequence, m.artifact_type FROM repositories r
                JOIN tags t ON t.repository = r.id AND t.sequence > ?2 AND t.sequence <= ?3
                JOIN manifests m ON m.repository = t.repository AND m.digest = t.digest
                WHERE r.name = ?1 ORDER BY t.sequence LIMIT ?4) AS tagged) AS standing
        ORDER BY sequence LIMIT ?4";
    let parameters = params![repository, signed(after.get()), signed(through.get()), limit(entries)];
    connection
        .prepare_cached(sql)?
        .query_map(parameters, |row| {
            Ok(Head {
                sequence: Sequence::new(unsigned(row, "sequence")?),
                repository: parsed(row, "repository")?,
                media_type: maybe_parsed(row, "artifact_type")?,
            })
        })?
        .collect()
}

pub(in crate::catalog::sql_catalog) fn owner(
    connection: &Connection,
    holding: &Holding,
) -> sql::Result<Option<Ownership>> {
    connection
        .prepare_cached("SELECT * FROM owners WHERE subscriber = ?1 AND key = ?2")?
        .query_row([holding.subscriber.as_str(), holding.key.as_str()], ownership)
        .optional()
}

pub(in crate::catalog::sql_catalog) fn owners(
    connection: &Connection,
    subscriber: &SubscriberName,
    after: &str,
    entries: usize,
) -> sql::Result<Vec<Ownership>> {
    connection
        .prepare_cached("SELECT * FROM owners WHERE subscriber = ?1 AND key > ?2 ORDER BY key LIMIT ?3")?
        .query_map(params![subscriber.as_str(), after, limit(entries)], ownership)?
        .collect()
}

fn ownership(row: &Row<'_>) -> sql::Result<Ownership> {
    let owner = Owner::parse(row.get_ref("owner")?.as_str()?);
    Ok(Ownership {
        holding: Holding { subscriber: parsed(row, "subscriber")?, key: row.get("key")? },
        owner: owner.ok_or_else(|| invalid("an owner is not a node ID".into()))?,
        fence: unsigned(row, "fence")?,
    })
}
