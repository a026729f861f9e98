//! A cache with a real registry, an upstream in memory and a paused clock. The tests call it as the HTTP handlers do.

mod outages;
mod pulls;
mod running;

use std::time::Duration;

use futures::stream;
use gossamer_events::Origin;
use gossamer_oci::{Descriptor, Digest, Manifest, Reference, media_type};
use gossamer_registry::{Author, Condition, PutManifest, Registry};
use gossamer_test_stores::{Reply, Upstream, hold_clock};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{Cache, Caches, Config, Miss, Proxied};

/// The cache `hub`. Images are named as at the upstream, such as `app:1`, and a layer is a text.
struct Hub {
    upstream: Upstream,
    caches: Caches,
    registry: Registry,
    directory: TempDir,
}

/// Where an upstream shows that a manifest is attached to another.
#[derive(Clone, Copy, Debug)]
enum Attached {
    InReferrers,
    UnderTheTagForReferrers,
    UnderCosignsTag,
}

impl Hub {
    /// `keys` are further lines of the cache's table.
    async fn start(keys: &str) -> Self {
        let _held = hold_clock();
        let upstream = Upstream::start();
        upstream.put("v2/", "{}");
        let directory = tempfile::tempdir().unwrap();
        let registry =
            gossamer_registry::Config::new(directory.path().join("registry")).open().await.unwrap();
        let writer = registry.clone();
        upstream.run_clock(move || {
            let writer = writer.clone();
            async move { writer.delete_tag(&"no".parse().unwrap(), &"such".parse().unwrap(), author()).await }
        });
        let config =
            toml::from_str(&format!("prefix = 'hub'\nurl = '{}'\n{keys}", upstream.url(""))).unwrap();
        Self { caches: caches(config, &registry, &directory), upstream, registry, directory }
    }

    /// Ends all work of the cache, and starts a new one on the same registry.
    async fn restart(&mut self) {
        let cache = &self.caches.0[0];
        cache.closing.cancel();
        cache.tasks.close();
        cache.tasks.wait().await;
        self.caches = caches(cache.config.clone(), &self.registry, &self.directory);
    }

    /// Gives the upstream an image.
    fn push(&self, name: &str, layers: &[&str]) -> Descriptor {
        let (repository, tag) = name.split_once(':').unwrap();
        for blob in [config_of(layers).as_str()].iter().chain(layers) {
            self.upstream.put(&blob_path(repository, blob), blob);
        }
        self.push_manifest(repository, &image(layers), Some(tag))
    }

    fn push_manifest(&self, repository: &str, manifest: &Value, tag: Option<&str>) -> Descriptor {
        let content = manifest.to_string();
        let media_type = manifest["mediaType"].as_str().unwrap();
        let digest = Digest::sha256(content.as_bytes()).to_string();
        let reply =
            Reply::ok(&content).header("content-type", media_type).header("docker-content-digest", &digest);
        for reference in tag.into_iter().chain([digest.as_str()]) {
            self.upstream.put_reply(&format!("v2/{repository}/manifests/{reference}"), reply.clone());
        }
        serde_json::from_value(descriptor(media_type, &content)).unwrap()
    }

    /// Gives the upstream a signature of an image in `app`, and returns the digest of its manifest.
    fn sign(&self, subject: &Descriptor, attached: Attached) -> Digest {
        let tag = format!("sha256-{}", subject.digest.hex());
        let plain = self.push("app:signature", &["signature"]);
        let mut referring = image(&["signature"]);
        referring["subject"] = json!(subject);
        let referrer = self.push_manifest("app", &referring, None);
        let index =
            json!({ "schemaVersion": 2, "mediaType": media_type::IMAGE_INDEX, "manifests": [referrer] });
        match attached {
            Attached::InReferrers => {
                self.upstream.put(&format!("v2/app/referrers/{}", subject.digest), index.to_string());
                referrer.digest
            }
            Attached::UnderTheTagForReferrers => {
                self.push_manifest("app", &index, Some(&tag));
                referrer.digest
            }
            Attached::UnderCosignsTag => {
                self.push(&format!("app:{tag}.sig"), &["signature"]);
                plain.digest
            }
        }
    }

    /// Makes the upstream list these tags of `app`.
    fn list(&self, tags: &[&str]) {
        self.upstream.put("v2/app/tags/list", json!({ "name": "app", "tags": tags }).to_string());
    }

