//! One run: a new registry, and the steps of a seed or of a list.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::generate::{Generator, last_looks};
use crate::names::Kind;
use crate::play::{Fault, Game};
use crate::product::Storage;
use crate::step::Step;

/// What a run has played, up to its first fault.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// Each with whether it has changed the model.
    pub steps: Vec<(Step, bool)>,
    pub fault: Option<Fault>,
}

/// Plays so many actions, each followed by some looks, and then looks at everything.
pub fn of_seed(seed: u64, actions: usize, storage: Storage) -> Record {
    let mut generator = Generator::new(seed);
    record(&generator.kinds.clone(), storage, async |game, record| {
        record.play(game, generator.opening()).await?;
        for _ in 0..actions {
            let action = generator.action(&game.model);
            record.play(game, [action]).await?;
            record.play(game, generator.looks(&game.model, action)).await?;
        }
        record.play(game, last_looks(&game.model)).await
    })
}

pub fn of_steps(steps: &[Step], storage: Storage) -> Record {
    let mut kinds: Vec<_> = steps.iter().filter_map(|step| step.kind()).collect();
    kinds.sort();
    kinds.dedup();
    record(&kinds, storage, async |game, record| record.play(game, steps.iter().copied()).await)
}

fn record(
    kinds: &[Kind],
    storage: Storage,
    play: impl AsyncFnOnce(&mut Game, &mut Record) -> Result<(), Fault>,
) -> Record {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let mut record = Record::default();
    let playing = async { play(&mut Game::start(kinds, storage).await, &mut record).await };
    let played = catch_unwind(AssertUnwindSafe(|| runtime.block_on(playing))).unwrap_or_else(|panic| {
        let detail = panic.downcast_ref::<String>().cloned().unwrap_or_default();
        Err(Fault { promise: "the processes run and answer", detail })
    });
    Record { fault: played.err(), ..record }
}

impl Record {
    async fn play(&mut self, game: &mut Game, steps: impl IntoIterator<Item = Step>) -> Result<(), Fault> {
        for step in steps {
            self.steps.push((step, true));
            let has_changed = game.play(step).await?;
            *self.steps.last_mut().unwrap() = (step, has_changed);
        }
        Ok(())
    }
}
