//! Tests of reading blobs from a registry on disk, and of the limits on what is kept.

use bytes::Bytes;
use gossamer_policy::{Input, PolicySource};
use gossamer_server_routing::decisions::{self, Decisions, Record, Request};

use super::*;
use crate::lookups::RegistryLookups;

async fn put(registry: &Registry, content: &[u8]) -> BlobReference {
    let reference = BlobReference { repository: "a".parse().unwrap(), digest: Digest::sha256(content) };
    let body = futures::stream::iter([Ok::<_, std::io::Error>(Bytes::copy_from_slice(content))]);
    registry.put_blob(&reference.repository, "admin", &reference.digest, body).await.unwrap();
    reference
}

#[tokio::test]
async fn only_small_text_is_read_and_only_where_the_repository_has_it() {
    let directory = tempfile::tempdir().unwrap();
    let registry = gossamer_registry::Config::new(directory.path()).open().await.unwrap();
    for content in [String::new(), "ü".repeat(1 << 19)] {
        let blob = put(&registry, content.as_bytes()).await;
        let first = read(registry.clone(), blob.clone()).await.unwrap().unwrap();
        assert!(*first == content);
        assert!(Arc::ptr_eq(&first, &read(registry.clone(), blob.clone()).await.unwrap().unwrap()));
        let elsewhere = BlobReference { repository: "b".parse().unwrap(), ..blob };
        assert_eq!(read(registry.clone(), elsewhere).await, Ok(None));
        registry.delete_blob(&blob.repository, &blob.digest).await.unwrap();
        assert_eq!(read(registry.clone(), blob).await, Ok(None));
    }
    for (content, why) in [(vec![b'a'; (1 << 20) + 1], "more than 1 MiB"), (vec![0xff], "not UTF-8")] {
        let error = read(registry.clone(), put(&registry, &content).await).await.unwrap_err();
        assert!(matches!(&error, EvalError::Policy(said) if said.ends_with(why)), "{error}");
    }
}

#[tokio::test]
async fn the_blobs_of_a_decision_count_towards_the_memory_of_records() {
    let directory = tempfile::tempdir().unwrap();
    let registry = gossamer_registry::Config::new(directory.path()).open().await.unwrap();
    let blob = put(&registry, &vec![b'a'; 500_000]).await;
    let module = format!(
        "package router\noutput := {{\"found\": [count(text) | text := oci.blob(\"{blob}\")] == [500000]}}"
    );
    let policies = crate::evaluator::policies().await;
    let policy = policies.admit(&PolicySource::parse(blob.digest, module, "").unwrap()).await.unwrap();
    let lookups = Arc::new(RegistryLookups::new(registry));
    let (decision, trail) = policies.decide(&policy, Input::default(), lookups).await.unwrap();
    assert_eq!(decision, gossamer_policy::Decision::Forward { key: None });
    let config = decisions::Config::default();
    let decisions = Decisions::open(&config).unwrap();
    let request =
        Request { method: http::Method::GET, target: "/".into(), principal: "".into(), client: None };
    for _ in 0..200 {
        decisions.keep(Record { trail: Some(Arc::clone(&trail)), ..Record::begin(request.clone()) });
    }
    assert_eq!(decisions.newest(200).len(), config.bytes_max / 500_000);
}
