//! Metadata that was downloaded first is still there after the last package.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::Method;
use axum::middleware::{Next, from_fn};
use gossamer_sdk::testing::Registry;
use gossamer_sdk::{Descriptor, Digest, RegistryClient, RepositoryName};
use tokio::sync::Semaphore;

use super::hold;

#[tokio::test]
async fn the_registry_is_told_again_and_again_that_a_file_is_needed() {
    let asked = Arc::new(Semaphore::new(0));
    let seen = Arc::clone(&asked);
    let watch = from_fn(move |request: Request, next: Next| {
        // This is how the registry learns that a push needs it.
        seen.add_permits(usize::from(request.method() == Method::HEAD));
        next.run(request)
    });
    let registry = RegistryClient::in_process(Registry::default().router().layer(watch));
    let repodata: RepositoryName = "artifacts/yum/epel/repodata".parse().unwrap();
    let files = [Descriptor {
        media_type: "application/xml".parse().unwrap(),
        digest: Digest::sha256(b"primary"),
        size: 7,
        artifact_type: None,
        annotations: BTreeMap::new(),
    }];
    tokio::select! {
        never = hold(&registry, &repodata, (&files, Duration::from_millis(1))) => match never {},
        asked_thrice = asked.acquire_many(3) => drop(asked_thrice.unwrap()),
    }
}
