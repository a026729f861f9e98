//! Tests of rules that remove more than one transaction may.

use super::*;
use crate::Item;
use crate::catalog::{Change, CollectionChange, Expire};
use crate::files::tests::{put, tag};
use crate::testing::{digest_of, stamp};

#[tokio::test]
async fn a_rule_removes_in_slices_that_leave_nothing_half_removed_and_spare_what_is_pushed_in_between() {
    let rule = json!({ "older_than": "1d" });
    let fixture = keeping(rule.clone()).await;
    let make_old = || fixture.database().execute("UPDATE tags SET moved = 0").unwrap();
    let files: Vec<_> = (0..190).map(|number| number.to_string()).collect();
    fixture.store_files("a", &files, "x").await;
    // The tag of the index sorts first, and those of its child and of the signature last.
    let child = fixture.image("a", "z", b"child").await.digest;
    let described = descriptor(IMAGE, image(b"child").to_string().as_bytes());
    fixture.put("a", "0", INDEX, &json!({ "schemaVersion": 2, "manifests": [described] })).await.unwrap();
    let signature = fixture.image("a", &format!("sha256-{}.sig", child.hex()), b"signature").await.digest;
    let mut referrer = image(b"signature");
    referrer["subject"] = described;
    fixture.put("a", &digest_of(&referrer).to_string(), IMAGE, &referrer).await.unwrap();
    make_old();
    pass().await;

    let (catalog, stamp) = (&fixture.registry.inner.catalog, stamp());
    let own = crate::retention::OwnRule { keep: serde_json::from_value(rule).unwrap(), ..Default::default() };
    let policy = Arc::clone(&fixture.registry.inner.collection);
    let rules = crate::retention::Rules { policy, own: Some(own), immutable: Default::default() };
    let remove_slice = async |expiry| {
        let expire = Expire { repository: name("a"), expiry, rules: rules.clone(), stamp: stamp.clone() };
        let applied =
            catalog.apply(Change::Collection(CollectionChange::Expire(Box::new(expire)))).await.unwrap();
        let count = applied.removals.iter().filter(|removal| !matches!(removal.item, Item::Blob(_))).count();
        assert!((1..=129).contains(&count), "{count}");
        let usage = catalog.usage(None).unwrap();
        assert_eq!(usage.tags, usage.manifests);
        applied.expiry
    };
    let first = remove_slice(catalog.expiry(&name("a"), &rules, stamp.at).unwrap().unwrap()).await.unwrap();
    for digest in [child, signature, digest_of(&referrer)] {
        assert!(!has(&fixture, &digest.to_string()).await);
    }
    let second = remove_slice(first).await.unwrap();
    assert_eq!(second.done, 2, "its own removals do not outdate a plan");
    let last = files.iter().max_by_key(|file| tag(file)).unwrap();
    pass().await;
    assert_eq!(
        fixture.commit("a", vec![put(last, "x")]).await.unwrap().sequence,
        None,
        "only its age changes"
    );
    assert_eq!(remove_slice(second).await, None);
    assert_eq!(fixture.names("a").await, [last.as_str()]);

    let undone = fixture.registry.undo_collection().await.unwrap();
    assert_eq!((undone.restored, undone.not_restored), (2 * 189 + 7, 0));
    check_usage(&fixture, "a").await;
    fixture.registry.forget_restored(&name("a")).await.unwrap();
    make_old();
    pass().await;
    let forced = crate::CollectionOptions { force: true, ..Default::default() };
    let report = fixture.registry.collect_with(forced).await.unwrap().report;
    assert_eq!((report.tags, report.manifests), (193, 194));
}
