//! Makes the upstream serve what the model says that it offers.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};

use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_test_stores::Reply;
use gossamer_tests::{oci, wait};
use serde_json::{Map, json};
use time::format_description::well_known::{Rfc2822, Rfc3339};
use time::{Duration, OffsetDateTime};

use super::Product;
use super::formats::{self, CONFIG, MANIFEST, content, file_name, file_path};
use crate::generate::PUBLIC_BUILDS;
use crate::model::Model;
use crate::names::{Blob, Build, Item, Kind, Package, Place, Repo, Version, Who};

impl Product {
    pub fn serve_offers(&self, model: &Model) {
        let mut files = BTreeMap::new();
        for kind in model.kinds.iter().copied() {
            let offers = model.offers(kind);
            if kind == Kind::Image {
                files.extend(registry(&offers));
                continue;
            } else if kind == Kind::Yum {
                files.extend(rpm_metadata(&offers));
            }
            for (item, build) in &offers {
                let modified =
                    self.published(model, kind, *item).format(&Rfc2822).unwrap().replace("+0000", "GMT");
                for (path, reply) in files_of(kind, *item, *build) {
                    files.insert(format!("{kind}/{path}"), reply.header("last-modified", &modified));
                }
            }
            for versions in offers.chunk_by(|(one, _), (other, _)| one.0 == other.0) {
                let package = versions[0].0.0;
                let path = format!("{kind}/{}", formats::index_path(kind, package));
                files.extend(self.index(model, kind, package, versions).map(|index| (path, index)));
            }
        }
        self.upstream.put_all(files);
    }

    /// A restore does not bring back the network of an upstream that was removed after the backup.
    pub fn allow_upstreams(&self, model: &Model) {
        for kind in model.upstreams() {
            self.administer(&format!("repo set {kind}/shop --upstream-allow 127.0.0.1/32"));
        }
        if model.is_following(Kind::Yum) {
            self.administer(&format!(
                "repo set {} --upstream-allow 127.0.0.1/32",
                Repo(Kind::Yum, Place::Follower)
            ));
        }
    }

    /// The first answer of an upstream ends its outage, and a request for an unknown name waits for one.
    pub async fn until_upstreams_are_up(&self, model: &Model) {
        static ASKED: AtomicU64 = AtomicU64::new(0);
        let in_caches = model.reachable_upstreams().into_iter().map(|kind| {
            formats::root(Repo(kind, Place::Shop)) + &file_path(kind, Item(Package::Ui, Version::V1))
        });
        let of_images = model.has_reachable_cache().then(|| "/v2/hub/ui/manifests/1".to_owned());
        for path in in_caches.chain(of_images) {
            wait::until("the registry asks the upstream again", async || {
                let unknown = format!("unknown{}", ASKED.fetch_add(1, Ordering::Relaxed));
                let answer = self.get(Who::Admin, &path.replace("ui", &unknown)).await;
                let was_asked =
                    self.upstream.take_requests().iter().any(|asked| asked.path.contains(&unknown));
                if answer.status == 404 && was_asked { Ok(()) } else { Err(answer) }
            })
            .await;
        }
    }

    fn published(&self, model: &Model, kind: Kind, item: Item) -> OffsetDateTime {
        self.started + Duration::hours(model.hour_of_offer(kind, item))
    }

    fn index(
        &self,
        model: &Model,
        kind: Kind,
        package: Package,
        versions: &[(Item, Build)],
    ) -> Option<Reply> {
        let time = |item| self.published(model, kind, item).format(&Rfc3339).unwrap();
        let times: Map<_, _> =
            versions.iter().map(|(item, _)| (item.1.to_string(), time(*item).into())).collect();
        let versions = versions.iter().map(|(item, build)| (*item, content(Blob::of(kind, *item, *build))));
        match kind {
            Kind::Npm => {
                let versions = versions.map(|(item, content)| {
                    let tarball = self.upstream.url(&format!("npm/{}", file_path(kind, item)));
                    let dist = json!({ "tarball": tarball, "integrity": content.integrity });
                    (
                        item.1.to_string(),
                        json!({ "name": package.to_string(), "version": item.1.to_string(), "dist": dist }),
                    )
                });
                let packument = json!({ "name": package.to_string(), "versions": versions.collect::<Map<_, _>>(), "time": times });
                Some(Reply::ok(packument.to_string()).header("content-type", "application/json"))
            }
            Kind::Maven => {
                let versions: String =
                    versions.map(|(item, _)| format!("<version>{}</version>", item.1)).collect();
                let name = format!("<groupId>org.example</groupId><artifactId>{package}</artifactId>");
                Some(Reply::ok(format!(
                    "<metadata>{name}<versioning><versions>{versions}</versions></versioning></metadata>"
                )))
            }
            Kind::Pypi => {
                let links = versions.map(|(item, content)| {
                    let file = file_name(kind, item);
                    let hash = content.digest.replace(':', "=");
                    format!("<a href=\"{file}#{hash}\" data-upload-time=\"{}\">{file}</a>", time(item))
                });
                let page = format!("<!DOCTYPE html><html><body>{}</body></html>", links.collect::<String>());
                Some(Reply::ok(page).header("content-type", "text/html"))
            }
            Kind::Image | Kind::Yum | Kind::Static => None,
        }
    }
}

