//! Repeats a format's choice of a file in a group, for as long as nothing has changed that it depended on.
//!
//! The rules of groups stay in the format. This refuses nothing: in any doubt, the plugin is asked again.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::body::Body;
use gossamer_memo::Memo;
use gossamer_oci::files::supplied::{self, Supplied, Tagged};
use gossamer_oci::files::survey::Survey;
use gossamer_oci::{MediaType, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_policy::{FoundBlob, Trail};
use gossamer_server_access::access::Action;
use gossamer_server_routing::directory::Route;
use http::request::Parts;
use http::{HeaderValue, Method, Response, header};
use time::OffsetDateTime;

use super::fetched::{StoredFile, trail_to};
use super::record_builder::RecordBuilder;
use super::{Gateway, access};
use crate::admission::Admission;
use crate::responses::content;

/// About 25 000 files.
const BYTES_MAX: usize = 32 << 20;

pub(super) type Choices = Memo<Download, Arc<Choice>, BYTES_MAX>;

#[derive(PartialEq, Eq, Hash)]
pub(super) struct Download {
    /// The version of the plugin that has chosen.
    version: String,
    path: String,
    /// A format finds out a file's date only if an admission policy will see it.
    is_judged: bool,
}

pub(super) struct Choice {
    supplied: Supplied,
    /// In which the route has looked for the file.
    group: Part,
    name: String,
    content_type: MediaType,
    published: Option<OffsetDateTime>,
    /// The generation of the members at which their publications were last compared.
    compared: Mutex<Option<u64>>,
}

/// The header [`Supplied::HEADER`], which clients do not get.
#[derive(Clone)]
struct Told(HeaderValue);

pub(super) fn set_aside(response: &mut Response<Body>) {
    if let Some(told) = response.headers_mut().remove(Supplied::HEADER) {
        response.extensions_mut().insert(Told(told));
    }
}

impl Gateway {
    /// None for a request that always goes to the plugin.
    pub(super) fn download(&self, record: &RecordBuilder, route: &Route, head: &Parts) -> Option<Download> {
        if head.method != Method::GET || head.uri.query().is_some() || record.is_dry_run() {
            return None;
        }
        Some(Download {
            version: route.version.to_string(),
            path: head.uri.path().to_owned(),
            is_judged: Admission::for_pulls(head, access::principal(head).ok()?)
                .is_some_and(Admission::has_policy),
        })
    }

    /// Returns None if there is nothing to remember. Only a route `file` promises that the path alone names the file.
    pub(super) fn remember_choice(
        &self,
        download: Download,
        route: &Route,
        trail: &Trail,
        response: &Response<Body>,
    ) -> Option<()> {
        let Told(told) =
            response.extensions().get().filter(|Told(told)| told.len() <= Supplied::BYTES_MAX)?;
        let supplied: Supplied = serde_json::from_slice(told.as_bytes()).ok()?;
        let asked = route.policy.file_route(&trail.input)?;
        let is_own = |tagged: &Tagged| tagged.part.plugin().as_ref() == Some(&route.plugin);
        // The answer may only be about the file, as a checksum is.
        let is_file = *response.headers().get(header::ETAG)? == content::etag(&supplied.digest);
        if !response.status().is_success()
            || !is_file
            || !is_own(&supplied.file)
            || !supplied.misses.iter().all(is_own)
        {
            return None;
        }
        let text = |name| response.headers().get(name)?.to_str().ok();
        let published = text(header::LAST_MODIFIED).and_then(|date| httpdate::parse_http_date(date).ok());
        let choice = Choice {
            supplied,
            group: self.directory.snapshot().part(&asked.part)?,
            name: asked.name.to_string(),
            content_type: text(header::CONTENT_TYPE)?.parse().ok().or(asked.content_type)?,
            published: published.map(OffsetDateTime::from),
            compared: Mutex::default(),
        };
        let bytes = told.len() + 2 * download.path.len();
        self.memory.choices.insert(download, Arc::new(choice), bytes + size_of::<(Download, Choice)>());
        Some(())
    }

    pub(super) async fn supplied_file(
        &self,
        record: &mut RecordBuilder,
        route: &Route,
        head: &Parts,
        trail: &Trail,
    ) -> Option<StoredFile> {
        let download = self.download(record, route, head)?;
        let choice = self.memory.choices.get(&download)?;
        let Supplied { file, digest, readable, .. } = &choice.supplied;
        let principal = access::principal(head).ok()?;
        for part in readable.iter().filter(|part| **part != file.part).chain([&file.part]) {
            self.access.require(principal, &[Action::Pull], part).await.ok()?;
        }
        if !self.holds(&choice).await? {
            return None;
        }
        record.explained(&format!("{} has the file that the format chose for an earlier request", file.part));
        let found = FoundBlob { digest: *digest, media_type: choice.content_type.clone() };
        let trail = trail_to(trail, (file.part.clone(), file.tag.clone()), choice.name.clone(), found);
        Some(StoredFile { trail, published: choice.published })
    }

    /// None if that cannot be told.
    async fn holds(&self, Choice { supplied, group, compared, .. }: &Choice) -> Option<bool> {
        let members = self.members(&group.repository)?;
        if members.settings != supplied.settings {
            return Some(false);
        }
        for Tagged { part, tag, manifest } in supplied.misses.iter().chain([&supplied.file]) {
            if self.registry.manifest(part, &tag.clone().into()).await.ok()?.digest != *manifest {
                return Some(false);
            }
        }
        let own_part = |member: &RepositoryName| [member.as_str(), &group.name].join("/").parse().ok();
        let repositories: Vec<_> = members.names.iter().map(own_part).collect::<Option<_>>()?;
        // Read before the survey, so that a change in between leads to another one.
        let generation = self.registry.generation(&repositories);
        if generation.is_some() && generation == *locked(compared) {
            return Some(true);
        }
        let survey = Survey { repositories, packages: supplied.packages.clone() };
        let revisions = Box::pin(self.registry.revisions(&survey)).await.ok()?;
        let names = members.names.iter().map(RepositoryName::as_str);
        let is_same =
            supplied::state(names.zip(revisions.iter().map(Vec::as_slice))) == supplied.publications;
        *locked(compared) = generation.filter(|_| is_same);
        Some(is_same)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
