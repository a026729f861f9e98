//! The audit log's lines about commits. The catalog's writer logs them, so they depend neither on the way by which a
//! change came nor on a client that waits for its answer.

use std::net::SocketAddr;
use std::sync::Arc;

use gossamer_events::{Origin, Sequence};
use gossamer_oci::{Digest, RepositoryName, Tag};

use crate::premises::Premises;

tokio::task_local! {
    static REQUESTER: Option<Arc<Requester>>;
}

/// The request that causes a change.
#[derive(Debug)]
pub struct Requester {
    /// Who has sent it.
    pub principal: String,
    /// For whom. It differs from the principal if that is a plugin.
    pub user: String,
    /// The id of the user's access token.
    pub token: Option<String>,
    /// The user's address.
    pub client: Option<SocketAddr>,
    pub method: String,
    pub path: String,
    /// Whether a plugin has stated that the request adds no content. No quota refuses it then.
    pub adds_no_content: bool,
    pub premises: Premises,
}

/// One change of a tag, manifest, blob or repository.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) action: &'static str,
    pub(crate) repository: RepositoryName,
    pub(crate) digest: Option<Digest>,
    pub(crate) tag: Option<Tag>,
    pub(crate) file: Option<String>,
    pub(crate) event: Option<(Sequence, Origin)>,
}

impl Requester {
    /// Attributes the changes that `work` makes.
    pub fn scope<F: Future>(requester: Option<Self>, work: F) -> impl Future<Output = F::Output> {
        REQUESTER.scope(requester.map(Arc::new), work)
    }

    pub(crate) fn current() -> Option<Arc<Self>> {
        REQUESTER.try_with(Clone::clone).ok().flatten()
    }
}

impl Entry {
    /// A commit that fails is not certain: the database may have stored it before its answer was lost.
    pub(crate) fn log(&self, requester: Option<&Requester>, is_certain: bool) {
        let author = self.event.as_ref().map(|(_, origin)| match origin {
            Origin::Plugin { name } => format!("plugin/{name}"),
            Origin::External { principal } => principal.clone(),
        });
        let principal = author.as_deref().or(requester.map(|requester| &*requester.principal));
        tracing::info!(
            target: "audit",
            principal,
            user = requester.map(|requester| &*requester.user).or(principal),
            token = requester.and_then(|requester| requester.token.as_deref()),
            client = requester.and_then(|requester| requester.client).map(display),
            method = requester.map(|requester| &*requester.method),
            path = requester.map(|requester| &*requester.path),
            action = self.action,
            repository = self.repository.as_str(),
            tag = self.tag.as_ref().map(Tag::as_str),
            file = self.file.as_deref(),
            digest = self.digest.map(display),
            event = self.event.as_ref().map(|(sequence, _)| display(sequence)),
            "{}",
            if is_certain { "Committed" } else { "Perhaps committed" }
        );
    }
}
