//! Changes content with the requests that package managers and OCI clients send.

use gossamer_test_stores::packages;
use gossamer_tests::oci;
use gossamer_tests::python::Distribution;
use reqwest::Method;
use serde_json::{Value, json};

use super::formats::{self, CONFIG, MANIFEST, content, descriptor};
use super::{Answer, Product};
use crate::model::Model;
use crate::names::{Blob, Build, Form, Item, Kind, Repo, Who};
use crate::step::{Change, Deleting, Step};

const REPORT: &str = "application/vnd.example.report.v1";

impl Product {
    /// None for a change that a command makes.
    pub(super) async fn change_as_client(&self, model: &Model, step: Step) -> Option<Answer> {
        let Step::Change(who, repo, change) = step else { return None };
        Some(if let Change::Publish(item, build) = change {
            self.publish(who, repo, item, build).await
        } else if let Change::Push(build) = change {
            self.push_image(who, repo, &formats::image_digest(build), build).await
        } else if let Change::Attach(item, form) = change {
            let blob = Blob::attached(repo.0, item, model.at(repo).published()[&item], form);
            self.attach(who, repo, item, blob).await
        } else if let Change::MoveLatest(Item(package, version)) = change {
            let path = format!("{}-/package/{package}/dist-tags/latest", formats::root(repo));
            Answer::to(self.request(who, Method::PUT, &path).json(&version.to_string())).await
        } else if let Change::Delete(item, Deleting::ThroughV2) = change {
            Answer::to(self.request(who, Method::DELETE, &formats::manifest_path(repo, item))).await
        } else {
            return None;
        })
    }

    async fn publish(&self, who: Who, repo: Repo, item: Item, build: Build) -> Answer {
        let bytes = content(Blob::of(repo.0, item, build)).bytes.clone();
        let (package, version) = (item.0.to_string(), item.1.to_string());
        let path = format!("{}{}", formats::root(repo), formats::file_path(repo.0, item));
        let put = |path: &str| self.request(who, Method::PUT, path);
        match repo.0 {
            Kind::Image => self.push_image(who, repo, &version, build).await,
            Kind::Npm => {
                let mut body = packages::npm_publish(&package, &version, &bytes);
                body["dist-tags"] = json!({ "latest": version });
                Answer::to(put(&format!("{}{package}", formats::root(repo))).json(&body)).await
            }
            Kind::Maven => {
                // With a date, which stands for now, an upload does not reserve the group that both packages share.
                let put = |path: &str| put(path).header("gossamer-published", "2999-01-01T00:00:00Z");
                let jar = Answer::to(put(&path).body(bytes)).await;
                if !jar.is_success() {
                    return jar;
                }
                Answer::to(put(&path.replace(".jar", ".pom")).body(formats::pom(item))).await
            }
            Kind::Pypi => {
                let file = formats::file_name(repo.0, item);
                let (content_type, form) =
                    Distribution { project: package, version, file, content: bytes.into() }.form();
                let request = self.request(who, Method::POST, &format!("/{}/", repo.long()));
                Answer::to(request.header("content-type", content_type).body(form)).await
            }
            Kind::Yum | Kind::Static => Answer::to(put(&path).body(bytes)).await,
        }
    }

    async fn attach(&self, who: Who, repo: Repo, item: Item, blob: Blob) -> Answer {
        let subject =
            Answer::to(self.request(Who::Admin, Method::HEAD, &formats::manifest_path(repo, item))).await;
        assert!(subject.is_success(), "the subject of an attachment: {subject}");
        let digest = subject.header("docker-content-digest");
        let report = content(blob);
        let mut manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "artifactType": REPORT,
            "config": descriptor("application/vnd.oci.empty.v1+json", CONFIG),
            "layers": [descriptor(REPORT, &report.bytes)],
        });
        let reference = if blob.attachment == Some(Form::Referrer) {
            let size: u64 = subject.header("content-length").parse().unwrap();
            manifest["subject"] =
                json!({ "mediaType": subject.header("content-type"), "digest": digest, "size": size });
            oci::digest(manifest.to_string().as_bytes())
        } else {
            cosign_tag(digest)
        };
        let blobs = [&report.bytes[..], CONFIG];
        self.push(who, &formats::part(repo, item, false), &blobs, (&reference, manifest)).await
    }

    /// An index finds its platforms in the repository, or is refused.
    async fn push_image(&self, who: Who, repo: Repo, reference: &str, build: Build) -> Answer {
        let layer = Blob::unless_index(Kind::Image, Item::ANY, build).map(content);
        let blobs: Vec<_> = layer.iter().flat_map(|layer| [&layer.bytes[..], CONFIG]).collect();
        self.push(who, &repo.long(), &blobs, (reference, formats::image_manifest(build))).await
    }

    /// Uploads the blobs that the repository lacks, and then the manifest under a tag or its digest.
    async fn push(
        &self,
        who: Who,
        repository: &str,
        blobs: &[&[u8]],
        (reference, manifest): (&str, Value),
    ) -> Answer {
        for blob in blobs {
            let digest = oci::digest(blob);
            let asking = self.request(who, Method::HEAD, &format!("/v2/{repository}/blobs/{digest}"));
            if Answer::to(asking).await.is_success() {
                continue;
            }
            let path = format!("/v2/{repository}/blobs/uploads/?digest={digest}");
            let stored = Answer::to(self.request(who, Method::POST, &path).body(blob.to_vec())).await;
            if !stored.is_success() {
                return stored;
            }
        }
        let request = self.request(who, Method::PUT, &format!("/v2/{repository}/manifests/{reference}"));
        Answer::to(
            request
                .header("content-type", manifest["mediaType"].as_str().unwrap())
                .body(manifest.to_string()),
        )
        .await
    }
}

pub(super) fn cosign_tag(subject: &str) -> String {
    format!("{}.sig", subject.replace(':', "-"))
}
