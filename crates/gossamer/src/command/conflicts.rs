//! Conflicts between plugins as text: what is wrong, an example request, and the rules involved.

use std::fmt::Write as _;

use gossamer_server::api::{Conflict, Side, Witness};
use serde::Deserialize as _;

use super::answer::cell;

/// Empty if there are none.
pub(super) fn describe<'a>(conflicts: impl IntoIterator<Item = &'a Conflict>) -> String {
    let mut page = String::new();
    for conflict in conflicts {
        let _ = writeln!(page, "conflict: {}", conflict.summary);
        if let Some(Witness { method, path, accept, .. }) = &conflict.witness {
            let accept = accept.as_ref().map(|accept| format!(" with Accept: {}", accept.join(", ")));
            let _ = writeln!(page, "  for example {method} {path}{}", cell(&accept));
        }
        let owner =
            conflict.more.get("owners").and_then(|owners| Side::deserialize(owners.get("side")?).ok());
        for side in [&conflict.by, &owner, &conflict.first, &conflict.second].into_iter().flatten() {
            let rules: Vec<_> =
                side.rules.iter().map(|(rule, line)| format!("{rule} (line {line})")).collect();
            let _ = writeln!(page, "    {}: {}, by {}", side.plugin, side.decision, rules.join(", "));
        }
    }
    page
}
