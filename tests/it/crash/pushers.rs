//! Clients that push until the core is dead, and record what it acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::BufRead as _;
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use gossamer_tests::oci::digest;
use gossamer_tests::raw::{self, Answer};
use serde_json::json;

/// The repository of all pushes.
pub(super) const REPOSITORY: &str = "crash/a";

pub(super) const IMAGE: &str = "application/vnd.oci.image.manifest.v1+json";

/// Number of concurrent clients.
const PUSHERS: usize = 4;

/// What was acknowledged, and what may have been done without an acknowledgement.
#[derive(Default)]
pub(super) struct Ledger {
    /// By digest.
    pub(super) blobs: BTreeSet<String>,
    /// The digest that each tag refers to, or `None` if it was deleted. Tags are never reused.
    pub(super) tags: BTreeMap<String, Option<String>>,
    /// Tags whose last change was not acknowledged: it may or may not have happened.
    pub(super) open_tags: BTreeSet<String>,
    /// Open uploads by location, with the acknowledged bytes and those of an unacknowledged chunk.
    pub(super) uploads: BTreeMap<String, (Vec<u8>, Vec<u8>)>,
    pub(super) sequences: Vec<u64>,
    /// What has been checked already.
    pub(super) checked: BTreeSet<String>,
}

/// The clients of one core.
pub(super) struct Pushing {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Ledger>>,
}

/// Starts the clients. `round` makes their content unique.
pub(super) fn start(address: &str, round: usize) -> Pushing {
    let stop = Arc::new(AtomicBool::new(false));
    let threads = (0..PUSHERS).map(|number| {
        let (address, stop) = (address.to_owned(), stop.clone());
        std::thread::spawn(move || {
            let mut pusher = Pusher { name: format!("r{round}-p{number}"), ledger: Ledger::default() };
            // The connection ends when the core does.
            if let Ok(mut stream) = TcpStream::connect(&address) {
                stream.set_nodelay(true).unwrap();
                let _ended = pusher.push(&mut stream, &stop);
            }
            pusher.ledger
        })
    });
    Pushing { threads: threads.collect(), stop }
}

impl Pushing {
    /// Waits for the clients and returns their records.
    pub(super) fn end(self) -> Vec<Ledger> {
        self.stop.store(true, Ordering::SeqCst);
        self.threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    }
}

struct Pusher {
    name: String,
    ledger: Ledger,
}

impl Pusher {
    fn push(&mut self, stream: &mut TcpStream, stop: &AtomicBool) -> std::io::Result<()> {
        for number in 0_u32.. {
            if stop.load(Ordering::SeqCst) {
                break;
            }
            let name = format!("{}-{number}", self.name);
            // Every eighth blob is large enough to be written in pieces.
            let size = if number % 8 == 7 { 600_000 } else { 200 + number as usize % 7 * 900 };
            let layer = name.bytes().cycle().take(size).collect::<Vec<u8>>();
            self.one_request(stream, b"{}")?;
            match number % 3 {
                0 => self.one_request(stream, &layer)?,
                1 => self.chunks(stream, &layer)?,
                _ => self.refused(stream, &layer)?,
            }
            self.manifest(stream, &name, &layer)?;
            if number % 4 == 3 {
                self.delete(stream, &format!("{}-{}", self.name, number - 2))?;
            }
        }
        Ok(())
    }

    fn one_request(&mut self, stream: &mut TcpStream, content: &[u8]) -> std::io::Result<()> {
        let digest = digest(content);
        let path = format!("/v2/{REPOSITORY}/blobs/uploads/?digest={digest}");
        ask(stream, &raw::request("POST", &path, &[], content), 201)?;
        self.ledger.blobs.insert(digest);
        Ok(())
    }

