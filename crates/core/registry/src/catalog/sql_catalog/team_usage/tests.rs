//! A team counts what it stores once.

use gossamer_oci::Digest;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::{HOLDERS_MAX, count, duplicates};
use crate::Error;
use crate::quota::teams::{TeamShare, TeamShares};
use crate::testing::{Fixture, author, name};

fn share(patterns: &[&str], quota_bytes: Option<u64>) -> TeamShare {
    let owned = patterns.iter().map(|pattern| pattern.parse().unwrap()).collect();
    TeamShare { team: name("shop"), owned, quota_bytes }
}

fn own(fixture: &Fixture, share: &TeamShare) {
    fixture.registry.share_among(TeamShares::new([share.clone()]));
}

/// What the catalog has kept, and what it has.
async fn kept_and_counted(fixture: &Fixture, share: &TeamShare) -> [u64; 2] {
    let database = fixture.database();
    [duplicates(&*database, &share.names()).unwrap(), count(&*database, &share.names()).unwrap()]
}

#[tokio::test]
async fn a_full_team_takes_what_it_has_already_and_gets_room_when_the_last_holder_goes() {
    let fixture = Fixture::new().await;
    let layer = [b'x'; 1_000];
    fixture.image("shop/web", "v1", &layer).await;
    let used = fixture.registry.query(|catalog| catalog.usage(None)).await.unwrap().bytes;
    own(&fixture, &share(&["shop/**"], Some(used)));

    fixture.image("shop/released", "v1", &layer).await;
    fixture.registry.mount(&name("shop/third"), &Digest::sha256(&layer), &name("shop/web")).await.unwrap();
    for holder in ["shop/web", "shop/third", "shop/released"] {
        let refused = fixture.try_image("shop/new", "v1", &[b'y'; 1_000]).await;
        assert!(matches!(refused, Err(Error::QuotaExceeded { .. })), "{holder} has it: {refused:?}");
        fixture.registry.delete_repository(&name(holder), author()).await.unwrap();
    }
    fixture.image("shop/new", "v1", &[b'y'; 1_000]).await;
}

#[tokio::test]
async fn content_that_many_strangers_have_is_found_in_the_team() {
    let fixture = Fixture::new().await;
    let shop = share(&["shop/**"], Some(6));
    own(&fixture, &shop);
    for stranger in 0..=HOLDERS_MAX {
        fixture.blob(&format!("other/{stranger}"), b"common").await;
    }
    fixture.blob("shop/a", b"common").await;
    assert_eq!(kept_and_counted(&fixture, &shop).await, [0, 0]);
    fixture.blob("shop/b", b"common").await;
    assert_eq!(kept_and_counted(&fixture, &shop).await, [6, 6]);
}

/// A core may go by other teams than the one that has counted, or know none.
#[tokio::test]
async fn the_kept_count_is_right_after_any_changes_of_contents_and_teams() {
    let repositories = ["shop", "shop/a", "shop-b/a", "web/a", "artifacts/x/shop/a", "artifacts/y/shop-b/a"];
    let shares = [
        share(&["shop/**", "artifacts/*/shop/**"], None),
        share(&["shop*/**", "artifacts/*/shop-*/**"], None),
        share(&["shop/a/**", "web/**", "artifacts/x/shop/**"], None),
        share(&[], None),
    ];
    let fixture = Fixture::new().await;
    let mut random = StdRng::seed_from_u64(9);
    let mut images = Vec::new();
    let mut largest = 0;
    for step in 0..120 {
        let repository = *repositories.choose(&mut random).unwrap();
        let layer = vec![b'x'; random.random_range(1..4)];
        // Deleting what a repository lacks is refused, which must change nothing.
        match random.random_range(0..10) {
            0 => {
                own(&fixture, shares.choose(&mut random).unwrap());
                fixture.registry.duplicate_bytes(|team| team == "shop").await.unwrap();
            }
            1 => drop(fixture.registry.delete_repository(&name(repository), author()).await),
            2 => drop(fixture.registry.delete_blob(&name(repository), &Digest::sha256(&layer)).await),
            3 | 4 if !images.is_empty() => {
                let (repository, digest): (&str, Digest) =
                    images.swap_remove(random.random_range(0..images.len()));
                drop(fixture.registry.delete_manifest(&name(repository), &digest, author()).await);
            }
            _ => images.push((repository, fixture.image(repository, "v1", &layer).await.digest)),
        }
        if step % 3 == 0 {
            for share in &shares {
                let [kept, counted] = kept_and_counted(&fixture, share).await;
                assert_eq!(kept, counted, "step {step}, {}", share.names());
            }
            largest = largest
                .max(fixture.database().integer("SELECT coalesce(max(bytes), 0) FROM duplicates").unwrap());
        }
    }
    assert!(largest > 0, "no count was kept");
}
