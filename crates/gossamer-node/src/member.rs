//! The start of every node that is not a core, in order: directory, health, certificate, address, cluster, renewal.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_cluster::{Calls, Cluster, ExaminerSlot, PublishError, Refusal, RefusalKind, Tuning};
use gossamer_identity::{Identity, Peer};
use gossamer_oci::Digest;
use gossamer_wire::{PullRequest, PullResponse, Role, method};
use semver::Version;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tracing::warn;

use crate::joining::{self, JoinError, Notes};
use crate::trusting::Trusting;
use crate::{Health, Home, HomeError, Network, Node, Options, PrivatePaths, Start, SyncBoxFuture, renewing};

/// A plugin or an agent, until it [leaves](Member::leave) or is dropped. It renews its certificate by itself.
#[derive(Debug)]
pub struct Member {
    pub identity: Identity,
    pub node: Node,
    pub health: Health,
    /// Whether the data directory may end with the process.
    pub is_ephemeral: bool,
    /// Empty if nothing is announced.
    announced: watch::Sender<Bytes>,
    stop: DropGuard,
    /// Last, because another process may be waiting for the directory.
    pub home: Home,
}

/// The calls that a member answers in addition to those that every member answers.
pub trait Answers: Send + Sync + 'static {
    fn answer(
        &self,
        peer: Peer,
        method: &str,
        request: Bytes,
    ) -> impl Future<Output = Result<Bytes, Refusal>> + Send;
}

/// Why a node is not a member.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error("the node has no identity")]
    Identity(#[from] JoinError),
    #[error("cannot listen on {0}")]
    Listen(SocketAddr, #[source] io::Error),
    #[error("cannot join the cluster")]
    Cluster(#[from] gossamer_cluster::StartError),
}

/// [`Answers`] of any type.
trait AnyAnswers: Send + Sync {
    fn answer<'a>(
        &'a self,
        peer: Peer,
        method: &'a str,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Refusal>>;
}

/// Answers what every member answers, and passes on the rest.
struct MemberCalls {
    answers: Box<dyn AnyAnswers>,
    announced: watch::Receiver<Bytes>,
    examiner_slot: ExaminerSlot,
    trusting: Trusting,
}

// === impl Member ===

impl Member {
    /// Joins as a workload, with the token in the options, or with the certificate in `data`. Waits for the network and
    /// for a core that answers. A workload asks for `role`.
    pub async fn join(
        data: &Path,
        options: &Options,
        (role, version): (Role, Option<Version>),
        answers: impl Answers,
    ) -> Result<Self, MemberError> {
        Self::join_boxed(data, options, role, version, Box::new(answers)).await
    }

    fn join_boxed<'a>(
        data: &'a Path,
        options: &'a Options,
        role: Role,
        version: Option<Version>,
        answers: Box<dyn AnyAnswers>,
    ) -> SyncBoxFuture<'a, Result<Self, MemberError>> {
        SyncBoxFuture::new(Self::enter(data, options, role, version, answers))
    }

    async fn enter(
        data: &Path,
        options: &Options,
        role: Role,
        version: Option<Version>,
        answers: Box<dyn AnyAnswers>,
    ) -> Result<Self, MemberError> {
        let home = Home::at(data)?;
        record_paths(data, options).await;
        let unbound = |error| MemberError::Listen(options.health.unwrap_or(([0; 4], 0).into()), error);
        let health = Health::open(options.health).await.map_err(unbound)?;
        health.not_serving("waits for a core to issue its certificate");
        let identity = identify(&home, options, &role).await?;
        health.identify(identity.clone());
        health.not_serving("waits for a route to a core");
        let seeds = [options.cores.clone(), Notes::new(&home.identity()).cores()?].concat();
        let network =
            Network { bind: options.bind, advertise: options.advertise.clone(), seeds, is_core: false };
        let place = network.locate(Duration::MAX).await.map_err(unbound)?;
        health.not_serving("not yet");
        let examiner_slot = ExaminerSlot::default();
        let (announced, to_pull) = watch::channel(Bytes::new());
        let trusting = Trusting::new(identity.clone());
        let calls =
            MemberCalls { answers, announced: to_pull, examiner_slot: examiner_slot.clone(), trusting };
        let start = Start {
            identity: identity.clone(),
            directory: home.directory().to_owned(),
            generation: home.generation(),
            version,
            place,
            tuning: Tuning::default(),
            examiner_slot,
        };
        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let node = start.join(calls, &tasks, stop.clone()).await?;
        let cluster = node.presence.cluster().clone();
        tasks.spawn(renewing::keep(home.identity(), identity.clone(), cluster, stop.clone()));
        Ok(Self {
            identity,
            node,
            health,
            is_ephemeral: options.is_ephemeral,
            announced,
            stop: stop.drop_guard(),
            home,
        })
    }

    pub fn cluster(&self) -> &Cluster {
        self.node.presence.cluster()
    }

    /// Gossips `service` and the digest of `content`, with which others can pull it. It replaces the previous
    /// announcement; announcing the same content again does nothing.
    pub fn announce(&self, content: Bytes, service: Option<SocketAddr>) -> Result<(), PublishError> {
        let announcement = Some(Digest::sha256(&content));
        if !self
            .announced
            .send_if_modified(|announced| std::mem::replace(announced, content.clone()) != content)
        {
            return Ok(());
        }
        self.node
            .presence
            .try_change(|record| (record.announcement, record.service) = (announcement, service))
    }

    /// Follows what is announced.
    pub fn announced(&self) -> watch::Receiver<Bytes> {
        self.announced.subscribe()
    }

    /// Tells the others that it leaves.
    pub async fn leave(&self) {
        self.stop.token().cancel();
        self.cluster().leave().await;
    }
}

