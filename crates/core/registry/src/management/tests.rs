//! Resources, their history and the quotas of teams, in either database.

use gossamer_settings::{Encoded, Place, Setting};

use super::*;
use crate::records::PutStub;
use crate::testing::{Fixture, author, name};
use crate::{Condition, DigestMatch, Past, PutManifest, Replaced};

fn entry(team: &str, item: &str, record: &str) -> HistoryEntry {
    let repository = Some(format!("{team}/web"));
    HistoryEntry { team: Some(team.to_owned()), repository, item: item.to_owned(), record: record.to_owned() }
}

fn change(expected: ResourcesVersion, name: &str, record: Option<&str>) -> ResourceChange {
    let write = ResourceWrite { kind: "team", name: name.to_owned(), record: record.map(str::to_owned) };
    ResourceChange { expected, writes: vec![write], history: vec![entry(name, name, "changed")] }
}

#[tokio::test]
async fn a_change_of_resources_is_made_only_in_the_state_that_it_was_checked_against() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let mut seen = vec![registry.resources_version().await.unwrap()];
    for (name, record) in [("a", Some("1")), ("b", Some("1")), ("a", Some("2")), ("b", None)] {
        let (present, earlier) = seen.split_last().unwrap();
        for outdated in earlier {
            assert!(!registry.change_resources(change(*outdated, "c", Some("1"))).await.unwrap());
        }
        assert!(registry.change_resources(change(*present, name, record)).await.unwrap());
        seen.push(registry.resources_version().await.unwrap());
    }

    let fixture = fixture.reopen().await;
    let rows = fixture.registry.resources().await.unwrap();
    assert_eq!(Some(&ResourcesVersion::of(&rows)), seen.last());
    let (marks, resources): (Vec<_>, Vec<_>) = rows.iter().partition(|row| row.kind == "latest-deletion");
    assert_eq!(marks.len(), 1);
    assert_eq!(resources.iter().map(|row| (&*row.name, &*row.record)).collect::<Vec<_>>(), [("a", "2")]);
    assert_eq!(fixture.registry.history_rows(HistoryOf::All, u64::MAX, 10).await.unwrap().len(), 4);
}

#[tokio::test]
async fn an_update_leads_from_each_known_version_to_the_latest_and_from_no_other() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let mut seen = Vec::new();
    for (name, record) in
        [("a", Some("1")), ("b", Some("1")), ("a", None), ("a", Some("2")), ("b", None), ("c", Some("1"))]
    {
        let present = registry.resources_version().await.unwrap();
        assert!(registry.change_resources(change(present, name, record)).await.unwrap());
        seen.push(registry.resources().await.unwrap());
    }

    let mut latest = seen.last().unwrap().clone();
    latest.sort_by_key(|row| (row.kind.clone(), row.name.clone()));
    for mut rows in seen {
        let update = registry.resource_update(ResourcesVersion::of(&rows)).await.unwrap().unwrap();
        assert_eq!(update.version, ResourcesVersion::of(&latest));
        rows.retain(|row| !update.deleted.contains(&(row.kind.clone(), row.name.clone())));
        rows.retain(|row| update.written.iter().all(|new| (&new.kind, &new.name) != (&row.kind, &row.name)));
        rows.extend(update.written);
        rows.sort_by_key(|row| (row.kind.clone(), row.name.clone()));
        assert_eq!(rows, latest);
    }

    // A core knows such a version if the database was put back, and has been changed since.
    let lost = ResourceRow { revision: ResourcesVersion::of(&latest).newest() - 1, ..latest[0].clone() };
    assert_eq!(registry.resource_update(ResourcesVersion::of(&[lost])).await.unwrap(), None);
}

#[tokio::test]
async fn events_are_recorded_once_and_read_with_what_came_before() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let entries = vec![entry("a", "v1", "first"), entry("b", "v2", "other"), entry("a", "v1", "second")];
    let recorded = RecordedEvents { after: None, through: Sequence::new(7), entries };
    assert!(registry.record_events(recorded.clone()).await.unwrap());
    assert!(!registry.record_events(recorded).await.unwrap());
    assert_eq!(registry.history_cursor().await.unwrap(), Some(Sequence::new(7)));

    let read = async |of, before| {
        let rows = registry.history_rows(of, before, 10).await.unwrap();
        rows.iter().map(|row| format!("{} {:?}", row.record, row.previous)).collect::<Vec<_>>()
    };
    assert_eq!(
        read(HistoryOf::Team("a".to_owned()), u64::MAX).await,
        ["second Some(\"first\")", "first None"]
    );
    assert_eq!(read(HistoryOf::Repository("b/web".to_owned()), u64::MAX).await, ["other None"]);
    assert_eq!(read(HistoryOf::All, 2).await, ["first None"]);
}

