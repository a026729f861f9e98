//! Tests of quotas: exact to the byte for every way of pushing, and consistent with the actual contents.

use gossamer_oci::{Algorithm, Digest};
use serde_json::json;

use super::{Quota, Usage};
use crate::Error;
use crate::testing::{Fixture, IMAGE, author, body_of, image, name};

fn quota(text: serde_json::Value) -> Quota {
    serde_json::from_value(text).unwrap()
}

#[test]
fn a_quota_is_for_a_name_and_those_below_it() {
    let team = quota(json!({ "below": "team/a", "tags": 1 }));
    for (repository, is_for) in [("team/a", true), ("team/a/b", true), ("team/ab", false), ("team", false)] {
        assert_eq!(team.is_for(&name(repository)), is_for, "{repository}");
    }
    assert!(quota(json!({ "tags": 1 })).is_for(&name("any")));
}

#[test]
fn only_changes_that_increase_the_usage_are_refused() {
    let quota = quota(json!({ "bytes": 10, "tags": 2 }));
    let usage = |bytes, tags| Usage { bytes, manifests: 99, tags };
    assert!(quota.check(&usage(9, 2), &usage(10, 2)).is_ok());
    assert!(quota.check(&usage(12, 2), &usage(12, 2)).is_ok(), "the quota was reduced");
    let refused = quota.check(&usage(9, 2), &usage(11, 2));
    assert!(matches!(refused, Err(Error::QuotaExceeded { what: "bytes", limit: 10, .. })));
    assert!(matches!(
        quota.check(&usage(9, 2), &usage(9, 3)),
        Err(Error::QuotaExceeded { what: "tags", .. })
    ));
}

#[tokio::test]
async fn tags_and_manifests_beyond_a_quota_are_refused_and_deleting_makes_room() {
    let quotas = vec![quota(json!({ "below": "team", "tags": 2, "manifests": 3 }))];
    let fixture = Fixture::with(|config| config.quotas = quotas).await;
    fixture.image("team/a", "v1", b"1").await;
    fixture.image("team/b", "v1", b"1").await;
    let refused = fixture.try_image("team/c", "v1", b"1").await;
    assert!(matches!(refused, Err(Error::QuotaExceeded { what: "tags", limit: 2, .. })), "{refused:?}");
    fixture.image("team/a", "v1", b"2").await; // the tag moves, and its manifest is the third
    let refused = fixture.try_image("team/a", "v1", b"3").await;
    assert!(matches!(refused, Err(Error::QuotaExceeded { what: "manifests", .. })));
    fixture.image("other", "v1", b"3").await;
    fixture.registry.delete_repository(&name("team/b"), author()).await.unwrap();
    fixture.image("team/a", "v2", b"3").await;
}

#[tokio::test]
async fn no_way_of_pushing_bytes_exceeds_a_quota() {
    let quotas = vec![quota(json!({ "below": "team", "bytes": 1_000 }))];
    let fixture = Fixture::with(|config| config.quotas = quotas).await;
    let exceeded = |error: Error| matches!(error, Error::QuotaExceeded { what: "bytes", limit: 1_000, .. });
    let (team, large, half) = (name("team/a"), [b'x'; 1_001], [b'y'; 600]);
    let digest = |content: &[u8]| Digest::sha256(content);
    let put = async |content: &[u8]| {
        fixture.registry.put_blob(&team, "ann", &digest(content), body_of(content)).await
    };
    assert!(exceeded(put(&large).await.unwrap_err()));
    put(&half).await.unwrap();
    put(&half).await.unwrap();
    let upload = fixture.registry.start_upload(&team, "ann", Algorithm::Sha256).await.unwrap();
    fixture.registry.append(&upload, None, body_of(&half[..300])).await.unwrap();
    assert!(exceeded(fixture.registry.append(&upload, None, body_of(&half[..300])).await.unwrap_err()));
    fixture.blob("other", &large).await;
    assert!(exceeded(fixture.registry.mount(&team, &digest(&large), &name("other")).await.unwrap_err()));
    let mut manifest = image(b"");
    manifest["annotations"] = json!({ "long": "z".repeat(500) });
    put(b"{}").await.unwrap();
    put(b"").await.unwrap();
    assert!(exceeded(fixture.put("team/a", "v1", IMAGE, &manifest).await.unwrap_err()));
    fixture.registry.delete_blob(&team, &digest(&half)).await.unwrap();
    fixture.put("team/a", "v1", IMAGE, &manifest).await.unwrap();
}

#[tokio::test]
async fn a_damaged_blob_can_be_pushed_again_although_the_quota_is_used_up() {
    let quotas = vec![quota(json!({ "below": "team", "bytes": 7 }))];
    let fixture = Fixture::with(|config| config.quotas = quotas).await;
    let digest = fixture.blob("team/a", b"damaged").await;
    fixture.database().execute("UPDATE blobs SET damaged = 1").unwrap();
    let fixture = fixture.reopen().await; // which forgets what was in memory
    let upload = fixture.registry.start_upload(&name("team/a"), "ann", Algorithm::Sha256).await.unwrap();
    fixture.registry.append(&upload, None, body_of(b"damaged")).await.unwrap();
    let other =
        fixture.registry.put_blob(&name("team/a"), "ann", &Digest::sha256(b"other"), body_of(b"other")).await;
    assert!(matches!(other, Err(Error::QuotaExceeded { .. })));
    fixture.blob("team/a", b"damaged").await;
    assert!(fixture.registry.damaged_blobs().await.unwrap().is_empty());
    fixture.registry.blob(&name("team/a"), &digest).await.unwrap();
}

#[tokio::test]
async fn a_quota_reads_its_counter_and_sums_the_repositories_only_without_one() {
    let fixture = Fixture::with(|config| config.quotas = vec![quota(json!({ "tags": 5 }))]).await;
    let database = fixture.database();
    fixture.image("a", "v1", b"1").await;
    database.execute("UPDATE totals SET tags = 5").unwrap();
    let refused = fixture.try_image("b", "v1", b"1").await;
    assert!(matches!(refused, Err(Error::QuotaExceeded { what: "tags", .. })), "{refused:?}");
    database.execute("DELETE FROM totals").unwrap();
    fixture.image("b", "v1", b"1").await;
    assert_eq!(database.integer("SELECT tags FROM totals").unwrap(), 2);
}

/// Recounts what the catalog has counted incrementally.
pub(crate) async fn check_usage(fixture: &Fixture, repository: &str) {
    let (registry, repository) = (fixture.registry.clone(), name(repository));
    let counted = registry.query(move |catalog| {
        let inventory = catalog.inventory(&repository, true)?.unwrap();
        let mut bytes = 0;
        for (digest, ..) in &inventory.blobs {
            bytes += catalog.blob(&repository, digest)?.unwrap().size;
        }
        for digest in inventory.manifests.keys() {
            bytes += catalog.manifest(&repository, &(*digest).into())?.unwrap().content.len() as u64;
        }
        let (manifests, tags) = (inventory.manifests.len() as u64, inventory.tags.len() as u64);
        Ok((Usage { bytes, manifests, tags }, catalog.usage(Some(&repository))?))
    });
    let (counted, kept) = counted.await.unwrap();
    assert_eq!(counted, kept);
}
