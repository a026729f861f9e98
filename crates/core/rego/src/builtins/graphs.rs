//! Graphs, given as an object from each vertex to its neighbours.

use std::collections::BTreeSet;

use regorus::Value;
use regorus::value::Object;

use super::budget::deeper;
use super::types::{LIST, OBJECT};
use super::values::{self, array_of, set_of};
use super::{Budget, Builtin, Call, Outcome, builtin};

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("graph.reachable", &[OBJECT, LIST], reachable),
    builtin("graph.reachable_paths", &[OBJECT, LIST], reachable_paths),
];

/// `None` if the graph does not have the vertex.
fn neighbours<'a>(graph: &'a Object, vertex: &Value) -> Option<Vec<&'a Value>> {
    graph.get(vertex).map(|edges| values::elements(edges).unwrap_or_default())
}

fn reachable(call: &mut Call<'_>) -> Outcome {
    let (graph, mut waiting) = (call.object(0)?, call.elements(1)?);
    let mut reached = BTreeSet::new();
    while let Some(vertex) = waiting.pop() {
        call.budget.visit()?;
        if graph.contains_key(vertex) && reached.insert(vertex) {
            waiting.extend(neighbours(graph, vertex).unwrap_or_default());
        }
    }
    Ok(set_of(reached.into_iter().cloned()))
}

fn reachable_paths(call: &mut Call<'_>) -> Outcome {
    let (graph, roots) = (call.object(0)?, call.elements(1)?);
    let mut search = Search { graph, budget: call.budget, path: Vec::new(), found: BTreeSet::new() };
    for root in roots.into_iter().filter(|root| graph.contains_key(root)) {
        search.enter(root)?;
    }
    Ok(search.found.into())
}

struct Search<'a, 'b> {
    graph: &'a Object,
    budget: &'b mut Budget,
    path: Vec<&'a Value>,
    found: BTreeSet<Value>,
}

impl<'a> Search<'a, '_> {
    fn enter(&mut self, vertex: &'a Value) -> Outcome<()> {
        let Some(next) = neighbours(self.graph, vertex) else { return self.record() };
        deeper(self.path.len())?;
        self.path.push(vertex);
        if next.is_empty() {
            self.record()?;
        }
        for neighbour in next {
            // OPA follows the edges of a root even if they lead back to it.
            if self.path.len() > 1 && self.path.contains(&neighbour) {
                self.record()?;
            } else {
                self.enter(neighbour)?;
            }
        }
        self.path.pop();
        Ok(())
    }

    fn record(&mut self) -> Outcome<()> {
        self.budget.elements(self.path.len())?;
        self.found.insert(array_of(self.path.iter().copied().cloned()));
        Ok(())
    }
}
