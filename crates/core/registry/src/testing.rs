//! Shared test utilities: registries in temporary directories, and content to push.

use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use futures::stream::{self, Stream};
use gossamer_events::{Event, EventLog, Found, Origin, Sequence};
use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_test_stores::{Postgres, S3};
use serde_json::{Value, json};
use tempfile::TempDir;
use time::OffsetDateTime;

use crate::catalog::sql::Database;
use crate::catalog::{NewManifest, Stamp, open_to_move};
use crate::{
    Author, Condition, Config, Error, ObjectsConfig, PutManifest, Registry, SharedCatalog, Stored,
    StoredManifest,
};

pub(crate) const IMAGE: &str = "application/vnd.oci.image.manifest.v1+json";
pub(crate) const INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub(crate) const CONFIG: &str = "application/vnd.test.config.v1+json";

/// Makes the tests of this process use PostgreSQL and S3.
pub(crate) const SHARED: &str = "GOSSAMER_TEST_SHARED_STORES";

/// A registry and its stores.
pub(crate) struct Fixture {
    pub(crate) registry: Registry,
    pub(crate) directory: TempDir,
    config: Config,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        Self::with(|_| {}).await
    }

    pub(crate) async fn with(configure: impl FnOnce(&mut Config)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut config = Config::new(directory.path());
        // Most tests of collections are about what goes once no undo needs it.
        config.collection.undo_seconds = 0;
        if is_shared() {
            share(&mut config);
        }
        configure(&mut config);
        Self { registry: config.clone().open().await.unwrap(), directory, config }
    }

    /// A registry over the files that another process left.
    pub(crate) async fn at(directory: TempDir) -> Self {
        Self::over(Config::new(directory.path()), directory).await
    }

    pub(crate) async fn over(config: Config, directory: TempDir) -> Self {
        Self { registry: config.clone().open().await.unwrap(), directory, config }
    }

    /// Closes the registry and opens the directory again.
    pub(crate) async fn reopen(self) -> Self {
        self.reopen_with(|_| {}).await
    }

    pub(crate) async fn reopen_with(self, configure: impl FnOnce(&mut Config)) -> Self {
        let Self { registry, directory, mut config } = self;
        registry.close().await;
        drop(registry);
        configure(&mut config);
        Self { registry: config.clone().open().await.unwrap(), directory, config }
    }

    /// Another core on the same stores, if they can be shared.
    pub(crate) async fn second(&self) -> Option<Self> {
        self.config.postgres.as_ref()?;
        let directory = tempfile::tempdir().unwrap();
        let config = Config { directory: directory.path().to_owned(), ..self.config.clone() };
        Some(Self { registry: config.clone().open().await.unwrap(), directory, config })
    }

    /// Closes the registry; its files remain until the directory is dropped.
    pub(crate) async fn close(self) -> TempDir {
        self.registry.close().await;
        self.directory
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// The catalog's database, for statements that the registry itself does not need.
    pub(crate) fn database(&self) -> Box<dyn Database> {
        open_to_move(&self.config.catalog_file(), self.config.postgres.as_ref(), false).unwrap().0
    }

    pub(crate) fn postgres_url(&self) -> Option<&str> {
        Some(&self.config.postgres.as_ref()?.url)
    }

    /// Pushes a blob; returns its digest.
    pub(crate) async fn blob(&self, repository: &str, content: &[u8]) -> Digest {
        let digest = Digest::sha256(content);
        self.registry.put_blob(&name(repository), "ann", &digest, body_of(content)).await.unwrap();
        digest
    }

    /// Pushes an image with one layer of this content under the tag.
    pub(crate) async fn image(&self, repository: &str, reference: &str, layer: &[u8]) -> Stored {
        self.try_image(repository, reference, layer).await.unwrap()
    }

    pub(crate) async fn try_image(
        &self,
        repository: &str,
        reference: &str,
        layer: &[u8],
    ) -> Result<Stored, Error> {
        for content in [b"{}", layer] {
            self.registry
                .put_blob(&name(repository), "ann", &Digest::sha256(content), body_of(content))
                .await?;
        }
        self.put(repository, reference, IMAGE, &image(layer)).await
    }

    pub(crate) async fn put(
        &self,
        repository: &str,
        reference: &str,
        media_type: &str,
        content: &Value,
    ) -> Result<Stored, Error> {
        self.registry.put_manifest(put(repository, reference, media_type, content)).await
    }

    pub(crate) async fn events(&self) -> Vec<Event> {
        let mut events = Vec::new();
        for head in self.registry.heads(Sequence::ZERO, usize::MAX).await.unwrap() {
            match self.registry.event(&head.repository, head.sequence).await.unwrap() {
                Found::Whole(event) => events.push(*event),
                found @ (Found::Damaged { .. } | Found::Gone) => panic!("{} is {found:?}", head.sequence),
            }
        }
        events
    }

    /// The directory of the files, or the one in which the S3 server keeps the objects.
    pub(crate) fn store(&self) -> PathBuf {
        match &self.config.objects {
            Some(objects) => bucket().bucket().join(objects.url.path().trim_start_matches('/')),
            None => self.directory.path().to_owned(),
        }
    }

    /// Where in [`Self::store`] the catalog expects a blob.
    pub(crate) async fn path_of(&self, digest: &Digest) -> PathBuf {
        let (digest, file) = (*digest, crate::blobs::files::location(digest));
        let stored = self.registry.query(move |catalog| catalog.stored(&digest)).await.unwrap().unwrap();
        self.store().join(stored.location.as_deref().unwrap_or(&file))
    }

    /// The files in a folder of the registry, including subfolders.
    pub(crate) fn files(&self, folder: &str) -> usize {
        if let Some(objects) = &self.config.objects {
            let prefix = format!("{}/{folder}/", objects.url.path().trim_start_matches('/'));
            return bucket().objects().iter().filter(|name| name.starts_with(&prefix)).count();
        }
        count(&self.directory.path().join(folder))
    }
}

