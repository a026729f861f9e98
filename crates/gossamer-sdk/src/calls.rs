//! The calls that a plugin answers, all of them to cores: about its inbox, and for `gossamer doctor`.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_identity::Peer;
use gossamer_node::member::Answers;
use gossamer_wire::{Finding, Findings, Role, method};

use crate::Inbox;
use crate::plugin::AnyHandlers;

/// A core waits no longer for the findings.
const TURN_MAX: Duration = Duration::from_secs(3);

type Examine = Arc<dyn Fn() -> Vec<Finding> + Send + Sync>;

/// A process is a member before its inbox is open and its plugin has started, and has nothing to report until then.
#[derive(Clone, Default)]
pub(crate) struct Calls {
    pub(crate) inbox: Arc<OnceLock<Inbox>>,
    examine: Arc<OnceLock<Examine>>,
    /// Cores ask regularly, and a file that hangs must not take a thread each time.
    examining: Arc<tokio::sync::Mutex<()>>,
}

impl Calls {
    /// From now on, cores get the findings of this plugin.
    pub(crate) fn report_findings_of(&self, plugin: &Arc<dyn AnyHandlers>) {
        // The plugin holds the cluster, which holds this: a strong reference would keep both for ever.
        let plugin = Arc::downgrade(plugin);
        let examine = move || plugin.upgrade().map(|plugin| plugin.findings()).unwrap_or_default();
        self.examine.get_or_init(|| Arc::new(examine));
    }

    async fn give_up(&self, request: &[u8]) -> Result<Bytes, Refusal> {
        let repository = String::from_utf8_lossy(request).parse();
        let repository =
            repository.map_err(|_| Refusal::new(RefusalKind::Invalid, "not the name of a repository"))?;
        let Some(inbox) = self.inbox.get() else { return Ok(Bytes::new()) };
        let event = inbox.give_up(repository).await;
        let event = event.map_err(|error| Refusal::new(RefusalKind::Unavailable, error.to_string()))?;
        Ok(event.map(|event| event.sequence.to_string().into()).unwrap_or_default())
    }

    async fn findings(&self) -> Result<Findings, Refusal> {
        let mut findings = gossamer_node::log::findings();
        if let Some(examine) = self.examine.get().cloned() {
            let turn = tokio::time::timeout(TURN_MAX, Arc::clone(&self.examining).lock_owned()).await;
            let turn =
                turn.map_err(|_| Refusal::new(RefusalKind::Unavailable, "an earlier check has not ended"))?;
            let found = tokio::task::spawn_blocking(move || {
                let _turn = turn;
                examine()
            })
            .await;
            findings
                .extend(found.map_err(|error| Refusal::new(RefusalKind::Unavailable, error.to_string()))?);
        }
        Ok(Findings::new(findings))
    }
}

impl Answers for Calls {
    async fn answer(&self, peer: Peer, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        match (method, peer.id.role) {
            (method::INBOX, Role::Core) => {
                Ok(self.inbox.get().map(Inbox::encoded_report).unwrap_or_default())
            }
            (method::FINDINGS, Role::Core) => Ok(self.findings().await?.encode()),
            (method::GIVE_UP, Role::Core) => self.give_up(&request).await,
            (method::INBOX | method::FINDINGS | method::GIVE_UP, _) => {
                Err(Refusal::new(RefusalKind::Forbidden, "only cores may ask this"))
            }
            _ => Err(Refusal::new(RefusalKind::UnknownMethod, method)),
        }
    }
}
