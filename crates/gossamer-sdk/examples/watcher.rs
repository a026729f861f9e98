//! A plugin that prints the events it subscribes to. It claims nothing, and answers no requests.

use std::process::ExitCode;
use std::sync::Arc;

use gossamer_sdk::axum::Router;
use gossamer_sdk::{Context, Effect, Event, Plugin, PluginError, Retry, Subscribe, Summary, summary_of};

struct Watcher;

impl Plugin for Watcher {
    const NAME: &'static str = "watcher";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const SUBSCRIBE: Option<Subscribe> = Some(Subscribe::ALL.repositories(&["**"]).without_derived());
    const EVENTS_FROM_NOW: bool = true;
    const EVENTS_CONCURRENCY: usize = 2;

    async fn start(_context: Context) -> Result<Self, PluginError> {
        Ok(Self)
    }

    fn router(self: Arc<Self>) -> Router {
        Router::new()
    }

    /// Called in order for each repository, and perhaps twice for one event.
    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        let Summary { repository, kind, file, user, .. } = summary_of(event);
        let user = user.as_deref().unwrap_or("a plugin");
        let tag = event.tag.as_ref().map(ToString::to_string);
        let name = file.or(tag).unwrap_or_else(|| event.digest.to_string());
        println!("{} in {repository} by {user}: {name} ({})", event.action, kind.as_str());
        Ok(Effect::none())
    }
}

fn main() -> ExitCode {
    gossamer_sdk::main::<Watcher>()
}
