//! Reads and writes the tables `history` and `history_cursor`.

use std::sync::LazyLock;

use gossamer_events::Sequence;

use super::Applied;
use super::column::{limit, signed, unsigned};
use super::sql::{self, Batch, Connection, Optional, ValueRef, params};

/// Entries about content are dropped once this many have followed. They take about half a gigabyte.
const KEPT: i64 = 1_000_000;

/// Releases have stored no column that tells these entries from those about content.
const OF_SETTINGS: &str = r#"(h.repository IS NULL OR h.record LIKE '%"resource":%'
    OR h.record LIKE '%"action":"configure"%' OR h.record LIKE '%"file":"settings"%')"#;

static TRIM: LazyLock<String> = LazyLock::new(|| {
    format!("DELETE FROM history AS h WHERE h.id > ?1 AND h.id <= ?2 AND NOT {OF_SETTINGS}")
});

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryEntry {
    pub team: Option<String>,
    /// `None` for a resource.
    pub repository: Option<String>,
    /// Equal in the entries that are about the same thing.
    pub item: String,
    pub record: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryRow {
    pub id: u64,
    pub item: String,
    pub record: String,
    /// That of the previous entry about the same item.
    pub previous: Option<String>,
}

/// Whose entries are read.
#[derive(Clone, Debug)]
pub enum HistoryOf {
    All,
    Team(String),
    /// All deleted teams of this name.
    DeletedTeam(String),
    Repository(String),
    /// Leaves out most entries about content, and none about resources or the settings that formats keep.
    Settings {
        /// The id at which the search ends. No index has these entries, so it reads all others on its way.
        after: u64,
    },
}

/// The entries for the events after `after` and up to `through`.
#[derive(Clone, Debug)]
pub struct RecordedEvents {
    /// `None` the first time.
    pub after: Option<Sequence>,
    pub through: Sequence,
    pub entries: Vec<HistoryEntry>,
}

pub(super) fn cursor(connection: &Connection) -> sql::Result<Option<Sequence>> {
    let sql = "SELECT sequence FROM history_cursor";
    connection.query_row(sql, params![], |row| unsigned(row, "sequence").map(Sequence::new)).optional()
}

/// The newest entries whose ids are below `before`.
pub(super) fn read(
    connection: &Connection,
    of: &HistoryOf,
    before: u64,
    entries: usize,
) -> sql::Result<Vec<HistoryRow>> {
    let (filter, value) = match of {
        HistoryOf::All => (String::new(), None),
        HistoryOf::Team(team) => ("AND h.team = ?3".to_owned(), Some(ValueRef::Text(team))),
        HistoryOf::DeletedTeam(team) => {
            ("AND h.team = 'deleted/' || CAST(?3 AS TEXT)".to_owned(), Some(ValueRef::Text(team)))
        }
        HistoryOf::Repository(repository) => {
            ("AND h.repository = ?3".to_owned(), Some(ValueRef::Text(repository)))
        }
        HistoryOf::Settings { after } => {
            (format!("AND h.id > ?3 AND {OF_SETTINGS}"), Some(ValueRef::Integer(signed(*after))))
        }
    };
    let sql = format!(
        "SELECT h.id, h.item, h.record,
            (SELECT p.record FROM history p WHERE p.item = h.item AND p.id < h.id ORDER BY p.id DESC LIMIT 1) AS previous
        FROM history h WHERE h.id < ?1 {filter} ORDER BY h.id DESC LIMIT ?2"
    );
    let mut parameters = vec![ValueRef::Integer(signed(before)), ValueRef::Integer(limit(entries))];
    parameters.extend(value);
    let statement = connection.prepare_cached(&sql)?;
    let rows = statement.query_map(parameters.as_slice(), |row| {
        Ok(HistoryRow {
            id: unsigned(row, "id")?,
            item: row.get("item")?,
            record: row.get("record")?,
            previous: row.get("previous")?,
        })
    })?;
    rows.collect()
}

/// Counts the change unless another core has recorded these events first.
pub(super) fn record(connection: &Connection, recorded: &RecordedEvents) -> sql::Result<Applied> {
    if cursor(connection)? != recorded.after {
        return Ok(Applied::default());
    }
    connection.execute("DELETE FROM history_cursor")?;
    let insert = connection.prepare_cached("INSERT INTO history_cursor (sequence) VALUES (?1)")?;
    insert.execute([signed(recorded.through.get())])?;
    append(connection, &recorded.entries)?;
    Ok(Applied { count: 1, ..Applied::default() })
}

pub(super) fn append(connection: &Connection, entries: &[HistoryEntry]) -> sql::Result<()> {
    let newest = connection.integer("SELECT coalesce(max(id), 0) FROM history")?;
    let mut id = newest;
    let mut writes = Batch::<()>::default();
    for HistoryEntry { team, repository, item, record } in entries {
        id += 1;
        let sql = "INSERT INTO history (id, team, repository, item, record) VALUES (?1, ?2, ?3, ?4, ?5)";
        writes.execute(sql, params![id, team, repository, item, record]);
    }
    // Changes of settings stay, or a flood of pushes could hide them.
    writes.execute(&TRIM, [newest - KEPT, id - KEPT]);
    writes.run(connection)
}
