//! Refuses recursion, as OPA does. A function that calls itself would overflow the stack of the evaluating thread.

use std::collections::BTreeSet;

use super::ast;
use super::units::Unit;
use crate::error::CompileError;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Visit {
    Not,
    /// On the current path, with the length of the longest chain found below it so far.
    Open(usize),
    /// Finished, with the length of the longest chain that starts here, itself included.
    Done(usize),
}

/// Returns the length of the longest chain of rules that depend on each other. Fails if a rule depends on itself.
///
/// `uses` has the indexes of the units that each unit may evaluate.
pub(super) fn check(units: &[Unit], uses: &[BTreeSet<usize>]) -> Result<usize, CompileError> {
    let mut search = Search { uses, visits: vec![Visit::Not; uses.len()], open: Vec::new(), longest: 0 };
    for start in 0..uses.len() {
        if let Some(cycle) = search.cycle_from(start) {
            let names: Vec<String> =
                cycle.into_iter().filter_map(|unit| Some(ast::shown(&units.get(unit)?.path))).collect();
            let rule = names.first().cloned().unwrap_or_default();
            return Err(CompileError::Recursive { rule, path: names.join(" -> ") });
        }
    }
    Ok(search.longest)
}

/// A depth-first search with an explicit stack, because a module may have thousands of rules.
struct Search<'a> {
    uses: &'a [BTreeSet<usize>],
    visits: Vec<Visit>,
    /// The nodes on the current path, each with the successors that are still to be visited.
    open: Vec<(usize, Vec<usize>)>,
    longest: usize,
}

impl Search<'_> {
    /// The nodes around a cycle, with the first one repeated at the end.
    fn cycle_from(&mut self, start: usize) -> Option<Vec<usize>> {
        self.enter(start);
        while let Some((current, successors)) = self.open.last_mut() {
            let current = *current;
            let Some(next) = successors.pop() else {
                self.leave(current);
                continue;
            };
            match self.visits.get(next) {
                Some(Visit::Open(_)) => return Some(self.cycle_to(next)),
                Some(Visit::Done(length)) => self.lengthen(current, *length),
                Some(Visit::Not) | None => self.enter(next),
            }
        }
        None
    }

    fn enter(&mut self, node: usize) {
        if self.visits.get(node) != Some(&Visit::Not) {
            return;
        }
        self.set(node, Visit::Open(0));
        let successors = self.uses.get(node).into_iter().flatten().copied().collect();
        self.open.push((node, successors));
    }

    fn leave(&mut self, node: usize) {
        self.open.pop();
        if let Some(Visit::Open(below)) = self.visits.get(node).copied() {
            let length = below + 1;
            self.set(node, Visit::Done(length));
            self.longest = self.longest.max(length);
            if let Some((parent, _)) = self.open.last() {
                self.lengthen(*parent, length);
            }
        }
    }

    fn lengthen(&mut self, node: usize, below: usize) {
        if let Some(Visit::Open(known)) = self.visits.get_mut(node) {
            *known = below.max(*known);
        }
    }

    fn set(&mut self, node: usize, visit: Visit) {
        if let Some(slot) = self.visits.get_mut(node) {
            *slot = visit;
        }
    }

    fn cycle_to(&self, node: usize) -> Vec<usize> {
        let around = self.open.iter().map(|(node, _)| *node).skip_while(|open| *open != node);
        around.chain([node]).collect()
    }
}
