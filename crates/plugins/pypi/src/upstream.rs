//! Upstream indexes: projects that do not exist locally are fetched from there, verified and kept.

mod fetched;
mod foreign;
mod page_cache;
mod pull;
mod rules;
mod setting;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use axum::http::request::Parts;
use axum::response::Response;
use gossamer_egress::{Client, Contact, Contacts, Flights, Health, InvalidSettings, Status};
use gossamer_format::rules::withholding;
use gossamer_sdk::{Checksum, Context, Digest, Finding, RegistryClient, Tag};
use pep440_rs::Version;
use time::OffsetDateTime;
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;
use url::Url;

use crate::error::ApiError;
use crate::filename::FileName;
use crate::keyed_state::KeyedState;
use crate::names::{Place, Repository};
use crate::page::{Entry, ProjectPage};
use crate::page_format::PageFormat;
use pull::{Stage, Wanted};
pub(crate) use rules::Rules;
pub(crate) use setting::{Document, Setting, Settings};

/// The type of the manifests that hold content from an upstream. No plugin claims it, so they create no events.
const CONFIG_TYPE: &str = "application/vnd.gossamer.pypi.upstream.v1.config+json";

/// Concurrent downloads. Others wait.
const FETCHES_MAX: usize = 16;

/// Pages, and files, that are being fetched or wait for that. Beyond this number, clients are told to try again later.
const FLIGHTS_MAX: usize = 256;

/// The suffix of a file's name that refers to its metadata (PEP 658).
const METADATA: &str = ".metadata";

/// The upstreams of all repositories.
#[derive(Debug)]
pub(crate) struct Upstreams {
    /// With the plugin's own rights: whoever may pull a page or a file causes it to be kept.
    registry: RegistryClient,
    /// For the settings, which users read and change, and for files that a policy judges.
    for_user: RegistryClient,
    client: Client,
    health: Health,
    contacts: Contacts,
    /// For files being downloaded.
    directory: PathBuf,
    /// The digests under which the registry has the pages.
    pages: Flights<String, Result<Digest, Arc<ApiError>>>,
    /// The upstream's entity tag for each page.
    etags: KeyedState<Mutex<Option<(Digest, String)>>>,
    pulls: Flights<String, Stage>,
    fetches: Semaphore,
    tasks: TaskTracker,
}

// === impl Upstreams ===

impl Upstreams {
    pub(crate) fn open(context: &Context) -> Result<Self, InvalidSettings> {
        Ok(Self {
            registry: context.registry.as_plugin(),
            for_user: context.registry.clone(),
            client: Client::from_env()?.asking(context.registry.reader()),
            directory: context.directory.clone(),
            health: Health::new("pypi".to_owned()),
            contacts: Contacts::default(),
            pages: Flights::new(FLIGHTS_MAX),
            etags: KeyedState::default(),
            pulls: Flights::new(FLIGHTS_MAX),
            fetches: Semaphore::new(FETCHES_MAX),
            tasks: TaskTracker::new(),
        })
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        self.health.finding(Finding::new).into_iter().chain(self.client.findings(Finding::new)).collect()
    }

    /// Tells `doctor` and the console how a request has ended.
    fn record(&self, kind: &str, place: &Place, setting: &Setting, failure: Option<String>) {
        self.contacts.record(&contact_key(&place.repository, setting), failure.as_deref());
        self.health.record(&format!("{kind} of {}", place.repository), failure);
    }

    /// None if the repository has no upstream.
    pub(crate) async fn last_contact(&self, repository: &Repository) -> Result<Option<Contact>, ApiError> {
        let setting = self.settings(repository).await?.of_upstream();
        Ok(setting.map(|setting| self.contacts.last(&contact_key(repository, &setting))))
    }

    /// The client with the credentials of the project's repository.
    fn client_for(&self, place: &Place) -> Client {
        self.client.for_repository(place.repository.as_str())
    }

    /// The upstream that a project may come from.
    async fn setting_for(&self, place: &Place) -> Result<Setting, ApiError> {
        let setting = self.setting(&place.repository).await?;
        if setting.rules.reserve(&place.project) {
            return Err(ApiError::NotFound(format!("the reserved project {place}")));
        }
        Ok(setting)
    }

    /// The page of a project that does not exist locally, in the requested format.
    pub(crate) async fn page(
        self: &Arc<Self>,
        place: &Place,
        format: PageFormat,
    ) -> Result<Response, ApiError> {
        let setting = self.setting_for(place).await?;
        let mut page = self.upstream_page(place, &setting).await?;
        if setting.rules.have_minimum_age() {
            let is_old = |entry: &&Entry| {
                ensure_old_enough(place, &setting, &entry.filename, entry.published()).is_ok()
            };
            page = ProjectPage::new(&place.project, page.files().iter().filter(is_old).cloned());
        }
        format.answer(&page.relative())
    }

