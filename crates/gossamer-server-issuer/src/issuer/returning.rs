//! Renews an authority that expired while the core that holds the root was away.
//!
//! Other nodes refuse the core from then on. Its last certificate is as good as a token, for as long as a plugin's is.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{Cluster, Patience};
use gossamer_node::Address;
use gossamer_node::Chain;
use gossamer_node::joining::{Issuers, JoinError, Notes};
use gossamer_server_base::{error, info, warn};
use gossamer_wire::{ReattestRequest, Role, method};
use tokio::time::sleep;

use super::delegation::NotDelegated;
use super::{Issuer, entering};

/// The pause after a refusal that is unlikely to change, so that the log is not filled every second.
const REFUSED: Duration = Duration::from_secs(60);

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
                error!(%refusal, "This core cannot come back; start it with a new core token");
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
        let view = cluster.view();
        let seen = view.having(&Role::Core).filter(|core| core.node != view.me()).map(|core| core.address);
        let cores = seen.chain(entering::cores(&self.state.directory)).map(Address::Ip);
        let names = self.names().iter().filter_map(|name| name.parse().ok());
        let cores: BTreeSet<_> =
            cores.chain(names).chain(Notes::new(&self.state.directory).cores()?).collect();
        let request =
            ReattestRequest { authority_csr: Some(authority_csr), ..identity.reattest_request()? }.encode();
        let issuers = Issuers::at(cores.into_iter().collect(), identity.pins());
        issuers.ask(Patience::Endless, method::REATTEST, || Ok(request.clone())).await
    }
}
