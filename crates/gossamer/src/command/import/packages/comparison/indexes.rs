//! Reads which versions a repository lists of a package, at the source or here, with the parser of its format.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use anyhow::{Context as _, bail, ensure};
use gossamer_format::{Error, Fetch, Fetched, File, Kind, Need, Upstream};
use reqwest::header::{ACCEPT, LINK};
use reqwest::{Method, StatusCode, Url};
use serde_json::Value;

use super::super::Importer;
use super::super::paths::Located;
use super::super::plan::{Format, Repository};
use super::super::source::{Document, Recent, below};
use crate::command::answer::items;

/// As many as a proxy here allows.
const ROUNDS_MAX: usize = 17;
const TAG_PAGES_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command::import::packages) enum Side {
    Source,
    Here,
}

/// What an index has of one package. Empty also if there is no such index, or none that can be parsed.
#[derive(Default)]
pub(in crate::command::import::packages) struct Listed {
    pub(super) versions: BTreeSet<String>,
    /// By their names.
    files: BTreeMap<String, File>,
}

pub(in crate::command::import::packages) struct Indexes<'a> {
    importer: &'a Importer<'a>,
    /// Helm has one for all packages.
    recent: Recent<Vec<File>>,
}

impl Listed {
    pub(super) fn has(&self, file: &Located) -> bool {
        self.files.contains_key(&file.name) || self.versions.contains(&file.version)
    }

    /// None if the index lacks the file.
    pub(in crate::command::import::packages) fn is_yanked(&self, file: &Located) -> Option<bool> {
        let facts: Value = self.files.get(&file.name)?.facts.parse().ok()?;
        Some(facts.get("yanked") == Some(&Value::Bool(true)))
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.versions.extend(other.versions);
        self.files.extend(other.files);
    }

    /// The versions that both have with different checksums.
    pub(super) fn changed_from(&self, other: &Self) -> BTreeSet<String> {
        let differs = |file: &&File| {
            let theirs = other.files.get(&file.name).into_iter().flat_map(|it| &it.checksums);
            theirs.filter_map(|(algorithm, hex)| Some(file.checksums.get(algorithm)? != hex)).any(|it| it)
        };
        self.files.values().filter(differs).map(|file| file.version.clone()).collect()
    }
}

impl<'a> Indexes<'a> {
    pub(in crate::command::import::packages) fn new(importer: &'a Importer<'a>) -> Self {
        Self { importer, recent: Recent::new() }
    }

    /// Reads the index that would list this file.
    pub(in crate::command::import::packages) async fn read(
        &self,
        side: Side,
        repository: &Repository,
        file: &Located,
    ) -> anyhow::Result<Listed> {
        let Some(index) = &file.index else { return Ok(Listed::default()) };
        let key = format!("{side:?} {} {index}", repository.source_name);
        let all: Rc<Vec<File>> = match repository.format.and_then(Format::parser) {
            Some(parser) => self.recent.get(&key, self.parse(side, repository, parser, index)).await?,
            None => self.recent.get(&key, self.tags(side, repository, index)).await?,
        };
        let is_version =
            |it: &&File| it.package == file.package && !it.version.is_empty() && it.kind != Kind::Pointer;
        let entry = |it: &File| ((it.name.clone(), it.clone()), it.version.clone());
        let (files, versions) = all.iter().filter(is_version).map(entry).unzip();
        Ok(Listed { versions, files })
    }

    async fn parse(
        &self,
        side: Side,
        repository: &Repository,
        parser: &dyn gossamer_format::Format,
        index: &str,
    ) -> anyhow::Result<Vec<File>> {
        let mut upstream = Upstream::default();
        upstream.url = self.base(side, repository)?.into();
        for _ in 0..ROUNDS_MAX {
            let fetches = match parser.upstream_index(index, &upstream) {
                Ok(files) => return Ok(files),
                Err(Error::Needs(need)) => match *need {
                    Need::Fetch(fetch) => vec![fetch],
                    Need::FetchAll(fetches) => fetches,
                    Need::Public(names) => {
                        upstream.public = Some(names.into_iter().collect());
                        continue;
                    }
                    _ => bail!("its parser needs what an import cannot supply"),
                },
                Err(_) => return Ok(Vec::new()),
            };
            for fetch in fetches {
                let found = self.document(side, repository, &fetch).await?;
                upstream.fetched.insert(fetch.url, found.map(fetched));
            }
        }
        bail!("its index has too many documents")
    }

    fn base(&self, side: Side, repository: &Repository) -> anyhow::Result<Url> {
        let index = match repository.format {
            _ if side == Side::Source => return self.importer.source.url(&repository.index),
            Some(Format::Cargo) => "index/",
            Some(Format::Pypi) => "simple/",
            _ => "",
        };
        let address = self.importer.api.address();
        Ok(format!("{address}/artifacts/{}/{index}", repository.target()).parse()?)
    }

    async fn document(
        &self,
        side: Side,
        repository: &Repository,
        fetch: &Fetch,
    ) -> anyhow::Result<Option<Document>> {
        let Importer { source, api, .. } = self.importer;
        if side == Side::Source {
            return source.document(repository, fetch).await;
        }
        // Only its path, so that the user's credentials go to no other host.
        let url = self.base(side, repository)?.join(&below(&fetch.url))?;
        let request = api.request(Method::GET, url.path());
        match api.find(request.header(ACCEPT, fetch.accept.as_deref().unwrap_or("*/*"))).await? {
            Some(answer) => Document::for_parser(answer, fetch).await,
            None => Ok(None),
        }
    }

    async fn tags(&self, side: Side, repository: &Repository, image: &str) -> anyhow::Result<Vec<File>> {
        let tags = match side {
            Side::Here => self.tags_here(&format!("{}/{image}", repository.name).parse()?).await?,
            Side::Source => {
                let path = format!("{}v2/{image}/tags/list", repository.index);
                match self.importer.source.server()?.list::<String>(&path, "tags").await? {
                    Ok(tags) => tags,
                    // Registries refuse what does not exist, to hide what does.
                    Err(status) => {
                        ensure!(
                            status.is_client_error() && status != StatusCode::TOO_MANY_REQUESTS,
                            "it answers {status}"
                        );
                        Vec::new()
                    }
                }
            }
        };
        Ok(tags.iter().map(|tag| File::new(tag, image, tag)).collect())
    }

    async fn tags_here(&self, image: &gossamer_oci::RepositoryName) -> anyhow::Result<Vec<String>> {
        let api = self.importer.api;
        let mut tags = Vec::<String>::new();
        for _ in 0..TAG_PAGES_MAX {
            let request = api.request(Method::GET, &format!("/v2/{image}/tags/list"));
            let request = request.query(&Vec::from_iter(tags.last().map(|last| ("last", last))));
            let Some(answer) = api.find(request).await? else { break };
            let has_more = answer.headers().contains_key(LINK);
            let page: Value = answer.json().await.context("its list of tags is invalid")?;
            tags.extend(items(&page, "tags").filter_map(Value::as_str).map(str::to_owned));
            if !has_more {
                break;
            }
        }
        Ok(tags)
    }
}

fn fetched(Document { url, content }: Document) -> Fetched {
    let mut fetched = Fetched::default();
    fetched.url = url.into();
    fetched.content = content.into();
    fetched
}
