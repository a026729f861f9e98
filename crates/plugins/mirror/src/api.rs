//! The management API under `/artifacts/mirror/api/v1`, compatible with Beskar's clients.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::{delete, get};
use gossamer_sdk::beskar::{Answer, ApiError, Parameters, logs, required, swagger};
use gossamer_sdk::files::File;
use gossamer_sdk::sync::Synchroniser as _;
use gossamer_sdk::sync::settings::{MirrorKind, MirrorSettings, Probe};
use gossamer_sdk::{Digest, PluginError, Position, Precondition, RegistryClient};
use serde::Deserialize;
use serde_json::json;

use crate::entry::{Details, Record};
use crate::plugin::{Format, Mirror, Repository};
use crate::settings::{self, Change, Config, Properties, sources};
use crate::sync::Plan;

/// The parameters of all calls. Handlers reject missing ones that they need.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Fields {
    repository: Option<String>,
    properties: Option<Change>,
    mirror_configs: Option<Vec<Config>>,
    file: Option<String>,
    mode: Option<u32>,
    delete_files: bool,
    wait: bool,
    force: bool,
    allow_deletions: bool,
    skip_unreadable: bool,
}

type Plugin = State<Arc<Mirror>>;
type Request = Parameters<Fields>;

pub(crate) fn router(plugin: Arc<Mirror>) -> Router {
    let api = Router::new()
        .route("/repository", get(read).post(create).put(change).delete(delete_repository))
        .route("/repository/sync", get(sync))
        .route("/repository/sync:config", get(sync_from))
        .route("/repository/sync:status", get(status))
        .route("/repository/last-sync", get(last_sync))
        .route("/repository/sync:plan", get(plan))
        .route("/repository/generate:web", get(generate))
        .route("/repository/logs", get(list_logs))
        .route("/repository/file", get(file).delete(delete_file))
        .route("/repository/file:list", get(list))
        .route("/repository/file:count", get(count))
        .route("/repository/file:mode", delete(delete_by_mode))
        .merge(gossamer_sdk::sync::settings::router())
        .route("/doc/swagger.yaml", swagger(include_str!("swagger.yaml")));
    Router::new().nest("/artifacts/mirror/api/v1", api).with_state(plugin)
}

impl Fields {
    fn repository(&self) -> Result<Repository, ApiError> {
        Repository::from_parameter(self.repository.as_deref())
    }

    fn change(&self) -> Result<Change, ApiError> {
        self.properties.clone().ok_or_else(|| ApiError::InvalidArgument("properties is missing".to_owned()))
    }
}

impl Mirror {
    /// The properties, and what their tag must point at for them to be replaced. Pushing creates a repository, too.
    async fn properties(&self, repository: &Repository) -> Result<(Properties, Precondition), ApiError> {
        match settings::stored(&self.files.context().registry, repository.as_str()).await? {
            Some((manifest, properties)) => Ok((properties, Precondition::Only(manifest))),
            None if self.files.has_files(repository).await? => {
                Ok((Properties::default(), Precondition::Nothing))
            }
            None => Err(ApiError::NotFound(repository.to_string())),
        }
    }

    async fn sync(
        &self,
        repository: &Repository,
        mut plan: Plan,
        fields: &Fields,
    ) -> Result<Answer, ApiError> {
        plan.safeguards = plan.safeguards.relaxed(fields.allow_deletions, fields.skip_unreadable);
        self.scheduler.begin(repository, plan).await?;
        if fields.wait { self.scheduler.outcome(repository).await.map(done) } else { Ok(done(())) }
    }

    async fn file(&self, fields: &Fields) -> Result<(Repository, File), ApiError> {
        let (repository, name) = (fields.repository()?, required("file", fields.file.as_deref())?);
        let found = self.files.by_name(&repository, name.trim_matches('/')).await?;
        Ok((repository, found.ok_or_else(|| ApiError::NotFound(format!("file {name:?}")))?))
    }
}

impl MirrorSettings<Format> for Mirror {
    type Properties = Properties;
    const KIND: MirrorKind = MirrorKind::Tree;

    async fn read(&self, repository: &Repository) -> Result<(Option<Digest>, Properties), ApiError> {
        let stored = settings::stored(&self.files.context().registry, repository.as_str()).await?;
        let (manifest, properties) = stored.unzip();
        Ok((manifest, properties.unwrap_or_default()))
    }

    async fn check(
        &self,
        repository: &Repository,
        old: &Properties,
        new: &Properties,
    ) -> Result<(), ApiError> {
        new.clone().changed(Change::default())?;
        if new.mirror && !old.mirror && self.files.has_files(repository).await? {
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} has files, and a mirror deletes all that its upstream lacks: mirror into another \
                 repository, or accept that with --force of `gossamer repo set` (in the API: force)"
            )));
        }
        Ok(())
    }

    fn registry(&self) -> &RegistryClient {
        &self.files.context().registry
    }

    async fn settle(&self, repository: &Repository, event: Option<Position>) -> Result<(), ApiError> {
        self.files.until_event_handled(repository, event).await
    }

    async fn probe(
        &self,
        repository: &str,
        url: &str,
        probe: Probe<'_>,
    ) -> Result<Option<String>, PluginError> {
        let client = self.scheduler.synchroniser().client.for_repository(repository);
        Ok(match probe {
            Probe::Address(allow) => client.refusal_of(&url.parse()?, allow).await?,
            Probe::Request => client.try_upstream(&url.parse()?).await?,
        })
    }
}

