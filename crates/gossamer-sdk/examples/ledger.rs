//! A plugin with state: it receives an event for every push of its media type and lists the pushes at
//! `/artifacts/ledger/{repository}`.

use std::process::ExitCode;
use std::sync::Arc;

use gossamer_sdk::axum::extract::{Path, State};
use gossamer_sdk::axum::{Router, http::StatusCode, routing::get};
use gossamer_sdk::{Action, Context, Effect, Event, Migration, Plugin, PluginError, Retry, Schema};

/// To change the tables, append a migration.
const SCHEMA: Schema = Schema::new(
    "ledger",
    &[Migration::Sql("CREATE TABLE IF NOT EXISTS pushes (repository TEXT, tag TEXT, digest TEXT)")],
);

struct Ledger {
    context: Context,
}

impl Plugin for Ledger {
    const NAME: &'static str = "ledger";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] = &["application/vnd.ledger.v1+json"];

    async fn start(context: Context) -> Result<Self, PluginError> {
        context.database.migrate(SCHEMA).await?;
        Ok(Self { context })
    }

    fn router(self: Arc<Self>) -> Router {
        Router::new().route("/artifacts/ledger/{repository}", get(list)).with_state(self)
    }

    /// The effect is written exactly once, however often the event is delivered.
    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        let Some(tag) = event.tag.as_ref().filter(|_| event.action == Action::ManifestPut) else {
            return Ok(Effect::none());
        };
        let row = [event.repository.to_string(), tag.to_string(), event.digest.to_string()];
        Ok(Effect::new(|tables| tables.execute("INSERT INTO pushes VALUES (?1, ?2, ?3)", row).map(drop)))
    }
}

async fn list(State(plugin): State<Arc<Ledger>>, Path(name): Path<String>) -> Result<String, StatusCode> {
    let read = plugin.context.database.read(move |tables| {
        let select = "SELECT tag || ' ' || digest || char(10) FROM pushes WHERE repository = ?1";
        let mut statement = tables.prepare(select)?;
        statement.query_map([format!("artifacts/ledger/{name}")], |row| row.get::<_, String>(0))?.collect()
    });
    read.await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
}

fn main() -> ExitCode {
    gossamer_sdk::main::<Ledger>()
}