    /// A file of a project that does not exist locally, or the file's metadata: streamed while it is downloaded, and
    /// from the registry afterwards. If a policy judges it, it is stored first.
    pub(crate) async fn file(
        self: &Arc<Self>,
        place: &Place,
        name: &str,
        request: &Parts,
        is_judged: bool,
    ) -> Result<Response, ApiError> {
        let setting = self.setting_for(place).await?;
        // Without such rules, cores serve these themselves. They count what is read for a user.
        if setting.rules.restrict()
            && let Some(digest) = self.fetched(place, &setting, name).await?
            && let Some(answer) = fetched::serve(&self.for_user, place, digest, request).await?
        {
            return Ok(answer);
        }
        let page = self.upstream_page(place, &setting).await?;
        let wanted = wanted(&page, name).ok_or_else(|| ApiError::NotFound(name.to_owned()))?;
        ensure_old_enough(place, &setting, name, wanted.published)?;
        let pull = self.pull(place, &setting, wanted).await?;
        if is_judged {
            pull.stored(&self.for_user, place).await
        } else {
            pull.streamed(&self.registry, place).await
        }
    }
}

fn contact_key(repository: &Repository, setting: &Setting) -> String {
    format!("{repository} {}", setting.digest)
}

/// Refuses a file, or its metadata, that the minimum age withholds.
fn ensure_old_enough(
    place: &Place,
    setting: &Setting,
    name: &str,
    published: Option<OffsetDateTime>,
) -> Result<(), ApiError> {
    let (version, now) = (version(name), OffsetDateTime::now_utc());
    let Some(until) = setting.rules.withhold_until(&place.project, version.as_ref(), published, now) else {
        return Ok(());
    };
    let version = version.map_or_else(|| name.to_owned(), |version| version.to_string());
    Err(ApiError::Denied(withholding(place.project.as_str(), &version, until)))
}

/// From the name of a file or of its metadata; none if that has an outdated format.
pub(crate) fn version(name: &str) -> Option<Version> {
    Some(name.strip_suffix(METADATA).unwrap_or(name).parse::<FileName>().ok()?.version)
}

/// Whether the body ends with its connection, so that a break looks like its end.
fn is_unframed(answer: &reqwest::Response) -> bool {
    answer.content_length().is_none() && !answer.headers().contains_key(reqwest::header::TRANSFER_ENCODING)
}

/// What a client is told if the upstream has not sent something, with its answer if there was one.
fn refusal(status: Option<&Status>) -> ApiError {
    match (status.and_then(Status::withheld), status.map(Status::code)) {
        (Some(withheld), _) => ApiError::Withheld(withheld.to_owned()),
        (None, Some(reqwest::StatusCode::TOO_MANY_REQUESTS)) => ApiError::UpstreamBusy,
        (None, _) => ApiError::Upstream,
    }
}

/// What a page says about a file, or about the metadata of a file.
fn wanted(page: &ProjectPage, name: &str) -> Option<Wanted> {
    let find = |name: &str| page.files().iter().find(|entry| entry.filename == name);
    let url = |entry: &Entry| entry.url.parse::<Url>().ok();
    if let Some(entry) = find(name) {
        return Some(Wanted {
            name: name.to_owned(),
            url: url(entry)?,
            checksum: checksum(&entry.hashes).ok()?,
            size: entry.size,
            published: entry.published(),
        });
    }
    let entry = find(name.strip_suffix(METADATA)?)?;
    let mut url = url(entry)?;
    url.set_path(&format!("{}{METADATA}", url.path()));
    Some(Wanted {
        name: name.to_owned(),
        url,
        checksum: checksum(entry.core_metadata.more()?).ok()?,
        size: None,
        published: entry.published(),
    })
}

/// The checksum if there is one. An error if it cannot be verified.
fn checksum(
    hashes: &std::collections::BTreeMap<String, String>,
) -> Result<Option<Checksum>, gossamer_sdk::InvalidChecksum> {
    hashes.iter().next().map(|(algorithm, hex)| Checksum::new(algorithm, hex)).transpose()
}

/// The tag for content from an upstream. It depends on the setting, so that content from a previous upstream is not
/// found. The policy computes the same tag.
fn tag(setting: &Setting, name: &str) -> Option<Tag> {
    gossamer_sdk::layout::name_tag(&format!("{}/{name}", setting.digest.hex()))
}

#[cfg(test)]
mod tests;
