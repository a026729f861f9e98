//! Statements that are sent together, so that they cost one round trip to a database server.

use super::{Connection, Parameters, Result, Row, ToValue, Value, ValueRef};

type Reader<'r, S> = Box<dyn Fn(&mut S, &Row<'_>) -> Result<()> + 'r>;

/// Statements that will run in order within a transaction. Their rows are read into an `S`.
#[derive(Default)]
pub(crate) struct Batch<'r, S = ()> {
    statements: Vec<Queued>,
    /// One for each statement.
    readers: Vec<Reader<'r, S>>,
}

/// A statement of a [`Batch`].
pub(crate) struct Queued {
    pub(crate) sql: &'static str,
    parameters: Vec<Value>,
}

// === impl Batch ===

impl<'r, S: Default> Batch<'r, S> {
    pub(crate) fn execute(&mut self, sql: &'static str, parameters: impl Parameters) {
        self.statements.push(Queued::new(sql, parameters));
        self.readers.push(Box::new(|_, _| Ok(())));
    }

    /// `read` is called for each row.
    pub(crate) fn query(
        &mut self,
        sql: &'static str,
        parameters: impl Parameters,
        read: impl Fn(&mut S, &Row<'_>) -> Result<()> + 'r,
    ) {
        self.statements.push(Queued::new(sql, parameters));
        self.readers.push(Box::new(read));
    }

    pub(crate) fn run(self, connection: &Connection) -> Result<S> {
        let mut state = S::default();
        if !self.statements.is_empty() {
            connection.pipeline(&self.statements, &mut |position, row| {
                self.readers.get(position).map_or(Ok(()), |read| read(&mut state, row))
            })?;
        }
        Ok(state)
    }
}

// === impl Queued ===

impl Queued {
    fn new(sql: &'static str, parameters: impl Parameters) -> Self {
        Self { sql, parameters: parameters.with(|values| values.iter().copied().map(Value::from).collect()) }
    }

    pub(crate) fn parameters(&self) -> Vec<ValueRef<'_>> {
        self.parameters.iter().map(Value::to_value).collect()
    }
}
