//! Reads what the core lists of repositories of any kind, to the last page.

use anyhow::ensure;
use gossamer_oci::refusal::Code;
use gossamer_server::api::{
    ContentEntriesQuery, ContentEntry, ContentRepositoriesQuery, ContentRepository, ContentRepositoryQuery,
    RepositorySummary, calls,
};
use gossamer_wildcard::split_version;

use crate::api::Api;
use crate::exit::{Class, Failure};
use crate::names::{self, Resolved};

const ONLY_OWN: &str = "Write a package as NAME@VERSION, and a file or a ref by its whole name. Only own content counts: \
    for a group, name its member, and for what a cache has fetched, see `gossamer package purge`.";

/// The content of one repository.
pub(super) struct Content<'a> {
    pub(super) api: &'a Api,
    pub(super) repository: Resolved,
    /// Whether lists also have what the members of this group store.
    pub(super) with_members: bool,
}

/// The repositories whose short names contain these words.
pub(super) async fn repositories(api: &Api, words: &str) -> anyhow::Result<Vec<RepositorySummary>> {
    let mut query = ContentRepositoriesQuery::default();
    query.filter = Some(words.to_owned());
    all_repositories(api, query).await
}

/// The repositories that a group of images can serve.
pub(super) async fn in_group(api: &Api, group: &str) -> anyhow::Result<Vec<RepositorySummary>> {
    let mut query = ContentRepositoriesQuery::default();
    query.group = Some(group.to_owned());
    all_repositories(api, query).await
}

async fn all_repositories(
    api: &Api,
    mut query: ContentRepositoriesQuery,
) -> anyhow::Result<Vec<RepositorySummary>> {
    query.sort = Some("name".to_owned());
    let mut all: Vec<RepositorySummary> = Vec::new();
    loop {
        query.after = Some(all.last().map(|last| last.repository.clone()).unwrap_or_default());
        let page = api.ask_with(calls::CONTENT_REPOSITORIES, &query).await?.typed;
        ensure!(!page.is_partial, partial());
        all.extend(page.repositories);
        if page.next.is_none() {
            return Ok(all);
        }
    }
}

/// `name` is in full.
pub(super) async fn exists(api: &Api, name: &str) -> anyhow::Result<bool> {
    Ok(describe(api, name).await?.is_some())
}