async fn record_paths(data: &Path, options: &Options) {
    let mut paths = PrivatePaths::of_process();
    paths.hidden.insert(data.to_owned());
    paths.hidden.extend(options.join_file.clone());
    let data = data.to_owned();
    drop(tokio::task::spawn_blocking(move || paths.record(&data)).await); // it reports its own failure
}

async fn identify(home: &Home, options: &Options, role: &Role) -> Result<Identity, MemberError> {
    let directory = home.identity();
    let cores = options.cores.as_slice();
    let token = joining::token(options.join.as_deref(), options.join_file.as_deref())?;
    Ok(match (token, &options.workload) {
        (None, Some(workload)) => joining::workload::join(&directory, workload, (role, cores)).await?,
        (token, workload) => {
            if workload.is_some() {
                warn!("GOSSAMER_WORKLOAD_TOKEN_FILE is not used, because there is a join token");
            }
            joining::join_at(&directory, token.as_ref(), cores).await?
        }
    })
}

// === impl AnyAnswers ===

impl<A: Answers> AnyAnswers for A {
    fn answer<'a>(
        &'a self,
        peer: Peer,
        method: &'a str,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Refusal>> {
        Box::pin(Answers::answer(self, peer, method, request))
    }
}

// === impl MemberCalls ===

impl Calls for MemberCalls {
    async fn call(&self, peer: Peer, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        match method {
            method::PULL => pull(self.announced.borrow().clone(), &request),
            method::TRUST => self.trusting.hear(&peer, &request),
            method::DIAGNOSE => self.examiner_slot.answer(&peer).await,
            _ => self.answers.answer(peer, method, request).await,
        }
    }

    async fn join(&self, _method: &str, _request: Bytes) -> Result<Bytes, Refusal> {
        Err(Refusal::new(RefusalKind::UnknownMethod, "only cores can admit nodes"))
    }
}

/// Returns the announced content to any member that has seen its digest in gossip.
fn pull(announced: Bytes, request: &[u8]) -> Result<Bytes, Refusal> {
    let PullRequest { digest } = PullRequest::decode(request)
        .map_err(|error| Refusal::new(RefusalKind::Invalid, error.to_string()))?;
    let announcement = (Digest::sha256(&announced) == digest).then_some(announced);
    Ok(PullResponse { announcement }.encode())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::joining::test_issuer::{TestIssuer, yum};

    struct Nothing;

    impl Answers for Nothing {
        async fn answer(&self, _: Peer, method: &str, _: Bytes) -> Result<Bytes, Refusal> {
            Err(Refusal::new(RefusalKind::UnknownMethod, method))
        }
    }

    #[test]
    fn whoever_saw_the_digest_gets_what_it_names() {
        let pulled =
            |digest| PullResponse::decode(&pull("this".into(), &PullRequest { digest }.encode()).unwrap());
        assert_eq!(pulled(Digest::sha256(b"this")).unwrap().announcement, Some("this".into()));
        assert_eq!(pulled(Digest::sha256(b"another")).unwrap().announcement, None);
        assert!(pull("this".into(), b"\xff").is_err());
    }

    #[tokio::test]
    async fn a_member_gossips_no_service_until_it_announces_one() {
        let issuer = TestIssuer::start().await;
        let data = tempfile::tempdir().unwrap();
        let options = Options { join: Some(issuer.token(yum()).reveal()), ..Options::default() };
        let member = Member::join(data.path(), &options, (yum().role, None), Nothing).await.unwrap();
        let gossiped = |view: &gossamer_cluster::View| {
            let record = view.get(view.me()).unwrap().record.clone().unwrap();
            (record.service, record.announcement)
        };
        assert_eq!(gossiped(&member.cluster().view()), (None, None));
        let service = "127.0.0.1:7000".parse().ok();
        member.announce("this".into(), service).unwrap();
        let announced = (service, Some(Digest::sha256(b"this")));
        let mut views = member.cluster().watch();
        let seen =
            tokio::time::timeout(Duration::from_secs(60), views.wait_for(|view| gossiped(view) == announced));
        assert!(seen.await.unwrap().is_ok());
        member.leave().await;
    }
}
