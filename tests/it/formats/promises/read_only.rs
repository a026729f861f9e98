//! A database that refuses writes stops no download of what is stored, also in a cache whose upstream has changed.

use gossamer_test_stores::{Network, Postgres, S3};
use gossamer_tests::mesh::TestMesh;
use gossamer_tests::ports;
use reqwest::StatusCode;
use serde_json::json;

use super::formats::{APT, CARGO, GEMS, GO, HELM, MAVEN, NPM, NUGET, PYPI};
use super::repository::Repository;
use super::start_instance;
use crate::{PROGRAMS, stores};

#[tokio::test(flavor = "multi_thread")]
async fn indexes_and_files_are_served_and_uploads_are_refused() {
    let Some(postgres) = Postgres::on_network(&Network { port: ports::reserve(), identity: None }) else {
        return;
    };
    let s3 = S3::start();
    let url = format!("postgresql://gossamer@127.0.0.1:{}/postgres?sslmode=disable", postgres.port());
    let mut mesh = TestMesh::start_with(PROGRAMS, &stores::shared(&url, &s3)).await;
    let formats = [&APT, &CARGO, &GEMS, &GO, &HELM, &MAVEN, &NPM, &NUGET, &PYPI];
    for format in formats {
        start_instance(&mut mesh, format, format.name).await;
        let own = Repository { mesh: &mesh, format, name: "own" };
        let cache = own.beside("cache");
        own.upload(1, "own").await.ok();
        cache.follow(own, json!({})).await.ok();
        assert_eq!(cache.listed().await, [1]);
        assert!(cache.serves(1, "own").await);
        mesh.until("it is stored", async || cache.announced("fetched").await == [1]).await;
        own.upload(2, "own").await.ok();
    }

    postgres.set("default_transaction_read_only", "on");
    mesh.eventually("/readyz", StatusCode::SERVICE_UNAVAILABLE).await;
    for format in formats {
        let own = Repository { mesh: &mesh, format, name: "own" };
        assert_eq!(own.listed().await, [1, 2], "{}", format.name);
        assert!(own.serves(2, "own").await);
        assert!(own.beside("cache").listed().await.contains(&1), "{}", format.name);
        assert!(own.beside("cache").serves(1, "own").await);
        own.upload(3, "own").await.is_refused(503, "");
    }
}
