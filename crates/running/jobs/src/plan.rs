//! The order in which the parts of a job run, and what becomes of each after the others' results.

use std::collections::BTreeSet;

use gossamer_drivers::manifest::Name;
use serde::Serialize;

use crate::plugin::{Kind, Phase};

#[cfg(test)]
mod tests;

/// A hook of a job, as its plugin describes it.
#[derive(Clone, Debug)]
pub struct HookOrder {
    pub name: Name,
    pub phase: Phase,
    /// Hooks that run before this one. Those that the job does not have are ignored.
    pub depends_on: Vec<String>,
}

/// All steps of a job, each after those that it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan(Vec<Step>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    pub kind: Kind,
    pub name: Name,
    /// `None` for the task.
    pub phase: Option<Phase>,
    /// The steps, by their position in the plan, that must have succeeded. For a hook that runs after failures, those
    /// must only have ended.
    needs: BTreeSet<usize>,
}

/// What became of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Succeeded,
    Failed,
    Skipped(Skip),
}

/// Why a step does not run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Skip {
    /// This step, which it needs, did not succeed.
    Needs(Name),
    /// Nothing has failed, and the step is only for that.
    NothingFailed,
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next<'a> {
    Run(&'a Step),
    Skip(&'a Step, Skip),
    /// All steps have an outcome.
    End,
}

/// The hooks need each other in a circle.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the hooks need each other in a circle: {}", .0.join(" after "))]
pub struct Circle(pub Vec<String>);

// === impl Plan ===

impl Plan {
    /// Orders the task and its hooks: those before it, the task, those after it, and those for failures. Apart from
    /// that and from what they need, hooks keep the order of the specification.
    ///
    /// # Errors
    ///
    /// Hooks need each other in a circle.
    pub fn new(task: &Name, hooks: &[HookOrder]) -> Result<Self, Circle> {
        let mut open: Vec<Candidate> = hooks.iter().map(|hook| Candidate::hook(hook, hooks)).collect();
        let before = hooks.iter().filter(|hook| hook.phase == Phase::Pre);
        let needs = before.map(|hook| Id::Hook(hook.name.clone())).collect();
        open.push(Candidate { id: Id::Task, phase: None, needs });
        open.sort_by_key(|candidate| candidate.rank());

        let mut order: Vec<Candidate> = Vec::new();
        while !open.is_empty() {
            let is_ready = |candidate: &Candidate| {
                candidate.needs.iter().all(|need| order.iter().any(|earlier| earlier.id == *need))
            };
            let Some(next) = open.iter().position(is_ready) else {
                return Err(circle(&open, task));
            };
            order.push(open.remove(next));
        }
        let position = |need: &Id| order.iter().position(|earlier| earlier.id == *need);
        let step = |candidate: &Candidate| Step {
            kind: candidate.id.kind(),
            name: candidate.id.name(task).clone(),
            phase: candidate.phase,
            needs: candidate.needs.iter().filter_map(position).collect(),
        };
        Ok(Self(order.iter().map(step).collect()))
    }

    pub fn steps(&self) -> &[Step] {
        &self.0
    }

    /// Returns what to do after the first steps had these `outcomes`.
    pub fn next(&self, outcomes: &[Outcome]) -> Next<'_> {
        let Some(step) = self.0.get(outcomes.len()) else { return Next::End };
        let is_for_failures = step.phase == Some(Phase::Fail);
        if is_for_failures && !outcomes.contains(&Outcome::Failed) {
            return Next::Skip(step, Skip::NothingFailed);
        }
        let missed = |need: &&usize| {
            let awaited = !is_for_failures || self.0.get(**need).is_some_and(|need| need.phase == step.phase);
            awaited && outcomes.get(**need) != Some(&Outcome::Succeeded)
        };
        match step.needs.iter().find(missed).and_then(|need| self.0.get(*need)) {
            Some(need) => Next::Skip(step, Skip::Needs(need.name.clone())),
            None => Next::Run(step),
        }
    }
}

/// Finds a circle among `open`, each of which needs another of them.
fn circle(open: &[Candidate], task: &Name) -> Circle {
    let mut path: Vec<&Id> = Vec::new();
    let mut next = open.first();
    while let Some(candidate) = next {
        let met = path.iter().position(|id| **id == candidate.id);
        path.push(&candidate.id);
        if let Some(start) = met {
            path.drain(..start);
            break;
        }
        next = open.iter().find(|other| candidate.needs.contains(&other.id));
    }
    Circle(path.into_iter().map(|id| id.name(task).to_string()).collect())
}

/// A step that has no position yet.
#[derive(Clone, Debug)]
struct Candidate {
    id: Id,
    phase: Option<Phase>,
    needs: Vec<Id>,
}

/// A task and a hook can have the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Id {
    Task,
    Hook(Name),
}

impl Candidate {
    fn hook(hook: &HookOrder, all: &[HookOrder]) -> Self {
        let HookOrder { name, phase, depends_on } = hook;
        let named = all.iter().filter(|other| depends_on.iter().any(|need| need == other.name.as_str()));
        let mut needs: Vec<_> = named.map(|other| Id::Hook(other.name.clone())).collect();
        match phase {
            Phase::Pre => {}
            Phase::Post => needs.push(Id::Task),
            Phase::Fail => {
                let others = all.iter().filter(|other| other.phase != Phase::Fail);
                needs.extend(others.map(|other| Id::Hook(other.name.clone())));
                needs.push(Id::Task);
            }
        }
        Self { id: Id::Hook(name.clone()), phase: Some(*phase), needs }
    }

    fn rank(&self) -> u8 {
        match self.phase {
            Some(Phase::Pre) => 0,
            None => 1,
            Some(Phase::Post) => 2,
            Some(Phase::Fail) => 3,
        }
    }
}

impl Id {
    fn kind(&self) -> Kind {
        match self {
            Self::Task => Kind::Task,
            Self::Hook(_) => Kind::Hook,
        }
    }

    fn name<'a>(&'a self, task: &'a Name) -> &'a Name {
        match self {
            Self::Task => task,
            Self::Hook(name) => name,
        }
    }
}
