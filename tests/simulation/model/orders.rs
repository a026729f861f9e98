//! Actions at once must have the result of some order of them, and an interrupted one that of its repetition.

use std::collections::BTreeSet;

use super::reading::Found;
use super::{Judgement, Model, Verdict, exceptions, skip_if};
use crate::step::{Action, Interruption, Overlap, Setting, Step};

/// How the product has answered an action.
#[derive(Clone, Debug)]
pub enum Outcome {
    Accepted,
    Refused,
    Found(Found),
}

/// One of several actions at once.
#[derive(Clone, Debug)]
pub struct Played {
    pub action: Action,
    pub outcome: Outcome,
    /// How many of the others had ended when it began. They are listed in the order in which they have ended.
    pub after: usize,
}

impl Model {
    /// It is played only if the model can tell the result of each order.
    pub(super) fn judge_overlap(&self, overlap: Overlap) -> Judgement {
        let actions = overlap.actions();
        skip_if(!self.at_once().can_follow(&actions))?;
        // No look shows which of two clean-ups was set last, and formats apply it later.
        let scope = |action: &Action| {
            if let Action::Set(_, Setting::Keep(scope, _)) = action { Some(*scope) } else { None }
        };
        let scopes: Vec<_> = actions.iter().filter_map(scope).collect();
        skip_if(scopes.iter().collect::<BTreeSet<_>>().len() < scopes.len())?;
        skip_if(
            exceptions::may_stop_at_setting(&actions) || exceptions::may_outrun_clean_up(self, &actions),
        )?;
        skip_if(actions.iter().any(|action| exceptions::frees_name_later(self, *action)))?;
        skip_if(actions.iter().any(|action| exceptions::has_several_commits(self, *action)))?;
        Ok(true)
    }

    pub(super) fn judge_interruption(&self, Interruption { held, .. }: Interruption) -> Judgement {
        let step = held.action.step();
        skip_if(self.judge(step) != Verdict::Accept || !self.at_once().can_follow(&[held.action]))?;
        let mut once = self.at_once();
        once.apply(step);
        // The repetition may take effect too.
        skip_if(once.judge(step) == Verdict::Skip && exceptions::acts_again(held.action))?;
        Ok(true)
    }

    /// The model after each order, or why the answers rule that order out.
    pub fn after_orders(&self, played: &[Played]) -> Vec<Result<Self, String>> {
        let mut results = Vec::new();
        self.at_once().follow(played, &mut Vec::new(), &mut results);
        let is_accepted = |it: &&Played| matches!(it.outcome, Outcome::Accepted);
        for (position, late) in played.iter().enumerate().filter(|(_, it)| is_accepted(it)) {
            let mut meanwhile = played[late.after..position].iter().filter(is_accepted);
            if meanwhile.any(|other| exceptions::may_delete_again(late.action, other.action)) {
                let again = results.iter().flatten().map(|model| model.after(late.action, &late.outcome));
                results.extend(Vec::from_iter(again));
            }
        }
        for model in results.iter_mut().flatten() {
            // A blob may have arrived after a deletion that comes later in the order.
            for Played { action, .. } in played.iter().filter(|it| !matches!(it.outcome, Outcome::Accepted)) {
                model.lose(*action, self);
            }
        }
        results
    }

    /// The first attempt has done nothing, or all, or a part that the repetition has completed.
    pub fn after_repetition(&self, action: Action, outcome: &Outcome) -> Vec<Result<Self, String>> {
        let (mut never, mut once) = (self.at_once(), self.at_once());
        never.lose(action, self);
        once.apply(action.step());
        for model in [&mut never, &mut once] {
            model.doubt_pulls();
            model.doubt_leftovers(self);
        }
        let repeated =
            if once.judge(action.step()) == Verdict::Skip { Ok(once) } else { once.after(action, outcome) };
        vec![never.after(action, outcome), repeated]
    }

    /// Between actions at once, nobody can ask the product for the usage.
    fn at_once(&self) -> Self {
        Self { usage: None, ..self.clone() }
    }

