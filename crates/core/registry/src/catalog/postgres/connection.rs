//! A connection to PostgreSQL that reconnects when it is lost.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::BytesMut;
use futures::{FutureExt, TryStreamExt, future};
use gossamer_events::Sequence;
use tokio_postgres::binary_copy::BinaryCopyInWriter;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};
use tokio_postgres::{Row, RowStream, Statement};

use super::session::Session;
use super::{Postgres, Role};
use crate::Cause;
use crate::catalog::sql::{
    Columns, Connection, Database, Error, OnRow, Queued, Result, ToValue, Value, ValueRef,
};
use crate::outage::{Outage, Reason};

/// The ID of the lock that a writing transaction holds: any number that nothing else in the database uses.
const WRITERS: i64 = 0x676f_7373_616d_6572;

/// The channel on which commits announce the newest sequence.
pub(super) const CHANNEL: &str = "gossamer_events";

/// How long a statement of a writer may take, which includes waiting for the lock.
const WRITE_MAX: Duration = Duration::from_secs(60);

const READ_MAX: Duration = Duration::from_secs(30);

/// A core that stops in the middle of a transaction must not block the others for long.
const WRITER_IDLE_MAX: Duration = Duration::from_secs(15);

/// How much longer than the server's own limit a core waits, so that it gets the server's error if there is one.
const LIMIT_MARGIN: Duration = Duration::from_secs(2);

/// Statements that are on their way at once. The driver keeps each in memory until it is answered.
const PIPELINE_MAX: usize = 4_096;

/// A connection, used by one thread at a time.
pub(super) struct PostgresConnection {
    postgres: Postgres,
    role: Role,
    live: RefCell<Option<Arc<OpenConnection>>>,
    in_transaction: Cell<bool>,
}

/// An open connection.
struct OpenConnection {
    session: Session,
    generation: u64,
    /// Prepared statements by their text.
    statements: Mutex<HashMap<String, Statement>>,
}

/// A value to send to the database.
#[derive(Debug)]
struct Parameter<'v>(ValueRef<'v>);

// === impl PostgresConnection ===

impl PostgresConnection {
    pub(super) fn new(postgres: Postgres, role: Role) -> Self {
        Self { postgres, role, live: RefCell::new(None), in_transaction: Cell::new(false) }
    }

    /// The connection, which is opened if there is none. Not within a transaction, which is lost with its connection.
    fn live(&self) -> Result<Arc<OpenConnection>> {
        if let Some(live) = self.current() {
            return Ok(live);
        }
        if self.in_transaction.get() {
            return Err(
                Outage::database(Reason::Unreachable, "the connection was lost in a transaction").into()
            );
        }
        *self.live.borrow_mut() = None;
        let servers = self.postgres.servers();
        let session = match self.role {
            Role::Writer => self.postgres.wait(servers.connect_writer())?,
            Role::Reader | Role::Migrator | Role::Mover => self.postgres.wait(servers.connect(None))?,
        };
        let live = Arc::new(OpenConnection {
            session,
            generation: servers.generation(),
            statements: Mutex::default(),
        });
        if live.session.backend.is_some() {
            let access = if self.role == Role::Reader { "READ ONLY" } else { "" };
            let limits = self.limits("SESSION");
            let sql = format!(
                "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED {access}; {limits}"
            );
            self.wait(&live, live.session.client.batch_execute(&sql))?;
        }
        *self.live.borrow_mut() = Some(Arc::clone(&live));
        Ok(live)
    }

    fn current(&self) -> Option<Arc<OpenConnection>> {
        let live = self.live.borrow().clone().filter(|live| !live.session.client.is_closed())?;
        (self.in_transaction.get() || live.generation == self.postgres.servers().generation()).then_some(live)
    }

    /// The statements that set the server's time limits for the `SESSION` or the transaction (`LOCAL`).
    fn limits(&self, scope: &str) -> String {
        let limits = match self.role {
            Role::Writer | Role::Migrator => [WRITE_MAX, WRITER_IDLE_MAX],
            Role::Reader => [READ_MAX, READ_MAX],
            Role::Mover => [Duration::ZERO; 2],
        };
        let [statement, idle] = limits.map(|limit| limit.as_millis());
        format!(
            "SET {scope} statement_timeout = {statement}; SET {scope} lock_timeout = 0; \
             SET {scope} idle_in_transaction_session_timeout = {idle}"
        )
    }

