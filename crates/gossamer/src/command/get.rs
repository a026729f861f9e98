//! `gossamer get`: downloads stored files of any kind. It pulls them from `/v2`, where every guard applies.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io::{Read as _, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use gossamer_oci::files::{File, Source};
use gossamer_oci::{Digest, Hasher, Manifest, media_type};
use gossamer_policy::Verb;
use gossamer_server::api::ContentEntry;
use reqwest::Method;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use serde_json::json;
use time::OffsetDateTime;

use super::content::Content;
use super::push::progress::Progress;
use crate::api::Api;
use crate::cli::{Get, Output};
use crate::{print, size};

/// The type of the empty layer with which a mirror stores a link or a directory.
const WITHOUT_CONTENT: &str = "application/vnd.gossamer.mirror.entry.v1";

/// A download that brings no byte for this long has failed.
const SILENCE_MAX: Duration = Duration::from_secs(120);

struct Download {
    /// The OCI repository that has the file.
    part: String,
    name: String,
    file: File,
    /// None for standard output.
    target: Option<PathBuf>,
}

pub(super) async fn run(Get { repository, name, to }: Get, api: &Api, output: Output) -> anyhow::Result<()> {
    let content = Content::of(api, &repository).await?;
    content.repository.require(Verb::Get)?;
    let entries = content.files(&name).await?;
    if entries.is_empty() {
        let advice = format!(
            "Name a file's whole path, or NAME@VERSION, as `gossamer ls {repository}` shows them. For a group, name its \
             member. A cache has only what clients have fetched."
        );
        bail!(content.lacks(&name).advise(advice));
    }
    let mut downloads = Vec::new();
    let mut targets = BTreeSet::new();
    for entry in entries {
        let download = Download::plan(api, entry, to.as_deref()).await?;
        ensure!(
            download.target.is_some() || output == Output::Text,
            "--to - leaves no room for --output json"
        );
        ensure!(
            targets.insert(download.target.clone()),
            "several files of {name} would go to one place: name one, as `gossamer ls {repository} {name}` shows it"
        );
        downloads.push(download);
    }
    let progress = Progress::new(downloads.len(), downloads.iter().map(|it| it.file.size).sum());
    let mut written = Vec::new();
    for download in &downloads {
        let Download { name, file, target, .. } = download;
        let saved = progress.report("Downloading", download.save(api, &progress)).await;
        saved.with_context(|| format!("cannot download {name:?}"))?;
        progress.stored();
        written.push(json!({ "name": name, "path": target, "bytes": file.size, "digest": file.digest }));
        if let (Some(target), Output::Text) = (target, output) {
            let path = target.to_string_lossy();
            progress.above(|| println!("Wrote {} ({})", print::visible(&path), size::text(file.size)));
        }
    }
    if output == Output::Json {
        print::json(&json!({ "files": written }))?;
    }
    Ok(())
}

impl Download {
    async fn plan(api: &Api, entry: ContentEntry, to: Option<&Path>) -> anyhow::Result<Self> {
        let ContentEntry { name, stored, tag, .. } = entry;
        let (part, tag) = stored.zip(tag).context("the core does not say where the file is")?;
        let request = api.request(Method::GET, &format!("/v2/{part}/manifests/{tag}"));
        let answer = api.send(request.header(ACCEPT, media_type::IMAGE_MANIFEST)).await?;
        let content_type = answer.headers().get(CONTENT_TYPE).and_then(|it| it.to_str().ok()?.parse().ok());
        let bytes = answer.bytes().await?;
        let source = Source {
            tag: &tag.parse()?,
            digest: Digest::sha256(&bytes),
            manifest: &Manifest::parse(&bytes, content_type.as_ref())?,
            time: OffsetDateTime::UNIX_EPOCH,
        };
        // The stored name of a fetched file begins with a directory that lists leave out.
        let file = source.find(Some(&name)).or_else(|| source.find(None));
        let file = file.with_context(|| format!("{name:?} has just been replaced: try again"))?;
        ensure!(
            file.media_type.as_str() != WITHOUT_CONTENT,
            "{name:?} is a link or a directory: name a file"
        );
        let own_name =
            Path::new(&name).file_name().with_context(|| format!("{name:?} cannot name a file"))?;
        let target = match to {
            Some(path) if path == Path::new("-") => None,
            Some(path) if path.is_dir() || path.to_string_lossy().ends_with('/') => Some(path.join(own_name)),
            Some(path) => Some(path.to_owned()),
            None => {
                let path = PathBuf::from(own_name);
                let is_free =
                    path.symlink_metadata().is_err() || has_digest(&path, &file.digest).unwrap_or(false);
                ensure!(is_free, "{path:?} exists, with other content: to replace it, add --to .");
                Some(path)
            }
        };
        Ok(Self { part, name, file, target })
    }

