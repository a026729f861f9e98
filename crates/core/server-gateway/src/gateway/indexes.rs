//! Answers with an index that a format has rendered before, for as long as nothing has changed that it depends on.
//!
//! A first answer tells the core which revisions count. For the next request, the core reads them before it asks the
//! plugin and again afterwards, and keeps the answer if they are the same. This refuses nothing: in any doubt, the plugin
//! is asked.

mod answer;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use gossamer_memo::Memo;
use gossamer_oci::files::reusable::{self, Reusable};
use gossamer_oci::files::survey::Survey;
use gossamer_oci::{Digest, PluginName, RepositoryName};
use gossamer_server_base::headers::unescape;
use gossamer_server_routing::directory::Route;
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};

use super::grouped::part_of;
use super::plugin_headers::{Judging, MEMBERS, urls};
use super::record_builder::RecordBuilder;
use super::{Gateway, access};
use crate::groups::Members;
use crate::responses::problem::Problem;
use answer::{Answer, Budget, Moment};

/// Some thousand abbreviated indexes of npm.
const BYTES_MAX: usize = 48 << 20;
/// What an entry takes besides its content, for each part that it depends on.
const PART_BYTES: usize = 256;

#[derive(Default)]
pub(super) struct Indexes {
    kept: Memo<Key, Arc<Kept>, BYTES_MAX>,
    budget: Budget,
    /// How many management calls have changed something. A purge has a plugin ask its upstreams again, even if it
    /// deletes nothing.
    calls: Mutex<BTreeMap<PluginName, u64>>,
}

/// All of a request that [`Reusable`] lets an answer depend on.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    version: String,
    target: String,
    urls: Vec<HeaderValue>,
    accept: Vec<HeaderValue>,
    encodings: Vec<HeaderValue>,
    judging: Judging,
    readable: Digest,
}

struct Kept {
    survey: Survey,
    settings: Digest,
    current: Option<Current>,
}

/// An answer, with the state that it was made in.
struct Current {
    answer: Answer,
    revisions: Vec<Vec<Digest>>,
    /// If it depends on an upstream: until when it holds, and the number of management calls before it.
    lifetime: Option<(Moment, u64)>,
    /// The generation of the parts at which the revisions were last compared.
    compared: Mutex<Option<u64>>,
}

pub(super) enum Found {
    Answer(Response<Body>),
    Missing(Box<Missing>),
}

/// A request that goes to the plugin, whose answer may be kept.
pub(super) struct Missing {
    key: Key,
    members: Members,
    began: Moment,
    calls: u64,
    /// What an earlier answer depended on, with the revisions before this request.
    before: Option<(Arc<Kept>, Vec<Vec<Digest>>)>,
    /// The plugin does not get it, since its 304 would have nothing to keep.
    if_none_match: Option<HeaderValue>,
}

/// A management call. However it ends, so do the answers that depend on one of the plugin's upstreams.
pub(super) struct Call<'a> {
    indexes: &'a Indexes,
    plugin: &'a PluginName,
}

/// The header [`Reusable::HEADER`], which clients do not get.
#[derive(Clone)]
struct Told(HeaderValue);

pub(super) fn set_aside(response: &mut Response<Body>) {
    if let Some(told) = response.headers_mut().remove(Reusable::HEADER) {
        response.extensions_mut().insert(Told(told));
    }
}

impl Indexes {
    pub(super) fn begin_call<'a>(&'a self, plugin: &'a PluginName) -> Call<'a> {
        Call { indexes: self, plugin }
    }

    fn calls(&self, plugin: &PluginName) -> u64 {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner).get(plugin).copied().unwrap_or_default()
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        let mut calls = self.indexes.calls.lock().unwrap_or_else(PoisonError::into_inner);
        *calls.entry(self.plugin.clone()).or_default() += 1;
    }
}

impl Gateway {
    /// For an authorised request that would be forwarded with `key`. None if its answer is never kept.
    pub(super) async fn find_index(
        &self,
        record: &mut RecordBuilder,
        route: &Route,
        key: Option<&str>,
        head: &mut Parts,
    ) -> Option<Found> {
        let is_plain = head.method == Method::GET && !head.headers.contains_key(header::RANGE);
        if !is_plain || record.is_dry_run() || access::is_management(head.uri.path()) {
            return None;
        }
        let part = part_of(&self.directory.snapshot(), key)?;
        let repository = access::authorised(&route.plugin, key).ok().filter(|it| *it == part.repository)?;
        let (began, calls) = (Moment::now(), self.memory.indexes.calls(&route.plugin));
        let members = self.members(&part.repository)?;
        let key = self.index_key(route, head, repository, &members).await?;
        // Asked again, the guards might say something else than the key has.
        head.extensions.insert(key.judging.clone());
        let mut missing = Missing { key, members, began, calls, before: None, if_none_match: None };
        let kept = self.memory.indexes.kept.get(&missing.key);
        let Some(kept) = kept.filter(|kept| kept.settings == missing.members.settings) else {
            return Some(Found::Missing(Box::new(missing)));
        };

        let current = kept.current.as_ref().filter(|current| current.lasts(began, calls));
        // Read before the revisions, so that a change in between leads to another comparison.
        let generation = self.registry.generation(&kept.survey.repositories);
        if let Some(current) = current.filter(|current| current.was_compared_at(generation)) {
            return Some(current.found(record, head));
        }
        let revisions = Box::pin(self.registry.revisions(&kept.survey)).await.ok()?;
        if let Some(current) = current.filter(|current| current.revisions == revisions) {
            *current.compared.lock().unwrap_or_else(PoisonError::into_inner) = generation;
            return Some(current.found(record, head));
        }
        missing.before = Some((kept, revisions));
        missing.if_none_match = head.headers.remove(header::IF_NONE_MATCH);
        Some(Found::Missing(Box::new(missing)))
    }