/// None if there is no such repository. `name` is in full.
pub(super) async fn describe(api: &Api, name: &str) -> anyhow::Result<Option<ContentRepository>> {
    match api.ask_with(calls::CONTENT_REPOSITORY, &ContentRepositoryQuery::of(name)).await {
        // For the name of a part, the core answers with its repository.
        Ok(found) => Ok((found.typed.repository == name).then_some(found.typed)),
        Err(error) if Failure::code_of(&error) == Some(Code::UnknownRepository) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Explains a 404 of a promotion or a deletion, for a name that clients do get from the repository.
pub(super) fn only_own(mut error: anyhow::Error) -> anyhow::Error {
    if let Some(failure) = error.downcast_mut::<Failure>().filter(|failure| failure.class == Class::NotFound)
    {
        failure.advice = Some(ONLY_OWN.to_owned());
    }
    error
}

fn partial() -> Failure {
    Failure::new(Class::Unavailable, "the core could not read the whole list")
        .advise("Try again, or name a package or a directory.")
}

impl<'a> Content<'a> {
    pub(super) async fn of(api: &'a Api, given: &str) -> anyhow::Result<Self> {
        let repository = names::ask(api, given).await?;
        Ok(Self { api, repository, with_members: false })
    }

    pub(super) fn has_packages(&self) -> bool {
        self.repository.answer.view == "packages"
    }

    /// Its tags, its packages or its top directory.
    pub(super) async fn top(&self) -> anyhow::Result<Vec<ContentEntry>> {
        self.entries(self.query(&self.repository.answer.view, "name")).await
    }

    pub(super) async fn directory(&self, path: &str) -> anyhow::Result<Vec<ContentEntry>> {
        let mut query = self.query("files", "name");
        query.directory = Some(path.to_owned());
        self.entries(query).await
    }

    /// The highest comes first.
    pub(super) async fn versions(&self, package: &str) -> anyhow::Result<Vec<ContentEntry>> {
        let mut query = self.query("packages", "version");
        query.package = Some(package.to_owned());
        self.entries(query).await
    }

    pub(super) async fn files_of(&self, package: &str, version: &str) -> anyhow::Result<Vec<ContentEntry>> {
        let mut query = self.query("packages", "name");
        (query.package, query.version) = (Some(package.to_owned()), Some(version.to_owned()));
        Ok(served(self.entries(query).await?))
    }

    /// The name under which a package is stored, for formats that accept several spellings.
    pub(super) async fn spelling(&self, package: &str) -> anyhow::Result<String> {
        let normalised =
            |name: &str| gossamer_guards::ecosystems::normalised_in(self.repository.kind(), name);
        if !self.versions(package).await?.is_empty() {
            return Ok(package.to_owned());
        }
        let mut query = self.query("packages", "name");
        query.filter = Some(package.to_owned());
        let alike = self.entries(query).await?;
        let same = alike.into_iter().find(|other| normalised(&other.name) == normalised(package));
        Ok(same.map_or_else(|| package.to_owned(), |same| same.name))
    }

    /// The file with this path, if there is one.
    pub(super) async fn file(&self, path: &str) -> anyhow::Result<Vec<ContentEntry>> {
        let mut query = self.query("files", "name");
        query.file = Some(path.trim_start_matches('/').to_owned());
        Ok(served(self.entries(query).await?))
    }

    /// The files of `NAME@VERSION`, or else the file with this path, which may have an `@` too.
    pub(super) async fn files(&self, name: &str) -> anyhow::Result<Vec<ContentEntry>> {
        if self.has_packages()
            && let (package, Some(version)) = split_version(name)
        {
            let files = self.files_of(&self.spelling(package).await?, version).await?;
            if !files.is_empty() {
                return Ok(files);
            }
        }
        self.file(name).await
    }

    pub(super) fn lacks(&self, name: &str) -> Failure {
        let repository = &self.repository;
        let package = match split_version(name) {
            (package, Some(_)) if self.has_packages() => format!(" {package}"),
            _ => String::new(),
        };
        Failure::new(Class::NotFound, format!("{repository} does not store {name:?}"))
            .advise(format!("See `gossamer ls {repository}{package}`."))
    }

    fn query(&self, view: &str, sort: &str) -> ContentEntriesQuery {
        let mut query = ContentEntriesQuery::default();
        // A name in a group of images stores nothing itself.
        let stored = self.repository.answer.member.as_deref().unwrap_or(self.repository.name());
        (query.repository, query.view) = (stored.to_owned(), view.to_owned());
        (query.sort, query.members) = (Some(sort.to_owned()), self.with_members);
        query
    }

    async fn entries(&self, mut query: ContentEntriesQuery) -> anyhow::Result<Vec<ContentEntry>> {
        let mut all: Vec<ContentEntry> = Vec::new();
        loop {
            query.after = Some(all.last().map(|last| last.name.clone()).unwrap_or_default());
            let page = self.api.ask_with(calls::CONTENT_ENTRIES, &query).await?.typed;
            ensure!(!page.is_partial, partial());
            all.extend(page.entries);
            if page.next.is_none() {
                return Ok(all);
            }
        }
    }
}

/// Keeps one file of each name and member: the own one, or else the one that was fetched last.
fn served(mut files: Vec<ContentEntry>) -> Vec<ContentEntry> {
    files.sort_by_cached_key(|file| {
        (file.name.clone(), file.member.clone(), file.is_fetched, std::cmp::Reverse(file.pushed.clone()))
    });
    files.dedup_by(|later, first| later.name == first.name && later.member == first.member);
    files
}
