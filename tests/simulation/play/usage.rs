//! Compares what `gossamer usage` states with the model.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Game;
use crate::model::{Model, exceptions};
use crate::names::{Blob, Place, Repo, Team, Who};
use crate::product::formats;
use crate::step::{Change, Step};

impl Game {
    pub(super) async fn compare_usage(&mut self) -> Result<(), String> {
        let usage = self.product.get(Who::Admin, "/api/v1/usage").await.json();
        let mut indexes = BTreeMap::new();
        for repo in self.model().repos().into_iter().filter(|repo| exceptions::keeps_replaced_indexes(repo.0))
        {
            if bytes_of(&usage, repo) > *self.model().usage_of(repo, size).end() {
                indexes.insert(repo, self.product.bytes_of_stored_index(repo).await);
            }
        }
        self.possible.keep(|model| compare(model, &usage, &indexes))?;
        let of_team = |team: &Team| (*team, bytes_in(&usage["teams"], "name", &team.to_string()));
        let teams: BTreeMap<_, _> = Team::ALL.iter().map(of_team).collect();
        self.possible.each(|model| model.usage = Some(teams.clone()));
        Ok(())
    }

    /// What a refusal must leave as it is: the last change, and the exact usage wherever no blob may stay behind.
    pub(super) async fn traces(&self, step: Step) -> Value {
        let latest = self.product.get(Who::Admin, "/api/v1/activity?limit=100").await.json();
        let entries = latest["entries"].as_array().unwrap_or_else(|| panic!("the activity is {latest}"));
        // A guard's refusal of an earlier download is no change, and is recorded in the background.
        let activity = entries.iter().find(|entry| entry["action"] != "refuse");
        let is_uploaded_to = |repo| {
            let is_upload =
                |change| matches!(change, Change::Publish(..) | Change::Push(_) | Change::Attach(..));
            matches!(step, Step::Change(_, it, change) if it == repo && is_upload(change))
        };
        let mut repos = self.model().repos();
        repos.retain(|repo| self.model().is_at_rest(*repo) && !is_uploaded_to(*repo));
        let usage = self.product.get(Who::Admin, "/api/v1/usage").await.json();
        let bytes = |repo: Repo| (repo.to_string(), bytes_of(&usage, repo));
        json!({ "activity": activity, "usage": repos.into_iter().map(bytes).collect::<BTreeMap<_, _>>() })
    }
}

/// `indexes` has the bytes that repositories take beyond what the model knows.
fn compare(model: &Model, usage: &Value, indexes: &BTreeMap<Repo, u64>) -> Result<(), String> {
    let mut sums = BTreeMap::<Team, u64>::new();
    for repo in model.repos() {
        let (bytes, expected) = (bytes_of(usage, repo), model.usage_of(repo, size));
        let excused = indexes.get(&repo).copied().unwrap_or_default();
        if !(*expected.start()..=expected.end() + excused).contains(&bytes) {
            return Err(format!(
                "{repo} takes {bytes} bytes, and not {expected:?} and {excused} more for its index"
            ));
        }
        *sums.entry(repo.team()).or_default() += bytes;
    }
    // Where the group of images records which member has a name.
    let records = format!("{}/gossamer.cache", Place::Group);
    *sums.entry(Team::Web).or_default() += bytes_in(&usage["repositories"], "repository", &records);
    for (team, sum) in sums {
        let expected = model.usage_of_team(team, sum, size);
        if !expected.contains(&bytes_in(&usage["teams"], "name", &team.to_string())) {
            return Err(format!("{team} must take {expected:?} bytes: {usage}"));
        }
    }
    Ok(())
}

fn size(blob: Blob) -> u64 {
    formats::content(blob).bytes.len() as u64
}

fn bytes_of(usage: &Value, repo: Repo) -> u64 {
    bytes_in(&usage["repositories"], "repository", &repo.long())
}

/// The bytes that a list of `gossamer usage` states for this name, or 0 if it lacks the name.
fn bytes_in(list: &Value, field: &str, name: &str) -> u64 {
    let entry = list.as_array().unwrap().iter().find(|entry| entry[field] == name);
    entry.map_or(0, |entry| entry["bytes"].as_u64().unwrap())
}
