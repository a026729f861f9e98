//! Plays steps without the product, with the answers that it most likely gives.

use super::{Model, Verdict};
use crate::step::{Operation, Step};

impl Model {
    pub fn play_dry(&mut self, step: Step) {
        match (self.judge(step), step) {
            (Verdict::Skip, _) => return,
            (Verdict::Refuse(_), _) => return self.refuse(step),
            // What is held before its commit comes last.
            (_, Step::Overlap(overlap)) => {
                let (late, early): (Vec<_>, Vec<_>) = overlap.held().partition(|held| held.point == 1);
                let actions = early.iter().map(|held| held.action).chain([overlap.last]);
                actions
                    .chain(late.iter().map(|held| held.action))
                    .for_each(|action| self.play_dry(action.step()));
            }
            (_, Step::Interrupt(interruption)) => self.play_dry(interruption.held.action.step()),
            (Verdict::Accept | Verdict::Either, _) => self.apply(step),
        }
        let mut due = if step == Step::Operate(Operation::Apply) { self.wide_rules() } else { Vec::new() };
        while let Some(step) = due.pop().or_else(|| self.hourly_clean_up()) {
            self.apply(step);
        }
        self.usage = Some(self.likely_usage());
    }
}
