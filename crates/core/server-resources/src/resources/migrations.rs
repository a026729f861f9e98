//! Completes a file that an earlier release has exported, before it is applied. Pure.
//!
//! Files stay in git for years. What a file lacks because its release could not export it keeps its present value. A file
//! without a stamp may be of any release.

use gossamer_settings::images::ImageSettings;
use serde_json::Value;

use super::formats::Values;
use super::stamp::Stamp;
use super::state::State;
use super::{Document, Kind};

/// The first release that exports plugins, the settings of mirrors and of images, and all switches of guards.
const EXPORTS_ALL: [u64; 2] = [0, 4];

const LATER_CACHE_KEYS: [&str; 3] = ["age_exceptions", "minimum_age_seconds", "offline"];

const LATER_FORMAT_KEY: &str = "relisted";

/// Whether a file with this stamp could have every setting.
pub(super) fn is_complete(stamp: Option<&Stamp>) -> bool {
    stamp.is_some_and(|stamp| stamp.is_since(EXPORTS_ALL))
}

/// Returns the kinds that the file can have, and of which a prune may therefore delete what it does not name.
pub(super) fn migrate(file: &mut [Document], stamp: Option<&Stamp>, present: &State) -> Vec<Kind> {
    let mut kinds = Vec::from(Kind::ALL);
    if is_complete(stamp) {
        return kinds;
    }
    keep_image_settings(file, present);
    keep_guard_switches(file, present);
    if file.iter().all(|document| document.kind() != Kind::Plugin) {
        kinds.retain(|kind| *kind != Kind::Plugin);
    }
    kinds
}

/// The present settings of a format that an incomplete file leaves alone. They are known only once its plugin is asked.
pub(super) fn later_format_settings(present: &Values) -> Option<(String, Value)> {
    present.get(LATER_FORMAT_KEY).map(|value| (LATER_FORMAT_KEY.to_owned(), value.clone()))
}

fn keep_image_settings(file: &mut [Document], state: &State) {
    for document in file {
        let Document::Repository(repository) = document else { continue };
        let Some(present) = state.repository(&repository.name) else { continue };
        let is_cache = repository.upstream.is_some();
        let is_later =
            |key: &str| ImageSettings::KEYS.contains(&key) || (is_cache && LATER_CACHE_KEYS.contains(&key));
        for (key, value) in present.settings.iter().filter(|(key, _)| is_later(key)) {
            repository.settings.entry(key.clone()).or_insert(value.clone());
        }
    }
}

fn keep_guard_switches(file: &mut [Document], state: &State) {
    for document in file {
        if let Document::Guard(guard) = document
            && let Some(present) = state.guard(&guard.name)
        {
            guard.hide_refused |= present.hide_refused;
            guard.only_fixed |= present.only_fixed && guard.judges_vulnerabilities();
        }
    }
}
