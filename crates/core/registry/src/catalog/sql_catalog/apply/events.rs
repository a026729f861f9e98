//! Changes that concern the delivery of events, and the trimming and damage of the log.

use std::collections::BTreeSet;

use gossamer_events::{LeaseRequest, Sequence, SubscriberName};
use gossamer_oci::Digest;
use time::Duration;

use super::collect::LeaseTerms;
use super::cursors::{commit_cursor, commit_low};
use super::{backlogs, collect, letters, owners};
use crate::catalog::column::{limit, microseconds, parsed, signed, unsigned};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, params};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, Damage, EventChange, Gap};

/// Applies one change concerning events.
pub(super) fn apply(connection: &Connection, change: &EventChange) -> Result<Applied, Fault> {
    match change {
        EventChange::CommitCursor { lane, cursor } => commit_cursor(connection, lane, *cursor)?,
        EventChange::CommitLow { subscriber, low } => commit_low(connection, subscriber, *low)?,
        EventChange::Park(letter) => letters::park(connection, letter)?,
        EventChange::Settle { lane, sequence } => letters::settle(connection, lane, *sequence)?,
        EventChange::Redrive { filter, at } => {
            return Ok(counted(letters::redrive(connection, filter, *at)?));
        }
        EventChange::Drop { filter } => return Ok(counted(letters::discard(connection, filter)?)),
        EventChange::MakeDue { letters } => return Ok(counted(letters::make_due(connection, letters)?)),
        EventChange::BeginBackfill { subscriber } => letters::begin_backfill(connection, subscriber)?,
        EventChange::KeepSelection { subscriber, selection, low } => {
            if let Some(low) = low {
                commit_low(connection, subscriber, *low)?;
            }
            let sql = "UPDATE low_water_marks SET selection = ?2 WHERE plugin = ?1";
            connection.prepare_cached(sql)?.execute([subscriber.as_str(), selection.as_str()])?;
        }
        EventChange::AdvanceBackfill { letters, subscriber, reached } => {
            let due = letters::make_due(connection, letters)?;
            letters::advance_backfill(connection, subscriber, reached.as_ref())?;
            return Ok(counted(due));
        }
        EventChange::TakeTurns { requests, holder, lasts } => {
            let turns = take_turns(connection, requests, holder, *lasts)?;
            return Ok(Applied { turns, ..Applied::default() });
        }
        EventChange::Claim { holding, owner, fence } => {
            let ownership = Some(owners::claim(connection, holding, *owner, *fence)?);
            return Ok(Applied { ownership, ..Applied::default() });
        }
        EventChange::Trim { through, limit, gaps } => return trim(connection, *through, *limit, gaps),
        EventChange::Forget { subscriber } => forget(connection, subscriber)?,
        EventChange::Damaged(damage) => note_damage(connection, damage)?,
        EventChange::KeepReceipt { subscriber, instance, receipt, delivered, at } => {
            owners::keep_receipt(connection, (subscriber, *instance), *receipt, *at)?;
            if let Some(range) = delivered {
                backlogs::widen(connection, (subscriber, *instance), *receipt, *range)?;
            }
        }
        EventChange::ReportBacklog { subscriber, report, starts, at } => {
            owners::keep_receipt(connection, (subscriber, report.instance), report.receipt, *at)?;
            backlogs::replace(connection, subscriber, report, starts.as_ref())?;
        }
        EventChange::ClearBacklog { subscriber, instance, range, first_of_others } => {
            backlogs::clear(connection, (subscriber, *instance), *range, *first_of_others)?;
        }
        EventChange::Replayed { subscriber, range } => backlogs::shorten(connection, subscriber, *range)?,
        EventChange::Resume => {}
    }
    Ok(Applied::default())
}

fn counted(rows: usize) -> Applied {
    Applied { count: rows as u64, ..Applied::default() }
}

