//! Lists an npm registry, and publishes a tarball with the date, tags and deprecation that its packument has.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;

use anyhow::{Context as _, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use gossamer_format::archive;
use gossamer_oci::escape;
use gossamer_oci::files::Naming;
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::inventory::{Asset, Inventory};
use super::source::{Download, Source, time_of};
use super::upload::{Compared, Uploader};
use super::verdaccio::Verdaccio;
use crate::command::answer::{items, text};
use crate::command::import::copy::Outcome;

/// With base64, that is the most that a publish may have.
const TARBALL_BYTES_MAX: u64 = 192 << 20;
/// A search that finds more is that of a public registry.
const FOUND_MAX: usize = 100_000;
/// What Verdaccio states in `-/all` in place of a time.
const VERDACCIO_UPDATED: u64 = 99_999;
/// What clients add to `package.json` when they publish, or rewrite in it.
const FROM_PACKUMENT: [&str; 6] = ["bin", "deprecated", "description", "gitHead", "man", "readme"];

/// Values stay as they were written: the order of `exports` has a meaning.
type Object = BTreeMap<String, Box<RawValue>>;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Packument {
    versions: BTreeMap<String, Value>,
    #[serde(rename = "dist-tags")]
    tags: BTreeMap<String, Value>,
    time: Value,
    readme: Value,
    /// In Verdaccio's storage: the files of its upstreams.
    #[serde(rename = "_distfiles")]
    fetched: Value,
}

struct Version {
    package: String,
    version: String,
}

pub(super) async fn list(source: &Source, asked: &[String], inventory: &mut Inventory) -> anyhow::Result<()> {
    let verdaccio = Verdaccio::find(source, !asked.is_empty()).await?;
    let names = match &verdaccio {
        _ if !asked.is_empty() => asked.iter().cloned().collect(),
        Some(verdaccio) => verdaccio.names(inventory).await?,
        None => names(source).await?,
    };
    for package in names {
        if inventory.excludes(&package) {
            inventory.notes.push(format!("{package}, which --exclude names"));
            continue;
        }
        let listing = async {
            if let Some(verdaccio) = &verdaccio {
                verdaccio.refuse_mixed(&package, inventory).await?;
            }
            list_package(source, &package, inventory).await
        };
        let listed = listing.await;
        inventory.check(&package, listed)?;
    }
    Ok(())
}

async fn list_package(source: &Source, package: &str, inventory: &mut Inventory) -> anyhow::Result<()> {
    let packument: Packument = source.json(&format!("./{}", packument_path(package))).await?;
    for (version, object) in packument.versions {
        let dist = object.get("dist").unwrap_or(&Value::Null);
        let path = Version { package: package.to_owned(), version }.file();
        inventory.add(&Asset {
            path,
            url: text(dist, "tarball"),
            checksums: checksums(dist),
            ..Asset::default()
        })?;
    }
    Ok(())
}

/// npm's protocol has no list of packages.
async fn names(source: &Source) -> anyhow::Result<BTreeSet<String>> {
    if let Some(all) = source.try_json::<BTreeMap<String, Value>>("-/all").await? {
        ensure!(
            all.get("_updated").and_then(Value::as_u64) != Some(VERDACCIO_UPDATED),
            "without its web interface, Verdaccio lists cached packages among yours: name yours after the URL"
        );
        return Ok(all.into_keys().filter(|name| !name.starts_with('_')).collect());
    }
    let mut names = BTreeSet::new();
    loop {
        let from = names.len();
        let page = source.json::<Value>(&format!("-/v1/search?text=&size=250&from={from}")).await;
        let page = page.context("it does not list its packages: name them after the URL")?;
        names.extend(items(&page, "objects").filter_map(|found| Some(text(found.get("package")?, "name"))));
        let total = page.get("total").and_then(Value::as_u64).unwrap_or(0);
        let is_stuck = names.len() == from && total > from as u64;
        ensure!(
            names.len() < FOUND_MAX && !is_stuck,
            "its search does not list all packages: name them after the URL"
        );
        if names.len() == from {
            return Ok(names);
        }
    }
}

fn packument_path(package: &str) -> String {
    escape::component(package).to_string().replace("%40", "@")
}

fn checksums(dist: &Value) -> BTreeMap<String, String> {
    let mut all = BTreeMap::from([("sha1".to_owned(), text(dist, "shasum"))]);
    for (algorithm, hash) in text(dist, "integrity").split(' ').filter_map(|one| one.split_once('-')) {
        let bytes = BASE64_STANDARD.decode(hash).unwrap_or_default();
        all.insert(algorithm.to_owned(), bytes.iter().map(|byte| format!("{byte:02x}")).collect());
    }
    all
}

impl Version {
    /// From `PACKAGE/-/NAME-VERSION.tgz`.
    fn of_path(asset: &Asset) -> Option<Self> {
        let (package, _) = asset.path.split_once("/-/")?;
        let version = asset
            .name()
            .strip_prefix(package.rsplit('/').next()?)?
            .strip_prefix('-')?
            .strip_suffix(".tgz")?;
        let is_package = package.matches('/').count() == usize::from(package.starts_with('@'));
        is_package.then(|| Self { package: package.to_owned(), version: version.to_owned() })
    }

    fn of_manifest(manifest: &Object) -> Option<Self> {
        let [package, version] =
            ["name", "version"].map(|key| serde_json::from_str::<String>(manifest.get(key)?.get()).ok());
        Some(Self {
            package: package.filter(|name| !name.contains("..") || !name.contains('/'))?,
            version: version?,
        })
    }

    /// As npm publishes it.
    fn plain(&self) -> &str {
        self.version.trim_start_matches(['=', 'v']).split('+').next().unwrap_or_default()
    }

    fn file(&self) -> String {
        format!(
            "{}/-/{}-{}.tgz",
            self.package,
            self.package.rsplit('/').next().unwrap_or_default(),
            self.version
        )
    }
}

impl Packument {
    fn tags_of(&self, version: &str) -> impl Iterator<Item = &String> {
        self.tags.iter().filter(move |(_, tagged)| *tagged == version).map(|(tag, _)| tag)
    }
}

impl Uploader<'_> {
    pub(super) async fn tarball(&self, asset: &Asset) -> anyhow::Result<Outcome> {
        let version = match Version::of_path(asset) {
            Some(version) => version,
            None => {
                let (_, manifest) = unpack(self.source.download(asset, &[]).await?)?;
                Version::of_manifest(&manifest).context("its package.json lacks a name or a version")?
            }
        };
        let url = if self.source.is_directory() {
            self.source.url(&asset.url)?.join("package.json")?.into()
        } else {
            self.source.url(&self.repository.index)?.to_string() + &packument_path(&version.package)
        };
        let packument = self
            .packuments
            .get(&url, async { Ok(self.or_empty(self.source.find_json(&url).await?, &version.package)) })
            .await?;
        ensure!(
            packument.fetched.get(asset.name()).is_none(),
            "it is from an upstream of Verdaccio: name only the directories of your own packages, and --exclude such tarballs in them"
        );
        let object = packument.versions.get(&version.version).unwrap_or(&Value::Null);
        ensure!(
            packument.versions.is_empty() || !object.is_null(),
            "the source's packument does not list this version"
        );
        let mut asset = asset.clone();
        if asset.checksums.is_empty() {
            asset.checksums = object.get("dist").map(checksums).unwrap_or_default();
        }
        let stored = Version { package: version.package.clone(), version: version.plain().to_owned() }.file();
        match self.compare(&asset, ("files", Naming::Sha256, &stored)).await? {
            Compared::Due(download) => self.publish_tarball(&version, &packument, download).await,
            Compared::Done(Outcome::Present) if self.is_copying() => {
                self.catch_up(&version, &packument).await
            }
            Compared::Done(outcome) => Ok(outcome),
        }
    }

    async fn publish_tarball(
        &self,
        named @ Version { package, version }: &Version,
        packument: &Packument,
        download: Download,
    ) -> anyhow::Result<Outcome> {
        let published = time_of(&text(&packument.time, version)).or(download.published);
        let (content, mut manifest) = unpack(download)?;
        manifest.remove("dist");
        for key in FROM_PACKUMENT {
            if let Some(value) = packument.versions.get(version).and_then(|object| object.get(key)) {
                manifest.insert(key.to_owned(), serde_json::value::to_raw_value(value)?);
            }
        }
        // One that is refused must not keep its version out.
        let (latest, others): (Vec<_>, Vec<_>) = packument.tags_of(version).partition(|tag| *tag == "latest");
        let tags: BTreeMap<_, _> = latest.into_iter().map(|tag| (tag, version)).collect();
        let body = format!(
            r#"{{"versions":{},"dist-tags":{},"readme":{},"_attachments":{{"package.tgz":{{"data":"{}"}}}}}}"#,
            serde_json::to_string(&BTreeMap::from([(version, manifest)]))?,
            json!(tags),
            packument.readme,
            BASE64_STANDARD.encode(content),
        );
        self.publish(
            self.request(Method::PUT, package).header(CONTENT_TYPE, "application/json").body(body),
            published,
        )
        .await?;
        for tag in others {
            self.set_tag(named, tag).await?;
        }
        Ok(Outcome::Copied)
    }

    async fn set_tag(&self, version: &Version, tag: &str) -> anyhow::Result<()> {
        ensure!(!tag.contains('/') && !tag.starts_with('.'), "it is here, but its tag {tag:?} is invalid");
        let request = self.request(Method::PUT, &format!("-/package/{}/dist-tags/{tag}", version.package));
        self.api.send(request.json(version.plain())).await.context("it is here, but not its tag").map(drop)
    }

    /// Brings what has changed about a version since an earlier import.
    async fn catch_up(&self, version: &Version, packument: &Packument) -> anyhow::Result<Outcome> {
        let package = &version.package;
        let deprecated =
            packument.versions.get(&version.version).and_then(|object| object.get("deprecated")?.as_str());
        if let Some(message) = deprecated.filter(|message| !message.is_empty()) {
            let edit = json!({ "versions": { version.plain(): { "deprecated": message } } });
            self.api.send(self.request(Method::PUT, package).json(&edit)).await?;
        }
        let path = format!("-/package/{package}/dist-tags");
        for tag in packument.tags_of(&version.version) {
            let here =
                self.api.call::<Value>(self.request(Method::GET, &path).query(&[("write", "true")])).await?;
            let here = text(&here.json, tag);
            if here != version.plain() {
                ensure!(
                    here.is_empty() || self.overwrite,
                    "its tag {tag} names {here} here; --overwrite moves it"
                );
                self.set_tag(version, tag).await?;
            }
        }
        Ok(Outcome::Present)
    }
}

/// A tarball's content, and its `package.json`.
fn unpack(mut download: Download) -> anyhow::Result<(Vec<u8>, Object)> {
    ensure!(download.size <= TARBALL_BYTES_MAX, "it has more than {} MiB", TARBALL_BYTES_MAX >> 20);
    let mut content = Vec::new();
    download.file.read_to_end(&mut content)?;
    let mut found = None;
    archive::tar(&mut content.as_slice(), download.size, &mut |mut member| {
        if member
            .path
            .split(['/', '\\'])
            .skip(1)
            .filter(|part| !["", "."].contains(part))
            .eq(["package.json"])
        {
            found = Some(member.bytes()?);
        }
        Ok(())
    })?;
    let found = found.context("it has no package.json")?;
    let manifest = serde_json::from_str(&gossamer_disk::text::lossy_utf8(&found));
    Ok((content, manifest.context("its package.json is invalid")?))
}