    /// Stores an image in the registry itself, as a push before there was a cache did.
    async fn push_locally(&self, name: &str, layers: &[&str]) {
        let (proxied, reference) = self.split(name);
        for blob in [config_of(layers).as_str()].iter().chain(layers) {
            let digest = Digest::sha256(blob.as_bytes());
            let content = stream::iter([std::io::Result::Ok(blob.to_string().into())]);
            self.registry.put_blob(&proxied.local, "ada", &digest, content).await.unwrap();
        }
        let put = PutManifest {
            repository: proxied.local,
            reference,
            tags: Vec::new(),
            content_type: media_type::IMAGE_MANIFEST.parse().ok(),
            condition: Condition::default(),
            kept: Vec::new(),
            content: image(layers).to_string().into(),
            author: author(),
        };
        self.registry.put_manifest(put).await.unwrap();
    }

    fn repository(&self, name: &str) -> Proxied {
        self.caches.0[0].proxied(&format!("hub/{name}").parse().unwrap()).unwrap()
    }

    fn split(&self, name: &str) -> (Proxied, Reference) {
        let (repository, reference) = name.split_once(':').unwrap();
        (self.repository(repository), reference.parse().unwrap())
    }

    async fn manifest(&self, name: &str) -> Result<Manifest, Miss> {
        let (proxied, reference) = self.split(name);
        let digest = proxied.manifest(&reference).await?;
        Ok(self.registry.manifest(&proxied.local, &digest.into()).await?.manifest.clone())
    }

    /// Asks only for the manifest, and returns the number of its layers.
    async fn inspect(&self, name: &str) -> usize {
        self.manifest(name).await.unwrap().layers().len()
    }

    /// Asks for the manifest and all of its blobs, and returns the number of its layers.
    async fn pull(&self, name: &str) -> usize {
        let manifest = self.manifest(name).await.unwrap();
        self.pull_blobs(name, manifest.blobs()).await;
        manifest.layers().len()
    }

    async fn pull_blobs(&self, name: &str, blobs: impl IntoIterator<Item = &Descriptor>) {
        let (proxied, _) = self.split(name);
        for blob in blobs {
            proxied.fetch_blob(blob.digest).await.unwrap();
            assert_eq!(proxied.stored_size(&blob.digest).await.unwrap(), Some(blob.size));
            proxied.blob_pulled(blob.digest);
        }
    }

    /// The tags of `app`, separated by blanks.
    async fn tags(&self) -> Result<String, Miss> {
        let tags = self.repository("app").tags(false).await?;
        Ok(Vec::from_iter(tags.iter().map(|tag| tag.as_str())).join(" "))
    }

    /// How many `GET`s the upstream has received whose path contains `part`.
    fn gets(&self, part: &str) -> usize {
        self.upstream
            .requests()
            .iter()
            .filter(|asked| asked.method == "GET" && asked.path.contains(part))
            .count()
    }

    /// Waits until eviction, which never ends, is the cache's only task.
    async fn until_idle(&self) {
        until(async || self.caches.0[0].tasks.len() == 1).await;
    }
}

fn caches(config: Config, registry: &Registry, directory: &TempDir) -> Caches {
    let lifetime = (&TaskTracker::new(), CancellationToken::new());
    let own = gossamer_egress::OwnUpstream { url: config.url.clone(), ..Default::default() };
    let cache = Cache::start(config.open(own, Vec::new()).unwrap(), registry, directory.path(), lifetime);
    Caches([cache].into(), Default::default())
}

/// Waits for a condition, for at most three minutes of the paused clock.
async fn until(condition: impl AsyncFn() -> bool) {
    let waiting = async {
        while !condition().await {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(180), waiting).await.expect("the condition never held");
}

fn author() -> Author {
    Author { origin: Origin::External { principal: "ada".to_owned() }, traceparent: None, fence: None }
}

fn image(layers: &[&str]) -> Value {
    let config = descriptor("application/vnd.oci.image.config.v1+json", &config_of(layers));
    let layers =
        Vec::from_iter(layers.iter().map(|layer| descriptor("application/vnd.example.layer", layer)));
    json!({ "schemaVersion": 2, "mediaType": media_type::IMAGE_MANIFEST, "config": config, "layers": layers })
}

fn config_of(layers: &[&str]) -> String {
    json!({ "os": "linux", "architecture": "amd64", "id": Digest::sha256(layers.concat().as_bytes()) })
        .to_string()
}

fn descriptor(media_type: &str, content: &str) -> Value {
    json!({ "mediaType": media_type, "digest": Digest::sha256(content.as_bytes()), "size": content.len() })
}

fn blob_path(repository: &str, content: &str) -> String {
    format!("v2/{repository}/blobs/{}", Digest::sha256(content.as_bytes()))
}
