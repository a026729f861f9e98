//! `gossamer import --from`: publishes the packages of another server again, with their dates.
//!
//! Uploads pass every check that a client's would. Lists of files are kept on the disk, so memory does not follow the
//! size of the source.

mod artifactory;
mod caches;
mod cargo;
mod comparison;
mod inventory;
mod listing;
mod nexus;
mod npm;
mod nuget;
mod outcome;
mod paths;
mod plan;
mod python;
mod settings;
mod source;
mod trees;
mod upload;
mod verdaccio;

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, stream};
use gossamer_server::backup::Progress;

use super::PASSES_MAX;
use crate::api::Api;
use crate::cli::{Import, Output, SourceKind};
use crate::command::stages;
use inventory::Inventory;
use outcome::Tally;
use plan::{Format, Repository, Role};
use source::Source;
use upload::{Pass, Uploader};

/// By the names of their repositories at the source.
type Inventories = BTreeMap<String, Inventory>;

/// One run of the command.
struct Importer<'a> {
    kind: SourceKind,
    source: Source,
    options: &'a Import,
    api: &'a Api,
}

pub(super) async fn run(kind: SourceKind, options: &Import, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut importer = Importer { kind, source: Source::open(options)?, options, api };
    let mut plan = importer.repositories().await?;
    let mut tally = Tally::default();
    let is_excluded = |name: &str| options.into.is_none() && inventory::is_excluded(&options.exclude, name);
    let excluded = plan::exclude(&mut plan, is_excluded);
    tally.warnings.extend(excluded.iter().map(|it| format!("{} is excluded", it.source_name)));
    let mut inventories = Inventories::new();
    for repository in &mut plan {
        let prepared = importer.prepare(repository).await;
        let Some(mut inventory) = tally.check(repository, prepared).flatten() else { continue };
        inventory.failures.drain(..).for_each(|error| tally.fail(repository, &error));
        tally.warnings.append(&mut inventory.warnings);
        inventories.insert(repository.source_name.clone(), inventory);
    }
    if output == Output::Text {
        outcome::print_plan(&plan);
    }
    // Members come before their groups.
    for repository in plan.iter().filter(|_| !options.dry_run) {
        let inventory = inventories.get_mut(&repository.source_name);
        let brought = importer.bring(repository, inventory, &plan, &mut tally).await;
        tally.check(repository, brought);
    }
    Box::pin(comparison::run(&importer, &plan, inventories, &mut tally)).await;
    tally.end(&plan, options, output)
}