    fn can_follow(&self, actions: &[Action]) -> bool {
        (0..actions.len()).all(|position| {
            let mut others = actions.to_vec();
            let action = others.remove(position);
            let outcomes: &[_] = match self.judge(action.step()) {
                Verdict::Accept => &[Outcome::Accepted],
                Verdict::Refuse(_) => &[Outcome::Refused],
                Verdict::Either => &[Outcome::Accepted, Outcome::Refused],
                Verdict::Skip => return false,
            };
            outcomes.iter().all(|outcome| self.after(action, outcome).is_ok_and(|it| it.can_follow(&others)))
        })
    }

    fn follow(&self, played: &[Played], done: &mut Vec<usize>, results: &mut Vec<Result<Self, String>>) {
        if done.len() == played.len() {
            return results.push(Ok(self.clone()));
        }
        for (position, Played { action, outcome, after }) in played.iter().enumerate() {
            let is_due = |earlier: usize| {
                let action = played[earlier].action;
                let mut under_way = played.iter().skip(earlier + 1).filter(|it| it.after <= earlier);
                done.contains(&earlier)
                    || self.may_be_unknown_yet(action)
                    || under_way.any(|held| exceptions::may_count_as_later(action, held.action))
            };
            if done.contains(&position) || !(0..*after).all(is_due) {
                continue;
            }
            done.push(position);
            let mut others = played.to_vec();
            others.remove(position);
            for reading in self.readings(*action, outcome, &others) {
                match reading {
                    Ok(next) => next.follow(played, done, results),
                    Err(reason) => results.push(Err(format!("in the order {done:?}, the last {reason}"))),
                }
            }
            done.pop();
        }
    }

    /// What one action can have done next: what it does alone, and what the manual allows beside these others.
    fn readings(&self, action: Action, outcome: &Outcome, others: &[Played]) -> Vec<Result<Self, String>> {
        let mut readings = vec![self.after(action, outcome)];
        let is_refused = matches!(outcome, Outcome::Refused);
        let is_accepted = matches!(outcome, Outcome::Accepted);
        let all = || others.iter().map(|other| other.action);
        let accepted =
            || others.iter().filter(|it| matches!(it.outcome, Outcome::Accepted)).map(|it| it.action);
        // What the model accepts must take effect.
        let must_act = is_accepted && readings[0].is_ok();
        if !must_act && all().any(|other| exceptions::may_do_nothing(action, outcome, other)) {
            readings.push(Ok(self.clone()));
        }
        if is_refused && all().any(|other| exceptions::may_be_undone(action, other)) {
            readings.push(self.after(action, &Outcome::Accepted));
        }
        if is_refused
            && let Some(deletion) = accepted().find_map(|other| exceptions::without_drop(action, other))
        {
            let mut doubtful = self.clone();
            doubtful.doubt_earlier_deletions(deletion);
            readings.push(doubtful.after(deletion, &Outcome::Accepted));
            if accepted().any(|other| exceptions::may_spare_newer(action, other)) {
                readings.push(Ok(doubtful));
            }
        }
        if is_refused
            && let Some((repos, index)) =
                accepted().find_map(|other| exceptions::may_leave_platforms(self, action, other))
        {
            let mut partial = self.clone();
            partial.copy_platforms(repos, index);
            readings.push(partial.after(action, outcome));
        }
        if is_accepted && !must_act && accepted().any(|other| exceptions::may_have_read_before(action, other))
        {
            let mut next = self.clone();
            next.apply(action.step());
            readings.push(Ok(next));
        }
        let is_overtaken =
            |other| exceptions::may_spare_newer(action, other) || exceptions::may_end_with(action, other);
        if accepted().any(is_overtaken) {
            readings.push(Ok(self.clone()));
        }
        readings
    }

    fn after(&self, action: Action, outcome: &Outcome) -> Result<Self, String> {
        let step = action.step();
        let mut next = self.clone();
        match (self.judge(step), outcome, step) {
            (Verdict::Skip, ..) => return Err("has an unknown result".to_owned()),
            (Verdict::Refuse(reason), Outcome::Accepted, _) => return Err(format!("is refused: {reason}")),
            (Verdict::Accept, Outcome::Refused, _) => return Err("is accepted".to_owned()),
            (_, Outcome::Refused, _) => next.refuse(step),
            (_, Outcome::Found(found), Step::Look(who, repo, way)) => {
                self.check_look(who, repo, way, found)?;
                next.apply(step);
            }
            (_, Outcome::Accepted | Outcome::Found(_), _) => next.apply(step),
        }
        Ok(next)
    }
}
