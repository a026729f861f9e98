//! One routed request: what was decided, why, and how it ended.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;

use gossamer_oci::{Digest, PluginName};
use gossamer_policy::{Answer, Attempt, Body, Decision, Input, RouteTable, Trail};
use gossamer_wire::NodeId;
use http::{Method, StatusCode};
use semver::Version;
use serde::{Deserialize, Serialize, Serializer};
use time::OffsetDateTime;

use super::DecisionId;

/// About how many bytes a record takes in memory besides its strings.
const OVERHEAD_BYTES: usize = 512;

/// The size of a typical manifest that a policy looked at, in bytes. Records share it with the memo.
const MANIFEST_BYTES: usize = 4 * 1024;

/// The size of a typical tag in a list, in bytes.
const TAG_BYTES: usize = 40;

/// What is kept of one request. It holds the values of the request itself and is converted to JSON only on demand.
#[derive(Clone, Debug, Serialize)]
pub struct Record {
    pub id: DecisionId,
    #[serde(with = "time::serde::rfc3339")]
    pub time: OffsetDateTime,
    #[serde(serialize_with = "as_text")]
    pub method: Method,
    /// Path and query as the client sent them.
    pub target: String,
    pub principal: Cow<'static, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<SocketAddr>,
    /// The plugin whose policy was asked; `None` if no plugin handles the request.
    pub selected: Option<Chosen>,
    /// What the policy decided; empty if it was not asked, or failed.
    pub decision: Decided,
    /// The input, the lookups with their answers, and how the policy was evaluated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trail: Option<Arc<Trail>>,
    /// What an evaluation without a decision depended on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt: Option<Arc<Attempt>>,
    /// The input of a request that no policy decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub input: Option<Arc<Input>>,
    /// For a forwarded request: every instance, in the order in which they would be tried.
    pub replicas: Vec<Replica>,
    /// The routes that were valid then. They explain why other plugins were not asked.
    #[serde(skip)]
    pub routes: Option<Arc<RouteTable>>,
    /// What the client was told, unless the response was a blob or came from a plugin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The status of the response.
    #[serde(serialize_with = "as_number")]
    pub status: StatusCode,
    /// Why the response is not what the policy wanted, if it is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// Microseconds from the head of the request to the head of the response.
    pub micros: u64,
}

/// A policy's decision, shared with its trail, so that keeping it copies no strings.
#[derive(Clone, Debug, Default)]
pub struct Decided(Option<Arc<Trail>>);

/// What a record starts with.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: Method,
    /// Path and query as the client sent them.
    pub target: String,
    /// The name of the principal, or a placeholder.
    pub principal: Cow<'static, str>,
    pub client: Option<SocketAddr>,
}

/// The plugin whose policy was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Chosen {
    pub plugin: PluginName,
    pub version: Version,
    pub policy: Digest,
    /// The selection rule that matched.
    pub because: Cow<'static, str>,
}

/// One instance of the plugin, and its part in this request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Replica {
    pub node: NodeId,
    pub service: SocketAddr,
    pub version: Version,
    pub verdict: Verdict,
}

/// Why an instance was sent the request, or why not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum Verdict {
    /// The request was sent to it.
    Chosen { because: Cow<'static, str> },
    /// The request could not be sent to it.
    Failed { because: Cow<'static, str> },
    /// It was not tried.
    NotNeeded { because: Cow<'static, str> },
}

/// How a request ended, as far as memory and log distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Answered,
    /// 404 and 410.
    NotFound,
    /// Every other status from 400 to 499, caused by credentials, a policy or the plugin.
    Denied,
    /// A status of 500 or above, or a response that the policy did not want.
    Failed,
}

// === impl Decided ===

impl Decided {
    pub fn of(trail: &Arc<Trail>) -> Self {
        Self(Some(Arc::clone(trail)))
    }

    pub fn get(&self) -> Option<&Decision> {
        self.0.as_ref().map(|trail| &trail.decision)
    }
}

impl Serialize for Decided {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.get().serialize(serializer)
    }
}

// === impl Record ===

impl Record {
    /// Begins a record for which nothing is decided yet.
    pub fn begin(request: Request) -> Self {
        let Request { method, target, principal, client } = request;
        Self {
            id: DecisionId::next(),
            time: OffsetDateTime::now_utc(),
            method,
            target,
            principal,
            client,
            selected: None,
            decision: Decided::default(),
            trail: None,
            attempt: None,
            input: None,
            replicas: Vec::new(),
            routes: None,
            detail: None,
            status: StatusCode::OK,
            failure: None,
            micros: 0,
        }
    }

    /// Returns the input that the policy saw or would have seen.
    pub fn input(&self) -> Option<&Arc<Input>> {
        let attempted = || self.attempt.as_ref().map(|attempt| &attempt.input);
        self.trail.as_ref().map(|trail| &trail.input).or_else(attempted).or(self.input.as_ref())
    }

    pub fn outcome(&self) -> Outcome {
        if self.failure.is_some() || self.status.is_server_error() {
            Outcome::Failed
        } else if matches!(self.status, StatusCode::NOT_FOUND | StatusCode::GONE) {
            Outcome::NotFound
        } else if self.status.is_client_error() {
            Outcome::Denied
        } else {
            Outcome::Answered
        }
    }

    /// A record with the same JSON that keeps no blob in memory.
    pub(super) fn without_blob_texts(mut self: Arc<Self>) -> Arc<Self> {
        if self.input().is_some_and(|input| input.blob_bytes() > 0) {
            let Self { trail, attempt, decision, .. } = Arc::make_mut(&mut self);
            let trails = trail.iter_mut().chain(&mut decision.0).map(|trail| &mut Arc::make_mut(trail).input);
            for input in trails.chain(attempt.as_mut().map(|attempt| &mut Arc::make_mut(attempt).input)) {
                *input = Arc::new(input.without_blob_texts());
            }
        }
        self
    }

    /// About how many bytes the record takes in memory.
    pub(super) fn bytes(&self) -> usize {
        let input = self.input().map_or(0, |input| weigh(input));
        let lookups = self.trail.iter().flat_map(|trail| trail.lookups.iter());
        let attempted = self.attempt.iter().flat_map(|attempt| attempt.lookups.iter());
        let answers = lookups.chain(attempted).map(|(_, answer)| match answer {
            Answer::BlobDigest(_) | Answer::Manifest(None) => 256,
            Answer::Manifest(Some(_)) => MANIFEST_BYTES,
            Answer::Tags(tags) => tags.len() * TAG_BYTES,
        });
        let replicas = self.replicas.len() * 256;
        OVERHEAD_BYTES + self.target.len() + input + answers.sum::<usize>() + replicas
    }
}

fn weigh(input: &Input) -> usize {
    let headers = input.headers().bytes();
    let query: usize = input
        .query
        .iter()
        .map(|(name, values)| name.len() + values.iter().map(|value| value.len() + 24).sum::<usize>() + 48)
        .sum();
    let body = match &input.body {
        Body::Whole(bytes) => bytes.len(),
        Body::Absent | Body::Unread | Body::TooLarge => 0,
    };
    // A tree of JSON takes several times the bytes of its text.
    let access = input.access.as_ref().map_or(0, |access| 4 * access.to_string().len());
    let blobs = input.blob_bytes() + input.blob_repositories().count() * 256;
    headers + query + body + access + blobs + input.path.len()
}

fn as_text<S: Serializer>(method: &Method, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(method.as_str())
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it by reference")]
fn as_number<S: Serializer>(status: &StatusCode, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u16(status.as_u16())
}
