//! What differs between the kinds: the bytes of a version, and its names in URLs, in commands and on `/v2`.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, LazyLock, Mutex};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use gossamer_test_stores::packages;
use gossamer_tests::oci;
use gossamer_tests::python::Distribution;
use gossamer_tests::rpms::Rpm;
use md5::Md5;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256, Sha512};

use crate::generate::PUBLIC_BUILDS;
use crate::model::quota::BLOB_BYTES;
use crate::names::{Blob, Build, Item, Kind, Package, Repo, platforms};

pub const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub const CONFIG: &[u8] = b"{}";

pub struct Content {
    pub bytes: Bytes,
    pub digest: String,
    /// As npm states it.
    pub integrity: String,
}

/// The same for every run.
pub fn content(blob: Blob) -> Arc<Content> {
    static MADE: LazyLock<Mutex<HashMap<Blob, Arc<Content>>>> = LazyLock::new(Mutex::default);
    let make = || {
        let bytes = pack(blob);
        let integrity = format!("sha512-{}", BASE64_STANDARD.encode(Sha512::digest(&bytes)));
        Arc::new(Content { digest: oci::digest(&bytes), integrity, bytes: bytes.into() })
    };
    Arc::clone(MADE.lock().unwrap().entry(blob).or_insert_with(make))
}

fn pack(blob: Blob) -> Vec<u8> {
    let mut data = vec![0; BLOB_BYTES as usize];
    StdRng::seed_from_u64(BuildHasherDefault::<DefaultHasher>::default().hash_one(blob))
        .fill_bytes(&mut data);
    let (Some(Item(package, version)), None) = (blob.item, blob.attachment) else { return data };
    let (package, version) = (package.to_string(), version.to_string());
    match blob.kind {
        Kind::Npm => packages::npm_tarball(&package, &version, &BASE64_STANDARD.encode(data)),
        Kind::Maven => packages::zip(&[("data", &data)]),
        Kind::Pypi => Distribution::wheel_with(&package, &version, &[], &data).content,
        Kind::Yum => Rpm::with(&package, &version, data).content,
        Kind::Image | Kind::Static => data,
    }
}

/// Which build of an item has the content that `is_meant` recognises.
pub fn build_of(kind: Kind, item: Item, is_meant: impl Fn(&Content) -> bool) -> Option<Build> {
    kind.builds().chain(PUBLIC_BUILDS).find(|build| is_meant(&content(Blob::of(kind, item, *build))))
}

pub fn descriptor(media_type: &str, bytes: &[u8]) -> Value {
    json!({ "mediaType": media_type, "digest": oci::digest(bytes), "size": bytes.len() })
}

pub fn image_manifest(build: Build) -> Value {
    let Some(layer) = Blob::unless_index(Kind::Image, Item::ANY, build) else {
        let listed =
            platforms(Kind::Image, build).iter().zip(["amd64", "arm64"]).map(|(image, architecture)| {
                let mut listed = descriptor(MANIFEST, image_manifest(*image).to_string().as_bytes());
                listed["platform"] = json!({ "os": "linux", "architecture": architecture });
                listed
            });
        return json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": listed.collect::<Vec<_>>() });
    };
    let config = descriptor("application/vnd.oci.image.config.v1+json", CONFIG);
    let layers = [descriptor("application/vnd.oci.image.layer.v1.tar", &content(layer).bytes)];
    json!({ "schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers })
}

pub fn image_digest(build: Build) -> String {
    static DIGESTS: LazyLock<Vec<String>> = LazyLock::new(|| {
        (0..=PUBLIC_BUILDS[1])
            .map(|build| oci::digest(image_manifest(build).to_string().as_bytes()))
            .collect()
    });
    DIGESTS[usize::from(build)].clone()
}

pub fn image_of(digest: &str) -> Option<Build> {
    Kind::Image.builds().chain(PUBLIC_BUILDS).find(|build| image_digest(*build) == digest)
}

pub fn file_name(kind: Kind, Item(package, version): Item) -> String {
    match kind {
        Kind::Image => version.to_string(),
        Kind::Npm => format!("{package}-{version}.tgz"),
        Kind::Maven => format!("{package}-{version}.jar"),
        Kind::Pypi => format!("{package}-{version}-py3-none-any.whl"),
        Kind::Yum => format!("{package}-{version}-1.noarch.rpm"),
        Kind::Static => format!("{package}-{version}.bin"),
    }
}

/// Below the root of a repository, or of an upstream.
pub fn file_path(kind: Kind, item: Item) -> String {
    let (Item(package, version), file) = (item, file_name(kind, item));
    match kind {
        Kind::Npm => format!("{package}/-/{file}"),
        Kind::Maven => format!("org/example/{package}/{version}/{file}"),
        Kind::Pypi => format!("{package}/{file}"),
        Kind::Image | Kind::Yum | Kind::Static => file,
    }
}

pub fn index_path(kind: Kind, package: Package) -> String {
    match kind {
        Kind::Npm => package.to_string(),
        Kind::Maven => format!("org/example/{package}/maven-metadata.xml"),
        Kind::Pypi => format!("{package}/"),
        Kind::Yum => "repodata/repomd.xml".to_owned(),
        Kind::Image | Kind::Static => String::new(),
    }
}

/// The path to which `file_path` and `index_path` are relative.
pub fn root(repo: Repo) -> String {
    let below = match repo.0 {
        Kind::Pypi => "simple/",
        Kind::Yum => "repo/",
        Kind::Static => "file/",
        Kind::Image | Kind::Npm | Kind::Maven => "",
    };
    format!("/{}/{below}", repo.long())
}

pub fn package_name(kind: Kind, package: Package) -> String {
    if kind == Kind::Maven { format!("org.example:{package}") } else { package.to_string() }
}

/// As commands spell it.
pub fn item_name(kind: Kind, item: Item) -> String {
    match kind {
        Kind::Image | Kind::Static => file_name(kind, item),
        Kind::Yum => format!("{}@{}-1", item.0, item.1),
        Kind::Npm | Kind::Maven | Kind::Pypi => format!("{}@{}", package_name(kind, item.0), item.1),
    }
}

/// The OCI repository that has the item.
pub fn part(repo: Repo, item: Item, is_fetched: bool) -> String {
    let long = repo.long();
    match (repo.0, is_fetched) {
        (Kind::Image, _) => long,
        (Kind::Yum, _) => format!("{long}/packages"),
        (Kind::Pypi, false) => format!("{long}/{}", item.0),
        (Kind::Pypi, true) => format!("{long}/{}.upstream", item.0),
        (Kind::Npm | Kind::Maven | Kind::Static, false) => format!("{long}/files"),
        (Kind::Npm | Kind::Maven | Kind::Static, true) => format!("{long}/upstream"),
    }
}

/// The path on `/v2` of a published item's manifest.
pub fn manifest_path(repo: Repo, item: Item) -> String {
    let tag = match repo.0 {
        Kind::Image => item.1.to_string(),
        Kind::Npm | Kind::Maven => hex::encode(Sha256::digest(file_path(repo.0, item))),
        Kind::Pypi | Kind::Yum | Kind::Static => hex::encode(Md5::digest(file_name(repo.0, item))),
    };
    format!("/v2/{}/manifests/{tag}", part(repo, item, false))
}

pub fn pom(Item(package, version): Item) -> String {
    packages::pom("org.example", &package.to_string(), &version.to_string(), "")
}
