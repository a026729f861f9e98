//! `gossamer push`: uploads artifacts through the gateway.

mod go;
mod ostree;
pub(super) mod progress;
mod walk;

use std::path::{Path, PathBuf};

use anyhow::Context;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::escape;
use reqwest::header::CONTENT_LENGTH;
use reqwest::{Method, Response, StatusCode};
use serde_json::{Value, json};
use tokio::fs::File;

use super::answer::text;
use super::managed::Managed;
use crate::api::Api;
use crate::cli::{Output, Push, PushFiles};
use crate::print;
use progress::Progress;

/// The files of a directory that are uploaded at a time.
const JOBS: usize = 8;

/// A file, and the path that it is uploaded to.
type Upload = (PathBuf, String);

pub(super) async fn run(command: Push, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut pushed = Vec::new();
    let plugin_chooses_paths = matches!(command, Push::Apt { .. });
    let groups = match command {
        Push::Static(files) => static_files(api, files).await?,
        Push::Yum { files, kind } => yum_files(api, files, kind.as_deref()).await?,
        Push::Apt { files, suite, component } => apt_files(api, files, &suite, &component).await?,
        Push::Go { repo, version, directory } => {
            return go::push(api, &repo, &version, &directory, output).await;
        }
        Push::Ostree { repo, directory } => return ostree::push(api, &repo, &directory, output).await,
    };
    let progress = Progress::of(groups.iter().flatten());
    let upload_all = async {
        for group in groups {
            let mut uploads = stream::iter(group)
                .map(|upload| async { put(api, &upload, &progress).await.map(|answer| (upload, answer)) })
                .buffered(JOBS);
            while let Some(((file, path), answer)) = uploads.try_next().await? {
                let mut stored: Value = if plugin_chooses_paths {
                    answer.json().await.context("the plugin's answer is not JSON")?
                } else {
                    json!({ "path": path })
                };
                let fields = stored.as_object_mut().context("the plugin's answer is not an object")?;
                fields.insert("file".to_owned(), json!(file.to_string_lossy()));
                match output {
                    Output::Text => progress.above(|| println!("{}", text(&stored, "path"))),
                    Output::Json => pushed.push(stored),
                }
            }
        }
        anyhow::Ok(())
    };
    progress.during(upload_all).await?;
    drop(progress);
    match output {
        Output::Text => Ok(()),
        Output::Json => print::json(&pushed),
    }
}

/// The uploads for each argument.
async fn static_files(api: &Api, PushFiles { repo, files }: PushFiles) -> anyhow::Result<Vec<Vec<Upload>>> {
    let repository = Managed::resolve(api, "static", &repo).await?;
    // In a URL, the first `file` ends the name, so the files would go to another repository and its readers.
    let has_separator = repository.name.split('/').skip(3).any(|component| component == "file");
    anyhow::ensure!(!has_separator, "{repo} cannot be a repository, because `file` ends its name in URLs");
    let place = format!("/{}/file", repository.name);
    let uploads = |given: &PathBuf| {
        let found = walk::files(given)?;
        anyhow::ensure!(!found.is_empty(), "{} has no files", given.display());
        Ok(found.into_iter().map(|(file, name)| (file, below(&place, &name))).collect())
    };
    files.iter().map(uploads).collect()
}

async fn yum_files(
    api: &Api,
    PushFiles { repo, files }: PushFiles,
    kind: Option<&str>,
) -> anyhow::Result<Vec<Vec<Upload>>> {
    let repository = Managed::resolve(api, "yum", &repo).await?;
    let place = format!("/{}/repo", repository.name);
    let is_package = |name: &str| name.ends_with(".rpm") || name.ends_with(".srpm");
    let query = kind.map(|kind| format!("?type={}", escape::component(kind))).unwrap_or_default();
    let uploads = |given: &PathBuf| {
        let mut found = walk::files(given)?;
        found.retain(|(_, name)| is_package(name) || !given.is_dir());
        anyhow::ensure!(!found.is_empty(), "{} has no packages", given.display());
        anyhow::ensure!(
            kind.is_none() || !found.iter().any(|(_, name)| is_package(name)),
            "--type is for metadata, not for packages"
        );
        let path = |name: &str| {
            let name = escape::component(name.rsplit('/').next().unwrap_or(name)).to_string();
            if is_package(&name) {
                format!("{place}/{name}")
            } else {
                format!("{place}/repodata/{name}{query}")
            }
        };
        Ok(found.into_iter().map(|(file, name)| (file, path(&name))).collect())
    };
    files.iter().map(uploads).collect()
}

async fn apt_files(
    api: &Api,
    PushFiles { repo, files }: PushFiles,
    suite: &str,
    component: &str,
) -> anyhow::Result<Vec<Vec<Upload>>> {
    let repository = Managed::resolve(api, "apt", &repo).await?;
    let (suite, component) = (escape::component(suite), escape::component(component));
    let path = format!("/{}/upload?suite={suite}&component={component}", repository.name);
    let is_package = |name: &str| [".deb", ".ddeb"].iter().any(|end| name.ends_with(end));
    let uploads = |given: &PathBuf| {
        let mut found = walk::files(given)?;
        found.retain(|(_, name)| is_package(name) || !given.is_dir());
        anyhow::ensure!(!found.is_empty(), "{} has no packages", given.display());
        Ok(found.into_iter().map(|(file, _)| (file, path.clone())).collect())
    };
    files.iter().map(uploads).collect()
}

async fn put(api: &Api, (file, path): &Upload, progress: &Progress) -> anyhow::Result<Response> {
    let content = File::open(file).await.with_context(|| format!("cannot open {}", file.display()))?;
    let size = content.metadata().await.with_context(|| format!("cannot read {}", file.display()))?.len();
    let request = api.request(Method::PUT, path).header(CONTENT_LENGTH, size).body(progress.body(content));
    let answer = api.send(request).await.with_context(|| format!("cannot upload {}", file.display()))?;
    if answer.status() == StatusCode::ACCEPTED {
        progress.above(|| eprintln!("{} is stored, but clients do not see it yet.", file.display()));
    }
    progress.stored();
    Ok(answer)
}

fn below(place: &str, name: &str) -> String {
    format!("{place}/{}", escape::path(name))
}

fn file_name(file: &Path) -> anyhow::Result<&str> {
    file.file_name()
        .and_then(|name| name.to_str())
        .with_context(|| format!("the file name of {} is not UTF-8", file.display()))
}