/// Whether the tests of this process use PostgreSQL and S3.
pub(crate) fn is_shared() -> bool {
    std::env::var_os(SHARED).is_some()
}

/// The S3 server of this process.
pub(crate) fn bucket() -> &'static S3 {
    static BUCKET: LazyLock<S3> = LazyLock::new(S3::start);
    &BUCKET
}

/// A database and a prefix in the bucket for this registry only.
pub(crate) fn share(config: &mut Config) {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let postgres = Postgres::shared().expect("the parent process has checked that PostgreSQL is available");
    config.postgres = Some(SharedCatalog { url: postgres.database(), password_file: None, ca: None });
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    let options = [
        ("endpoint", bucket().endpoint()),
        ("region", "us-east-1".to_owned()),
        ("allow_http", "true".to_owned()),
        ("access_key_id", S3::ACCESS_KEY.to_owned()),
        ("secret_access_key", S3::SECRET_KEY.to_owned()),
    ];
    config.objects = Some(ObjectsConfig {
        url: format!("s3://{}/r{number}", S3::BUCKET).parse().unwrap(),
        options: options.map(|(key, value)| (key.to_owned(), value)).into(),
        options_file: None,
        redirect_seconds: None,
    });
}

fn count(folder: &Path) -> usize {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.map(|path| if path.is_dir() { count(&path) } else { 1 }).sum()
}

pub(crate) fn name(text: &str) -> RepositoryName {
    text.parse().unwrap()
}

pub(crate) fn author() -> Author {
    Author { origin: Origin::External { principal: "ann".into() }, traceparent: None, fence: None }
}

/// A body that arrives in one piece.
pub(crate) fn body_of(content: &[u8]) -> impl Stream<Item = Result<Bytes, Infallible>> + Send + use<> {
    stream::iter([Ok(Bytes::copy_from_slice(content))])
}

/// A body that fails after this content.
pub(crate) fn broken_body(
    content: &[u8],
) -> impl Stream<Item = Result<Bytes, std::io::Error>> + Send + use<> {
    let ended = std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
    stream::iter([Ok(Bytes::copy_from_slice(content)), Err(ended)])
}

pub(crate) fn descriptor(media_type: &str, content: &[u8]) -> Value {
    json!({
        "mediaType": media_type,
        "digest": Digest::sha256(content).to_string(),
        "size": content.len(),
    })
}

/// An image manifest with an empty config and one layer.
pub(crate) fn image(layer: &[u8]) -> Value {
    json!({
        "schemaVersion": 2,
        "mediaType": IMAGE,
        "config": descriptor(CONFIG, b"{}"),
        "layers": [descriptor("application/vnd.test.layer", layer)],
    })
}

pub(crate) fn put(repository: &str, reference: &str, media_type: &str, content: &Value) -> PutManifest {
    PutManifest {
        repository: name(repository),
        reference: reference.parse().unwrap(),
        tags: Vec::new(),
        content_type: Some(media_type.parse().unwrap()),
        condition: Condition::default(),
        kept: Vec::new(),
        content: content.to_string().into(),
        author: author(),
    }
}

pub(crate) fn digest_of(manifest: &Value) -> Digest {
    Digest::sha256(manifest.to_string().as_bytes())
}

pub(crate) fn stamp() -> Stamp {
    Stamp { author: author(), pusher: None, clean_up: None, at: OffsetDateTime::now_utc() }
}

/// An image that is made unique by its number; its blobs do not exist.
pub(crate) fn new_manifest(repository: &str, tag: &str, number: u32, sparse: bool) -> NewManifest {
    let mut content = image(b"layer");
    content["annotations"] = json!({ "number": number.to_string() });
    let (digest, content) = (digest_of(&content), Bytes::from(content.to_string()));
    let manifest = Manifest::parse(&content, Some(&IMAGE.parse().unwrap())).unwrap();
    NewManifest {
        identities: Default::default(),
        repository: name(repository),
        manifest: Arc::new(StoredManifest { digest, content, manifest }),
        tags: vec![tag.parse().unwrap()],
        condition: None,
        kept: Vec::new(),
        sparse,
        past: crate::Past::default(),
        replaced: crate::Replaced::Stays,
        stamp: stamp(),
    }
}
