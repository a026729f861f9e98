//! Buckets that are slow, lack features, or fail.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossamer_test_stores::{Fault, S3};
use gossamer_tests::seaweedfs::SeaweedFs;
use rustix::process::Signal;

use super::*;
use crate::PROGRAMS;

/// The cores' idle timeout.
const IDLE: Duration = Duration::from_secs(4);

/// More than one part.
const LARGE: usize = 17 << 20;

async fn core(endpoint: &str) -> TestMesh {
    let settings = format!(
        "registry.objects = {{ url = \"s3://{}/mesh\", options = {{ endpoint = {endpoint:?}, allow_http = \"true\", \
         access_key_id = {:?}, secret_access_key = {:?}, timeout = \"{IDLE:?}\" }} }}\n",
        S3::BUCKET,
        S3::ACCESS_KEY,
        S3::SECRET_KEY,
    );
    TestMesh::start_with(PROGRAMS, &settings).await
}

/// Bytes in which a wrong offset shows.
fn content(length: usize) -> Vec<u8> {
    Vec::from_iter(0..251).repeat(length / 251)
}

/// Sends the chunks with PATCH. Returns the path that completes the upload.
async fn upload(mesh: &TestMesh, chunks: &[&[u8]]) -> String {
    let begun = mesh.request(Method::POST, "/v2/a/blobs/uploads/").send().await.unwrap();
    let location = begun.headers()["location"].to_str().unwrap();
    for chunk in chunks {
        let patched = mesh.request(Method::PATCH, location).body(chunk.to_vec()).send().await.unwrap();
        assert_eq!(patched.status(), StatusCode::ACCEPTED);
    }
    format!("{location}?digest={}", oci::digest(&chunks.concat()))
}

async fn push_and_pull(mesh: &TestMesh, chunks: &[&[u8]]) {
    mesh.put(&upload(mesh, chunks).await, "").await;
    assert_stored(mesh, &chunks.concat()).await;
}

/// Only the first request with this method and this text in its URL meets the fault.
fn once(s3: &S3, method: Method, text: &'static str, fault: Fault) {
    let is_due = AtomicBool::new(true);
    s3.misbehave(move |request| {
        let fits = request.method == method && request.uri.to_string().contains(text);
        (fits && is_due.swap(false, Ordering::Relaxed)).then_some(fault)
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_acknowledged_only_once_the_store_has_it() {
    let s3 = S3::start();
    let mesh = core(&s3.endpoint()).await;
    let conflict = Fault::Refuse(409, "ConditionalRequestConflict");
    for fault in [conflict, Fault::Refuse(400, "RequestTimeout"), Fault::LoseAnswer, Fault::Hang] {
        once(&s3, Method::PUT, "/blobs/", fault);
        let content = format!("{fault:?}").into_bytes();
        assert_eq!(post_blob(&mesh, &content).await.status(), StatusCode::CREATED, "{fault:?}");
        assert_stored(&mesh, &content).await;
    }
    once(&s3, Method::POST, "uploadId=", Fault::LoseAnswer);
    push_and_pull(&mesh, &[&content(LARGE)]).await;

    s3.misbehave(move |_| Some(conflict));
    assert_unavailable(post_blob(&mesh, b"never").await, "the bucket answers with errors").await;
    assert_eq!(get_blob(&mesh, b"never").await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_needs_no_conditional_writes_no_bulk_delete_and_no_fast_copy() {
    let s3 = S3::start();
    let missing = Fault::Refuse(501, "NotImplemented");
    let copy_with = |copy: Fault| {
        s3.misbehave(move |request| {
            let is_extra = request.headers.contains_key("if-none-match")
                || request.uri.query().is_some_and(|query| query.starts_with("delete"));
            request.headers.contains_key("x-amz-copy-source").then_some(copy).or(is_extra.then_some(missing))
        });
    };
    copy_with(missing);
    let mesh = core(&s3.endpoint()).await;
    for copy in [missing, Fault::Refuse(200, "AccessDenied"), Fault::Delay(IDLE * 3 / 2)] {
        copy_with(copy);
        push_and_pull(&mesh, &[format!("{copy:?}").as_bytes()]).await;
    }
    let count = |folder| s3.objects().iter().filter(|name| name.contains(folder)).count();
    assert_eq!((count("/blobs/"), count("/uploads/")), (3, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_download_resumes_however_often_it_breaks() {
    let (s3, content) = (S3::start(), content(200_000));
    let mesh = core(&s3.endpoint()).await;
    push_and_pull(&mesh, &[&content]).await;
    s3.misbehave(|_| Some(Fault::CutAfter(16_000)));
    assert_stored(&mesh, &content).await;
    once(&s3, Method::GET, "/blobs/", Fault::StallAfter(1_000));
    assert_stored(&mesh, &content).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_of_the_bucket_is_reported_everywhere_and_loses_nothing() {
    let s3 = S3::start();
    let mesh = core(&s3.endpoint()).await.plugin("static").await;
    mesh.put(FILE, "kept").await;
    push_and_pull(&mesh, &[b"kept"]).await;
    let open = upload(&mesh, &[b"in two ", b"chunks"]).await;
    for (fault, reason) in [
        (Fault::Refuse(404, "NoSuchBucket"), "the bucket does not exist"),
        (Fault::Refuse(404, ""), "the bucket answers with errors"),
        (Fault::Refuse(403, "InvalidAccessKeyId"), "the bucket denies access"),
    ] {
        s3.misbehave(move |_| Some(fault));
        assert_reported(&mesh, "bucket-unavailable", reason).await;
        assert_unavailable(get_blob(&mesh, b"kept").await, reason).await;
        assert_unavailable(mesh.get(FILE).await, reason).await;
        assert_unavailable(post_blob(&mesh, b"new").await, reason).await;
        assert_unavailable(mesh.request(Method::PUT, &open).send().await.unwrap(), reason).await;
    }
    s3.misbehave(|request| (!request.method.is_safe()).then_some(Fault::Refuse(403, "AccessDenied")));
    assert_reported(&mesh, "bucket-unavailable", "the bucket refuses writes").await;
    assert_stored(&mesh, b"kept").await;
    let through_plugin = mesh.request(Method::PUT, FILE).body("new").send().await.unwrap();
    assert_unavailable(through_plugin, "the bucket denies access").await;

    s3.misbehave(|_| None);
    assert_recovers(&mesh).await;
    mesh.put(&open, "").await;
    assert_stored(&mesh, b"in two chunks").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn seaweedfs_serves_every_kind_of_upload_and_may_freeze() {
    let Some(store) = SeaweedFs::start().await else { return };
    let mesh = core(&store.endpoint).await;
    for chunks in [&[][..], &[&b"one"[..]], &[b"one", b"two"], &[&content(LARGE)]] {
        push_and_pull(&mesh, chunks).await;
    }
    tool::run(mesh.command().arg("gc"));

    store.process.freeze();
    let reason = "the bucket does not answer";
    let (pulled, pushed) = tokio::join!(get_blob(&mesh, b"one"), post_blob(&mesh, b"new"));
    assert_unavailable(pulled, reason).await;
    assert_unavailable(pushed, reason).await;
    store.process.signal(Signal::CONT);
    assert_recovers(&mesh).await;
    assert_stored(&mesh, b"onetwo").await;
}
