//! Uploads an OSTree repository: first what no client knows of yet, and then refs and summary, which change together.

use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::{Algorithm, Digest, Hasher};
use reqwest::Method;
use reqwest::header::ETAG;
use serde_json::{Value, json};
use tokio_util::io::ReaderStream;

use super::progress::Progress;
use super::{JOBS, below, put, walk};
use crate::api::Api;
use crate::cli::Output;
use crate::command::managed::Managed;
use crate::command::ostree::show_warning;
use crate::print;

/// What tells clients of new commits, each after what it names.
const CHANGING: [&str; 8] = [
    "delta-indexes",
    "refs/heads",
    "refs/mirrors",
    "summaries",
    "summary.idx",
    "summary.idx.sig",
    "summary",
    "summary.sig",
];

/// A file, and its path in the repository.
type File = (PathBuf, String);

enum Addition {
    Uploaded,
    Present,
    /// Clients would notice it, so it changes with the refs.
    Deferred,
}

pub(super) async fn push(
    api: &Api,
    repository: &str,
    directory: &Path,
    output: Output,
) -> anyhow::Result<()> {
    let config = gossamer_disk::text::read(directory.join("config"));
    let config = core(&config.with_context(|| {
        format!("{} is not an OSTree repository: cannot read its config", directory.display())
    })?);
    anyhow::ensure!(
        config.lines().any(|line| line
            .split_once('=')
            .is_some_and(|(key, mode)| key.trim() == "mode" && mode.trim().starts_with("archive"))),
        "only a repository in archive mode can be served: make one with `ostree init --mode=archive`, and fill it with `ostree pull-local`"
    );
    let repository = Managed::resolve(api, "ostree", repository).await?;
    let place = format!("/{}/repo", repository.name);
    // Listed first, so that the objects of a build that ends meanwhile are not missed.
    let mut changes = files(directory, &CHANGING)?;
    let objects = files(directory, &["objects", "deltas"])?;
    let progress = Progress::of(changes.iter().chain(&objects));
    let (mut uploaded, replacements) = progress.during(add_all(api, &place, objects, &progress)).await?;
    changes.splice(..0, replacements);
    uploaded += changes.iter().filter(|(_, name)| !name.starts_with("summar")).count();
    let mut answer = progress.during(publish(api, &repository, config, changes, &progress)).await?;
    drop(progress);
    show_warning(&answer);
    if let Some(answer) = answer.as_object_mut() {
        answer.extend([("path".to_owned(), json!(place)), ("uploaded".to_owned(), json!(uploaded))]);
    }
    match output {
        Output::Text => {
            println!("Uploaded {uploaded} files. The URL for clients is {}{place}", api.address())
        }
        Output::Json => print::json(&answer)?,
    }
    Ok(())
}

/// The files at or below those of the paths that exist.
fn files(directory: &Path, paths: &[&str]) -> anyhow::Result<Vec<File>> {
    let mut found = Vec::new();
    for name in paths {
        let path = directory.join(name);
        if path.is_dir() {
            found
                .extend(walk::files(&path)?.into_iter().map(|(file, rest)| (file, format!("{name}/{rest}"))));
        } else if path.try_exists().with_context(|| format!("cannot read {}", path.display()))? {
            found.push((path, (*name).to_owned()));
        }
    }
    Ok(found)
}

/// Returns how many were uploaded, and those that are deferred.
async fn add_all(
    api: &Api,
    place: &str,
    objects: Vec<File>,
    progress: &Progress,
) -> anyhow::Result<(usize, Vec<File>)> {
    let mut uploaded = 0;
    let mut deferred = Vec::new();
    let mut additions = stream::iter(objects)
        .map(|file| async { add(api, place, &file, progress).await.map(|outcome| (file, outcome)) })
        .buffered(JOBS);
    while let Some((file, outcome)) = additions.try_next().await? {
        match outcome {
            Addition::Uploaded => uploaded += 1,
            Addition::Present => progress.skipped(&file.0),
            Addition::Deferred => deferred.push(file),
        }
    }
    Ok((uploaded, deferred))
}

/// Uploads an object or a part of a delta, if the repository has none of that name.
async fn add(api: &Api, place: &str, (file, name): &File, progress: &Progress) -> anyhow::Result<Addition> {
    // The plugin checks a delta's parts when it gets the superblock.
    if name.ends_with("/superblock") {
        return Ok(Addition::Deferred);
    }
    let path = below(place, name);
    let Some(answer) = api.find(api.request(Method::HEAD, &path)).await? else {
        return put(api, &(file.clone(), path), progress).await.map(|_| Addition::Uploaded);
    };
    // The name of an object is its checksum. Signatures are added to a commit later.
    if name.starts_with("objects/") && !name.ends_with(".commitmeta") {
        return Ok(Addition::Present);
    }
    let digest = digest(file).await.with_context(|| format!("cannot read {}", file.display()))?;
    let is_same = answer.headers().get(ETAG).is_some_and(|etag| *etag == format!("\"{digest}\""));
    Ok(if is_same { Addition::Present } else { Addition::Deferred })
}

async fn digest(file: &Path) -> std::io::Result<Digest> {
    let mut hasher = Hasher::new(Algorithm::Sha256);
    let mut pieces = ReaderStream::with_capacity(tokio::fs::File::open(file).await?, 256 << 10);
    while let Some(piece) = pieces.try_next().await? {
        hasher.update(&piece);
    }
    Ok(hasher.finish())
}

/// Uploads the changes to a directory of their own, from which the plugin publishes all or none.
async fn publish(
    api: &Api,
    repository: &Managed<'_>,
    config: String,
    changes: Vec<File>,
    progress: &Progress,
) -> anyhow::Result<Value> {
    let id = format!("{:016x}", RandomState::new().hash_one(()));
    let place = &format!("/{}/repo/incoming/{id}", repository.name);
    let fields = json!({ "properties": { "id": id, "files": changes.len() + 1 } });
    api.send(api.request(Method::PUT, &below(place, "config")).body(config)).await?;
    let upload =
        |(file, name): File| async move { put(api, &(file, below(place, &name)), progress).await.map(drop) };
    stream::iter(changes).map(upload).buffer_unordered(JOBS).try_collect::<()>().await?;
    repository.call(Method::POST, "/push", fields).await
}

/// The section `core` of a `config`. The others have the remotes, whose URLs may be secret.
fn core(config: &str) -> String {
    let lines = config
        .lines()
        .skip_while(|line| line.trim() != "[core]")
        .skip(1)
        .take_while(|line| !line.trim_start().starts_with('['));
    lines.fold("[core]\n".to_owned(), |section, line| section + line + "\n")
}