fn done((): ()) -> Answer {
    Answer(json!({}))
}

async fn create(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, properties) = (fields.repository()?, Properties::default().changed(fields.change()?)?);
    match plugin.properties(&repository).await {
        Err(ApiError::NotFound(_)) => {
            plugin.save(&repository, &properties, Precondition::Nothing).await.map(drop).map(done)
        }
        Err(error) => Err(error),
        Ok(_) => Err(ApiError::AlreadyExists(repository.to_string())),
    }
}

async fn read(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    Ok(Answer(json!({ "properties": plugin.properties(&fields.repository()?).await?.0 })))
}

async fn change(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    let (old, precondition) = match plugin.properties(&repository).await {
        Err(ApiError::FailedPrecondition(_)) if fields.force => {
            (Properties::default(), Precondition::Anything)
        }
        read => read?,
    };
    let new = old.clone().changed(fields.change()?)?;
    if !fields.force {
        plugin.check(&repository, &old, &new).await?;
    }
    plugin.save(&repository, &new, precondition).await.map(drop).map(done)
}

async fn delete_repository(
    State(plugin): Plugin,
    Parameters(fields, _): Request,
) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    plugin.scheduler.ensure_idle(&repository)?;
    if let Err(missing @ ApiError::NotFound(_)) = plugin.properties(&repository).await {
        return Err(missing);
    }
    plugin.files.delete_repository(&repository, fields.delete_files).await?;
    plugin.scheduler.refresh(&repository).await.map(done)
}

async fn sync(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    plugin.properties(&repository).await?;
    plugin.sync(&repository, plugin.scheduler.synchroniser().plan(&repository).await?, &fields).await
}

async fn sync_from(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, sources) =
        (fields.repository()?, sources(fields.mirror_configs.as_deref().unwrap_or_default())?);
    let (properties, _) = plugin.properties(&repository).await?;
    if !properties.mirror || sources.is_empty() {
        return Err(ApiError::FailedPrecondition(format!(
            "{repository} is not a mirror, or mirror_configs is empty"
        )));
    }
    plugin.sync(&repository, Plan { sources, safeguards: properties.safeguards()? }, &fields).await
}

async fn status(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    plugin.properties(&repository).await?;
    Ok(Answer(json!({ "sync_status": plugin.scheduler.status(&repository).await?.record("files") })))
}

/// For the console, which asks about every repository.
async fn last_sync(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    let stored = settings::stored(&plugin.files.context().registry, repository.as_str()).await?;
    if !stored.is_some_and(|(_, properties)| properties.mirror) {
        return Ok(Answer(json!({ "sync_status": null })));
    }
    Ok(Answer(json!({ "sync_status": plugin.scheduler.status(&repository).await?.record("files") })))
}

async fn plan(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, syncs) = (fields.repository()?, plugin.scheduler.synchroniser());
    let differences = syncs.differences(&repository, syncs.plan(&repository).await?).await;
    let differences = differences
        .map_err(|error| ApiError::FailedPrecondition(gossamer_sdk::Chain(error.as_ref()).to_string()))?;
    Ok(Answer(json!({ "sync_plan": differences })))
}

/// Pages are made when they are asked for, from the list of files.
async fn generate(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    plugin.properties(&repository).await?;
    plugin.files.recheck(&repository).await.map(done)
}

async fn list_logs(State(plugin): Plugin, Parameters(fields, page): Request) -> Result<Answer, ApiError> {
    logs::answer(&plugin.files.context().database, fields.repository()?.as_str(), &page).await
}

async fn list(State(plugin): Plugin, Parameters(fields, page): Request) -> Result<Response, ApiError> {
    plugin
        .files
        .list(&fields.repository()?, &page, |repository, file| json!(Record::of(repository, file)))
        .await
}

async fn count(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, select) = (fields.repository()?, "SELECT count(*) FROM files WHERE repository = ?1");
    let count: i64 =
        plugin.files.read(&repository, move |c, name| c.query_row(select, [name], |row| row.get(0))).await?;
    Ok(Answer(json!({ "count": count })))
}

async fn file(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, file) = plugin.file(&fields).await?;
    Ok(Answer(json!({ "repository_file": Record::of(&repository, &file) })))
}

async fn delete_file(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, file) = plugin.file(&fields).await?;
    plugin.files.delete(&repository, file.tag, Precondition::Anything).await.map(drop).map(done)
}

async fn delete_by_mode(State(plugin): Plugin, Parameters(fields, _): Request) -> Result<Answer, ApiError> {
    let (repository, mut found) = (fields.repository()?, Vec::new());
    let mode = fields.mode.ok_or_else(|| ApiError::InvalidArgument("mode is missing".to_owned()))?;
    plugin
        .files
        .each(&repository, "", |file| {
            found.extend((Details::of(&file).mode == mode).then_some(file.manifest))
        })
        .await?;
    for manifest in found {
        plugin.files.context().registry.delete_manifest(repository.content(), &manifest).await?;
    }
    plugin.files.recheck(&repository).await.map(done)
}
