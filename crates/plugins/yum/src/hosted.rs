//! What promotion, snapshots and retention need to know about packages.

use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::calls::{PACKAGE, VERSION};
use gossamer_sdk::layout::Layout as _;
use gossamer_sdk::lifecycle::{Entry, Hosted, Item, Newest, Promoted, Role, is_snapshot};
use gossamer_sdk::reconcile::Reconciler;
use gossamer_sdk::sync::has_one_state;
use gossamer_sdk::{Context, Manifest, Reference, RepositoryName, TagEntry, matches_pattern};
use rpm_version::{Evr, Nevra};
use time::OffsetDateTime;

use crate::catchup::KnownContent;
use crate::event::{self, Gone, REPOMD_TAG, SYNC_TAG};
use crate::intake;
use crate::mirror::Mirrors;
use crate::package::Package;
use crate::promotion::Promotion;
use crate::properties::{self, PROPERTIES_TAG};
use crate::publish::CONTENTS;
use crate::publisher::Publisher;
use crate::repository::{Format, Part, Repository};
use crate::signer::Signer;
use crate::table::{self, packages};

const VERIFIED_AT_ONCE: usize = 4;

/// Packages that are read at a time.
const BATCH: u32 = 1_000;

#[derive(Debug)]
pub(crate) struct Packages {
    pub(crate) context: Context,
    pub(crate) reconciler: Reconciler<KnownContent>,
    pub(crate) publisher: Publisher,
    pub(crate) signer: Signer,
}

impl Hosted for Packages {
    type Layout = Format;
    type Version = Evr<'static>;

    fn role(part: &str, entry: &TagEntry) -> Role {
        match (part, entry.tag.as_str()) {
            (Format::CONTENT, _) => Role::Content,
            (Format::METADATA, PROPERTIES_TAG | SYNC_TAG) => Role::Private,
            _ => Role::Index,
        }
    }

    fn is_of(file: &str, manifest: &Manifest, package: &str, version: &str) -> bool {
        // An RPM under another name than its standard one states both.
        let stated = |key| manifest.layers().first()?.annotations.get(key);
        if let Some((own_package, own_version)) = stated(PACKAGE).zip(stated(VERSION)) {
            return matches_pattern(package, own_package) && matches_pattern(version, own_version);
        }
        let name = file.rsplit('/').next().unwrap_or(file);
        let own = Nevra::parse(name.trim_end_matches(".rpm"));
        let with_release = format!("{}-{}", own.version(), own.release());
        matches_pattern(package, own.name()) && matches_pattern(version, &with_release)
    }

    async fn ensure_hosted(&self, repository: &Repository) -> Result<(), ApiError> {
        self.signer.admit(&self.context, repository).await?;
        properties::for_uploads(&self.context, repository).await.map(drop)
    }

    async fn admit(
        &self,
        target: &Repository,
        from: &RepositoryName,
        entries: Vec<TagEntry>,
    ) -> Result<(), ApiError> {
        let Some(keys) = properties::for_uploads(&self.context, target).await? else { return Ok(()) };
        let checks = entries.into_iter().map(|entry| {
            let keys = Arc::clone(&keys);
            async move {
                let pushed =
                    event::package(&entry.manifest, entry.digest, &entry.tag, OffsetDateTime::UNIX_EPOCH);
                let pushed = pushed.map_err(|reason| {
                    ApiError::FailedPrecondition(format!("{} is refused: {reason}", entry.tag))
                })?;
                match intake::verify(&self.context, (from, (pushed.id, pushed.size)), keys).await {
                    Err(error) if error.is_final() => {
                        Err(ApiError::FailedPrecondition(format!("{} is refused: {error}", pushed.file)))
                    }
                    verified => Ok(verified.map(drop)?),
                }
            }
        });
        stream::iter(checks).buffer_unordered(VERIFIED_AT_ONCE).try_collect().await
    }

