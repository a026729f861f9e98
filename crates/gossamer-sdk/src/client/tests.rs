//! The client against a registry that is a router: what it sends, and how it interprets the answers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse as _;
use axum::routing::any;
use bytes::Bytes;
use futures::stream;
use gossamer_oci::{Digest, Manifest, MediaType};

use super::{Artifact, ClientError, Deleted, Image, Precondition, RegistryClient};
use crate::testing::Registry;

type Log = Arc<Mutex<Vec<(String, Bytes)>>>;

/// Answers like a registry, stores nothing and records the requests.
fn registry(log: Log) -> Router {
    let answer = |State(log): State<Log>, Path(path): Path<String>, request: Request| async move {
        let method = request.method().to_string();
        let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
        let Ok(body) = axum::body::to_bytes(request.into_body(), usize::MAX).await else {
            return StatusCode::BAD_REQUEST.into_response();
        };
        log.lock().unwrap().push((format!("{method} {path}{query}"), body));
        let location = [(header::LOCATION, "http://elsewhere.example/v2/a/blobs/uploads/1?state=2")];
        match (method.as_str(), path.contains("/uploads/")) {
            ("POST", true) if !query.is_empty() => StatusCode::CREATED.into_response(),
            ("POST" | "PATCH", true) => (StatusCode::ACCEPTED, location).into_response(),
            ("PUT", true) => StatusCode::CREATED.into_response(),
            ("PUT", false) if path.ends_with("/taken") => StatusCode::PRECONDITION_FAILED.into_response(),
            ("PUT", false) if path.ends_with("/lost") => {
                (StatusCode::PRECONDITION_FAILED, [("gossamer-fence", "2")]).into_response()
            }
            ("PUT", false) => (StatusCode::CREATED, [("gossamer-sequence", "17")]).into_response(),
            ("DELETE", false) if path.contains("sha256:e3b0") => StatusCode::NOT_FOUND.into_response(),
            ("DELETE", _) => StatusCode::ACCEPTED.into_response(),
            ("GET", _) if path == "_catalog" && query.contains("last=a/&") => {
                let next = "</v2/_catalog?last=a/c&n=1000>; rel=\"next\"";
                ([(header::LINK, next)], r#"{"repositories":["a/b","a/c"]}"#).into_response()
            }
            ("GET", _) if path == "_catalog" && query.contains("last=a/c") => {
                let next = "</v2/_catalog?last=b&n=1000>; rel=\"next\"";
                ([(header::LINK, next)], r#"{"repositories":["a/d","b"]}"#).into_response()
            }
            ("GET", _) if path.ends_with("/tags/list") && query.contains("last=") => {
                r#"{"name":"a","tags":["c"]}"#.into_response()
            }
            ("GET", _) if path.ends_with("/tags/list") => {
                ([(header::LINK, "</next>; rel=\"next\"")], r#"{"name":"a","tags":["a","b"]}"#)
                    .into_response()
            }
            _ => (StatusCode::FORBIDDEN, "no").into_response(),
        }
    };
    Router::new().route("/v2/{*path}", any(answer)).with_state(log)
}

fn artifact() -> Artifact {
    Artifact {
        repository: "a".parse().unwrap(),
        tag: "t".parse().unwrap(),
        config_media_type: "application/vnd.test.config+json".parse().unwrap(),
        layer_media_type: "application/vnd.test.file".parse().unwrap(),
        title: "file.txt".to_owned(),
    }
}

#[tokio::test]
async fn a_push_streams_the_content_and_ends_with_the_manifest() {
    let log = Log::default();
    let client = RegistryClient::in_process(registry(Arc::clone(&log)));
    let content = Body::from_stream(stream::iter(["hello ", "world"].map(Ok::<_, std::io::Error>)));
    let pushed = client.push_artifact(&artifact(), content).await.unwrap();
    assert_eq!((pushed.layer, pushed.size), (Digest::sha256(b"hello world"), 11));
    assert_eq!(pushed.event.map(|event| event.sequence.get()), Some(17));

    let asked = log.lock().unwrap().clone();
    let config = format!("POST a/blobs/uploads/?digest={}", Digest::sha256(b""));
    let (empty, lines): (Vec<_>, Vec<_>) =
        asked.iter().map(|(line, _)| line.as_str()).partition(|line| *line == config);
    assert_eq!(empty.len(), 1);
    assert_eq!(
        lines,
        [
            "POST a/blobs/uploads/",
            "PATCH a/blobs/uploads/1?state=2",
            &format!("PUT a/blobs/uploads/1?state=2&digest={}", Digest::sha256(b"hello world")),
            "PUT a/manifests/t",
        ]
    );
    let (_, manifest) = asked.last().unwrap();
    assert_eq!(pushed.manifest, Digest::sha256(manifest));
    let oci: MediaType = gossamer_oci::media_type::IMAGE_MANIFEST.parse().unwrap();
    let manifest = Manifest::parse(manifest, Some(&oci)).unwrap();
    assert_eq!(manifest.event_media_type(), Some(&artifact().config_media_type));
    assert_eq!(manifest.layers()[0].annotations["org.opencontainers.image.title"], "file.txt");
}

#[tokio::test]
async fn short_content_of_a_known_length_takes_one_request() {
    for (length, requests) in [(0, 1), (64 << 10, 1), ((64 << 10) + 1, 3)] {
        let (log, content) = (Log::default(), vec![7; length]);
        let client = RegistryClient::in_process(registry(Arc::clone(&log)));
        let pushed = client.push_blob(&artifact().repository, Body::from(content.clone())).await.unwrap();
        assert_eq!(pushed, (Digest::sha256(&content), length as u64));
        assert_eq!(log.lock().unwrap().len(), requests);
    }
}

#[tokio::test]
async fn content_that_breaks_off_is_not_pushed() {
    let log = Log::default();
    let client = RegistryClient::in_process(registry(Arc::clone(&log)));
    let chunks = [Ok("hello"), Err(std::io::Error::other("the sender went away"))];
    let pushed = client.push_artifact(&artifact(), Body::from_stream(stream::iter(chunks))).await;
    assert!(matches!(pushed, Err(ClientError::Refused { .. } | ClientError::Content)), "{pushed:?}");
    assert!(log.lock().unwrap().iter().all(|(line, _)| !line.contains("manifests")));
}

#[tokio::test]
async fn a_delete_tells_gone_from_never_there() {
    let client = RegistryClient::in_process(registry(Log::default()));
    let repository = "a".parse().unwrap();
    let there = client.delete_manifest(&repository, &Digest::sha256(b"there")).await.unwrap();
    assert_eq!(there, Deleted::Now(None));
    let not_there = client.delete_manifest(&repository, &Digest::sha256(b"")).await.unwrap();
    assert_eq!(not_there, Deleted::Before);
}

#[tokio::test]
async fn tags_are_read_to_the_last_page() {
    let client = RegistryClient::in_process(registry(Log::default()));
    let tags = client.tags(&"a".parse().unwrap()).await.unwrap();
    assert_eq!(tags.iter().map(|tag| tag.as_str()).collect::<Vec<_>>(), ["a", "b", "c"]);
}

#[tokio::test]
async fn repositories_are_read_as_far_as_the_prefix_goes() {
    let client = RegistryClient::in_process(registry(Log::default()));
    let found = client.repositories("a/").await.unwrap();
    assert_eq!(found.iter().map(|name| name.as_str()).collect::<Vec<_>>(), ["a/b", "a/c", "a/d"]);
}

#[tokio::test]
async fn whoever_sets_a_tag_learns_whether_another_was_first_or_owns_it_now() {
    let client = RegistryClient::in_process(registry(Log::default()));
    let image = Image {
        config_media_type: artifact().config_media_type,
        layers: Vec::new(),
        annotations: BTreeMap::from([("of".to_owned(), "a test".to_owned())]),
    };
    let repository = "a".parse().unwrap();
    let set = async |tag: &str| {
        client.put_image(&repository, &tag.parse().unwrap(), &image, Precondition::Nothing).await
    };
    assert_eq!(set("free").await.unwrap().manifest, Digest::sha256(&image.manifest()));
    assert!(matches!(set("taken").await, Err(ClientError::Conflict { .. })));
    assert!(matches!(set("lost").await, Err(ClientError::Fenced { .. })));
}

#[tokio::test]
async fn a_refusal_says_why() {
    let client = RegistryClient::in_process(registry(Log::default()));
    let error = client.blob(&"a".parse().unwrap(), &Digest::sha256(b"x")).await.unwrap_err();
    assert_eq!(error.to_string(), "the registry answered 403 Forbidden: no");
}

// === against the test registry for plugins ===

#[tokio::test]
async fn a_tag_moves_on_a_condition_only_from_where_it_was_to_be() {
    let (registry, artifact) = (Registry::default(), artifact());
    let client = registry.client();
    let (repository, tag) = (&artifact.repository, &artifact.tag);
    let push = async |present, content: &'static str| {
        let (layer, size) = client.push_blob(repository, Body::from(content)).await?;
        client.put_image(repository, tag, &artifact.image(layer, size), present).await
    };
    let first = push(Precondition::Nothing, "first").await.unwrap();
    assert!(matches!(push(Precondition::Nothing, "second").await, Err(ClientError::Conflict { .. })));
    push(Precondition::Only(first.manifest), "second").await.unwrap();
    let late = push(Precondition::Only(first.manifest), "third").await;
    assert!(matches!(late, Err(ClientError::Conflict { .. })));
    let blob = client.blob(repository, &Digest::sha256(b"second")).await.unwrap().unwrap();
    assert_eq!(axum::body::to_bytes(blob, 64).await.unwrap(), "second");
}

#[tokio::test]
async fn a_repository_is_read_whole_and_ends_at_once() {
    let registry = Registry::default();
    let client = registry.client();
    let repository = artifact().repository;
    assert!(client.contents(&repository, None).await.unwrap().is_empty());
    for number in 0..1_500 {
        let artifact = Artifact { tag: format!("t{number:04}").parse().unwrap(), ..artifact() };
        client.push_artifact(&artifact, Body::from("x")).await.unwrap();
    }
    let mut seen = Vec::new();
    loop {
        let page = client.contents(&repository, seen.last()).await.unwrap();
        if page.is_empty() {
            break;
        }
        seen.extend(page.into_iter().map(|entry| entry.tag));
    }
    assert_eq!((seen.len(), seen[1_499].as_str()), (1_500, "t1499"));
    let digests = client.digests(&repository, seen.get(998)).await.unwrap();
    assert_eq!(digests.into_keys().collect::<Vec<_>>(), seen[999..]);
    assert_eq!(client.repositories("").await.unwrap(), std::slice::from_ref(&repository));
    assert!(client.repositories("b").await.unwrap().is_empty());
    assert!(matches!(client.delete_repository(&repository).await.unwrap(), Deleted::Now(Some(_))));
    assert_eq!(client.delete_repository(&repository).await.unwrap(), Deleted::Before);
}

#[test]
fn a_condition_is_about_the_manifest_that_is_there() {
    let [old, new] = [b"old", b"new"].map(|content| Digest::sha256(content));
    for (present, at_none, at_old, at_new) in [
        (Precondition::Anything, true, true, true),
        (Precondition::Nothing, true, false, false),
        (Precondition::Only(old), false, true, false),
    ] {
        let held = [None, Some(old), Some(new)].map(|manifest| present.is(manifest));
        assert_eq!(held, [at_none, at_old, at_new], "{present:?}");
    }
}
