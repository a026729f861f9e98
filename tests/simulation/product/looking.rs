//! Reads a repository by each way, and puts the answer into the model's terms.

use std::collections::BTreeSet;
use std::io::Read as _;

use flate2::read::MultiGzDecoder;
use gossamer_tests::oci;
use serde_json::Value;

use super::formats::{self, build_of, content, file_name};
use super::publishing::cosign_tag;
use super::{Answer, Product};
use crate::generate::PUBLIC_BUILDS;
use crate::model::reading::{Found, List};
use crate::names::{Blob, Form, Item, Kind, Package, Repo, Version, Who, platforms};
use crate::step::Way;

/// The first request of a look.
pub(super) fn path(repo: Repo, way: Way) -> String {
    let (kind, long) = (repo.0, repo.long());
    match way {
        Way::File(item) if kind != Kind::Image => {
            format!("{}{}", formats::root(repo), formats::file_path(kind, item))
        }
        Way::File(item) | Way::Manifest(item) | Way::Attachments(item) => formats::manifest_path(repo, item),
        Way::Image(build) => format!("/v2/{long}/manifests/{}", formats::image_digest(build)),
        Way::Index(_) if kind == Kind::Image => format!("/v2/{long}/tags/list"),
        Way::Index(_) if kind == Kind::Static => format!("/{long}/"),
        Way::Index(package) => format!("{}{}", formats::root(repo), formats::index_path(kind, package)),
        Way::Digest { item, build, is_in_console } => {
            let part = formats::part(repo, item, PUBLIC_BUILDS.contains(&build));
            let digest = &content(Blob::of(kind, item, build)).digest;
            if is_in_console {
                format!("/api/v1/content/blob?stored={part}&digest={digest}")
            } else {
                format!("/v2/{part}/blobs/{digest}")
            }
        }
        Way::Console(package) => {
            let view = match kind {
                Kind::Image => "tags".to_owned(),
                Kind::Static => "files".to_owned(),
                Kind::Npm | Kind::Maven | Kind::Pypi | Kind::Yum => {
                    format!("packages&package={}", formats::package_name(kind, package))
                }
            };
            format!("/api/v1/content/entries?repository={long}&view={view}")
        }
        Way::Search => "/api/v1/search?words=1.&limit=200".to_owned(),
        Way::Deletions => format!("/api/v1/deletions?repository={long}"),
    }
}

impl Product {
    /// What was found, with the answer that says so. An answer that no model could expect is an error.
    pub async fn look(&self, who: Who, repo: Repo, way: Way) -> Result<(Found, Answer), String> {
        let answer = self.get(who, &path(repo, way)).await;
        let found = match answer.status {
            200 => self.understand(who, repo, way, &answer).await?,
            401 | 403 => Found::Refused,
            404 => Found::Missing,
            502..=504 => Found::Unavailable,
            _ => return Err(format!("the answer is {answer}")),
        };
        Ok((found, answer))
    }

    async fn understand(&self, who: Who, repo: Repo, way: Way, answer: &Answer) -> Result<Found, String> {
        let kind = repo.0;
        match way {
            Way::File(_) | Way::Manifest(_) if kind == Kind::Image => self.image(who, repo, answer).await,
            Way::Image(_) => self.image(who, repo, answer).await,
            Way::File(item) | Way::Digest { item, .. } => recognise(kind, item, answer),
            Way::Manifest(item) => recognise(kind, item, &self.layer(who, repo, item, answer).await?),
            Way::Attachments(item) => self.attachments(who, repo, item, answer).await,
            Way::Index(package) => {
                Ok(Found::List(index(kind, package, &self.index_text(who, repo, answer).await?)))
            }
            Way::Console(package) => {
                let names = texts(&answer.json()["entries"], "name");
                let has = |item: &Item| names.iter().any(|name| is_shown_as(kind, *item, name));
                Ok(list(package.items().filter(has)))
            }
            Way::Search => {
                let mut matches = answer.json()["matches"].take();
                matches.as_array_mut().unwrap().retain(|found| found["repository"] == repo.long());
                let names = texts(&matches, "name");
                let has = |item: &Item| names.iter().any(|name| name.ends_with(&file_name(kind, *item)));
                Ok(list(kind.items().into_iter().filter(has)))
            }
            Way::Deletions => {
                let names = texts(&answer.json()["deleted"], "name");
                Ok(list(
                    kind.items().into_iter().filter(|item| names.contains(&formats::item_name(kind, *item))),
                ))
            }
        }
    }

    /// What yum's metadata takes. It includes the earlier lists that clients may still ask for.
    pub async fn bytes_of_stored_index(&self, repo: Repo) -> u64 {
        let manifest =
            self.get(Who::Admin, &format!("/v2/{}/repodata/manifests/repomdxml", repo.long())).await;
        let layers = manifest.json()["layers"].as_array().cloned().unwrap_or_default();
        layers.iter().filter_map(|layer| layer["size"].as_u64()).sum::<u64>() + manifest.body.len() as u64
    }

