//! Notices that another instance has continued this one's runs. No core tells an owner that was frozen or cut off.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

use super::Worker;
use crate::store::Error;

const CHECK_EVERY: Duration = Duration::from_secs(3);

/// Steps go on while no core answers.
const ANSWER_MAX: Duration = Duration::from_secs(1);

pub(super) fn checks() -> Interval {
    let mut checks = interval(CHECK_EVERY);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    checks
}

impl Worker {
    /// After an error, the steps that are repeated elsewhere get no grace period.
    pub(super) async fn check_takeover(&self) -> Result<(), Error> {
        // Both instances would follow the same step there.
        if self.host.provider.is_some() {
            return Ok(());
        }
        let running: Vec<_> = self.project.view.borrow().history.running().cloned().collect();
        let answers =
            join_all(running.iter().map(|run| timeout(ANSWER_MAX, self.store.is_ahead_of(run)))).await;
        let mut result = Ok(());
        for (run, answer) in running.iter().zip(answers) {
            if let (Ok(Ok(true)), Some(signals)) = (answer, self.signals.get(&run.id)) {
                signals.kill.cancel();
                result = Err(Error::Superseded);
            }
        }
        result
    }
}
