//! Sorts rules into units of evaluation, and refuses rules that conflict whatever the input is.

use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use super::ast::{self, Module, Path, Rule, Term};
use super::refuse;
use crate::error::CompileError;

/// All definitions of one complete rule or function, or one definition of a partial rule.
pub(super) struct Unit {
    pub(super) shape: Shape,
    /// The path up to its first computed step.
    pub(super) path: Path,
    /// The whole path, with `None` for a computed step.
    pub(super) pattern: Vec<Option<Value>>,
    pub(super) line: u32,
    pub(super) rules: Vec<Rule>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Complete,
    /// With its arity.
    Function(usize),
    /// Adds members to sets.
    Members,
    /// Adds fields to objects.
    Fields,
}

pub(super) struct Units {
    pub(super) all: Vec<Unit>,
    /// The units with each path.
    pub(super) by_path: BTreeMap<Path, Vec<usize>>,
    /// Paths that are objects even if no rule below them is defined: packages, and the parents of rules.
    pub(super) objects: BTreeSet<Path>,
}

impl Unit {
    pub(super) fn is_computed(&self) -> bool {
        self.pattern.len() > self.path.len()
    }
}

/// Whether two paths agree as far as both go.
pub(super) fn overlap<'a>(
    left: impl IntoIterator<Item = Option<&'a Value>>,
    right: &[Option<Value>],
) -> bool {
    left.into_iter()
        .zip(right)
        .all(|(left, right)| left.zip(right.as_ref()).is_none_or(|(left, right)| left == right))
}

impl Units {
    pub(super) fn of(modules: Vec<Module>, data: &Value) -> Result<Self, CompileError> {
        let mut units = Self { all: Vec::new(), by_path: BTreeMap::new(), objects: BTreeSet::new() };
        let mut packages = Vec::new();
        for module in modules {
            packages.push((
                module.package.iter().map(|name| name.as_str().into()).collect::<Path>(),
                module.line,
            ));
            module.rules.into_iter().try_for_each(|rule| units.add(rule))?;
        }
        let mut objects = BTreeSet::new();
        for unit in &units.all {
            let parent = unit.path.split_last().map(|(_, parent)| parent).unwrap_or_default();
            let mut above = units
                .on(parent)
                .filter(|other| !other.is_computed() || matches!(unit.shape, Shape::Function(_)));
            if let Some(other) = above.next() {
                return Err(conflict(
                    unit.line,
                    &unit.path,
                    &format!("the rule {}", ast::shown(&other.path)),
                ));
            }
            if is_taken(data, &unit.path) && !matches!(unit.shape, Shape::Function(_)) {
                return Err(conflict(unit.line, &unit.path, "the data document"));
            }
            objects.extend(units.on(parent).next().is_none().then(|| parent.to_vec()));
        }
        for (package, line) in packages {
            if let Some(other) = units.on(&package).find(|other| !other.is_computed()) {
                return Err(conflict(line, &package, &format!("the rule {}", ast::shown(&other.path))));
            }
            objects.insert(package);
        }
        units.objects = objects;
        Ok(units)
    }

    fn add(&mut self, rule: Rule) -> Result<(), CompileError> {
        let (path, line) = (ast::constant_prefix(&rule.path), rule.line);
        let pattern: Vec<_> = rule.path.iter().map(|step| Term::constant(step).cloned()).collect();
        let shape = match (rule.contains, pattern.len() > path.len(), rule.parameters.len()) {
            (true, _, _) => Shape::Members,
            (false, true, _) => Shape::Fields,
            (false, false, 0) => Shape::Complete,
            (false, false, arity) => Shape::Function(arity),
        };
        let unit = Unit { shape, path: path.clone(), pattern, line, rules: vec![rule] };
        let siblings = self.by_path.entry(path).or_default();
        for other in siblings.iter().filter_map(|index| self.all.get(*index)) {
            let meet = overlap(other.pattern.iter().map(Option::as_ref), &unit.pattern);
            let has_default = |unit: &Unit| unit.rules.iter().any(|rule| rule.is_default);
            if other.is_computed() != unit.is_computed()
                || (other.shape != shape && meet)
                || (has_default(other) && has_default(&unit))
            {
                return Err(conflict(line, &unit.path, "an earlier definition of it"));
            }
        }
        let whole = siblings.first().filter(|_| matches!(shape, Shape::Complete | Shape::Function(_)));
        if let Some(whole) = whole.and_then(|index| self.all.get_mut(*index)) {
            whole.rules.extend(unit.rules);
        } else {
            siblings.push(self.all.len());
            self.all.push(unit);
        }
        Ok(())
    }

    /// The units whose path is `path` or a prefix of it.
    pub(super) fn on<'a>(&'a self, path: &'a [Value]) -> impl Iterator<Item = &'a Unit> {
        let indexes = (0..=path.len()).filter_map(|end| self.by_path.get(path.get(..end)?)).flatten();
        indexes.filter_map(|index| self.all.get(*index))
    }

    /// The units that a reference may lead to or into.
    pub(super) fn reached(&self, pattern: &[Option<Value>]) -> Vec<(usize, &Unit)> {
        self.all
            .iter()
            .enumerate()
            .filter(|(_, unit)| overlap(unit.pattern.iter().map(Option::as_ref), pattern))
            .collect()
    }
}

/// Whether the data has a value at `path`, or something on the way there that is not an object.
fn is_taken(data: &Value, path: &[Value]) -> bool {
    let mut value = data;
    for key in path {
        match value.as_object().map(|object| object.get(key)) {
            Ok(Some(next)) => value = next,
            Ok(None) => return false,
            Err(_) => break,
        }
    }
    true
}

fn conflict(line: u32, path: &[Value], other: &str) -> CompileError {
    refuse(line, format!("{} conflicts with {other}", ast::shown(path)))
}
