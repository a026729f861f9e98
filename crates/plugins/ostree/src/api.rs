//! The management API under `/artifacts/ostree/api/v1`, compatible with Beskar's clients.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use gossamer_sdk::beskar::{Answer, ApiError, Parameters, required, swagger};
use gossamer_sdk::sync::settings::{MirrorKind, MirrorSettings, Probe};
use gossamer_sdk::sync::{self, check_interval};
use gossamer_sdk::{Digest, PluginError, Position, Precondition, RegistryClient};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::format::{Format, Repository};
use crate::settings::{self, Properties, Remote, Request};
use crate::state::Ostree;
use crate::store::Store;
use crate::summaries::{SUMMARY, Source as _, Summaries};
use crate::{push, refs};

/// The parameters of a call, whose `properties` are a `P`.
#[derive(Debug, Deserialize)]
struct Fields<P = IgnoredAny> {
    repository: Option<String>,
    remote_name: Option<String>,
    properties: Option<P>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Remotes {
    remotes: Option<Vec<Remote>>,
}

/// A push whose files wait below `incoming/{id}/`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Push {
    id: String,
    files: usize,
}

type Plugin = State<Arc<Ostree>>;

pub(crate) fn router(plugin: Arc<Ostree>) -> Router {
    let api = Router::new()
        .route("/repository", get(read).post(create).delete(delete))
        .route("/repository/push", post(finish_push))
        .route("/repository/refs", get(list_refs))
        .route("/repository/remote", post(add_remote).put(replace_remote).delete(delete_remote))
        .route("/repository/summary", post(summarise))
        .route("/repository/sync", get(status).post(sync))
        .route("/repository/last-sync", get(last_sync))
        .merge(gossamer_sdk::sync::settings::router())
        .route("/doc/swagger.yaml", swagger(include_str!("swagger.yaml")));
    Router::new().nest("/artifacts/ostree/api/v1", api).with_state(plugin)
}

impl<P> Fields<P> {
    fn repository(&self) -> Result<Repository, ApiError> {
        Repository::from_parameter(self.repository.as_deref())
    }

    fn with_properties(self) -> Result<(Repository, P), ApiError> {
        Ok((
            self.repository()?,
            self.properties.ok_or_else(|| ApiError::InvalidArgument("properties is missing".to_owned()))?,
        ))
    }
}

impl Ostree {
    fn store(&self, repository: &Repository) -> Store {
        Store::new(&self.files, repository)
    }

    async fn write(
        &self,
        repository: &Repository,
        properties: &Properties,
        expected: Precondition,
    ) -> Result<Digest, ApiError> {
        let written =
            sync::settings::write(self.registry(), repository.as_str(), properties, expected).await?;
        self.files.until_event_handled(repository, written.event).await?;
        Ok(written.manifest)
    }

    async fn change(
        &self,
        repository: &Repository,
        change: impl FnOnce(&mut Properties) -> Result<(), ApiError>,
    ) -> Result<Answer, ApiError> {
        let (mut properties, precondition) = self.store(repository).properties().await?;
        change(&mut properties)?;
        self.write(repository, &properties, precondition).await.map(drop).map(done)
    }

    async fn refs(&self, repository: &Repository) -> Result<Value, ApiError> {
        let store = self.store(repository);
        let refs = store.refs(Summaries::read(&store).await?.refs()).await?;
        Ok(refs.iter().map(|(path, id)| json!({ "name": refs::name(path), "commit": id.hex() })).collect())
    }

    /// In the words of Beskar, whose clients try again then.
    fn ensure_idle(&self, repository: &Repository) -> Result<(), ApiError> {
        self.scheduler
            .ensure_idle(repository)
            .map_err(|_| ApiError::Busy("repository is busy: syncing".to_owned()))
    }
}

impl MirrorSettings<Format> for Ostree {
    type Properties = Properties;
    const KIND: MirrorKind = MirrorKind::Ostree;

