//! Makes the upstream serve what the model says that it offers.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use gossamer_test_stores::Reply;
use gossamer_tests::{oci, wait};
use serde_json::{Map, json};
use time::format_description::well_known::{Rfc2822, Rfc3339};
use time::{Duration, OffsetDateTime};

use super::Product;
use super::formats::{self, content, file_name, file_path};
use crate::model::Model;
use crate::names::{Blob, Build, Item, Kind, Package, Place, Repo, Who};

impl Product {
    pub fn serve_offers(&self, model: &Model) {
        let mut files = BTreeMap::new();
        for kind in model.kinds.iter().copied() {
            let offers = model.offers(kind);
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
    }

    /// The first answer of an upstream ends its outage, and a request for an unknown name waits for one.
    pub async fn until_upstreams_are_up(&self, model: &Model) {
        static ASKED: AtomicU64 = AtomicU64::new(0);
        for kind in model.reachable_upstreams() {
            wait::until("the registry asks the upstream again", async || {
                let unknown = format!("unknown{}", ASKED.fetch_add(1, Ordering::Relaxed));
                let path =
                    file_path(kind, Item(Package::Ui, crate::names::Version::V1)).replace("ui", &unknown);
                let answer =
                    self.get(Who::Admin, &format!("{}{path}", formats::root(Repo(kind, Place::Shop)))).await;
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
