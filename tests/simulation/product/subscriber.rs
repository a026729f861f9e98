//! A webhook's receiver that keeps its own copy of what is published, from nothing but events.

use std::collections::BTreeMap;

use gossamer_tests::receiver::{Received, Receiver};
use serde_json::Value;

use super::Product;
use super::formats::{build_of, file_name, image_of};
use crate::model::Model;
use crate::names::{Build, Item, Kind, Repo};
use crate::play::patiently;

type Published = BTreeMap<(Repo, Item), Build>;

impl Product {
    pub(super) fn subscribe(&self, name: &str, receiver: &Receiver) {
        let url = receiver.url();
        self.administer(&format!(
            "webhook set {name} --url {url} --allow 127.0.0.1/32 --unsigned --backfill --derived false"
        ));
    }

    /// One of the models must agree.
    pub async fn compare_subscriber(&self, models: &[Model], is_late: bool) -> Result<(), String> {
        if !is_late {
            return compare(models, &self.subscriber, self.outdated_events).await;
        }
        let receiver = Receiver::start().await;
        self.subscribe("late", &receiver);
        let compared = compare(models, &receiver, 0).await;
        self.administer("webhook delete late");
        compared
    }
}

async fn compare(models: &[Model], receiver: &Receiver, outdated: usize) -> Result<(), String> {
    patiently(async || {
        let events = receiver.received();
        models.iter().map(|model| agrees(model, &events[outdated..])).reduce(Result::or).unwrap()
    })
    .await
}

fn agrees(model: &Model, events: &[Received]) -> Result<(), String> {
    let of_repo =
        |repo| model.at(repo).published().into_iter().map(move |(item, build)| ((repo, item), build));
    let published: Published = model.repos().into_iter().flat_map(of_repo).collect();
    let told = told(model, events);
    if told == published {
        return Ok(());
    }
    let lacking: Vec<_> = published.iter().filter(|(name, build)| told.get(name) != Some(build)).collect();
    let surplus: Vec<_> = told.iter().filter(|(name, build)| published.get(name) != Some(build)).collect();
    Err(format!("the subscriber lacks {lacking:?}, and has {surplus:?}"))
}

/// Follows the events as `reference/events.md` explains them.
fn told(model: &Model, events: &[Received]) -> Published {
    let mut tags = BTreeMap::<String, Value>::new();
    for received in events {
        let event = received.json()["data"].take();
        let key = format!("{}:{}", event["repository"], event["tag"]);
        let is_beside = |put: &Value| put["repository"] == event["repository"];
        match event["action"].as_str().unwrap() {
            "manifest-put" | "tag-put" if event["kind"] == "published" => drop(tags.insert(key, event)),
            "tag-delete" => drop(tags.remove(&key)),
            "manifest-delete" => tags.retain(|_, put| !is_beside(put) || put["digest"] != event["digest"]),
            "repository-delete" => tags.retain(|_, put| !is_beside(put)),
            _ => {}
        }
    }
    tags.values().filter_map(|put| understand(model, put)).collect()
}

/// None for an image without a tag, and for Maven's POM.
fn understand(model: &Model, put: &Value) -> Option<((Repo, Item), Build)> {
    let repo = model.repos().into_iter().find(|repo| put["repository_name"] == repo.to_string())?;
    let name = put[if repo.0 == Kind::Image { "tag" } else { "file" }].as_str()?;
    let item = repo.0.items().into_iter().find(|item| name.ends_with(&file_name(repo.0, *item)))?;
    let build = if repo.0 == Kind::Image {
        image_of(put["digest"].as_str()?)
    } else {
        build_of(repo.0, item, |content| put["manifest"]["layers"][0]["digest"] == content.digest)
    };
    Some(((repo, item), build.unwrap_or(Build::MAX)))
}
