//! Completes a file that an earlier release has exported, before it is applied. Pure.
//!
//! Files stay in git for years. What a file lacks because its release could not export it keeps its present value. A file
//! without a stamp may be of any release.

use gossamer_server_api::api;
use gossamer_settings::MirrorKind;
use gossamer_settings::images::ImageSettings;
use serde_json::Value;

use super::stamp::Stamp;
use super::state::State;
use super::upgrading::{CARRIED, mark_of_login};
use super::upstreams::origin;
use super::values::Values;
use super::{Document, Kind};

/// The first release that exports plugins, the settings of mirrors and of images, and all switches of guards.
const EXPORTS_PLUGINS: [u64; 2] = [0, 4];

/// The first release that exports `only_packages`, and the logins that earlier ones have read from netrc files.
const EXPORTS_ALL_LOGINS: [u64; 2] = [0, 5];

const LATER_CACHE_KEYS: [&str; 3] = ["age_exceptions", "minimum_age_seconds", "offline"];

const LATER_FORMAT_KEY: &str = "relisted";

/// Whether a file with this stamp could have all settings of formats and images.
pub(super) fn is_complete(stamp: Option<&Stamp>) -> bool {
    stamp.is_some_and(|stamp| stamp.is_since(EXPORTS_PLUGINS))
}

/// Returns the kinds that the file can have, and of which a prune may therefore delete what it does not name.
pub(super) fn migrate(file: &mut [Document], stamp: Option<&Stamp>, present: &State) -> Vec<Kind> {
    if !stamp.is_some_and(|stamp| stamp.is_since(EXPORTS_ALL_LOGINS)) {
        for document in file.iter_mut() {
            if let Document::Repository(repository) = document {
                keep_carried_logins(repository, is_complete(stamp), present);
            }
        }
        keep_only_packages(file, present);
    }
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

/// The present settings of a format that an incomplete file leaves alone.
pub(super) fn later_format_settings(present: &Values) -> Option<(String, Value)> {
    present.get(LATER_FORMAT_KEY).map(|value| (LATER_FORMAT_KEY.to_owned(), value.clone()))
}

/// Their secrets would be lost for good, since an upgrade carries each only once.
fn keep_carried_logins(file: &mut api::RepositoryResource, has_mirrors: bool, state: &State) {
    let Some(present) = state.repository(&file.name) else { return };
    let present = present.document(&file.name, None);
    let is_carried = |server: &api::UpstreamSettings| {
        state.mark(CARRIED, &mark_of_login(&present.name, &server.url)).is_some()
    };
    let leaves_mirror_alone =
        !has_mirrors && MirrorKind::of(&file.name).is_some() && file.settings.is_empty();
    if leaves_mirror_alone && file.upstream.is_none() {
        file.upstream = present.upstream.clone().filter(is_carried);
    }
    for carried in present.upstream.iter().chain(&present.logins).filter(|server| is_carried(server)) {
        let mut servers = file.upstream.iter_mut().chain(&mut file.logins);
        match servers.find(|server| origin(&server.url).is_ok_and(|origin| origin == carried.url)) {
            Some(server) => complete_login(server, carried),
            None if present.logins.contains(carried) => file.logins.push(carried.clone()),
            // The file gives the repository another upstream, or none.
            None => {}
        }
    }
}

fn complete_login(server: &mut api::UpstreamSettings, carried: &api::UpstreamSettings) {
    if server.username.is_none() && !server.bearer {
        server.username.clone_from(&carried.username);
        server.bearer = carried.bearer;
    }
    if server.client_certificate.is_none() {
        server.client_certificate.clone_from(&carried.client_certificate);
    }
}

/// Without it, a guard that has no scanner would be refused.
fn keep_only_packages(file: &mut [Document], state: &State) {
    for document in file {
        if let Document::Guard(guard) = document
            && let Some(present) = state.guard(&guard.name)
            && guard.judges_vulnerabilities()
            && guard.scanners.is_empty()
        {
            guard.only_packages |= present.only_packages;
        }
    }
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