    async fn promote_metadata(
        &self,
        source: &Repository,
        target: &Repository,
        promoted: &Promoted<'_>,
    ) -> Result<Vec<String>, ApiError> {
        Promotion { context: &self.context, source, target, promoted }.bring_metadata().await
    }

    async fn is_indexed(&self, source: &Repository, copy: &Repository) -> Result<bool, ApiError> {
        let reference = Reference::Tag(REPOMD_TAG.parse().map_err(ApiError::internal)?);
        let metadata = self.context.registry.manifest(copy.metadata(), &reference).await?;
        let shown = metadata.as_ref().map(|(_, manifest)| manifest.annotations().get(CONTENTS));
        // A mirror's metadata does not say what it was made from, and a snapshot's will not change.
        if shown == Some(None) || (shown.is_some() && is_snapshot(&self.context, source).await?) {
            return has_one_state::<Mirrors>(&self.context.registry, source).await;
        }
        // Only the source has the keys by which it leaves packages out.
        let has_keys = properties::keys(&self.context, source).await.map_err(ApiError::internal)?.is_some();
        let mut compared = vec![copy.clone()];
        compared.extend(has_keys.then(|| source.clone()));
        for repository in compared {
            for part in repository.parts() {
                self.reconciler.recheck(part).await?;
            }
            let contents = self.context.database.read(move |c| table::contents(c, &repository)).await?;
            if contents.as_ref() == shown.flatten() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn settle(&self, repository: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        let registry = &self.context.registry;
        if registry.digests(repository.content(), None).await?.is_empty()
            && registry.digests(repository.metadata(), None).await?.is_empty()
        {
            let repository = repository.clone();
            self.context
                .database
                .write(move |c| table::remove(c, &repository, Part::Repodata, &Gone::Everything))
                .await?;
        }
        for part in repository.parts() {
            self.reconciler.recheck(part).await?;
        }
        self.publisher.until_visible(repository).await?.then_some(()).ok_or(ApiError::DeadlineExceeded)
    }

    fn refused_keys(&self) -> &'static [&'static str] {
        &[]
    }

    async fn versions(
        &self,
        repository: &Repository,
        newest: &mut Newest<Evr<'static>>,
    ) -> Result<(), ApiError> {
        if !newest.rule().covers(gossamer_sdk::lifecycle::Origin::Own) {
            return Ok(());
        }
        self.reconciler.recheck(repository.content()).await?;
        let mut after = String::new();
        loop {
            let name = repository.clone();
            let read = move |c: &_| {
                let with_epoch =
                    |package: Package| Ok((packages::epoch(c, &name, &package.pushed.tag)?, package));
                packages::list(c, &name, &after, BATCH)?
                    .into_iter()
                    .map(with_epoch)
                    .collect::<Result<Vec<_>, _>>()
            };
            let batch = self.context.database.read(read).await?;
            let Some((_, last)) = batch.last() else { return Ok(()) };
            after = last.pushed.file.to_string();
            // The streams of a module have their own versions of one name, and its metadata lists the packages.
            for (epoch, Package { pushed, about }) in
                batch.into_iter().filter(|(_, package)| !package.about.release.contains(".module"))
            {
                let item = Item {
                    name: pushed.file.to_string(),
                    part: repository.content().clone(),
                    manifest: pushed.manifest,
                };
                let version = format!("{}-{}", about.version, about.release);
                let with_epoch = format!("{epoch}:{version}");
                let rule = newest.rule();
                let entry = Entry {
                    // A count alone has always been for both kinds together.
                    is_pre_release: rule.pre_releases.is_some() && about.version.contains('~'),
                    is_protected: rule
                        .protects(&about.name, &[&about.version, &version, &with_epoch, &item.name])
                        || rule.protects_by_range(
                            &about.name,
                            &with_epoch,
                            &crate::verdicts::compare_with_bound,
                        ),
                    package: about.name,
                    version: with_epoch,
                    group: about.architecture,
                    ..Entry::default()
                };
                newest.add_entry(entry, Evr::new(epoch, about.version, about.release), item);
            }
        }
    }
}
