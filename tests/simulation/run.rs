//! One run: a new registry, and a list of steps.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::play::{Fault, Game};
use crate::product::Storage;
use crate::step::Step;

/// What a run has played, up to its first fault.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// Each with whether it has changed the model.
    pub steps: Vec<(Step, bool)>,
    pub holds: usize,
    pub fault: Option<Fault>,
}

pub fn of_steps(steps: &[Step], storage: Storage) -> Record {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let mut record = Record::default();
    let playing = async { record.play(&mut Game::start(steps, storage).await, steps).await };
    let played = catch_unwind(AssertUnwindSafe(|| runtime.block_on(playing))).unwrap_or_else(|panic| {
        let detail = panic.downcast_ref::<String>().cloned().unwrap_or_default();
        Err(Fault { promise: "the processes run and answer", detail })
    });
    Record { fault: played.err(), ..record }
}

impl Record {
    async fn play(&mut self, game: &mut Game, steps: &[Step]) -> Result<(), Fault> {
        for step in steps.iter().copied() {
            self.steps.push((step, true));
            let before = game.model().clone();
            let has_changed = game.play(step).await.map_err(|fault| Fault {
                detail: format!("{}\n  before it:{}", fault.detail, before.summary(step)),
                ..fault
            })?;
            self.holds = game.holds;
            *self.steps.last_mut().unwrap() = (step, has_changed);
        }
        Ok(())
    }
}
