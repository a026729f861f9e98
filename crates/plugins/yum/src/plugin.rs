//! The plugin: what it declares and how its parts fit together.

use std::sync::Arc;

use axum::Router;
use gossamer_sdk::beskar::logs;
use gossamer_sdk::lifecycle::Lifecycle;
use gossamer_sdk::reconcile::Reconciler;
use gossamer_sdk::sync::Scheduler;
use gossamer_sdk::{Context, Effect, Event, Finding, Origin, Plugin, PluginError, Policy, Retry};
use tracing::warn;

use crate::catchup::KnownContent;
use crate::event::{Change, Pushed};
use crate::hosted::Packages;
use crate::media_types::{EXTRA_CONFIG_TYPE, PACKAGE_CONFIG_TYPE};
use crate::mirror::Mirrors;
use crate::properties::{PROPERTIES_CONFIG_TYPE, Properties};
use crate::publish::publish;
use crate::publisher::Publisher;
use crate::repository::{Part, Repository};
use crate::signer::Signer;
use crate::state::Yum;
use crate::table::{extras, packages, repositories};
use crate::{api, content, event, intake, table};

impl Plugin for Yum {
    const NAME: &'static str = "yum";
    const VERSION: &'static str = env!("CARGO_PKG_VERSION");
    const MEDIA_TYPES: &'static [&'static str] =
        &[PACKAGE_CONFIG_TYPE, EXTRA_CONFIG_TYPE, PROPERTIES_CONFIG_TYPE];
    const BACKFILL: bool = true;
    const GROUP_COMMIT: bool = true;

    fn policy() -> Policy {
        Policy {
            module: include_str!("../../../../policies/yum.rego").to_owned(),
            data: include_str!("../../../../policies/yum.json").to_owned(),
        }
    }

    async fn start(context: Context) -> Result<Self, PluginError> {
        context
            .database
            .write(|c| table::create(c).and_then(|()| Reconciler::<KnownContent>::create(c)))
            .await?;
        let reconciler = Reconciler::new(context.clone(), KnownContent(context.clone()));
        let signer = Signer::from_env();
        context.spawn(signer.clone().watch(context.clone()));
        let (publisher, publishing) = Publisher::new(context.clone(), reconciler.clone(), signer.clone());
        context.spawn(publishing); // what is left is done at the next start
        context.spawn(crate::key_change::follow(context.clone(), signer.clone(), publisher.clone()));
        context.spawn(crate::lost::follow(context.clone(), publisher.clone()));
        let mirrors =
            Scheduler::start(&context, Mirrors::new(context.clone(), reconciler.clone(), signer.clone())?)
                .await?;
        let packages = Packages {
            context: context.clone(),
            reconciler: reconciler.clone(),
            publisher: publisher.clone(),
            signer: signer.clone(),
        };
        let lifecycle = Lifecycle::start(&context, packages);
        Ok(Self { context, reconciler, publisher, mirrors, lifecycle, signer })
    }

    fn router(self: Arc<Self>) -> Router {
        api::router(Arc::clone(&self))
            .merge(self.lifecycle.router())
            .merge(crate::verdicts::router())
            .merge(content::router(self))
    }

    fn findings(&self) -> Vec<Finding> {
        let of_upstreams = self.mirrors.synchroniser().client.findings(Finding::new);
        self.signer.findings().into_iter().chain(of_upstreams).chain(self.mirrors.findings()).collect()
    }

    /// Another instance may have received changes that are not known here, or that it could not publish before it
    /// stopped.
    async fn on_start(&self, key: &str) {
        self.set_tenure(key, true).await;
        let Ok(repository) = key.parse::<Repository>() else { return };
        self.publisher.changed(repository);
        self.mirrors.on_start(key).await;
        self.lifecycle.changed(key);
    }

    /// The next owner receives no events for what was handled here, so the metadata is published now, unless this
    /// instance did not know the whole repository yet. The next owner compares in any case.
    async fn on_stop(&self, key: &str) {
        let Ok(repository) = key.parse::<Repository>() else { return };
        let name = repository.clone();
        let progress = self.context.database.read(move |c| repositories::progress(c, &name)).await;
        self.set_tenure(key, false).await;
        self.mirrors.on_stop(key).await;
        if progress.is_ok_and(|progress| progress.is_compared)
            && let Err(error) = publish(&self.context, &self.signer, &repository).await
        {
            let error = &error as &dyn std::error::Error;
            warn!(%repository, error, "The last changes were not published");
        }
    }

    async fn on_event(&self, event: &Event) -> Result<Effect, Retry> {
        let Some((repository, change)) = event::change(event) else { return Ok(Effect::none()) };
        if matches!(change, Change::Properties | Change::Gone(Part::Repodata, _)) {
            self.mirrors.refresh(&repository).await.map_err(Retry::later)?;
        }
        let (publisher, lifecycle, changed) =
            (self.publisher.clone(), Arc::clone(&self.lifecycle), repository.clone());
        let effect = match change {
            Change::Package(pushed) => self.take(repository, pushed, &event.origin).await?,
            Change::Extra(extra) => Effect::new(move |c| extras::put(c, &repository, &extra)),
            // The properties are the same, and new metadata would have another time.
            Change::Properties if is_migration(&event.origin) => Effect::none(),
            Change::Properties => Effect::new(move |c| repositories::filled(c, &repository)),
            Change::Gone(part, gone) => {
                Effect::new(move |c| table::remove(c, &repository, part, &gone).map(drop))
            }
            Change::Invalid { part, tag, time, message } => Effect::new(move |c| {
                table::remove_replaced(c, (&repository, part), &tag)?;
                logs::add(c, repository.as_str(), time, &message)
            }),
        };
        Ok(effect.then(move || {
            lifecycle.changed(changed.as_str());
            publisher.changed(changed);
        }))
    }
}

