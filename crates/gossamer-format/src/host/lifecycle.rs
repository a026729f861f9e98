//! What promotion, snapshots and retention need to know about packages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::calls::Naming;
use gossamer_sdk::layout::Layout as _;
use gossamer_sdk::lifecycle::{Hosted, Item, Newest, Role, Selection, Treatment};
use gossamer_sdk::{RepositoryName, Tag, TagEntry};

use super::row::{Row, Stored};
use super::store::{Parts, Repository, query};
use super::{Shared, changes, functions};
use crate::{Error, Facts, File, Kind, Result};

const FACTS: &str = "dev.gossamer.file.facts";

pub(super) struct Packages(pub(super) Arc<Shared>);

/// The versions that a promotion copies.
#[derive(Default)]
struct Versions {
    tags: BTreeSet<Tag>,
    matched: BTreeSet<String>,
    /// Then what is no file goes along, such as a signature.
    is_whole: bool,
}

impl Hosted for Packages {
    type Layout = Parts;
    type Version = usize;
    const REPLACES: bool = false;

    fn plugin_name(&self) -> &'static str {
        self.0.name
    }

    fn role(part: &str, entry: &TagEntry) -> Role {
        match stored(entry) {
            _ if part != Parts::CONTENT => Role::Private,
            Some(Stored { deleted: Some(_), .. }) => Role::Index,
            Some(Stored { kind: Kind::Pointer | Kind::Mutable, .. }) => Role::Pointer,
            Some(_) | None => Role::Content,
        }
    }

    async fn select(
        &self,
        source: &Repository,
        target: &Repository,
        patterns: &[String],
        allows_deletions: bool,
    ) -> Result<Option<Box<dyn Selection>>, ApiError> {
        if allows_deletions {
            return Ok(None); // which is refused
        }
        Ok(Some(Box::new(self.0.select(source, target, patterns).await.map_err(in_api)?)))
    }

    /// A snapshot's indexes are the same only with the same options.
    async fn is_indexed(&self, source: &Repository, copy: &Repository) -> Result<bool, ApiError> {
        let settings = self.0.settings(source).await.map_err(in_api)?.without_upstream();
        if !settings.options.is_empty() {
            self.0.store_settings(&self.0.as_plugin, copy, &settings, None).await.map_err(in_api)?;
        }
        Ok(true)
    }

    async fn settle(&self, _: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        Ok(()) // indexes are rendered when they are read
    }

    async fn versions(&self, repository: &Repository, newest: &mut Newest<usize>) -> Result<(), ApiError> {
        self.0.count_versions(repository, newest).await.map_err(in_api)
    }
}

impl Shared {
    /// Refuses what an upload to the target would be refused for.
    async fn select(
        &self,
        source: &Repository,
        target: &Repository,
        patterns: &[String],
    ) -> Result<Versions> {
        let mut versions = Versions { is_whole: patterns.is_empty(), ..Versions::default() };
        let mut packages = BTreeMap::<_, Vec<File>>::new();
        let mut visit = |Row { file, is_deleted, .. }| {
            let matching: Vec<_> =
                patterns.iter().filter(|pattern| self.is_named(pattern, &file)).cloned().collect();
            if !is_deleted && !file.package.is_empty() && (versions.is_whole || !matching.is_empty()) {
                versions.matched.extend(matching);
                versions.tags.insert(Naming::Sha256.tag(&file.name));
                packages.entry(file.package.clone()).or_default().push(file);
            }
        };
        self.each_row(source.content(), query("", "")?, &mut visit).await?;
        for (package, files) in packages {
            let present = self.rows(target.content(), &package, "").await?;
            let checked = self.call(move |format| {
                let mut new = Vec::new();
                for file in files {
                    new.extend(changes::is_new(&file, &present.all)?.then_some(file));
                }
                if new.is_empty() || present.all.is_empty() {
                    return Ok(());
                }
                format.check(&new, &present.all.iter().map(|row| row.file.clone()).collect::<Vec<_>>())
            });
            checked.await?;
        }
        Ok(versions)
    }

    async fn count_versions(&self, repository: &Repository, newest: &mut Newest<usize>) -> Result<()> {
        let (mut files, mut spared) = (Vec::new(), BTreeSet::new());
        let mut visit = |Row { file, is_deleted, manifest, .. }| {
            if file.kind == Kind::Pointer {
                spared.insert((file.package, file.version));
            } else if !is_deleted {
                files.push((File { facts: Facts::default(), checksums: [].into(), ..file }, manifest));
            }
        };
        self.each_row(repository.content(), query("", "")?, &mut visit).await?;
        let versions: BTreeSet<_> = files.iter().map(|(file, _)| file.version.clone()).collect();
        let ranks = self
            .call(move |format| functions::ranks(format, versions.iter().map(String::as_str).collect()))
            .await?;
        for (File { name, package, version, group, .. }, manifest) in files {
            let Some(rank) = ranks.get(&version) else { continue };
            let item = Item { name, part: repository.content().clone(), manifest };
            newest.count(
                format!("{package}\n{group}"),
                *rank,
                (!spared.contains(&(package, version))).then_some(item),
            );
        }
        Ok(())
    }
}

impl Selection for Versions {
    fn matches(&self, pattern: &str) -> bool {
        self.matched.contains(pattern)
    }

    fn treatment(&self, entry: &TagEntry) -> Result<Treatment, ApiError> {
        let is_copied = self.tags.contains(&entry.tag) || (self.is_whole && stored(entry).is_none());
        Ok(if is_copied { Treatment::Copy } else { Treatment::Skip })
    }

    fn warning(&self) -> Option<&str> {
        None
    }

    fn deleted(&self) -> &[String] {
        &[]
    }

    fn publish(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { Ok(()) })
    }
}

fn stored(entry: &TagEntry) -> Option<Stored> {
    serde_json::from_str(entry.manifest.layers().first()?.annotations.get(FACTS)?).ok()
}

fn in_api(error: Error) -> ApiError {
    match error.status() {
        403 => ApiError::PermissionDenied,
        409 => ApiError::Aborted(error.to_string()),
        400..500 => ApiError::InvalidArgument(error.to_string()),
        502..=504 => ApiError::Busy(error.to_string()),
        _ => ApiError::internal(error),
    }
}