    /// Blocks until the server answers. Gives up a connection that is frozen or no longer leads to the primary.
    fn wait<T>(
        &self,
        live: &OpenConnection,
        answer: impl Future<Output = std::result::Result<T, tokio_postgres::Error>>,
    ) -> Result<T> {
        let limit = match self.role {
            Role::Writer => Some(WRITE_MAX + LIMIT_MARGIN),
            Role::Reader => Some(READ_MAX + LIMIT_MARGIN),
            Role::Migrator | Role::Mover => None,
        };
        let servers = self.postgres.servers();
        let answered = self.postgres.wait(servers.answer(&live.session, limit, answer));
        match &answered {
            Err(Error::Outage(_)) => *self.live.borrow_mut() = None,
            Err(Error::Postgres(error)) if error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION) => {
                servers.replace_sessions();
            }
            Ok(_) | Err(_) => {}
        }
        answered
    }

    /// Runs `work`, which changes nothing, once more if the connection turns out to have been lost while it was idle.
    fn reconnecting<T>(&self, work: impl Fn() -> Result<T>) -> Result<T> {
        let was_idle = !self.in_transaction.get() && self.current().is_some();
        match work() {
            Err(Error::Outage(_)) if was_idle => work(),
            done => done,
        }
    }

    fn batch(&self, sql: &str) -> Result<()> {
        let live = self.live()?;
        self.wait(&live, live.session.client.batch_execute(sql))
    }

    fn query(&self, sql: &str, parameters: &[ValueRef<'_>]) -> Result<(Arc<OpenConnection>, RowStream)> {
        let live = self.live()?;
        let rows = self.wait(&live, self.request(&live, sql, parameters)?)?;
        Ok((live, rows))
    }

    /// Prepares a statement, which is sent when the future is first polled.
    fn request<'r>(
        &self,
        live: &'r OpenConnection,
        sql: &str,
        parameters: &'r [ValueRef<'r>],
    ) -> Result<impl Future<Output = std::result::Result<RowStream, tokio_postgres::Error>> + use<'r>> {
        let text = translate(sql, parameters);
        let prepared = live.session.backend.map(|_| self.prepare(live, &text, parameters)).transpose()?;
        let client = &live.session.client;
        let values = parameters.iter().copied().map(Parameter);
        Ok(async move {
            match prepared {
                Some(statement) => client.query_raw(&statement, values).await,
                None => client.query_typed_raw(&text, values.zip(parameters.iter().map(kind))).await,
            }
        })
    }

    fn prepare(&self, live: &OpenConnection, text: &str, parameters: &[ValueRef<'_>]) -> Result<Statement> {
        let known = |live: &OpenConnection| live.statements.lock().ok()?.get(text).cloned();
        if let Some(statement) = known(live) {
            return Ok(statement);
        }
        let types: Vec<_> = parameters.iter().map(kind).collect();
        let statement = self.wait(live, live.session.client.prepare_typed(text, &types))?;
        if let Ok(mut statements) = live.statements.lock() {
            statements.insert(text.to_owned(), statement.clone());
        }
        Ok(statement)
    }

    /// Begins a transaction with these `modes`, and runs its `first` statements.
    fn begin_with(&self, modes: &str, first: &str) -> Result<()> {
        self.in_transaction.set(false);
        let begun = self.reconnecting(|| {
            let limits =
                if self.live()?.session.backend.is_some() { String::new() } else { self.limits("LOCAL") };
            self.batch(&format!("BEGIN {modes}; {limits}; {first}"))
        });
        self.in_transaction.set(begun.is_ok());
        if begun.is_err() {
            // If only waiting for the lock failed, the session remains in an aborted transaction, and every later BEGIN
            // would fail.
            *self.live.borrow_mut() = None;
        }
        begun
    }
}