fn files_of(kind: Kind, item: Item, build: Build) -> impl Iterator<Item = (String, Reply)> {
    let (path, bytes) = (file_path(kind, item), content(Blob::of(kind, item, build)).bytes.to_vec());
    let mut files = vec![(path.clone(), bytes.clone())];
    if kind == Kind::Maven {
        files.push((format!("{path}.sha256"), oci::digest(&bytes)[7..].into()));
        files.push((path.replace(".jar", ".pom"), formats::pom(item).into()));
    }
    files.into_iter().map(|(path, bytes)| (path, Reply::ok(bytes)))
}

/// As a registry does, it keeps the images that have lost their tags.
fn registry(offers: &[(Item, Build)]) -> Vec<(String, Reply)> {
    let manifest = |reference: String, build| {
        let reply = Reply::ok(formats::image_manifest(build).to_string()).header("content-type", MANIFEST);
        let reply = reply.header("docker-content-digest", &formats::image_digest(build));
        (format!("v2/base/manifests/{reference}"), reply)
    };
    let blob = |bytes: &[u8]| (format!("v2/base/blobs/{}", oci::digest(bytes)), Reply::ok(bytes));
    let tags: Vec<_> = offers.iter().map(|(item, _)| item.1.to_string()).collect();
    let list = Reply::ok(json!({ "name": "base", "tags": tags }).to_string());
    let mut files = vec![("v2/".to_owned(), Reply::ok("{}")), blob(CONFIG)];
    files.push(("v2/base/tags/list".to_owned(), list.header("content-type", "application/json")));
    for build in PUBLIC_BUILDS {
        files.push(manifest(formats::image_digest(build), build));
        files.push(blob(&content(Blob::of(Kind::Image, Item::ANY, build)).bytes));
    }
    files.extend(offers.iter().map(|(item, build)| manifest(item.1.to_string(), *build)));
    files
}

/// An upstream without packages has no metadata either.
fn rpm_metadata(offers: &[(Item, Build)]) -> Vec<(String, Reply)> {
    if offers.is_empty() {
        return Vec::new();
    }
    let package = |(item @ Item(name, version), build): &(Item, Build)| {
        let rpm = content(Blob::of(Kind::Yum, *item, *build));
        format!(
            "<package type=\"rpm\"><name>{name}</name><arch>noarch</arch><version epoch=\"0\" ver=\"{version}\" rel=\"1\"/>\
            <checksum type=\"sha256\" pkgid=\"YES\">{}</checksum><size package=\"{}\"/><location href=\"{}\"/></package>",
            &rpm.digest[7..],
            rpm.bytes.len(),
            file_name(Kind::Yum, *item)
        )
    };
    let packages: String = offers.iter().map(package).collect();
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    write!(packer, "<metadata packages=\"{}\">{packages}</metadata>", offers.len()).unwrap();
    let primary = packer.finish().unwrap();
    let hash = &oci::digest(&primary)[7..];
    let location = format!("repodata/{hash}-primary.xml.gz");
    let list = format!(
        "<repomd><data type=\"primary\"><checksum type=\"sha256\">{hash}</checksum>\
        <location href=\"{location}\"/><size>{}</size></data></repomd>",
        primary.len()
    );
    vec![
        ("yum/repodata/repomd.xml".to_owned(), Reply::ok(list)),
        (format!("yum/{location}"), Reply::ok(primary)),
    ]
}
