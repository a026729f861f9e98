//! Finds the groups that an import of named repositories has brought without their members.

use serde_json::Value;

use super::Work;
use crate::api::Api;
use crate::command::answer::items;
use crate::command::managed::Managed;

/// The parts in which formats keep their settings.
const SETTINGS_PARTS: [&str; 2] = ["/settings", "/simple.index"];

/// A warning for each.
pub(super) async fn members_left_out(api: &Api, works: &[Work]) -> Vec<String> {
    let parts = || works.iter().filter_map(|work| work.repository.strip_prefix("artifacts/"));
    let mut warnings = Vec::new();
    for group in parts().filter_map(|part| SETTINGS_PARTS.iter().find_map(|end| part.strip_suffix(end))) {
        for member in members(api, group).await.unwrap_or_default() {
            if !parts().any(|part| part.starts_with(&format!("{member}/"))) {
                warnings
                    .push(format!("{group} includes {member}, of which nothing was imported: name it too"));
            }
        }
    }
    warnings
}

/// None if its plugin does not tell. `doctor` reports a missing member later.
async fn members(api: &Api, group: &str) -> Option<Vec<String>> {
    let answer = Managed::parse(api, group).ok()?.settings().await.ok()?;
    let inclusions = items(answer.get("settings")?, "includes").filter_map(Value::as_str);
    Some(inclusions.filter_map(|inclusion| inclusion.split('=').next()).map(str::to_owned).collect())
}