    /// None if the user may not read the repository's own files.
    async fn index_key(
        &self,
        route: &Route,
        head: &Parts,
        repository: RepositoryName,
        members: &Members,
    ) -> Option<Key> {
        let judging = self.judging(head, &repository).await.ok()?;
        let delegation = self.delegation(head, repository.clone()).ok()?;
        let mut readable = Vec::with_capacity(members.names.len());
        for member in &members.names {
            let may_pull = delegation.may_pull(&self.access, &part(member, "files")?).await;
            if *member == repository && !may_pull {
                return None;
            }
            readable.extend(may_pull.then_some(member.as_str()));
        }
        // A copy, since a value shares its memory with all that was read from the connection.
        let copy = |value: &HeaderValue| HeaderValue::from_bytes(value.as_bytes()).ok();
        let values = |name| head.headers.get_all(name).iter().map(copy).collect::<Option<_>>();
        Some(Key {
            version: route.version.to_string(),
            target: head.uri.path_and_query()?.to_string(),
            urls: urls(head, &route.plugin).into_iter().map(|(_, url)| url).collect(),
            accept: values(header::ACCEPT)?,
            encodings: values(header::ACCEPT_ENCODING)?,
            judging,
            readable: reusable::readable(readable.into_iter()),
        })
    }

    /// Keeps what it can of the plugin's answer, and returns the client's.
    pub(super) async fn keep_index(
        &self,
        missing: Missing,
        mut response: Response<Body>,
    ) -> Result<Response<Body>, Problem> {
        let Missing { key, members, began, calls, before, if_none_match } = missing;
        let kept = &self.memory.indexes.kept;
        let Some((reusable, survey)) =
            self.conditions(&response, &members).filter(|(it, _)| it.readable == key.readable)
        else {
            kept.remove(&key);
            return Ok(answer::unless_known(response, if_none_match.as_ref()));
        };
        let is_same =
            |known: &Survey| known.repositories == survey.repositories && known.packages == survey.packages;
        let revisions = before.filter(|(known, _)| is_same(&known.survey)).map(|(_, revisions)| revisions);
        let mut current = None;
        if let Some(revisions) = revisions
            && reusable.milliseconds != Some(0)
            && let Some(room) = self.memory.indexes.budget.room_for(&response)
            && self.registry.revisions(&survey).await.is_ok_and(|after| after == revisions)
        {
            let answer = Answer::read(response, room).await?;
            response = answer.response();
            let until = reusable.milliseconds.map(|lifetime| began.after(Duration::from_millis(lifetime)));
            let lifetime = until.map(|until| (until, calls));
            current = Some(Current { answer, revisions, lifetime, compared: Mutex::default() });
        }
        let content = current.as_ref().map_or(0, |current| current.answer.bytes());
        let bytes = size_of::<(Key, Kept)>() + content + key.bytes() + PART_BYTES * survey.repositories.len();
        kept.insert(key, Arc::new(Kept { survey, settings: reusable.settings, current }), bytes);
        Ok(answer::unless_known(response, if_none_match.as_ref()))
    }

    /// What the plugin has said of its answer, with the revisions that count. None if this core cannot follow them.
    fn conditions(&self, response: &Response<Body>, members: &Members) -> Option<(Reusable, Survey)> {
        let Told(told) = response.extensions().get()?;
        let reusable: Reusable = serde_json::from_slice(told.as_bytes()).ok()?;
        let is_index = matches!(response.status(), StatusCode::OK | StatusCode::NOT_MODIFIED);
        if !is_index || reusable.settings != members.settings || reusable.parts.len() > Reusable::PARTS_MAX {
            return None;
        }
        let parts =
            members.names.iter().flat_map(|member| reusable.parts.iter().map(|name| part(member, name)));
        let repositories: Vec<_> = parts.collect::<Option<_>>()?;
        // A management call at another core would go unnoticed.
        let is_alone = self.registry.generation(&repositories).is_some();
        let survey = Survey { repositories, packages: vec![reusable.package.clone()] };
        (is_alone || reusable.milliseconds.is_none()).then_some((reusable, survey))
    }
}

impl Key {
    fn bytes(&self) -> usize {
        let values = self.urls.iter().chain(&self.accept).chain(&self.encodings);
        self.target.len() + values.map(|value| size_of::<HeaderValue>() + value.len()).sum::<usize>()
    }
}

impl Current {
    fn lasts(&self, now: Moment, calls: u64) -> bool {
        self.lifetime.is_none_or(|(until, before)| now.is_before(until) && before == calls)
    }

    fn was_compared_at(&self, generation: Option<u64>) -> bool {
        generation.is_some() && generation == *self.compared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn found(&self, record: &mut RecordBuilder, head: &Parts) -> Found {
        let response = self.answer.response();
        let members = response.headers().get(MEMBERS).map(|members| format!(": {}", unescape(members)));
        let members = members.unwrap_or_default();
        record.explained(&format!("the core has the format's answer to an earlier request{members}"));
        Found::Answer(answer::unless_known(response, head.headers.get(header::IF_NONE_MATCH)))
    }
}

fn part(repository: &RepositoryName, name: &str) -> Option<RepositoryName> {
    [repository.as_str(), name].join("/").parse().ok()
}
