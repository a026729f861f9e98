//! Chooses actions that meet each other, and the points at which they are held.

use rand::seq::IndexedRandom as _;

use super::{ACTIONS, Generator, touched};
use crate::model::{Model, Verdict};
use crate::names::Place;
use crate::step::{Action, Held, Interruption, Overlap, Step};

/// Most actions have one commit, and so only the first two points.
const POINTS: [u8; 12] = [1, 1, 1, 1, 1, 1, 2, 2, 3, 3, 4, 5];

/// From how many draws an action is chosen that meets another.
const DRAWS: usize = 60;

impl Generator {
    /// The step with one or two others at once, if the model can follow that.
    pub(super) fn overlap(&mut self, model: &Model, step: Step) -> Option<Step> {
        let action = Action::of(step)?;
        let rival = self.rival(model, action)?;
        let third = if self.chance(0.3) { self.rival(model, rival) } else { None };
        let [first, last] = if self.chance(0.5) { [action, rival] } else { [rival, action] };
        let overlap = Overlap { first: self.held(first), second: third.map(|third| self.held(third)), last };
        let choices = [overlap, Overlap { second: None, ..overlap }].map(Step::Overlap);
        choices.into_iter().find(|step| model.judge(*step) != Verdict::Skip)
    }

    pub(super) fn interruption(&mut self, model: &Model, step: Step) -> Option<Step> {
        let action = Action::of(step)?;
        let held = Held { action, point: self.one(&[1, 2, 2, 3, 3, 4, 5, 6]) };
        let step = Step::Interrupt(Interruption { held, is_plugin: self.chance(0.5) });
        (model.judge(step) != Verdict::Skip).then_some(step)
    }

    fn held(&mut self, action: Action) -> Held {
        Held { action, point: self.one(&POINTS) }
    }

    /// Best is an action whose verdict depends on the order, or on which the other's does. Next is one on the same name.
    fn rival(&mut self, model: &Model, action: Action) -> Option<Action> {
        let step = action.step();
        let (repo, item) = touched(step);
        let after_it = after(model, step);
        let mut best = None;
        for _ in 0..DRAWS {
            let (_, draw) = *ACTIONS.choose_weighted(&mut self.random, |(weight, _)| *weight).unwrap();
            let near = repo.filter(|it| it.1 != Place::Follower && self.chance(0.7));
            let near = near.unwrap_or(self.one(&model.repos()));
            let Some(rival) = draw(self, near).and_then(Action::of) else { continue };
            let other = rival.step();
            let verdicts = [model.judge(other), after_it.judge(other)];
            let is_idle = |model: &Model| matches!(other, Step::Look(who, repo, way) if model.fetches(who, repo, way).is_none());
            if verdicts.contains(&Verdict::Skip)
                || verdicts.iter().all(|verdict| matches!(verdict, Verdict::Refuse(_)))
                || (is_idle(model) && is_idle(&after_it))
                || self.is_left_out(other)
            {
                continue;
            }
            if verdicts[0] != verdicts[1] || after(model, other).judge(step) != model.judge(step) {
                return Some(rival);
            }
            let (its_repo, its_item) = touched(other);
            if its_repo == repo && (best.is_none() || its_item == item) {
                best = Some(rival);
            }
        }
        best
    }
}

fn after(model: &Model, step: Step) -> Model {
    let mut after = model.clone();
    if model.judge(step) == Verdict::Accept {
        after.apply(step);
    }
    after
}