impl Database for PostgresConnection {
    fn run(&self, sql: &str, parameters: &[ValueRef<'_>]) -> Result<usize> {
        if parameters.is_empty() {
            return self.batch(sql).map(|()| 0);
        }
        let (live, rows) = self.query(sql, parameters)?;
        let mut rows = pin!(rows);
        while self.wait(&live, rows.try_next())?.is_some() {}
        Ok(usize::try_from(rows.rows_affected().unwrap_or(0)).unwrap_or(usize::MAX))
    }

    fn each(
        &self,
        sql: &str,
        parameters: &[ValueRef<'_>],
        row: &mut dyn FnMut(&dyn Columns) -> Result<bool>,
    ) -> Result<()> {
        // Outside a transaction, statements only read.
        let (live, rows) = self.reconnecting(|| self.query(sql, parameters))?;
        let mut rows = pin!(rows);
        while let Some(found) = self.wait(&live, rows.try_next())? {
            if !row(&found)? {
                // A pooler may pass the backend on at the end of this answer, even if the next statement is on its way.
                while live.session.backend.is_none() && self.wait(&live, rows.try_next())?.is_some() {}
                break;
            }
        }
        Ok(())
    }

    fn pipeline(&self, statements: &[Queued], row: &mut OnRow<'_>) -> Result<()> {
        let live = self.live()?;
        for (number, part) in statements.chunks(PIPELINE_MAX).enumerate() {
            let parameters: Vec<_> = part.iter().map(Queued::parameters).collect();
            // All are prepared first, because that answer would be stuck behind those that nobody reads yet.
            let requests = part.iter().zip(&parameters);
            let requests =
                requests.map(|(queued, values)| self.request(&live, queued.sql, values).map(Box::pin));
            let mut sent = Vec::with_capacity(part.len());
            for mut request in requests.collect::<Result<Vec<_>>>()? {
                sent.push(match request.as_mut().now_or_never() {
                    Some(answer) => future::ready(answer).left_future(),
                    None => request.right_future(),
                });
            }
            for (position, answer) in (number * PIPELINE_MAX..).zip(sent) {
                let rows = self.wait(&live, async { answer.await?.try_collect::<Vec<_>>().await })?;
                rows.iter().try_for_each(|found| row(position, found))?;
            }
        }
        Ok(())
    }

    fn begin(&self, durable: bool) -> Result<()> {
        let mode = if durable { "on" } else { "off" };
        let lock = format!("SET LOCAL synchronous_commit = {mode}; SELECT pg_advisory_xact_lock({WRITERS})");
        // A stricter level would take its snapshot before the lock is granted, and miss the previous writer's commit.
        self.begin_with("ISOLATION LEVEL READ COMMITTED", &lock)
    }

    fn begin_reading(&self) -> Result<()> {
        self.begin_with("ISOLATION LEVEL REPEATABLE READ READ ONLY", "")
    }

    fn commit(&self, newest: Option<Sequence>) -> Result<()> {
        // The COMMIT of a failed transaction would succeed by rolling back; the statement before it raises the error.
        let sql = match newest {
            Some(newest) => format!("SELECT pg_notify('{CHANNEL}', '{newest}'); COMMIT"),
            None => "SELECT 1; COMMIT".to_owned(),
        };
        let committed = self.batch(&sql);
        if committed.is_ok() {
            self.in_transaction.set(false);
        }
        committed
    }

    fn roll_back(&self) -> Result<()> {
        let rolled_back = self.batch("ROLLBACK");
        self.in_transaction.set(false);
        rolled_back
    }

    fn in_transaction(&self) -> bool {
        self.in_transaction.get() && self.current().is_some()
    }

    fn finish(&self) -> Result<()> {
        *self.live.borrow_mut() = None;
        Ok(())
    }

    fn clock(&self) -> Result<i64> {
        let mut clock = None;
        let sql = "SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint AS now";
        self.each(sql, &[], &mut |row| {
            if let ValueRef::Integer(now) = row.named("now")? {
                clock = Some(now);
            }
            Ok(false)
        })?;
        clock.ok_or(Error::NoRow)
    }

    fn fill(&self, table: &str, columns: &[&str], rows: &[Vec<Value>]) -> Result<()> {
        let live = self.live()?;
        let sql = format!("COPY {table} ({}) FROM STDIN (FORMAT binary)", columns.join(", "));
        // The types of parameters are known.
        let types = vec![Type::TEXT; columns.len()];
        let sink = self.wait(&live, live.session.client.copy_in(&sql))?;
        let mut writer = pin!(BinaryCopyInWriter::new(sink, &types));
        for row in rows {
            let values: Vec<_> = row.iter().map(|value| Parameter(value.to_value())).collect();
            self.wait(&live, writer.as_mut().write_raw(values))?;
        }
        self.wait(&live, writer.finish())?;
        if columns.first() == Some(&"id") {
            let next =
                format!("SELECT setval(pg_get_serial_sequence('{table}', 'id'), max(id)) FROM {table}");
            self.batch(&next)?;
        }
        Ok(())
    }

    fn is_alone(&self) -> Result<bool> {
        let sql = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()
            AND application_name IN ('gossamer', current_setting('application_name')) AND pid <> pg_backend_pid()";
        Ok((self as &Connection).integer(sql)? == 0)
    }

    fn check_writable(&self) -> Result<()> {
        self.postgres.wait(self.postgres.servers().check_writer())?;
        // Not the current value, which readers set themselves.
        let read_only = "SELECT count(*) FROM pg_settings
            WHERE name = 'default_transaction_read_only' AND (reset_val = 'on' OR pg_is_in_recovery())";
        if (self as &Connection).integer(read_only)? > 0 {
            self.postgres.servers().replace_sessions();
            return Err(Outage::database(Reason::ReadOnly, "its transactions are read-only").into());
        }
        let seconds = WRITE_MAX.as_secs();
        let holder = format!(
            "SELECT coalesce(max(pid), 0) FROM pg_locks JOIN pg_stat_activity USING (pid)
            WHERE locktype = 'advisory' AND granted AND (classid::bigint << 32 | objid::bigint) = {WRITERS}
            AND datname = current_database() AND xact_start < now() - interval '{seconds} s'"
        );
        match (self as &Connection).integer(&holder)? {
            0 => Ok(()),
            pid => {
                Err(Outage::database(Reason::Blocked, format!("backend {pid} holds the writers' lock"))
                    .into())
            }
        }
    }
}

/// Converts `?1` to PostgreSQL's syntax, and parameters without a value to NULL, because they would have no type.
fn translate(sql: &str, parameters: &[ValueRef<'_>]) -> String {
    let mut text = String::with_capacity(sql.len());
    let mut pieces = sql.split('?');
    text.extend(pieces.next());
    for piece in pieces {
        let digits = piece.bytes().take_while(u8::is_ascii_digit).count();
        let (number, rest) = piece.split_at(digits);
        let value = number.parse::<usize>().ok().and_then(|number| parameters.get(number.checked_sub(1)?));
        match value {
            Some(ValueRef::Null) => text.push_str("NULL"),
            Some(_) | None => {
                text.push('$');
                text.push_str(number);
            }
        }
        text.push_str(rest);
    }
    text
}

fn kind(value: &ValueRef<'_>) -> Type {
    match value {
        ValueRef::Integer(_) => Type::INT8,
        ValueRef::Text(_) | ValueRef::Null => Type::TEXT,
        ValueRef::Blob(_) => Type::BYTEA,
    }
}

// === impl Columns ===

impl Columns for Row {
    fn named(&self, column: &str) -> Result<ValueRef<'_>> {
        let found = self.columns().iter().position(|known| known.name() == column);
        self.at(found.ok_or_else(|| Error::invalid(format!("no column {column}")))?)
    }

    fn at(&self, column: usize) -> Result<ValueRef<'_>> {
        let kind = self.columns().get(column).map(tokio_postgres::Column::type_);
        let value = match kind {
            Some(&Type::INT8) => self.try_get::<_, Option<i64>>(column)?.map(ValueRef::Integer),
            Some(&Type::INT4) => {
                self.try_get::<_, Option<i32>>(column)?.map(|value| ValueRef::Integer(i64::from(value)))
            }
            Some(&Type::BYTEA) => self.try_get::<_, Option<&[u8]>>(column)?.map(ValueRef::Blob),
            Some(_) | None => self.try_get::<_, Option<&str>>(column)?.map(ValueRef::Text),
        };
        Ok(value.unwrap_or(ValueRef::Null))
    }

    fn width(&self) -> usize {
        self.len()
    }
}

// === impl Parameter ===

impl ToSql for Parameter<'_> {
    fn to_sql(&self, kind: &Type, out: &mut BytesMut) -> std::result::Result<IsNull, Cause> {
        match self.0 {
            ValueRef::Null => Ok(IsNull::Yes),
            ValueRef::Integer(value) => value.to_sql(kind, out),
            // The only character that PostgreSQL cannot store in text.
            ValueRef::Text(text) if text.contains('\0') => text.replace('\0', "\u{fffd}").to_sql(kind, out),
            ValueRef::Text(text) => text.to_sql(kind, out),
            ValueRef::Blob(bytes) => bytes.to_sql(kind, out),
        }
    }

    fn accepts(_kind: &Type) -> bool {
        true
    }

    to_sql_checked!();
}