impl Yum {
    /// Adds a pushed package, unless it is known already.
    async fn take(&self, repository: Repository, pushed: Pushed, origin: &Origin) -> Result<Effect, Retry> {
        let (name, tag) = (repository.clone(), pushed.tag.clone());
        let manifest = pushed.manifest;
        let is_known = move |c: &rusqlite::Connection| {
            Ok(table::manifest_at(c, (&name, Part::Packages), &tag)? == Some(manifest))
        };
        if self.context.database.read(is_known.clone()).await.map_err(Retry::later)? {
            // If an earlier event of the same commit removes it, the commit fails, and each event is handled alone.
            return Ok(Effect::new(move |c| {
                is_known(c)?.then_some(()).ok_or(rusqlite::Error::QueryReturnedNoRows)
            }));
        }
        let (name, tag, file, time) =
            (repository.clone(), pushed.tag.clone(), pushed.file.clone(), pushed.time);
        let skip = move |message: String| {
            Effect::new(move |c| {
                table::remove_replaced(c, (&name, Part::Packages), &tag)?;
                logs::add(c, name.as_str(), time, &message)
            })
        };
        let found = Properties::read(&self.context, &repository).await.map_err(Retry::later)?;
        let properties = found.map(|(_, properties)| properties).unwrap_or_default();
        // Before its first sync, a mirror has what an import brings.
        if properties.mirror
            && matches!(origin, Origin::External { .. })
            && self.mirrors.synchroniser().has_begun(&repository).await.map_err(Retry::later)?
        {
            // What it may have replaced is no longer known, so the next sync restores that.
            return Ok(skip(format!(
                "{file} is skipped and will be removed by the next sync: this is a mirror"
            )));
        }
        let keys = properties.keys().map_err(Retry::later)?;
        match intake::describe(&self.context, &repository, pushed, keys).await {
            Ok(described) => Ok(Effect::new(move |c| {
                packages::put(c, &repository, &described.package, &described.elements)
            })),
            Err(error) if error.is_final() => Ok(skip(format!("{file} is skipped: {error}"))),
            Err(error) => Err(Retry::later(format_args!("{file}: {error}"))),
        }
    }

    async fn set_tenure(&self, key: &str, is_ours: bool) {
        let Ok(repository) = key.parse::<Repository>() else { return };
        let name = repository.clone();
        let write = move |c: &_| repositories::set_tenure(c, &name, is_ours);
        if let Err(error) = self.context.database.write(write).await {
            warn!(%repository, %error, "Cannot record which instance publishes this repository");
        }
    }
}

/// A core stores properties for nobody only when it moves those of an earlier release into their record.
fn is_migration(origin: &Origin) -> bool {
    matches!(origin, Origin::External { principal } if principal == "core")
}

#[cfg(test)]
mod tests;
