//! Load generators: wrk for reads, and our own clients for pushes.

use std::io::{BufRead as _, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use gossamer_tests::oci::digest;
use gossamer_tests::raw::{self, Answer};
use gossamer_tests::tool;

use super::peers::{Peer, REPOSITORY};

/// Number of connections for reads, and for pushes.
pub const CONNECTIONS: u32 = 16;
const PUSHERS: usize = 8;

/// Seconds per measurement: hundreds of the clock ticks in which the kernel counts processor time.
const SECONDS: u32 = 3;

const IMAGE: &str = "application/vnd.oci.image.manifest.v1+json";

/// A connection to a server. Reads all available bytes at once, as the clients share the machine with the server.
pub struct Client(BufReader<TcpStream>);

/// The performance of a server under one load.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub requests: f64,
    pub per_second: f64,
    pub mib_per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// Processor time of the server per request.
    pub cpu_micros: f64,
    pub peak_mib: f64,
}

// === impl Load ===

impl Load {
    fn of(requests: f64, seconds: f64, bytes: f64, [p50_ms, p99_ms]: [f64; 2]) -> Self {
        let mib_per_second = bytes / seconds / f64::from(1 << 20);
        let per_second = requests / seconds;
        Self { requests, per_second, mib_per_second, p50_ms, p99_ms, cpu_micros: 0.0, peak_mib: 0.0 }
    }

    /// The median of each number separately.
    pub fn median(loads: &[Self]) -> Self {
        let of = |field: fn(&Self) -> f64| {
            let mut values: Vec<f64> = loads.iter().map(field).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        };
        Self {
            requests: of(|load| load.requests),
            per_second: of(|load| load.per_second),
            mib_per_second: of(|load| load.mib_per_second),
            p50_ms: of(|load| load.p50_ms),
            p99_ms: of(|load| load.p99_ms),
            cpu_micros: of(|load| load.cpu_micros),
            peak_mib: of(|load| load.peak_mib),
        }
    }
}

/// Reads `url` repeatedly with wrk, which uses one thread.
pub fn get(url: &str, connections: u32) -> Load {
    let mut wrk = Command::new("wrk");
    wrk.args([
        "--latency",
        "-t1",
        &format!("-c{connections}"),
        &format!("-d{SECONDS}s"),
        "--timeout",
        "30s",
        // docker-registry returns the manifest only to clients that accept its media type.
        "-H",
        &format!("Accept: {IMAGE}"),
        url,
    ]);
    let said = tool::run(&mut wrk);
    assert!(!said.contains("Non-2xx") && !said.contains("Socket errors"), "{url}: {said}");
    // "  12345 requests in 3.00s, 12.34MB read"
    let line = said.lines().find(|line| line.contains(" requests in ")).unwrap();
    let words: Vec<_> = line.split_whitespace().collect();
    let (requests, seconds) = (words[0].parse().unwrap(), amount(words[3].trim_end_matches(',')));
    let percentile = |name: &str| {
        let line = said.lines().find(|line| line.trim_start().starts_with(name)).unwrap();
        amount(line.split_whitespace().nth(1).unwrap()) * 1e3
    };
    Load::of(requests, seconds, amount(words[4]), [percentile("50%"), percentile("99%")])
}

/// Parses a time in seconds, or a number of bytes, as wrk prints it.
fn amount(text: &str) -> f64 {
    let at = text.find(|letter: char| letter.is_ascii_alphabetic()).unwrap();
    let (number, unit) = text.split_at(at);
    let scale = match unit {
        "us" => 1e-6,
        "ms" => 1e-3,
        "s" | "B" => 1.0,
        "m" => 60.0,
        "KB" => 1024.0,
        "MB" => 1024.0 * 1024.0,
        "GB" => 1024.0 * 1024.0 * 1024.0,
        _ => panic!("cannot parse {text:?}"),
    };
    number.parse::<f64>().unwrap() * scale
}

/// Pushes a new 1 KiB blob and a manifest with its own tag, repeatedly, on a few connections.
pub fn push(peer: &Peer, round: usize) -> Load {
    let began = Instant::now();
    let until = began + Duration::from_secs(SECONDS.into());
    let pusher = |number: usize| {
        let address = peer.address.clone();
        std::thread::spawn(move || {
            let (mut client, mut millis) = (Client::connect(&address), Vec::new());
            while Instant::now() < until {
                let name = format!("r{round}-{number}-{}", millis.len());
                let layer: Vec<u8> = name.bytes().cycle().take(1 << 10).collect();
                let since = Instant::now();
                client.push_blob(&layer);
                client.put_manifest(&name, &layer);
                millis.push(since.elapsed().as_secs_f64() * 1e3);
            }
            millis
        })
    };
    let pushers: Vec<_> = (0..PUSHERS).map(pusher).collect();
    let mut millis: Vec<f64> = pushers.into_iter().flat_map(|pusher| pusher.join().unwrap()).collect();
    let seconds = began.elapsed().as_secs_f64();
    millis.sort_by(f64::total_cmp);
    let percentile = |part: f64| millis[((millis.len() - 1) as f64 * part) as usize];
    let pushes = millis.len() as f64;
    Load::of(pushes, seconds, pushes * 1024.0, [percentile(0.5), percentile(0.99)])
}

// === impl Client ===

impl Client {
    pub fn connect(address: &str) -> Self {
        let stream = raw::connect(address);
        stream.set_nodelay(true).unwrap();
        Self(BufReader::new(stream))
    }

    /// With POST and PUT, which every registry supports.
    pub fn push_blob(&mut self, content: &[u8]) {
        let started = self.ask(&request("POST", &format!("/v2/{REPOSITORY}/blobs/uploads/"), "", b""), 202);
        let location = started.header("location");
        // Some registries return an absolute URL.
        let path = location.find("/v2/").map_or(location, |at| &location[at..]);
        let sign = if path.contains('?') { '&' } else { '?' };
        let path = format!("{path}{sign}digest={}", digest(content));
        self.ask(&request("PUT", &path, "application/octet-stream", content), 201);
    }

    /// An image with this layer only.
    pub fn put_manifest(&mut self, tag: &str, layer: &[u8]) {
        let descriptor = |content: &[u8]| {
            let (digest, size) = (digest(content), content.len());
            format!(r#"{{"mediaType":"application/vnd.test","digest":"{digest}","size":{size}}}"#)
        };
        let (config, layer) = (descriptor(b"{}"), descriptor(layer));
        let manifest =
            format!(r#"{{"schemaVersion":2,"mediaType":"{IMAGE}","config":{config},"layers":[{layer}]}}"#);
        let path = format!("/v2/{REPOSITORY}/manifests/{tag}");
        self.ask(&request("PUT", &path, IMAGE, manifest.as_bytes()), 201);
    }

    fn ask(&mut self, request: &[u8], status: u16) -> Answer {
        self.0.get_mut().write_all(request).unwrap();
        let answer = raw::read_answer(&mut self.0, true).unwrap();
        let request_line = || request.lines().next().unwrap().unwrap();
        assert_eq!(answer.status, status, "{}: {}", request_line(), answer.text());
        answer
    }
}

fn request(method: &str, path: &str, content_type: &str, body: &[u8]) -> Vec<u8> {
    raw::request(method, path, &[&format!("Content-Type: {content_type}")], body)
}