    /// A file gets its name only once it is complete and verified.
    async fn save(&self, api: &Api, progress: &Progress) -> anyhow::Result<()> {
        let Some(target) = &self.target else {
            return self.copy(api, progress, &mut std::io::stdout()).await;
        };
        let unwritable = || format!("cannot write {target:?}");
        // A pipe, a device or a link such as /dev/stdout must not be replaced.
        let is_descriptor = target.starts_with("/dev") && target.is_symlink();
        if is_descriptor || target.metadata().map_or(target.is_symlink(), |about| !about.is_file()) {
            return self
                .copy(api, progress, &mut std::fs::File::create(target).with_context(unwritable)?)
                .await;
        }
        if has_digest(target, &self.file.digest).unwrap_or(false) {
            return Ok(());
        }
        // A link stays a link.
        let target = &target.canonicalize().unwrap_or_else(|_| target.clone());
        let mut builder = tempfile::Builder::new();
        // The umask decides, as for any new file.
        builder.permissions(Permissions::from_mode(0o666));
        let directory = target.parent().unwrap_or(target);
        std::fs::create_dir_all(directory).with_context(unwritable)?;
        let mut partial = builder.tempfile_in(directory).with_context(unwritable)?;
        if let Ok(replaced) = target.metadata() {
            // Without set-user-ID and its like, which were meant for other content.
            let permissions = Permissions::from_mode(replaced.permissions().mode() & 0o777);
            partial.as_file().set_permissions(permissions).with_context(unwritable)?;
        }
        self.copy(api, progress, &mut partial).await?;
        partial.persist(target).with_context(unwritable)?;
        Ok(())
    }

    async fn copy(&self, api: &Api, progress: &Progress, target: &mut dyn Write) -> anyhow::Result<()> {
        let digest = self.file.digest;
        let mut answer =
            api.send(api.request(Method::GET, &format!("/v2/{}/blobs/{digest}", self.part))).await?;
        let mut hasher = Hasher::new(digest.algorithm());
        loop {
            let piece = tokio::time::timeout(SILENCE_MAX, answer.chunk())
                .await
                .context("the download has stalled")?;
            // After a redirect to a bucket, the URL has a signature.
            let Some(piece) = piece.map_err(reqwest::Error::without_url)? else { break };
            hasher.update(&piece);
            target.write_all(&piece)?;
            progress.advance(piece.len());
        }
        ensure!(
            hasher.finish() == digest,
            "its content does not have the digest {digest}: see `gossamer verify`"
        );
        Ok(target.flush()?)
    }
}

fn has_digest(path: &Path, digest: &Digest) -> std::io::Result<bool> {
    let mut file = std::fs::File::open(path)?;
    let mut hasher = Hasher::new(digest.algorithm());
    let mut buffer = vec![0; 256 << 10];
    loop {
        let count = file.read(&mut buffer)?;
        if count == 0 {
            return Ok(hasher.finish() == *digest);
        }
        hasher.update(buffer.get(..count).unwrap_or_default());
    }
}
