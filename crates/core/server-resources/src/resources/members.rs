//! Keeps the names of a group's members from those who may not read them.

use std::collections::BTreeSet;

use gossamer_server_access::access::{Action, Principal};
use gossamer_server_api::api;
use gossamer_settings::Settings;
use serde_json::{Value, json};

use super::values::Values;
use super::{Error, Kind, Resources};

/// The settings that name members.
const KEYS: [&str; 3] = ["includes", "assigned", "upload_to"];

impl Resources {
    pub(super) async fn hide_members(&self, principal: &Principal, values: &mut Values) {
        let Some(mut members) = members_in(values) else { return };
        let hidden = self.unreadable(principal, members.clone()).await;
        members.hide(&hidden);
        replace_members(values, &members);
    }

    pub(super) async fn hide_members_in(&self, principal: &Principal, changes: &mut [api::ResourceChange]) {
        for change in changes.iter_mut().filter(|change| change.kind == Kind::Repository.word()) {
            if !change.name.starts_with("artifacts/") || !self.has_settings_in_record(&change.name) {
                continue;
            }
            for resource in change.before.iter_mut().chain(&mut change.after) {
                let Some(Value::Object(settings)) = resource.get_mut("settings") else { continue };
                let mut values = std::mem::take(settings).into_iter().collect();
                self.hide_members(principal, &mut values).await;
                settings.extend(values);
            }
        }
    }

    /// A change must not drop the members that its author cannot see.
    pub(super) async fn restore_members(
        &self,
        principal: &Principal,
        wanted: &mut Values,
        stored: &Values,
    ) -> Result<(), Error> {
        let Some(mut members) = members_in(wanted) else { return Ok(()) };
        let stored = members_in(stored).unwrap_or_default();
        let hidden = self.unreadable(principal, stored.clone()).await;
        members.restore_hidden(stored, &hidden).map_err(Error::invalid)?;
        replace_members(wanted, &members);
        Ok(())
    }

    async fn unreadable(&self, principal: &Principal, mut members: Settings) -> BTreeSet<String> {
        let names: BTreeSet<_> = members.selections().map(|selection| selection.repository.clone()).collect();
        let mut hidden = BTreeSet::new();
        for name in names {
            let Ok(member) = format!("artifacts/{name}").parse() else { continue };
            if !self.access.may_on_whole(principal, Action::Pull, &member).await {
                hidden.insert(name);
            }
        }
        hidden
    }
}

/// None if there are none, or they are invalid, which the format then reports.
fn members_in(values: &Values) -> Option<Settings> {
    if !KEYS.iter().any(|key| values.contains_key(*key)) {
        return None;
    }
    Settings::of_keys(json!(values), &KEYS).ok()
}

fn replace_members(values: &mut Values, members: &Settings) {
    values.extend(members.fields().into_iter().filter(|(key, _)| KEYS.contains(&key.as_str())));
}