impl Importer<'_> {
    async fn repositories(&mut self) -> anyhow::Result<Vec<Repository>> {
        let is_manager = matches!(self.kind, SourceKind::Nexus | SourceKind::Artifactory);
        ensure!(
            !is_manager || self.options.into.is_none(),
            "the repositories of a whole server keep their names: leave out --into"
        );
        let format = match self.kind {
            SourceKind::Nexus => {
                return plan::arrange(nexus::repositories(&self.source).await?, &self.options.repositories);
            }
            SourceKind::Artifactory => {
                return plan::arrange(
                    artifactory::repositories(&mut self.source).await?,
                    &self.options.repositories,
                );
            }
            SourceKind::Npm => Format::Npm,
            SourceKind::Maven => Format::Maven,
            SourceKind::Pypi => Format::Pypi,
        };
        let prefix = format!("{}/", format.plugin());
        let into = self
            .options
            .into
            .as_deref()
            .unwrap_or_default()
            .trim_matches('/')
            .trim_start_matches("artifacts/");
        let name = into
            .strip_prefix(&prefix)
            .with_context(|| format!("name the target, as in --into {prefix}team"))?;
        let mut repository = Repository::new(&self.options.source, format.plugin(), Role::Hosted);
        repository.name = name.to_owned();
        Ok(vec![repository])
    }

    /// Lists what is to be copied of a repository, and refuses what cannot be brought.
    async fn prepare(&self, repository: &mut Repository) -> anyhow::Result<Option<Inventory>> {
        let is_hosted = matches!(repository.role, Role::Hosted);
        let has_cache = repository.is_proxy() && self.options.with_caches && repository.check().is_ok();
        let inventory = if is_hosted || has_cache { Some(self.list(repository).await?) } else { None };
        repository.files = inventory.as_ref().map(Inventory::count);
        if repository.format.is_none() && repository.files == Some(0) {
            repository.notes.push("it is empty, and its format is unknown here".to_owned());
            return Ok(None);
        }
        repository.notes.extend(inventory.iter().flat_map(|it| it.notes.clone()));
        repository.check()?;
        if let (SourceKind::Maven, Some(inventory)) = (self.kind, &inventory) {
            trees::check_maven_root(&self.source, inventory).await?;
        }
        if has_cache && repository.format == Some(Format::Apt) {
            repository
                .notes
                .push("its signed indexes: apt finds the stored packages only by the upstream's".to_owned());
        }
        if is_hosted && repository.files > Some(0) {
            settings::check_target(self.api, repository).await?;
        }
        if self.options.dry_run {
            settings::check_upstream(self.api, repository).await?;
        }
        Ok(inventory)
    }

    async fn bring(
        &self,
        repository: &Repository,
        inventory: Option<&mut Inventory>,
        plan: &[Repository],
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        if inventory.is_none() && tally.has_failed(repository) {
            return Ok(());
        }
        settings::bring(self.api, repository, plan, tally).await?;
        match inventory {
            // Builds go on filling it, so one list must do.
            Some(inventory) if repository.is_proxy() => {
                settings::keep_deleted_tags(self.api, repository, tally).await?;
                self.copy(repository, inventory, Pass::Copy, tally).await?;
                self.check(repository, inventory, tally).await
            }
            Some(inventory) => self.copy_until_still(repository, inventory, tally).await,
            None => Ok(()),
        }
    }

    /// Only a second list that is the same shows that all is here.
    async fn copy_until_still(
        &self,
        repository: &Repository,
        inventory: &mut Inventory,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        let before = tally.handled();
        for _ in 0..PASSES_MAX {
            inventory.failures.drain(..).for_each(|error| tally.fail(repository, &error));
            self.copy(repository, inventory, Pass::Copy, tally).await?;
            if tally.has_failed(repository) {
                return Ok(());
            }
            let again = self.list(repository).await?;
            if again.is_like(inventory) {
                tally.count_once(before + inventory.count());
                return self.check(repository, inventory, tally).await;
            }
            *inventory = again;
        }
        anyhow::bail!("it differs after each pass: stop the uploads to it, and run the command again")
    }

    /// Looks for each file that the source lists. What has failed is known to be missing.
    async fn check(
        &self,
        repository: &Repository,
        inventory: &Inventory,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        if tally.has_failed(repository) {
            return Ok(());
        }
        self.copy(repository, inventory, Pass::Check, tally).await
    }

    async fn copy(
        &self,
        repository: &Repository,
        inventory: &Inventory,
        pass: Pass,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        if inventory.count() == 0 {
            return Ok(());
        }
        if pass == Pass::Copy {
            eprintln!("{}: {} files or tags", repository.target(), inventory.count());
        }
        let uploader = Uploader::new(self, repository, pass);
        let show = stages::show();
        let stage = if pass == Pass::Copy { "import" } else { "recheck" };
        let mut progress = Progress { stage, done: 0, total: inventory.count() };
        let copies = stream::iter(inventory.read()?).map(async |asset| {
            let asset = asset?;
            anyhow::Ok((uploader.copy(&asset).await, asset.path))
        });
        let mut copies = copies.buffer_unordered(self.options.jobs.into());
        while let Some((outcome, path)) = copies.next().await.transpose()? {
            if pass == Pass::Copy || outcome.is_err() {
                tally.add(repository, &path, outcome)?;
            }
            progress.done += 1;
            show(progress);
        }
        Ok(())
    }
}
