//! end-2, end-4 to end-6, end-11, end-13 and end-14: every way to upload, read and mount blobs.

use super::*;

fn large(bytes: usize) -> Vec<u8> {
    (0..bytes).map(|number| (number * 7 % 253) as u8).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_is_pushed_in_every_way_in_both_algorithms() {
    let registry = Registry::start().await;
    for algorithm in ALGORITHMS {
        for content in [b"".to_vec(), b"{}".to_vec(), large(2048), large(3 << 20)] {
            for (number, push) in
                [in_one_request, announced, in_a_put, streamed, in_a_chunk, in_chunks, last_chunk_in_put]
                    .into_iter()
                    .enumerate()
            {
                let repository = format!("push/{}-{number}-{}", algorithm.of(b"").len(), content.len());
                let digest = algorithm.of(&content);
                let path = format!("/v2/{repository}/blobs/{digest}");
                registry.is_gone(&path, "BLOB_UNKNOWN");
                let created = push(&registry, &repository, &digest, &content);
                assert_eq!(created.status, 201, "{number}: {}", created.text());
                assert_eq!(created.header("docker-content-digest"), digest);
                registry.is_there(created.header("location"), &digest, &content);
                registry.is_there(&path, &digest, &content);
            }
        }
    }
}

/// end-4b
fn in_one_request(registry: &Registry, repository: &str, digest: &str, content: &[u8]) -> Answer {
    registry.send_with("POST", &format!("/v2/{repository}/blobs/uploads/?digest={digest}"), &[], content)
}

/// end-4c: with the algorithm announced first.
fn announced(registry: &Registry, repository: &str, digest: &str, content: &[u8]) -> Answer {
    let algorithm = digest.split_once(':').unwrap().0;
    let start = format!("/v2/{repository}/blobs/uploads/?digest-algorithm={algorithm}");
    let location = registry.send("POST", &start).header("location").to_owned();
    registry.send_with("PUT", &format!("{location}?digest={digest}"), &[], content)
}

/// end-6
fn in_a_put(registry: &Registry, repository: &str, digest: &str, content: &[u8]) -> Answer {
    let location = registry.start_upload(repository);
    registry.send_with("PUT", &format!("{location}?digest={digest}"), &[], content)
}

/// end-5 without a range.
fn streamed(registry: &Registry, repository: &str, digest: &str, content: &[u8]) -> Answer {
    let location = registry.start_upload(repository);
    let patched = registry.send_with("PATCH", &location, &[], content);
    assert_eq!((patched.status, patched.header("range")), (202, &*received(content.len())));
    registry.send("PUT", &format!("{}?digest={digest}", patched.header("location")))
}

/// end-5 with one range.
fn in_a_chunk(registry: &Registry, repository: &str, digest: &str, content: &[u8]) -> Answer {
    let chunking = Chunking { size: content.len().max(1), last_in_put: false };
    chunked(registry, repository, digest, content, chunking)
}

fn in_chunks(registry: &Registry, repository: &str, digest: &str, content: &[u8]) -> Answer {
    let chunking = Chunking { size: content.len() / 3 + 1, last_in_put: false };
    chunked(registry, repository, digest, content, chunking)
}

fn last_chunk_in_put(registry: &Registry, repository: &str, digest: &str, content: &[u8]) -> Answer {
    let chunking = Chunking { size: content.len() / 3 + 1, last_in_put: true };
    chunked(registry, repository, digest, content, chunking)
}

/// How a blob is divided among requests.
#[derive(Clone, Copy)]
struct Chunking {
    size: usize,
    /// Whether the last chunk goes with the closing `PUT` instead of a `PATCH`.
    last_in_put: bool,
}

fn chunked(
    registry: &Registry,
    repository: &str,
    digest: &str,
    content: &[u8],
    Chunking { size, last_in_put }: Chunking,
) -> Answer {
    let mut location = registry.start_upload(repository);
    let mut offset = 0;
    let mut chunks = content.chunks(size).peekable();
    while let Some(chunk) = chunks.next() {
        let range = format!("Content-Range: {offset}-{}", offset + chunk.len() - 1);
        if last_in_put && chunks.peek().is_none() {
            return registry.send_with("PUT", &format!("{location}?digest={digest}"), &[&range], chunk);
        }
        let patched = registry.send_with("PATCH", &location, &[&range], chunk);
        offset += chunk.len();
        assert_eq!(
            (patched.status, patched.header("range")),
            (202, &*received(offset)),
            "{}",
            patched.text()
        );
        patched.header("location").clone_into(&mut location);
        // end-13
        let status = registry.send("GET", &location);
        assert_eq!((status.status, status.header("range")), (204, &*received(offset)));
    }
    registry.send("PUT", &format!("{location}?digest={digest}"))
}

fn received(bytes: usize) -> String {
    format!("0-{}", bytes.saturating_sub(1))
}

#[tokio::test(flavor = "multi_thread")]
async fn chunks_out_of_order_are_416_and_the_upload_can_continue() {
    let registry = Registry::start().await;
    for algorithm in ALGORITHMS {
        let content = large(300);
        let digest = algorithm.of(&content);
        let location = registry.start_upload("order/a");
        let put = format!("{location}?digest={digest}");
        for (method, path) in [("PATCH", &location), ("PUT", &put)] {
            let early = registry.send_with(method, path, &["Content-Range: 100-199"], &content[100..200]);
            assert_eq!(early.status, 416, "{method}");
            let status = registry.send("GET", path);
            assert_eq!((status.status, status.header("range")), (204, "0-0"));
            assert!(!status.header("location").is_empty());
        }
        let chunk = |method, path, range: &str, part| {
            registry.send_with(method, path, &[&format!("Content-Range: {range}")], part).status
        };
        assert_eq!(chunk("PATCH", &location, "0-99", &content[..100]), 202);
        assert_eq!(chunk("PATCH", &location, "200-299", &content[200..]), 416, "a gap");
        assert_eq!(chunk("PATCH", &location, "0-99", &content[..100]), 416, "again");
        assert_eq!(chunk("PATCH", &location, "100-199", &content[100..200]), 202);
        assert_eq!(chunk("PUT", &put, "100-199", &content[100..200]), 416);
        assert_eq!(registry.send("GET", &put).header("range"), "0-199");
        assert_eq!(chunk("PUT", &put, "200-299", &content[200..]), 201);
        registry.is_there(&format!("/v2/order/a/blobs/{digest}"), &digest, &content);
    }
}

/// end-11
#[tokio::test(flavor = "multi_thread")]
async fn blobs_are_mounted_from_a_repository_or_from_any() {
    let registry = Registry::start().await;
    for algorithm in ALGORITHMS {
        let content = algorithm.of(b"mounted").into_bytes();
        let digest = registry.push_blob("mount/from", algorithm, &content);
        for (to, query) in [("mount/to", "&from=mount/from"), ("mount/anonymous", "")] {
            let mounted = registry.send("POST", &format!("/v2/{to}/blobs/uploads/?mount={digest}{query}"));
            assert_eq!(mounted.status, 201, "{to}");
            registry.is_there(mounted.header("location"), &digest, &content);
            registry.is_there(&format!("/v2/{to}/blobs/{digest}"), &digest, &content);
        }
        let missing = algorithm.of(b"nobody has this");
        for query in ["&from=mount/from", "", "&from=mount/never-pushed"] {
            let path = format!("/v2/mount/to/blobs/uploads/?mount={missing}{query}");
            let upload = registry.send("POST", &path);
            assert_eq!(upload.status, 202, "{query}");
            let put = format!("{}?digest={missing}", upload.header("location"));
            assert_eq!(registry.send_with("PUT", &put, &[], b"nobody has this").status, 201);
            assert_eq!(registry.send("DELETE", &format!("/v2/mount/to/blobs/{missing}")).status, 202);
        }
    }
}

/// end-14
#[tokio::test(flavor = "multi_thread")]
async fn an_upload_is_cancelled() {
    let registry = Registry::start().await;
    let location = registry.start_upload("cancel/a");
    assert_eq!(registry.send_with("PATCH", &location, &[], b"some").status, 202);
    assert_eq!(registry.send("DELETE", &location).status, 204);
    for method in ["GET", "PATCH", "DELETE"] {
        assert_eq!(registry.send(method, &location).status, 404, "{method}");
    }
    let digest = Algorithm::Sha256.of(b"some");
    assert_eq!(registry.send("PUT", &format!("{location}?digest={digest}")).status, 404);
    registry.is_gone(&format!("/v2/cancel/a/blobs/{digest}"), "BLOB_UNKNOWN");
}

/// end-2 with ranges.
#[tokio::test(flavor = "multi_thread")]
async fn parts_of_blobs_are_read() {
    let registry = Registry::start().await;
    for (algorithm, size) in [(Algorithm::Sha256, 2048), (Algorithm::Sha512, 5 << 20)] {
        let content = large(size);
        let digest = registry.push_blob("range/a", algorithm, &content);
        let path = format!("/v2/range/a/blobs/{digest}");
        for (range, part) in [
            ("500-1499".to_owned(), 500..1500),
            ("500-".to_owned(), 500..size),
            ("-500".to_owned(), size - 500..size),
            (format!("2000-{}", size * 2), 2000..size),
            ("0-0".to_owned(), 0..1),
        ] {
            let got = registry.send_with("GET", &path, &[&format!("Range: bytes={range}")], b"");
            assert_eq!((got.status, &got.body[..]), (206, &content[part.clone()]), "{range}");
            let stated = format!("bytes {}-{}/{size}", part.start, part.end - 1);
            assert_eq!(got.header("content-range"), stated);
        }
        for range in ["500-0".to_owned(), format!("{}-{}", size * 2, size * 3)] {
            let got = registry.send_with("GET", &path, &[&format!("Range: bytes={range}")], b"");
            assert_eq!(got.status, 416, "{range}");
        }
    }
}