    /// An index must have all its platforms, though a guard may refuse one of them.
    async fn image(&self, who: Who, repo: Repo, manifest: &Answer) -> Result<Found, String> {
        let build = formats::image_of(&oci::digest(&manifest.body));
        let build = build.ok_or_else(|| format!("nobody has pushed this image: {manifest}"))?;
        if platforms(Kind::Image, build).is_empty() {
            return recognise(repo.0, Item::ANY, &self.layer(who, repo, Item::ANY, manifest).await?);
        }
        for platform in platforms(Kind::Image, build) {
            match Box::pin(self.look(who, repo, Way::Image(*platform))).await? {
                (Found::Content(_), _) => {}
                (Found::Refused, _) => return Ok(Found::Refused),
                (_, answer) => {
                    return Err(format!("the platform {platform} of the index {build} gets {answer}"));
                }
            }
        }
        Ok(Found::Content(build))
    }

    /// Whoever gets a manifest must get its content.
    async fn layer(&self, who: Who, repo: Repo, item: Item, manifest: &Answer) -> Result<Answer, String> {
        let digest = manifest.json()["layers"][0]["digest"].take();
        self.follow(
            who,
            &format!("/v2/{}/blobs/{}", formats::part(repo, item, false), digest.as_str().unwrap()),
        )
        .await
    }

    async fn attachments(&self, who: Who, repo: Repo, item: Item, subject: &Answer) -> Result<Found, String> {
        let (part, digest) = (formats::part(repo, item, false), subject.header("docker-content-digest"));
        let referrers = self.follow(who, &format!("/v2/{part}/referrers/{digest}")).await?;
        let referrers =
            texts(&referrers.json()["manifests"], "digest").into_iter().map(|it| (Form::Referrer, it));
        let mut forms = BTreeSet::new();
        for (form, reference) in referrers.chain([(Form::Tag, cosign_tag(digest))]) {
            let manifest = self.get(who, &format!("/v2/{part}/manifests/{reference}")).await;
            match (form, manifest.status) {
                (Form::Tag, 404) => continue,
                (_, 200) => self.layer(who, repo, item, &manifest).await?,
                _ => return Err(format!("the {form} gets {manifest}")),
            };
            forms.insert(form);
        }
        Ok(Found::Attachments(forms))
    }

    async fn index_text(&self, who: Who, repo: Repo, answer: &Answer) -> Result<String, String> {
        let mut text = String::from_utf8_lossy(&answer.body).into_owned();
        if repo.0 == Kind::Yum {
            let primary = text.split('"').find(|text| text.ends_with("-primary.xml.gz")).unwrap();
            let primary = self.follow(who, &format!("{}{primary}", formats::root(repo))).await?;
            text.clear();
            MultiGzDecoder::new(&primary.body[..]).read_to_string(&mut text).unwrap();
        }
        Ok(text)
    }

    async fn follow(&self, who: Who, path: &str) -> Result<Answer, String> {
        let answer = self.get(who, path).await;
        if answer.status == 200 {
            Ok(answer)
        } else {
            Err(format!("the answer leads to {path}, which gets {answer}"))
        }
    }
}

fn recognise(kind: Kind, item: Item, answer: &Answer) -> Result<Found, String> {
    let build = build_of(kind, item, |content| content.bytes == answer.body);
    build.map(Found::Content).ok_or_else(|| format!("nobody has published this content: {answer}"))
}

fn index(kind: Kind, package: Package, text: &str) -> List {
    let is_listed = |item: &Item| {
        let entry =
            if kind == Kind::Maven { format!("<version>{}<", item.1) } else { file_name(kind, *item) };
        text.contains(&entry)
    };
    // Files and tags can share their content, and Maven's index has no checksums.
    let stated_build = |item| {
        let is_stated = |content: &formats::Content| {
            text.contains(&content.digest[7..]) || text.contains(&content.integrity)
        };
        matches!(kind, Kind::Npm | Kind::Pypi | Kind::Yum)
            .then(|| build_of(kind, item, is_stated).unwrap_or(u8::MAX))
    };
    let latest = serde_json::from_str::<Value>(text).unwrap_or_default()["dist-tags"]["latest"].take();
    let is_yanked = |item: &Item| {
        text.split("<a ").any(|link| link.contains(&file_name(kind, *item)) && link.contains("data-yanked"))
    };
    let (yanked, plain): (BTreeSet<_>, _) = package.items().filter(is_listed).partition(is_yanked);
    List {
        names: plain.into_iter().map(|item| (item, stated_build(item))).collect(),
        yanked,
        latest: Version::ALL.iter().copied().find(|version| latest == version.to_string()),
    }
}

fn is_shown_as(kind: Kind, item: Item, name: &str) -> bool {
    if kind == Kind::Static { name == file_name(kind, item) } else { name.starts_with(&item.1.to_string()) }
}

fn list(items: impl Iterator<Item = Item>) -> Found {
    Found::List(List { names: items.map(|item| (item, None)).collect(), ..List::default() })
}

/// One field of each entry.
fn texts(entries: &Value, field: &str) -> Vec<String> {
    entries.as_array().unwrap().iter().map(|entry| entry[field].as_str().unwrap().to_owned()).collect()
}