#[tokio::test]
async fn the_entries_about_settings_are_read_without_those_about_content() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let of_settings = [
        r#"{"action":"change","resource":"repository/a/web"}"#,
        r#"{"action":"configure"}"#,
        r#"{"action":"delete","file":"settings"}"#,
    ];
    let mut entries: Vec<_> = of_settings.iter().map(|record| entry("a", "settings", record)).collect();
    entries.push(entry("a", "v1", r#"{"action":"publish","file":"a.tgz"}"#));
    entries.push(HistoryEntry { repository: None, ..entry("a", "team/a", "{}") });
    assert!(
        registry
            .record_events(RecordedEvents { after: None, through: Sequence::new(1), entries })
            .await
            .unwrap()
    );

    let rows = registry.history_rows(HistoryOf::Settings { after: 0 }, u64::MAX, 10).await.unwrap();
    let items: Vec<_> = rows.iter().map(|row| row.item.as_str()).collect();
    assert_eq!(items, ["team/a", "settings", "settings", "settings"]);
    assert_eq!(registry.history_rows(HistoryOf::Settings { after: 2 }, u64::MAX, 10).await.unwrap().len(), 2);
}

#[tokio::test]
async fn a_teams_quota_counts_its_images_and_its_repositories_of_every_format() {
    let fixture = Fixture::new().await;
    let share = |quota_bytes| {
        let owned = ["shop/**", "artifacts/*/shop/**"].map(|pattern| pattern.parse().unwrap()).to_vec();
        fixture.registry.share_among(TeamShares::new([TeamShare { team: name("shop"), owned, quota_bytes }]));
    };
    let owned = ["shop", "shop/web", "artifacts/go/shop/files", "artifacts/go-x/shop/files"];
    let others = ["shops", "artifacts/go", "artifacts/go/shops/files"];
    for (layer, repository) in (b'1'..).zip(others.into_iter().chain(owned)) {
        fixture.image(repository, "v1", &[layer]).await;
    }
    let each = fixture.registry.usage_rows(String::new()).await.unwrap()[0].bytes;

    // All images share their config.
    let config = b"{}".len() as u64;
    share(Some(5 * each - 4 * config));
    fixture.image("artifacts/npm/shop/files", "v1", b"8").await;
    let exceeded = |error: Error| matches!(error, Error::QuotaExceeded { what: "bytes", .. });
    let digest = gossamer_oci::Digest::sha256(b"1");
    let from = name("shops");
    for repository in ["shop/api", "artifacts/apt/shop/files"] {
        let mounted = fixture.registry.mount(&name(repository), &digest, &from).await;
        assert!(mounted.is_err_and(exceeded), "{repository}");
    }
    fixture.image("shops", "v2", b"2").await;

    fixture.registry.delete_repository(&name("shop/web"), author()).await.unwrap();
    fixture.image("shop/api", "v1", b"1").await;
    share(None);
    fixture.image("shop/more", "v1", b"9").await;
}

#[tokio::test]
async fn records_and_their_stubs_are_stored_together_or_not_at_all() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let stub = |repository: &str, condition| {
        let place = Place::of_clean_up(repository).unwrap();
        let put = PutManifest {
            repository: place.part.clone(),
            reference: place.tag.clone().into(),
            tags: Vec::new(),
            content_type: Encoded::MEDIA_TYPE.parse().ok(),
            condition,
            kept: Vec::new(),
            content: place.stub(&Setting::lost("any")).content.into(),
            author: author(),
        };
        PutStub { place, put, past: Past::default(), replaced: Replaced::Goes }
    };
    let first = stub("artifacts/npm/a", Condition::default());
    let unmet =
        stub("artifacts/npm/b", Condition { if_match: Some(DigestMatch::Anything), if_none_match: None });
    let version = registry.resources_version().await.unwrap();
    let refused = registry.change_records(change(version, "a", Some("1")), &[first.clone(), unmet]).await;
    assert!(matches!(refused, Err(Error::Conflict(_))), "{refused:?}");
    assert_eq!(registry.resources_version().await.unwrap(), version);
    assert_eq!(registry.tagged_places().await.unwrap(), []);

    let stubs = [first];
    let events = registry.change_records(change(version, "a", Some("1")), &stubs).await.unwrap();
    assert!(matches!(events.as_deref(), Some([Some(_)])), "{events:?}");
    let late = [stub("artifacts/npm/c", Condition::default())];
    assert_eq!(registry.change_records(change(version, "c", Some("1")), &late).await.unwrap(), None);
    let tagged = registry.tagged_places().await.unwrap();
    assert_eq!(tagged.iter().map(|(place, _)| place).collect::<Vec<_>>(), [&stubs[0].place]);
}