/// Grants the available leases; returns their subscribers.
fn take_turns(
    connection: &Connection,
    requests: &[LeaseRequest],
    holder: &str,
    lasts: Duration,
) -> sql::Result<Vec<SubscriberName>> {
    let now = connection.clock()?;
    let mut turns = Vec::new();
    for LeaseRequest { subscriber, in_reach } in requests {
        let name = &format!("deliver/{subscriber}");
        let terms = if *in_reach {
            LeaseTerms { name, holder, ttl: lasts, expired_for: Duration::ZERO }
        } else {
            // A core that cannot reach the subscriber must not block one that can. Its lease expires at once, and is
            // granted only if no other core has held one for the length of a turn.
            LeaseTerms { name, holder, ttl: Duration::ZERO, expired_for: lasts }
        };
        if collect::take_lease(connection, &terms, now)? {
            turns.push(subscriber.clone());
        }
    }
    Ok(turns)
}

/// Drops events, and the content that only they referred to.
fn trim(connection: &Connection, through: Sequence, entries: usize, gaps: &[Gap]) -> Result<Applied, Fault> {
    let sql = format!(
        "DELETE FROM events WHERE sequence IN (SELECT e.sequence FROM events e
            WHERE e.sequence <= ?1 AND {} ORDER BY e.sequence LIMIT ?2) RETURNING digest, bytes",
        read::NO_LETTERS
    );
    let mut events = 0_u64;
    let mut bytes = 0_u64;
    let mut digests = BTreeSet::new();
    connection.prepare_cached(&sql)?.each(params![signed(through.get()), limit(entries)], |row| {
        bytes = bytes.saturating_add(unsigned(row, "bytes")?);
        events = events.saturating_add(1);
        // If the digest is unreadable, the next collection deletes the content.
        digests.extend(parsed::<Digest>(row, "digest"));
        Ok(true)
    })?;
    collect::forget_contents(connection, &digests)?;
    // No request in progress is as old as the events that go.
    let sql = "DELETE FROM arrivals WHERE sequence IN (SELECT sequence FROM arrivals WHERE sequence <= ?1 LIMIT ?2)";
    connection.prepare_cached(sql)?.execute(params![signed(through.get()), limit(entries)])?;
    let sql = "UPDATE log SET events = events - ?1, bytes = bytes - ?2";
    connection.prepare_cached(sql)?.execute([signed(events), signed(bytes)])?;
    let sql = "INSERT INTO gaps (subscriber, first, last, events, at) VALUES (?1, ?2, ?3, ?4, ?5)";
    for Gap { subscriber, first, last, events, at } in gaps {
        connection.prepare_cached(sql)?.execute(params![
            subscriber.as_str(),
            signed(first.get()),
            signed(last.get()),
            signed(*events),
            microseconds(*at),
        ])?;
    }
    Ok(Applied { count: events, ..Applied::default() })
}

fn forget(connection: &Connection, subscriber: &SubscriberName) -> sql::Result<()> {
    for sql in [
        "DELETE FROM low_water_marks WHERE plugin = ?1",
        "DELETE FROM lane_cursors WHERE plugin = ?1",
        "DELETE FROM letters WHERE subscriber = ?1",
        "DELETE FROM backfills WHERE subscriber = ?1",
        "DELETE FROM receipts WHERE subscriber = ?1",
        // If the plugin comes back, its instances must not take an old fence for a current one.
        "UPDATE owners SET fence = fence + 1 WHERE subscriber = ?1",
    ] {
        connection.prepare_cached(sql)?.execute([subscriber.as_str()])?;
    }
    // A core that delivers to it now must start afresh.
    let lease = format!("deliver/{subscriber}");
    connection.prepare_cached("UPDATE leases SET holder = '' WHERE name = ?1")?.execute([lease.as_str()])?;
    Ok(())
}

/// The first damage recorded for an event is kept.
fn note_damage(connection: &Connection, damage: &Damage) -> sql::Result<()> {
    let Damage { sequence, reason, found } = damage;
    connection
        .prepare_cached(
            "INSERT INTO damage (sequence, reason, found) VALUES (?1, ?2, ?3) ON CONFLICT DO NOTHING",
        )?
        .execute(params![signed(sequence.get()), reason, microseconds(*found)])
        .map(drop)
}