    async fn read(&self, repository: &Repository) -> Result<(Option<Digest>, Properties), ApiError> {
        match self.store(repository).properties().await {
            Ok((properties, Precondition::Only(manifest))) => Ok((Some(manifest), properties)),
            Ok((properties, _)) => Ok((None, properties)),
            Err(ApiError::NotFound(_)) => Ok((None, Properties::default())),
            Err(error) => Err(error),
        }
    }

    async fn check(
        &self,
        repository: &Repository,
        old: &Properties,
        new: &Properties,
    ) -> Result<(), ApiError> {
        if old.remotes.is_empty() && !new.remotes.is_empty() && self.refs(repository).await?.get(0).is_some()
        {
            return Err(ApiError::FailedPrecondition(format!(
                "{repository} has refs, and a sync sets them to the upstream's: mirror into another repository, or \
                 accept that with --force of `gossamer repo set`"
            )));
        }
        let mut checked = Properties::default();
        new.remotes.iter().try_for_each(|remote| checked.add(remote.clone()))?;
        let Some(sync) = &new.sync else { return Ok(()) };
        sync.safeguards()?;
        check_interval(sync.sync_every_seconds.unwrap_or_default())
    }

    fn registry(&self) -> &RegistryClient {
        &self.files.context().registry
    }

