//! For whom a plugin has made a change.

use gossamer_events::{Action, EventLog as _, Found, Origin, Sequence};
use gossamer_oci::Digest;

use crate::audit::Requester;
use crate::testing::{Fixture, IMAGE, image, name, put};
use crate::{Author, PutManifest};

const PART: &str = "artifacts/notes/docs/files";

/// The user of the plugin's requests when it acts for nobody.
const ITSELF: &str = "plugin/notes";

fn notes() -> Author {
    Author { origin: Origin::Plugin { name: "notes".parse().unwrap() }, traceparent: None, fence: None }
}

fn on_behalf_of(user: &str) -> Requester {
    Requester {
        principal: ITSELF.into(),
        user: user.into(),
        token: None,
        client: None,
        method: "PUT".into(),
        path: "/".into(),
        adds_no_content: false,
        premises: Default::default(),
    }
}

/// The plugin stores a manifest of its own for each tag.
async fn store(fixture: &Fixture, user: &str, tag: &str) -> Digest {
    let put = PutManifest { author: notes(), ..put(PART, tag, IMAGE, &image(tag.as_bytes())) };
    let storing = fixture.registry.put_sparse_manifest(put);
    Requester::scope(Some(on_behalf_of(user)), storing).await.unwrap().digest
}

/// The action and the user of an event, which is rebuilt if it was trimmed.
async fn read(fixture: &Fixture, repository: &str, sequence: u64) -> (Action, Option<String>) {
    let found = fixture.registry.event(&name(repository), Sequence::new(sequence)).await.unwrap();
    let Found::Whole(event) = &found else { panic!("{found:?}") };
    (event.action, fixture.registry.details(event).await.unwrap().user)
}

#[tokio::test]
async fn a_put_and_a_deletion_each_have_their_own_user() {
    let fixture = Fixture::new().await;
    let digest = store(&fixture, "user/ann", "a").await;
    store(&fixture, ITSELF, "index").await;
    let part = name(PART);
    let deleting = fixture.registry.delete_manifest(&part, &digest, notes());
    Requester::scope(Some(on_behalf_of("user/bob")), deleting).await.unwrap();

    let fixture = fixture.reopen().await;
    assert_eq!(read(&fixture, PART, 1).await, (Action::ManifestPut, Some("user/ann".to_owned())));
    assert_eq!(read(&fixture, PART, 2).await, (Action::ManifestPut, None));
    assert_eq!(read(&fixture, PART, 3).await, (Action::ManifestDelete, Some("user/bob".to_owned())));
}

#[tokio::test]
async fn a_trimmed_put_still_has_its_user_and_leaves_no_row() {
    let fixture = Fixture::new().await;
    store(&fixture, "user/bob", "a").await;
    store(&fixture, ITSELF, "index").await;
    fixture.image("team/app", "v1", b"layer").await;
    let rows = || fixture.database().integer("SELECT count(*) FROM event_details").unwrap();
    assert_eq!(rows(), 1, "the other two events say by themselves who caused them");

    assert_eq!(fixture.registry.trim(Sequence::new(3), Vec::new()).await.unwrap(), 3);
    assert_eq!(rows(), 0);
    assert_eq!(read(&fixture, PART, 1).await, (Action::ManifestPut, Some("user/bob".to_owned())));
    assert_eq!(read(&fixture, PART, 2).await, (Action::ManifestPut, None));
    assert_eq!(read(&fixture, "team/app", 3).await, (Action::ManifestPut, Some("ann".to_owned())));
    for (repository, sequence, plugin) in [(PART, 2, "notes".parse().ok()), ("team/app", 3, None)] {
        let found = fixture.registry.event(&name(repository), Sequence::new(sequence)).await.unwrap();
        let Found::Whole(event) = &found else { panic!("{found:?}") };
        assert_eq!(fixture.registry.details(event).await.unwrap().plugin, plugin);
    }
}

#[tokio::test]
async fn a_trimmed_tag_has_a_user_only_in_a_cache() {
    let fixture = Fixture::new().await;
    for (principal, repository) in [("cache/hub", "hub/app"), ("user/ann", "team/app")] {
        for tag in ["first", "second"] {
            let author = Author { origin: Origin::External { principal: principal.into() }, ..notes() };
            let put = PutManifest { author, ..put(repository, tag, IMAGE, &image(b"layer")) };
            fixture.registry.put_sparse_manifest(put).await.unwrap();
        }
    }

    assert_eq!(fixture.registry.trim(Sequence::new(4), Vec::new()).await.unwrap(), 4);
    assert_eq!(read(&fixture, "hub/app", 2).await, (Action::TagPut, Some("cache/hub".to_owned())));
    assert_eq!(read(&fixture, "team/app", 4).await, (Action::TagPut, None));
}

#[tokio::test]
async fn an_event_says_whether_its_tag_existed() {
    let fixture = Fixture::new().await;
    fixture.image("team/app", "v1", b"first").await;
    fixture.image("team/app", "v1", b"second").await;
    fixture.image("team/app", "v2", b"second").await;
    let mut replaces = Vec::new();
    for sequence in 1..=3 {
        let found = fixture.registry.event(&name("team/app"), Sequence::new(sequence)).await.unwrap();
        let Found::Whole(event) = &found else { panic!("{found:?}") };
        replaces.push(fixture.registry.details(event).await.unwrap().replaces);
    }
    assert_eq!(replaces, [false, true, false]);
}