    /// In two chunks. Another upload is left open after its first chunk.
    fn chunks(&mut self, stream: &mut TcpStream, content: &[u8]) -> std::io::Result<()> {
        let (first, second) = content.split_at(content.len() / 2);
        for finish in [false, true] {
            let start = raw::request("POST", &format!("/v2/{REPOSITORY}/blobs/uploads/"), &[], b"");
            let started = ask(stream, &start, 202)?;
            let location = started.header("location").to_owned();
            self.ledger.uploads.insert(location.clone(), (Vec::new(), first.to_vec()));
            ask(stream, &raw::request("PATCH", &location, &[], first), 202)?;
            self.ledger.uploads.insert(location.clone(), (first.to_vec(), Vec::new()));
            if finish {
                // From here on it may be an upload or a blob.
                self.ledger.uploads.remove(&location);
                let range = format!("Content-Range: {}-{}", first.len(), content.len() - 1);
                let digest = digest(content);
                let path = format!("{location}?digest={digest}");
                ask(stream, &raw::request("PUT", &path, &[&range], second), 201)?;
                self.ledger.blobs.insert(digest);
            }
        }
        Ok(())
    }

    /// A wrong digest, so that the file is discarded, then the right one.
    fn refused(&mut self, stream: &mut TcpStream, content: &[u8]) -> std::io::Result<()> {
        let path = format!("/v2/{REPOSITORY}/blobs/uploads/?digest={}", digest(b"something else"));
        ask(stream, &raw::request("POST", &path, &[], content), 400)?;
        self.one_request(stream, content)
    }

    fn manifest(&mut self, stream: &mut TcpStream, tag: &str, layer: &[u8]) -> std::io::Result<()> {
        let manifest = json!({
            "schemaVersion": 2, "mediaType": IMAGE,
            "config": { "mediaType": "application/vnd.test", "digest": digest(b"{}"), "size": 2 },
            "layers": [{ "mediaType": "application/vnd.test", "digest": digest(layer), "size": layer.len() }],
        });
        let content = manifest.to_string().into_bytes();
        self.ledger.tags.insert(tag.to_owned(), Some(digest(&content)));
        self.ledger.open_tags.insert(tag.to_owned());
        let path = format!("/v2/{REPOSITORY}/manifests/{tag}");
        let put =
            ask(stream, &raw::request("PUT", &path, &[&format!("Content-Type: {IMAGE}")], &content), 201)?;
        self.ledger.sequences.push(put.header("gossamer-sequence").parse().unwrap());
        self.ledger.open_tags.remove(tag);
        Ok(())
    }

    fn delete(&mut self, stream: &mut TcpStream, tag: &str) -> std::io::Result<()> {
        self.ledger.open_tags.insert(tag.to_owned());
        ask(stream, &raw::request("DELETE", &format!("/v2/{REPOSITORY}/manifests/{tag}"), &[], b""), 202)?;
        self.ledger.tags.insert(tag.to_owned(), None);
        self.ledger.open_tags.remove(tag);
        Ok(())
    }
}

/// Sends one request, which a running core answers with `status`.
fn ask(stream: &mut TcpStream, request: &[u8], status: u16) -> std::io::Result<Answer> {
    let answer = raw::exchange(stream, request)?;
    let request_line = || request.lines().next().unwrap().unwrap();
    assert_eq!(answer.status, status, "{}: {}", request_line(), answer.text());
    Ok(answer)
}

impl Ledger {
    pub(super) fn add(&mut self, others: Vec<Self>) {
        for other in others {
            let Self { blobs, tags, open_tags, uploads, sequences, checked: _ } = other;
            self.blobs.extend(blobs);
            self.tags.extend(tags);
            self.open_tags.extend(open_tags);
            self.uploads.extend(uploads);
            self.sequences.extend(sequences);
        }
    }
}

impl fmt::Display for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (blobs, tags, uploads) = (self.blobs.len(), self.tags.len(), self.uploads.len());
        write!(f, "{blobs} blobs, {tags} tags ({} in doubt), {uploads} open uploads", self.open_tags.len())
    }
}
