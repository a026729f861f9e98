//! A ref is promoted with its objects and deltas, or not at all.

use gossamer_sdk::Precondition;
use gossamer_sdk::files::FileFormat as _;
use serde_json::json;

use super::{Archive, Instance, PLUGIN_KEY, assert_refused, full_name};
use crate::format::{Format, Repository};
use crate::summaries::{SIGNATURE, SUMMARY};

#[tokio::test(start_paused = true)]
async fn one_ref_of_several_is_promoted_only_with_a_key_or_a_waiver() {
    let depot = Instance::start().await;
    let mut archive = Archive::of(&["os/main", "os/next"]);
    depot.push("testing", &archive).await.unwrap();
    let trial = json!({ "names": ["os/main"], "dry_run": true });
    assert_refused(depot.promote("testing", "stable", trial).await, "also lists os/next");
    let misspelt = json!({ "names": ["os/main", "os/absent"] });
    assert_refused(depot.promote("testing", "keyed", misspelt).await, "os/absent");
    assert_eq!(depot.file("keyed", SUMMARY).await, None);

    for name in ["os/main", "refs/heads/os/main"] {
        depot.promote("testing", "keyed", json!({ "names": [name] })).await.unwrap();
        depot.assert_serves("keyed", &archive, "os/main").await;
        assert!(depot.is_signed_by("keyed", PLUGIN_KEY).await);
        archive.commit("os/main");
        depot.push("testing", &archive).await.unwrap();
    }
    assert_eq!(depot.file("keyed", &archive.path_of("os/next", ".commit")).await, None);

    depot.promote("testing", "waived", json!({ "names": ["os/next"] })).await.unwrap();
    depot.assert_serves("waived", &archive, "os/next").await;
    assert_eq!(depot.file("waived", SIGNATURE).await, None);
}

#[tokio::test(start_paused = true)]
async fn what_beskarctl_has_pushed_is_promoted_as_a_whole_or_by_the_full_name_of_a_ref() {
    let depot = Instance::start().await;
    let archive = Archive::of(&["os/old"]);
    let client = depot.registry.client();
    let repository: Repository = full_name("beskar").parse().unwrap();
    for (path, content) in &archive.files {
        // `beskarctl` makes the tag of the whole path, and the title of its last component.
        let tag = Format::tag(path).unwrap();
        let blob = client.push_blob(repository.content(), content.clone().into()).await.unwrap();
        let (_, image) = Format::image(path.rsplit('/').next().unwrap(), blob).unwrap();
        client.put_image(repository.content(), &tag, &image, Precondition::Anything).await.unwrap();
    }
    depot.push("keyed", &Archive::of(&["main"])).await.unwrap();

    depot.promote("beskar", "keyed", json!({ "names": ["os/old"] })).await.unwrap();
    depot.assert_serves("keyed", &archive, "os/old").await;
    assert!(depot.is_signed_by("keyed", PLUGIN_KEY).await);
    depot.promote("beskar", "whole", json!({})).await.unwrap();
    depot.assert_is_copy("whole", &archive).await;
    assert_refused(depot.promote("beskar", "keyed", json!({ "names": ["old"] })).await, "not found");
}
