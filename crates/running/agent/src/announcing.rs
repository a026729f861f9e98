//! Announces to the mesh what the agent can run.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{pending, select_all};
use gossamer_cluster::PublishError;
use gossamer_drivers::{Drivers, Fingerprint};
use gossamer_sdk::member::Member;
use gossamer_wire::{AgentAnnouncement, DriverReport};
use tokio::sync::watch;
use tokio::time::sleep;

/// The kind of work that the agent does for the mesh, in the same terms as for plugins.
const KIND: &str = "driver";

/// How long a change waits for further ones. A change that is undone within this time is not announced, and cores hear
/// of at most one change in this time.
const SETTLE: Duration = Duration::from_secs(2);

/// Announces the drivers, and again when one of them has changed. Returns when the member has left.
pub(crate) async fn keep(member: &Member, drivers: &Drivers) -> PublishError {
    let mut known: Vec<_> =
        drivers.all().map(|driver| (driver.name().to_owned(), driver.fingerprint())).collect();
    loop {
        let drivers = known.iter_mut().map(|(name, said)| report(name, &said.borrow_and_update())).collect();
        let announcement = AgentAnnouncement { kinds: vec![KIND.to_owned()], drivers };
        if let Err(error) = member.announce(announcement.encode()) {
            return error;
        }
        changed(&mut known).await;
        sleep(SETTLE).await;
    }
}

async fn changed(known: &mut [(String, watch::Receiver<Fingerprint>)]) {
    let changes = known.iter_mut().map(|(_, said)| {
        let change = async move {
            if said.changed().await.is_err() {
                pending::<()>().await; // nothing is announced any longer
            }
        };
        change.boxed()
    });
    select_all(changes.chain([pending().boxed()])).await;
}

fn report(name: &str, said: &Fingerprint) -> DriverReport {
    let Fingerprint { health, description, attributes } = said.clone();
    let health = format!("{health:?}").to_lowercase();
    DriverReport { name: name.to_owned(), health, description, attributes }
}
