//! The versions of a package and what one says of itself, for the console. Only what is stored is read.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use gossamer_sdk::RepositoryName;
use gossamer_sdk::files::calls::Survey;
use serde::Serialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::proxy::Remote;
use super::row::Row;
use super::store::Repository;
use super::{Shared, content, functions, readme};
use crate::{Download, Error, File, Format, Kind, Mark, Result, Source};

/// Of the file that is read for a page.
const FILE_BYTES_MAX: u64 = 64 << 20;
const ANSWER_BYTES_MAX: usize = 4 << 20;
const READS_AT_ONCE: usize = 2;

#[derive(Default, Serialize)]
pub(super) struct Version {
    name: String,
    mark: Option<Mark>,
    tags: Vec<String>,
    /// Of its first file. A yank does not change it.
    #[serde(with = "time::serde::rfc3339::option")]
    published: Option<OffsetDateTime>,
    /// Of its files.
    count: usize,
    bytes: u64,
    is_fetched: bool,
}

/// In the cache, as JSON.
struct Described(String);

/// What a repository has of one package.
struct Stored {
    own: Vec<File>,
    fetched: Vec<File>,
    remote: Option<Remote>,
}

impl Shared {
    /// The highest first.
    pub(super) async fn versions(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
    ) -> Result<Vec<Version>> {
        let Stored { own, mut fetched, remote } = self.stored_of(repository, package).await?;
        let mut withheld = BTreeMap::new();
        if let Some(remote) = remote.as_ref().filter(|_| !fetched.is_empty()) {
            let refusal =
                |file: &File| Some((file.version.clone(), remote.require_age(file).err()?.to_string()));
            withheld.extend(fetched.iter().filter_map(refusal));
            remote.add_listed_facts(package, &mut fetched).await?;
        }
        let is_hidden = match &remote {
            Some(remote) => {
                remote.require_public(package, "").await.is_err_and(|error| error.status() == 404)
            }
            None => false,
        };
        self.call_in(repository, move |format| {
            let mut all = versions(format, fetched, true)?;
            for version in all.values_mut() {
                if let Some(reason) = withheld.remove(&version.name) {
                    version.mark = Some(Mark { word: "withheld", reason });
                }
            }
            for version in all.values_mut().filter(|_| is_hidden) {
                version.mark = Some(Mark {
                    word: "hidden",
                    reason: "The name is published or reserved here.".to_owned(),
                });
            }
            all.extend(versions(format, own, false)?);
            let ranks = functions::ranks(format, all.keys().map(String::as_str).collect())?;
            let mut all: Vec<_> = all.into_values().collect();
            all.sort_by_key(|version| std::cmp::Reverse(ranks.get(&version.name)));
            Ok(all)
        })
        .await
    }

    /// Null if the format reads none of the version's files.
    pub(super) async fn about(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        version: &str,
    ) -> Result<Value> {
        let Some((part, Row { file, digest, .. })) = self.describing(repository, package, version).await?
        else {
            return Ok(Value::Null);
        };
        let _turn = self.permits.acquire("about".into(), READS_AT_ONCE).await;
        // Also if the answer is known, since the core checks rights and admission with this request.
        let body =
            self.context.registry.blob(&part, &digest).await?.ok_or_else(|| Error::not_found(&file.name))?;
        let key = format!("{digest} {}", file.name);
        if let Some(known) = self.cache.get::<Described>(&key) {
            return Ok(serde_json::from_str(&known.0)?);
        }
        let chunks = body.into_data_stream().map_err(|error| Error::new(503, error));
        let mut body = content::spool(&self.context.directory, chunks.boxed(), FILE_BYTES_MAX).await?;
        let described = self.call_in(repository, move |format| {
            let mut about = format.about(&file, &mut body)?;
            let readme = about.readme.take().filter(|readme| !readme.text.trim().is_empty());
            Ok(json!({ "summary": about, "readme": readme.map(readme::parse) }))
        });
        let described = described.await?;
        let text = described.to_string();
        if text.len() > ANSWER_BYTES_MAX {
            return Err(Error::invalid("its description has more than 4 MiB"));
        }
        self.cache.put(&key, text.len(), Described(text));
        Ok(described)
    }

    async fn describing(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
        version: &str,
    ) -> Result<Option<(RepositoryName, Row)>> {
        let Stored { own, fetched, remote } = self.stored_of(repository, package).await?;
        let best = |files: &[File]| {
            let fits = |file: &&File| {
                file.kind != Kind::Pointer
                    && self.is_same_version(version, &file.version)
                    && file.size <= Some(FILE_BYTES_MAX)
            };
            let with =
                |ending: &&str| files.iter().filter(fits).find(|file| file.name.ends_with(ending)).cloned();
            self.format.describing_files().iter().find_map(with)
        };
        if let Some(file) = best(&own) {
            return self.own_file(repository, &Download::new(file.name, package, Source::Local)).await;
        }
        let Some((file, remote)) = best(&fetched).zip(remote) else { return Ok(None) };
        remote.require_public(package, &file.version).await?;
        remote.require_age(&file)?;
        let part = remote.fetched_part(package)?;
        Ok(remote.fetched_file(package, &file.name).await?.map(|row| (part, row)))
    }

    async fn stored_of(self: &Arc<Self>, repository: &Repository, package: &str) -> Result<Stored> {
        // Lists may come from memory, and a policy may give rights on single Python projects.
        let survey = Survey { repositories: vec![self.own_part(repository, package)?], packages: Vec::new() };
        if !self.context.registry.survey(&survey).await?.iter().all(|answer| answer.may_pull) {
            return Err(Error::new(403, format!("you may not pull {package}")));
        }
        let own = self.own_rows(repository, package).await?.files().cloned().collect();
        let remote = self.remote(repository, self.leased_settings(repository).await?).await?;
        let fetched = match &remote {
            Some(remote) => remote.fetched_files(package).await?,
            None => Vec::new(),
        };
        Ok(Stored { own, fetched, remote })
    }
}

fn versions(
    format: &dyn Format,
    mut files: Vec<File>,
    is_fetched: bool,
) -> Result<BTreeMap<String, Version>> {
    files.retain(|file| !file.version.is_empty());
    functions::sort(format, &mut files)?;
    let mut marks = format.marks(&files)?;
    // A cache has only the files that clients have asked for.
    marks.retain(|_, mark| !is_fetched || mark.word != "incomplete");
    let mut all = BTreeMap::new();
    for file in &files {
        let name = &file.version;
        let new =
            || Version { name: name.clone(), mark: marks.remove(name), is_fetched, ..Version::default() };
        let version = all.entry(name.clone()).or_insert_with(new);
        if file.kind == Kind::Pointer {
            version.tags.extend(format.tag(file).map(str::to_owned));
        } else if let Some(size) = file.size {
            version.count += 1;
            version.bytes = version.bytes.saturating_add(size);
            version.published = version.published.into_iter().chain(file.published).min();
        }
    }
    all.retain(|_, version| version.count > 0);
    Ok(all)
}
