//! Leaves out the steps that a fault does not need.
//!
//! Each attempt starts a registry, so the attempts must be few: whole classes of steps go first, and then halves,
//! quarters and so on. `proptest-state-machine` would try one step at a time, and draws all steps before it plays any.

use crate::generate::touched;
use crate::run::Record;
use crate::step::Step;

/// `play` returns None when the time for attempts is up.
pub fn shrink(mut best: Record, mut play: impl FnMut(&[Step]) -> Option<Record>) -> Record {
    let (last, _) = *best.steps.last().unwrap();
    let is_related =
        |step: Step| step.kind().is_none() || last.kind().is_none() || step.kind() == last.kind();
    let (last_repo, last_item) = touched(last);
    let is_other_repo = |step| touched(step).0.zip(last_repo).is_some_and(|(one, other)| one != other);
    let is_other_package = |step| touched(step).1.zip(last_item).is_some_and(|(one, other)| one.0 != other.0);
    let classes: [&dyn Fn(Step, bool) -> bool; 7] = [
        &|step, has_changed| has_changed && is_related(step),
        &|_, has_changed| has_changed,
        &|step, _| is_related(step),
        &|step, has_changed| has_changed || !step.is_look(),
        &|step, has_changed| has_changed || step.is_look(),
        &|step, _| !is_other_repo(step),
        &|step, _| !is_other_package(step),
    ];
    for is_kept in classes {
        attempt(&mut best, &mut play, |_, step, has_changed| is_kept(step, has_changed));
    }
    let mut tried = Vec::<Step>::new();
    while let Some(&(example, _)) =
        best.steps.iter().find(|(step, _)| !tried.iter().any(|it| it.is_like(*step)))
    {
        attempt(&mut best, &mut play, |_, step, _| !step.is_like(example));
        tried.push(example);
    }
    let mut length = best.steps.len();
    loop {
        length = length.div_ceil(2);
        let before = best.steps.len();
        let mut end = before - 1;
        while end > 0 {
            let start = end.saturating_sub(length);
            attempt(&mut best, &mut play, |position, _, _| !(start..end).contains(&position));
            end = start.min(best.steps.len() - 1);
        }
        if length == 1 && best.steps.len() == before {
            return best;
        }
    }
}

/// Plays the steps that are kept, and the last one. They become the best if they break the same promise.
fn attempt(
    best: &mut Record,
    play: &mut impl FnMut(&[Step]) -> Option<Record>,
    is_kept: impl Fn(usize, Step, bool) -> bool,
) {
    let last = best.steps.len() - 1;
    let steps = best.steps.iter().enumerate();
    let kept = steps.filter(|(position, (step, has_changed))| {
        *position == last || is_kept(*position, *step, *has_changed)
    });
    let kept: Vec<_> = kept.map(|(_, (step, _))| *step).collect();
    let promise = |record: &Record| record.fault.as_ref().map(|fault| fault.promise);
    if kept.len() < best.steps.len()
        && let Some(shorter) =
            play(&kept).filter(|shorter| promise(shorter) == promise(best) && !shorter.steps.is_empty())
    {
        *best = shorter;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::play::Fault;
    use crate::step::Operation;

    #[test]
    fn of_a_thousand_steps_the_three_that_a_fault_needs_are_found_in_few_attempts() {
        let wait = |hours| Step::Operate(Operation::Wait { hours });
        let needed = [wait(17), wait(600), wait(999)];
        let play = |steps: &[Step]| Record {
            steps: steps.iter().map(|step| (*step, true)).collect(),
            holds: 0,
            fault: needed
                .iter()
                .all(|step| steps.contains(step))
                .then(|| Fault { promise: "", detail: String::new() }),
        };
        let mut attempts = 0;
        let shrunk = shrink(play(&Vec::from_iter((0..1_000).map(wait))), |steps| {
            attempts += 1;
            Some(play(steps))
        });
        assert_eq!(shrunk.steps, needed.map(|step| (step, true)));
        assert!(attempts < 50, "{attempts} attempts");
    }
}
