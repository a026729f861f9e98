//! Writes references into `data`: to the data document, to one rule, or to a document that several rules make up.

use regorus::Value;

use super::statements::is_known;
use super::{Block, Emitted, Emitter};
use crate::language::ast::{self, Term};
use crate::language::refuse;
use crate::language::units::{Shape, Unit, overlap};

impl Emitter<'_> {
    /// Whether a reference can lead to nothing but the data document.
    pub(super) fn is_stored(&self, pattern: &[Option<Value>]) -> bool {
        self.units.reached(pattern).is_empty() && self.objects(pattern).is_empty()
    }

    /// The packages and parents of rules that a reference may lead to, or that lie below it.
    fn objects(&self, pattern: &[Option<Value>]) -> Vec<Value> {
        let known = pattern.iter().take_while(|step| step.is_some()).count();
        let objects = self
            .units
            .objects
            .iter()
            .filter(|path| path.len() >= known && overlap(path.iter().map(Some), pattern));
        objects.map(|path| path.clone().into()).collect()
    }

    fn is_replaceable(&self, unit: &Unit) -> bool {
        self.replaced.paths.iter().any(|(path, _)| unit.path.starts_with(path))
    }

    /// The expression of `data` and `steps`.
    pub(super) fn data(&mut self, block: &mut Block, steps: &[Term]) -> Emitted<String> {
        let pattern: Vec<_> = steps.iter().map(|step| step.constant().cloned()).collect();
        if self.is_stored(&pattern) {
            return self.steps(block, "input.d".to_owned(), steps, "g_stored");
        }
        let (mut path, mut units) = (ast::constant_prefix(steps), self.units.reached(&pattern));
        self.uses.extend(units.iter().map(|(index, _)| *index));
        let is_function = |unit: &Unit| matches!(unit.shape, Shape::Function(_));
        if let Some((_, unit)) =
            units.iter().find(|(_, unit)| is_function(unit) && unit.path.len() <= path.len())
        {
            return Err(refuse(self.line, format!("the function {} is not called", ast::shown(&unit.path))));
        }
        units.retain(|(_, unit)| !is_function(unit));
        path.truncate(units.iter().map(|(_, unit)| unit.path.len()).min().unwrap_or(usize::MAX));
        let rest = steps.get(path.len()..).unwrap_or_default();
        if let [(index, unit)] = units.as_slice()
            && unit.shape == Shape::Complete
            && unit.path == path
            && !self.is_replaceable(unit)
        {
            return self.steps(block, format!("r{index}"), rest, "g_get");
        }
        let mut keys = Vec::new();
        for step in rest {
            keys.push(if is_known(&block.bound, step) { Some(self.value(block, step)?) } else { None });
        }
        // A rule is not evaluated if a computed step leads elsewhere.
        let guards = |unit: &Unit| -> Vec<(String, Value)> {
            let below = unit.path.iter().skip(path.len()).zip(rest.iter().zip(&keys));
            let computed = below.filter(|(_, (step, _))| step.constant().is_none());
            computed.filter_map(|(own, (_, key))| Some((key.clone()?, own.clone()))).collect()
        };
        let parts: Vec<Part<'_>> =
            units.iter().map(|(index, unit)| Part { index: *index, unit, guards: guards(unit) }).collect();
        let outline = Value::from(vec![path.clone().into(), self.objects(&pattern).into()]);
        let built = if parts.iter().any(|part| !part.guards.is_empty()) {
            self.build(block, &outline, &parts)
        } else {
            self.shared(outline, &parts)
        };
        let keys = keys.into_iter().map(|key| key.map_or_else(|| "[]".to_owned(), |key| format!("[{key}]")));
        let keys = keys.collect::<Vec<_>>().join(", ");
        let document = self.define(block, &format!("g_select({}, {built}, [{keys}])", self.line));
        self.steps(block, document, rest, "g_get")
    }

    /// A rule that builds the document, so that this happens once in an evaluation.
    fn shared(&mut self, outline: Value, parts: &[Part<'_>]) -> String {
        let key = (outline.clone(), parts.iter().map(|part| part.index).collect());
        if let Some(rule) = self.documents.get(&key) {
            return rule.clone();
        }
        let (mut block, rule) = (Block::default(), self.name('d'));
        let built = self.build(&mut block, &outline, parts);
        self.write(&rule, vec![(block, built)]);
        self.documents.insert(key, rule.clone());
        rule
    }

    fn build(&mut self, block: &mut Block, outline: &Value, parts: &[Part<'_>]) -> String {
        let mut lists = Vec::new();
        for Part { index, unit, guards } in parts {
            let mut inner = Block::default();
            for (key, own) in guards {
                let own = self.constant(own);
                self.push(&mut inner, &format!("{key} == {own}"));
            }
            if self.is_replaceable(unit) {
                let path = self.constant(&unit.path.clone().into());
                self.push(&mut inner, &format!("g_is_kept(input, {path})"));
            }
            let rows =
                if unit.shape == Shape::Complete { format!("[[r{index}]]") } else { format!("r{index}") };
            let rows = self.define(&mut inner, &rows);
            let facts = vec![
                unit.path.clone().into(),
                (unit.shape == Shape::Members).into(),
                unit.is_computed().into(),
            ];
            let facts = self.constant(&Vec::<Value>::into(facts));
            lists.push(inner.solutions(&format!("[{facts}, {rows}]")));
        }
        let outline = self.constant(outline);
        self.define(block, &format!("g_build(input, {outline}, [{}])", lists.join(", ")))
    }
}

struct Part<'a> {
    index: usize,
    unit: &'a Unit,
    /// Expressions, and the keys that they must equal.
    guards: Vec<(String, Value)>,
}
