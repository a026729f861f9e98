//! Renews an authority that expired while the core that holds the root was away, and notices a missed rotation.
//!
//! Other nodes refuse the core from then on. Its last certificate is as good as a token, for as long as a plugin's is.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{Cluster, Patience};
use gossamer_identity::{Grant, Identity};
use gossamer_node::Address;
use gossamer_node::Chain;
use gossamer_node::joining::{Issuers, JoinError, Notes, advice};
use gossamer_server_base::{error, info, warn};
use gossamer_wire::{ReattestRequest, Role, method};
use tokio::time::sleep;

use super::delegation::NotDelegated;
use super::{Issuer, entering};

/// The pause after a refusal that is unlikely to change, so that the log is not filled every second.
const REFUSED: Duration = Duration::from_secs(60);

/// How long a core that has just started may take to meet the others.
const MEETING: Duration = Duration::from_secs(1);

// === impl Issuer ===

impl Issuer {
    /// Asks until a core that holds the root certifies the CA key of `authority_csr` (PKCS #10, DER) again, or refuses
    /// to.
    pub(super) async fn come_back(&self, cluster: &Cluster, authority_csr: Bytes) {
        warn!("The authority of this core has expired, asking for the core that holds the root");
        match self.ask_to_come_back(cluster, authority_csr).await {
            Ok(answer) => {
                let followed: Option<Result<(), NotDelegated>> =
                    self.run_blocking(move |state| state.follow(&answer)).await;
                match followed {
                    Some(Ok(())) => info!("This core issues certificates again"),
                    Some(Err(error)) => warn!(error = %Chain(&error), "Cannot use the new authority"),
                    None => {}
                }
            }
            Err(JoinError::Refused(refusal)) => {
                let advice = advice::new_token(&Grant::role(Role::Core));
                error!(%refusal, advice, "This core cannot come back; start it with a new core token");
                sleep(REFUSED).await;
            }
            Err(JoinError::Unanswered) => {}
            Err(error) => {
                error!(error = %Chain(&error), "Cannot ask for a new authority");
                sleep(REFUSED).await;
            }
        }
    }

    async fn ask_to_come_back(&self, cluster: &Cluster, authority_csr: Bytes) -> Result<Bytes, JoinError> {
        let Some(identity) = self.state.identity.get() else { return Err(JoinError::Unanswered) };
        let request =
            ReattestRequest { authority_csr: Some(authority_csr), ..identity.reattest_request()? }.encode();
        let issuers = self.other_cores(cluster, identity)?.returning();
        issuers.ask(Patience::Endless, method::REATTEST, || Ok(request.clone())).await
    }

    /// Whether the holder of the root is out of sight, and a known address of a core shows an unknown root.
    pub fn has_met_unknown_root(&self) -> bool {
        self.state.has_met_unknown_root.load(Ordering::Relaxed)
    }

    /// Whether this core is alone because it has missed a rotation of the root.
    pub fn is_left_behind(&self) -> bool {
        // Anybody can show an unknown root, so that alone must not take a core with members out of service.
        let is_alone = |cluster: &Cluster| cluster.view().others().next().is_none();
        self.has_met_unknown_root() && self.state.cluster.get().is_some_and(is_alone)
    }

    /// A core certifies itself, so nothing expires that would make it notice a missed rotation. It has to look.
    pub(super) async fn watch_for_missed_rotation(&self, cluster: &Cluster) {
        if self.has_supplied_root() || self.state.authority.load().is_root() {
            return;
        }
        let mut pause = MEETING;
        loop {
            sleep(pause).await;
            let holders = self.state.authority.load().root_holders();
            let sees_holder = holders.iter().any(|holder| cluster.view().get(*holder).is_some());
            let identity = self.state.identity.get().filter(|_| !sees_holder);
            let foreign = match identity.and_then(|identity| self.other_cores(cluster, identity).ok()) {
                Some(cores) => cores.find_foreign().await,
                None => None,
            };
            if let Some(core) = foreign {
                let advice = advice::new_token(&Grant::role(Role::Core));
                error!(%core, advice, "Another core shows an unknown root; this one may have missed a rotation");
            }
            self.state.has_met_unknown_root.store(foreign.is_some(), Ordering::Relaxed);
            pause = if foreign.is_some() { REFUSED } else { (2 * pause).min(REFUSED) };
        }
    }

    fn other_cores(&self, cluster: &Cluster, identity: &Identity) -> Result<Issuers, JoinError> {
        let view = cluster.view();
        let seen = view.having(&Role::Core).filter(|core| core.node != view.me()).map(|core| core.address);
        let cores = seen.chain(entering::cores(&self.state.directory)).map(Address::Ip);
        let names = self.names().iter().filter_map(|name| name.parse().ok());
        let cores: BTreeSet<_> =
            cores.chain(names).chain(Notes::new(&self.state.directory).cores()?).collect();
        Ok(Issuers::at(cores.into_iter().collect(), identity.pins()))
    }
}