    async fn settle(&self, repository: &Repository, event: Option<Position>) -> Result<(), ApiError> {
        self.files.until_event_handled(repository, event).await?;
        // Clients need a config and a summary. A schedule has begun a sync by now, which brings the upstream's.
        let (_, properties) = self.read(repository).await?;
        let is_scheduled = properties.sync.is_some_and(|sync| sync.sync_every_seconds > Some(0));
        let store = self.store(repository);
        if !is_scheduled
            && self.scheduler.ensure_idle(repository).is_ok()
            && store.read("config").await?.is_none()
        {
            push::summarise(&self.publisher, &store).await?;
        }
        Ok(())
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

fn published(warning: Option<String>) -> Answer {
    Answer(warning.map_or_else(|| json!({}), |warning| json!({ "warning": warning })))
}

async fn create(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields<Remotes>>,
) -> Result<Answer, ApiError> {
    let ((repository, Remotes { remotes }), mut properties) =
        (fields.with_properties()?, Properties::default());
    remotes.into_iter().flatten().try_for_each(|remote| properties.add(remote))?;
    if properties.remotes.is_empty() {
        return Err(ApiError::InvalidArgument(
            "remotes is missing; a repository without any is created by pushing it".to_owned(),
        ));
    }
    match plugin.store(&repository).properties().await {
        Err(ApiError::NotFound(_)) => plugin.write(&repository, &properties, Precondition::Nothing).await?,
        Err(error) => return Err(error),
        Ok(_) => return Err(ApiError::AlreadyExists(repository.to_string())),
    };
    push::summarise(&plugin.publisher, &plugin.store(&repository)).await.map(published)
}

async fn read(State(plugin): Plugin, Parameters(fields, _): Parameters<Fields>) -> Result<Answer, ApiError> {
    Ok(Answer(json!({ "properties": plugin.store(&fields.repository()?).properties().await?.0 })))
}

async fn delete(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<(StatusCode, Answer), ApiError> {
    let repository = fields.repository()?;
    plugin.ensure_idle(&repository)?;
    if let Err(missing @ ApiError::NotFound(_)) = plugin.store(&repository).properties().await
        && !plugin.files.has_files(&repository).await?
    {
        return Err(missing);
    }
    plugin.files.delete_repository(&repository, true).await?;
    plugin.publisher.notices.forget(&repository);
    Ok((StatusCode::ACCEPTED, plugin.scheduler.refresh(&repository).await.map(done)?))
}

async fn list_refs(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    plugin.store(&repository).properties().await?;
    Ok(Answer(json!({ "refs": plugin.refs(&repository).await? })))
}

async fn summarise(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    plugin.store(&repository).properties().await?;
    push::summarise(&plugin.publisher, &plugin.store(&repository)).await.map(published)
}

async fn finish_push(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields<Push>>,
) -> Result<Answer, ApiError> {
    let (repository, Push { id, files }) = fields.with_properties()?;
    push::finish(&plugin.publisher, &plugin.store(&repository), &id, files).await.map(published)
}

async fn add_remote(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields<Remote>>,
) -> Result<Answer, ApiError> {
    let (repository, remote) = fields.with_properties()?;
    plugin.change(&repository, |properties| properties.add(remote)).await
}

async fn replace_remote(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields<Remote>>,
) -> Result<Answer, ApiError> {
    let name = required("remote_name", fields.remote_name.as_deref())?.to_owned();
    let (repository, remote) = fields.with_properties()?;
    let replace = |properties: &mut Properties| {
        properties.remotes.retain(|remote| remote.name != name);
        properties.add(remote)
    };
    plugin.change(&repository, replace).await
}

async fn delete_remote(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let name = required("remote_name", fields.remote_name.as_deref())?;
    let remove = |properties: &mut Properties| {
        properties.remote(name)?;
        properties.remotes.retain(|remote| remote.name != name);
        properties.sync.take_if(|sync| sync.remote == name);
        Ok(())
    };
    plugin.change(&fields.repository()?, remove).await
}

async fn sync(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields<Request>>,
) -> Result<(StatusCode, Answer), ApiError> {
    let (repository, mut request) = fields.with_properties()?;
    request.safeguards()?;
    plugin.ensure_idle(&repository)?;
    let (mut properties, precondition) = plugin.store(&repository).properties().await?;
    let every = properties.sync.as_ref().and_then(|sync| sync.sync_every_seconds).filter(|every| *every > 0);
    let remote = match request.ephemeral_remote.take() {
        Some(_) if request.sync_every_seconds.is_some() => {
            return Err(ApiError::InvalidArgument("a schedule needs a named remote".to_owned()));
        }
        Some(remote) => {
            properties.sync.take_if(|_| every.is_none());
            remote
        }
        None => {
            check_interval(request.sync_every_seconds.unwrap_or_default())?;
            // A single sync leaves the one of a schedule as it is.
            if request.sync_every_seconds.is_some() || every.is_none() {
                properties.sync = Some(request.clone());
            }
            properties.remote(required("remote", Some(&request.remote))?)?.clone()
        }
    };
    remote.url().and_then(|_| remote.keys()).map_err(ApiError::InvalidArgument)?;
    plugin.write(&repository, &properties, precondition).await?;
    let is_scheduled = request.sync_every_seconds.is_some_and(|every| every > 0);
    match plugin.scheduler.begin(&repository, (remote, request)).await {
        Err(ApiError::Aborted(_)) if is_scheduled => {} // the new schedule has begun it
        begun => begun?,
    }
    Ok((StatusCode::ACCEPTED, done(())))
}

/// For the console, which asks about every repository.
async fn last_sync(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    let stored = settings::stored(&plugin.files.context().registry, repository.as_str()).await?;
    let Some((_, properties)) = stored else { return Ok(Answer(json!({ "sync_status": null }))) };
    let status = plugin.scheduler.status(&repository).await?;
    // The remote of a single sync is not stored.
    let is_mirror = !properties.remotes.is_empty() || status.last.started.is_some();
    Ok(Answer(json!({ "sync_status": is_mirror.then(|| status.record("files")) })))
}

async fn status(
    State(plugin): Plugin,
    Parameters(fields, _): Parameters<Fields>,
) -> Result<Answer, ApiError> {
    let repository = fields.repository()?;
    plugin.store(&repository).properties().await?;
    let status = plugin.scheduler.status(&repository).await?;
    let refs = if status.is_syncing || status.last.succeeded.is_none() {
        json!([])
    } else {
        plugin.refs(&repository).await?
    };
    let mut record = status.record("objects");
    record.insert("synced_refs".to_owned(), refs);
    let warning = plugin.store(&repository).facts(SUMMARY).await?.warning;
    record.extend(warning.map(|text| ("warning".to_owned(), text.into())));
    Ok(Answer(json!({ "sync_status": record })))
}
