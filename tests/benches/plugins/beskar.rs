//! The same packages in an RPM repository of Beskar, which answers a push before clients can find the package.

use std::io::Read as _;
use std::ops::Range;
use std::time::{Duration, Instant};

use flate2::read::GzDecoder;
use gossamer_tests::beskar::Beskar;
use gossamer_tests::usage::Usage;
use reqwest::Client;

use crate::{ADDED, Cost, REPO, package};

/// The largest repository: the time to fill one grows with the square of its size.
const PACKAGES_MAX: usize = 1_000;

const PACKAGES: &str = "artifacts/yum/bench/packages";

/// How often the metadata is read while a package is awaited, and for how long.
const LOOK_AGAIN: Duration = Duration::from_millis(10);
const PATIENCE: Duration = Duration::from_secs(900);

/// Pushes the packages in `missing`, then measures the next ones. `None` if the repository would be too large.
pub(crate) async fn measure(beskar: &Beskar, missing: Range<usize>) -> Option<Cost> {
    let size = missing.end;
    if size > PACKAGES_MAX {
        return None;
    }
    let (client, url) = (Client::new(), format!("{}{REPO}", beskar.base()));
    for number in missing {
        beskar.push(PACKAGES, &package(number).artifact()).await;
    }
    until_listed(&client, &url, size).await;
    let added: Vec<_> = (size..size + ADDED).map(|number| package(number).artifact()).collect();
    let (before, began) = (Usage::of_all(&beskar.ids()), Instant::now());
    for (count, artifact) in (size + 1..).zip(&added) {
        beskar.push(PACKAGES, artifact).await;
        until_listed(&client, &url, count).await;
    }
    Some(Cost { wall: began.elapsed(), cpu: Usage::of_all(&beskar.ids()).cpu_since(&before) })
}

/// Waits until the primary metadata counts this many packages. It is only downloaded when it has changed.
async fn until_listed(client: &Client, url: &str, count: usize) {
    let get = async |path: &str| {
        let answer = client.get(format!("{url}/{path}")).send().await.unwrap();
        answer.error_for_status().ok()?.bytes().await.ok()
    };
    let (began, mut seen) = (Instant::now(), String::new());
    loop {
        let index = get("repodata/repomd.xml").await.unwrap_or_default();
        let index = String::from_utf8_lossy(&index);
        if let Some(path) = index.split('"').find(|word| word.ends_with("primary.xml.gz") && *word != seen)
            && let Some(primary) = get(path).await
        {
            let mut head = String::new();
            GzDecoder::new(&*primary).take(512).read_to_string(&mut head).unwrap();
            if head.contains(&format!("packages=\"{count}\"")) {
                return;
            }
            path.clone_into(&mut seen);
        }
        assert!(began.elapsed() < PATIENCE, "Beskar does not list {count} packages");
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}
