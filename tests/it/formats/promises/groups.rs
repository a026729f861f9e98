//! What a member of a group has served outranks what its upstream says later.

use reqwest::Method;
use serde_json::json;

use super::Difference;
use super::repository::Repository;

const GROUP: &str = "group";
const VENDOR: &str = "of-vendor";
const STRANGER: &str = "of-stranger";

/// `stranger` has the versions 1, 2, 9 and 10 with other content than the vendor.
pub(super) async fn a_name_stays_with_the_member_that_has_served_it(stranger: Repository<'_>) {
    let vendor = stranger.beside("vendor");
    vendor.upload(1, "vendor").await.ok();
    if let Some(neighbour) = vendor.format.neighbour {
        vendor.send(neighbour()).await.ok();
    }
    let [group, first, second] = [GROUP, VENDOR, STRANGER].map(|name| stranger.beside(name));
    first.follow(vendor, json!({})).await.ok();
    second.follow(stranger, json!({})).await.ok();
    let includes = [VENDOR, STRANGER].map(|name| format!("{}/{name}", group.format.name));
    let included =
        group.call(Method::PUT, "/settings", json!({ "settings": { "includes": includes } })).await;
    if group.differs(Difference::HasNoGroups) {
        included.is_refused(400, "cannot be a group");
        assert_eq!(first.listed().await, [1]);
        first.fetch(1).await;
        vendor.forget(None).await.ok();
        // The signed index follows the upstream, and the file stays for those who know its URL.
        assert!(first.listed().await.is_empty());
        assert!(first.serves(1, "vendor").await);
        return;
    }
    included.ok();
    assert_is_the_vendors(group).await;
    group.fetch(1).await;
    // Other clients use the later member directly, so that it has stored its own files of these names.
    for minor in [1, 9] {
        second.fetch(minor).await;
    }
    vendor.forget(None).await.ok();
    assert_is_the_vendors(group).await;
}

/// The instance has not seen the vendor's package go.
pub(super) async fn only_a_purge_frees_the_name(any: Repository<'_>) {
    if any.differs(Difference::HasNoGroups) {
        return;
    }
    let group = any.beside(GROUP);
    assert_is_the_vendors(group).await;

    let package = json!({ "package": group.format.package });
    any.beside(VENDOR).call(Method::DELETE, "/fetched", package).await.ok();
    assert!(group.listed().await.contains(&9));
    assert!(group.serves(1, "own").await && group.serves(9, "own").await);
}

async fn assert_is_the_vendors(group: Repository<'_>) {
    let is_merged = group.differs(Difference::MergesUpstreams);
    let listed = group.listed().await;
    assert!(listed == [1] || (is_merged && listed.contains(&1)), "{listed:?}");
    assert!(group.serves(1, "vendor").await);
    assert_eq!(group.download(9).await.status.is_success(), is_merged);
    // Gems have an index of all packages beside that of each.
    if group.format.name == "gems" {
        let all = group.request(Method::GET, "versions").send().await.unwrap().text().await.unwrap();
        assert!(all.contains("demo 1.1.0") && !all.contains("1.9.0"), "{all}");
    }
}
