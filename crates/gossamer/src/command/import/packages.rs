//! `gossamer import --from`: publishes the packages of another server again, with their dates.
//!
//! Uploads pass every check that a client's would. Lists of files are kept on the disk, so memory does not follow the
//! size of the source.

mod artifactory;
mod cargo;
mod inventory;
mod nexus;
mod npm;
mod outcome;
mod plan;
mod python;
mod settings;
mod source;
mod trees;
mod upload;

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
use upload::Uploader;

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
    let is_excluded = |it: &mut Repository| {
        options.into.is_none() && inventory::is_excluded(&options.exclude, &it.source_name)
    };
    tally
        .warnings
        .extend(plan.extract_if(.., is_excluded).map(|it| format!("{} is excluded", it.source_name)));
    let mut inventories = Vec::new();
    for repository in &mut plan {
        let prepared = importer.prepare(repository).await;
        let mut inventory = tally.check(repository, prepared).flatten();
        for error in inventory.iter_mut().flat_map(|it| it.failures.drain(..)) {
            tally.fail(repository, &error);
        }
        inventories.push(inventory);
    }
    if output == Output::Text {
        outcome::print_plan(&plan);
    }
    if !options.dry_run {
        // Members come before their groups.
        for (repository, inventory) in plan.iter().zip(inventories) {
            let brought = match inventory {
                Some(inventory) => importer.copy_until_still(repository, inventory, &mut tally).await,
                None if tally.has_failed(repository) => continue,
                None => settings::bring(api, repository, &plan, &mut tally).await,
            };
            tally.check(repository, brought);
        }
    }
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

    /// Lists a hosted repository, and refuses what cannot be brought.
    async fn prepare(&self, repository: &mut Repository) -> anyhow::Result<Option<Inventory>> {
        let inventory =
            if matches!(repository.role, Role::Hosted) { Some(self.list(repository).await?) } else { None };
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
        if repository.files > Some(0) {
            settings::check_target(self.api, repository).await?;
        }
        if self.options.dry_run {
            settings::check_upstream(self.api, repository).await?;
        }
        Ok(inventory)
    }

    async fn list(&self, repository: &Repository) -> anyhow::Result<Inventory> {
        let Self { source, options, .. } = self;
        let mut inventory = Inventory::new(repository, &options.exclude)?;
        let names = &options.repositories;
        match self.kind {
            _ if repository.format == Some(Format::Images) => {
                trees::list_images(source, repository, &mut inventory).await?
            }
            SourceKind::Nexus => nexus::list(source, repository, &mut inventory).await?,
            SourceKind::Artifactory => artifactory::list(source, repository, &mut inventory).await?,
            SourceKind::Npm if !source.is_directory() => npm::list(source, names, &mut inventory).await?,
            SourceKind::Pypi if !source.is_directory() => python::list(source, names, &mut inventory).await?,
            SourceKind::Npm | SourceKind::Pypi | SourceKind::Maven => {
                trees::list(source, names, &mut inventory).await?
            }
        }
        let is_wrong = options.into.is_some() && inventory.count() == 0 && inventory.failures.is_empty();
        ensure!(!is_wrong, "it lists no package: check the URL and the login, or name the packages after it");
        inventory.finish()?;
        Ok(inventory)
    }

    /// Only a second list that is the same shows that all is here.
    async fn copy_until_still(
        &self,
        repository: &Repository,
        mut inventory: Inventory,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        let before = tally.handled();
        for _ in 0..PASSES_MAX {
            inventory.failures.drain(..).for_each(|error| tally.fail(repository, &error));
            self.copy(repository, &inventory, tally).await?;
            if tally.has_failed(repository) {
                return Ok(());
            }
            let again = self.list(repository).await?;
            if again.is_like(&inventory) {
                tally.count_once(before + inventory.count());
                return Ok(());
            }
            inventory = again;
        }
        anyhow::bail!("it differs after each pass: stop the uploads to it, and run the command again")
    }

    async fn copy(
        &self,
        repository: &Repository,
        inventory: &Inventory,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        if inventory.count() == 0 {
            return Ok(());
        }
        eprintln!("{}: {} files or tags", repository.target(), inventory.count());
        let uploader = Uploader::new(&self.source, repository, self.api, self.options.overwrite);
        let show = stages::show();
        let mut progress = Progress { stage: "import", done: 0, total: inventory.count() };
        let copies = stream::iter(inventory.read()?).map(async |asset| {
            let asset = asset?;
            anyhow::Ok((uploader.copy(&asset).await, asset.path))
        });
        let mut copies = copies.buffer_unordered(self.options.jobs.into());
        while let Some((outcome, path)) = copies.next().await.transpose()? {
            tally.add(repository, &path, outcome)?;
            progress.done += 1;
            show(progress);
        }
        Ok(())
    }
}
