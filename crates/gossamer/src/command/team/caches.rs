//! Names the caches that a team takes over, and that lose what the environment of their plugin has given them.

use futures::{StreamExt as _, stream};
use gossamer_server::api::{TryUpstream, calls};
use gossamer_wildcard::Syntax;

use crate::api::Api;
use crate::command::answer::{items, text};
use crate::{names, print};

const TRIALS_AT_ONCE: usize = 8;

const ADVICE: &str = "A team's caches get only the logins and the private networks that `gossamer repo set` gives them, \
    with --upstream-user or --upstream-token-file, and with --upstream-allow.";

/// The team exists by now, so a failure here is only a warning.
pub(super) async fn warn_of_losses(api: &Api, patterns: &[String]) {
    if patterns.is_empty() {
        return;
    }
    let exported = match api.get(&calls::EXPORT.path()).await {
        Ok(exported) => exported,
        Err(error) => {
            return eprintln!("Warning: cannot check whether the team's caches still work: {error:#}");
        }
    };
    let caches = items(&exported, "repositories").filter(|repository| repository.get("upstream").is_some());
    let names = caches.map(|cache| text(cache, "name")).filter(|name| is_owned(patterns, name));
    let trials: Vec<_> = names.map(|name| loss(api, name)).collect();
    let losses: Vec<_> = stream::iter(trials).buffered(TRIALS_AT_ONCE).collect().await;
    for loss in losses.iter().flatten() {
        eprintln!("Warning: {}", print::visible(loss));
    }
    if losses.iter().any(Option::is_some) {
        eprintln!("{ADVICE}");
    }
}

/// A team owns a name with all that is below it.
fn is_owned(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| Syntax::Rule.matches(pattern, &format!("{name}/below")))
}

async fn loss(api: &Api, name: String) -> Option<String> {
    let mut call = TryUpstream::default();
    call.repository = name.clone();
    let reason = match api.ask_with(calls::TRY_UPSTREAM, &call).await {
        Ok(answer) => answer.typed.failure.or(answer.typed.withheld)?,
        Err(error) => format!("its upstream could not be tried: {error:#}"),
    };
    Some(format!("the cache {}: {reason}", names::short(&name)))
}
