//! Writes the module that the interpreter runs: rules and functions here, their bodies in the files below.
//!
//! That module has only complete rules and functions of one definition, `else`, `:=` to a new variable, `some … in` and
//! `every` over arrays, array and set comprehensions, `==`, `with input`, and calls. The functions `g_…` are those of
//! `engine::runtime`.

mod block;
mod documents;
mod statements;
mod terms;

use std::collections::{BTreeMap, BTreeSet};

use block::Block;
use regorus::Value;

use super::ast::{self, Branch, Function, Origin, Path, Rule, Term};
use super::names::Replaced;
use super::units::{Shape, Unit, Units};
use super::{BodyName, Entry, Program, Purpose, RuleName, Test, refuse, rule_beside};
use crate::dialect::SideRule;
use crate::error::CompileError;

/// Maximum size of the module, in bytes. A reference with a computed step repeats for every rule that it may reach.
const TEXT_BYTES_MAX: usize = 8 * 1024 * 1024;

type Emitted<T = ()> = Result<T, CompileError>;

struct Emitter<'a> {
    units: &'a Units,
    replaced: &'a Replaced,
    is_traced: bool,
    program: Program,
    /// The expression of each constant that is not written out.
    constants: BTreeMap<String, String>,
    /// The rule that builds each document, by its outline and its units.
    documents: BTreeMap<(Value, Vec<usize>), String>,
    /// The units that the current one may evaluate.
    uses: BTreeSet<usize>,
    /// Whether the current unit reads the input.
    reads_input: bool,
    /// The index of the current unit, if its bodies are explained.
    explained: Option<usize>,
    line: u32,
    names: usize,
    bytes: usize,
}

/// A body, and the value that it gives.
type Alternative = (Block, String);

/// The rules at which an evaluation can start.
pub(super) struct Entries<'a> {
    pub(super) output: &'a Path,
    pub(super) side_rules: &'a [SideRule],
    /// The path and line of each test, and whether its name has variables.
    pub(super) tests: &'a [(Path, u32, bool)],
}

/// Returns the program, and for each unit those that it may evaluate.
pub(super) fn emit(
    units: &Units,
    replaced: &Replaced,
    purpose: Purpose,
    entries: &Entries<'_>,
) -> Emitted<(Program, Vec<BTreeSet<usize>>)> {
    let &Entries { output, side_rules, tests } = entries;
    for (path, line) in &replaced.paths {
        if let Some(unit) = units.on(path).find(|unit| unit.path.len() < path.len()) {
            return Err(refuse(
                *line,
                format!("`with` cannot replace a part of the rule {}", ast::shown(&unit.path)),
            ));
        }
    }
    let mut emitter = Emitter {
        units,
        replaced,
        is_traced: purpose != Purpose::Decide,
        program: Program { text: "package g\n".to_owned(), ..Program::default() },
        constants: BTreeMap::new(),
        documents: BTreeMap::new(),
        uses: BTreeSet::new(),
        reads_input: false,
        explained: None,
        line: 0,
        names: 0,
        bytes: 0,
    };
    let package =
        output.split_last().map(|(_, package)| format!("{}.", ast::shown(package))).unwrap_or_default();
    let mut uses = Vec::new();
    for (index, unit) in units.all.iter().enumerate() {
        let name = ast::shown(&unit.path);
        let name = name.strip_prefix(&package).unwrap_or(&name).to_owned();
        let partial =
            matches!(unit.shape, Shape::Members | Shape::Fields).then_some(unit.shape == Shape::Members);
        emitter.program.rules.push(RuleName { name, line: unit.line, partial });
        emitter.unit(index, unit)?;
        uses.push(std::mem::take(&mut emitter.uses));
        emitter.program.readers.extend(std::mem::take(&mut emitter.reads_input).then_some(index));
    }
    emitter.mocks();
    emitter.program.entry = emitter.entry(output)?;
    for rule in side_rules {
        match emitter.optional_entry(output, rule.name).transpose() {
            Some(Err(error)) if !rule.is_ignorable => return Err(error),
            Some(entry) => drop(emitter.program.side_rules.insert(rule.name, entry)),
            None => {}
        }
    }
    for (path, line, has_variables) in tests {
        let entry = if *has_variables { None } else { Some(emitter.entry(path)?) };
        emitter.program.tests.push(Test { name: ast::shown(path), line: *line, entry });
    }
    Ok((emitter.program, uses))
}

impl Emitter<'_> {
    /// The entry of a rule beside the output, if the policy has it.
    fn optional_entry(&mut self, output: &Path, rule: &str) -> Emitted<Option<Entry>> {
        let path: Path = rule_beside(output, rule).into_iter().flatten().collect();
        let Some(unit) = self.units.all.iter().find(|unit| unit.path.starts_with(&path)) else {
            return Ok(None);
        };
        self.line = unit.line;
        Ok(Some(Entry { line: unit.line, rule: self.entry(&path)? }))
    }

    fn entry(&mut self, path: &Path) -> Emitted<String> {
        let mut block = Block::default();
        let steps: Vec<Term> = path.iter().cloned().map(Term::Constant).collect();
        let mut rule = self.data(&mut block, &steps)?;
        if !rule.starts_with('r') || !block.is_empty() {
            let value = self.define(&mut block, &rule);
            rule = self.name('e');
            self.write(&rule, vec![(block, value)]);
        }
        Ok(format!("data.g.{rule}"))
    }

    fn name(&mut self, letter: char) -> String {
        self.names += 1;
        format!("{letter}{}", self.names)
    }

    /// Adds a rule or function whose value is that of the first alternative that holds.
    fn write(&mut self, head: &str, alternatives: Vec<Alternative>) {
        let alternatives =
            alternatives.into_iter().map(|(block, value)| format!(" := {value} if {{\n{}}}", block.finish()));
        let text = alternatives.collect::<Vec<_>>().join(" else");
        self.program.text.extend([head, &text, "\n"]);
    }

    fn unit(&mut self, index: usize, unit: &Unit) -> Emitted {
        self.line = unit.line;
        let arity = if let Shape::Function(arity) = unit.shape { arity } else { 0 };
        self.explained = (self.is_traced && arity == 0).then_some(index);
        let alternatives = match unit.shape {
            Shape::Members | Shape::Fields => {
                unit.rules.iter().map(|rule| self.rows(rule)).collect::<Emitted<_>>()?
            }
            Shape::Complete | Shape::Function(_) => self.complete(unit, arity)?,
        };
        if self.explained.is_some() {
            self.write(&format!("t{index}"), alternatives);
            let mut block = Block::default();
            let value = self.optional(&format!("t{index}"));
            let value = self.define(&mut block, &format!("g_note({index}, {value})"));
            self.write(&format!("r{index}"), vec![(block, value)]);
        } else {
            self.write(&signature(&format!("r{index}"), arity), alternatives);
        }
        Ok(())
    }

    /// A definition of a partial rule gives a row for each solution: the computed keys, then the value.
    fn rows(&mut self, rule: &Rule) -> Emitted<Alternative> {
        let mut block = Block::default();
        let mut rows = "[]".to_owned();
        for branch in &rule.branches {
            let (inner, row) = self.branch(rule, branch)?;
            rows = self.collect(&mut block, inner, &format!("[{}]", row.join(", ")));
        }
        Ok((block, rows))
    }

    fn complete(&mut self, unit: &Unit, arity: usize) -> Emitted<Vec<Alternative>> {
        let (defaults, rules): (Vec<&Rule>, Vec<&Rule>) = unit.rules.iter().partition(|rule| rule.is_default);
        let branches = || rules.iter().flat_map(|rule| &rule.branches);
        let values: BTreeSet<Option<&Value>> =
            branches().flat_map(|branch| &branch.head).map(Term::constant).collect();
        let mut alternatives = Vec::new();
        // Definitions that all give one constant cannot conflict, so the first that holds decides.
        if rules.len() <= 1 || (values.len() == 1 && !values.contains(&None)) {
            for rule in rules {
                alternatives.extend(self.alternatives(unit, rule)?);
            }
        } else {
            let lists =
                rules.iter().map(|rule| self.values(unit, rule, arity)).collect::<Emitted<Vec<_>>>()?;
            alternatives.push(self.only(unit, &lists));
        }
        for rule in defaults {
            alternatives.extend(self.alternatives(unit, rule)?);
        }
        Ok(alternatives)
    }

    /// The array of the values of one definition among several.
    fn values(&mut self, unit: &Unit, rule: &Rule, arity: usize) -> Emitted<String> {
        if let [branch] = rule.branches.as_slice() {
            let (inner, value) = self.branch(rule, branch)?;
            return Ok(inner.solutions(&value.concat()));
        }
        let (head, alternatives) = (signature(&self.name('h'), arity), self.alternatives(unit, rule)?);
        self.write(&head, alternatives);
        Ok(self.optional(&head))
    }

    /// One for each branch of a definition.
    fn alternatives(&mut self, unit: &Unit, rule: &Rule) -> Emitted<Vec<Alternative>> {
        let alternative = |branch: &Branch| {
            let (inner, value) = self.branch(rule, branch)?;
            if !inner.iterates || branch.head.iter().all(|term| term.constant().is_some()) {
                return Ok((inner, value.concat()));
            }
            Ok(self.only(unit, &[inner.solutions(&value.concat())]))
        };
        rule.branches.iter().map(alternative).collect()
    }

    /// The one value that is in the arrays `lists`. Two are a conflict.
    fn only(&mut self, unit: &Unit, lists: &[String]) -> Alternative {
        let mut block = Block::default();
        let name = self.constant(&ast::shown(&unit.path).into());
        let value =
            self.define(&mut block, &format!("g_only({}, {name}, [{}])", unit.line, lists.join(", ")));
        (block, value)
    }

    /// The body of a branch, and the expressions of its head.
    fn branch(&mut self, rule: &Rule, branch: &Branch) -> Emitted<(Block, Vec<String>)> {
        let mut block = Block::default();
        for index in 0..rule.parameters.len() {
            block.bind(&ast::parameter(index), format!("p{index}"));
        }
        let mut marks = self.body(&mut block, &branch.body)?;
        let line = branch.line.unwrap_or(rule.line);
        marks.extend(self.mark(&mut block, &Origin { line, text: "".into() }));
        if let Some((unit, line)) = self.explained.zip(branch.line) {
            self.program.bodies.push(BodyName { rule: unit, line, marks });
        }
        let head = branch.head.iter().map(|term| self.value(&mut block, term)).collect::<Emitted<_>>()?;
        Ok((block, head))
    }

    /// A call of a function, whatever replaces it.
    fn direct(&mut self, function: &Function, arguments: &str) -> String {
        match function {
            Function::Rule(path) => {
                let index =
                    self.units.by_path.get(path).and_then(|units| units.first()).copied().unwrap_or_default();
                self.uses.insert(index);
                format!("r{index}({arguments})")
            }
            Function::Builtin(name) => {
                self.program.builtins.insert(name.clone());
                format!("{name}({arguments})")
            }
            Function::Written(name) => format!("{}({arguments})", name.join(".")),
        }
    }

    /// For each function that a test replaces, one that is called in its place and looks up what to do.
    fn mocks(&mut self) {
        for (index, (target, (arity, replacements))) in self.replaced.functions.iter().enumerate() {
            let (mock, arguments) = (format!("input.m.k{index}"), parameters(*arity));
            let mut block = Block::default();
            let value = self.define(&mut block, &format!("{mock}.value"));
            let mut alternatives = vec![(block, value)];
            for (number, replacement) in replacements.iter().enumerate() {
                let mut block = Block::default();
                self.push(&mut block, &format!("{mock}.function == {number}"));
                // As in OPA, nothing is replaced inside a replacement, so it can call the original.
                let unmocked = self.define(&mut block, "g_with(input, [\"m\"], {})");
                let call = self.direct(replacement, &arguments);
                let value = self.define(&mut block, &format!("{call} with input as {unmocked}"));
                alternatives.push((block, value));
            }
            let mut block = Block::default();
            self.push(&mut block, &format!("not {mock}"));
            let call = self.direct(target, &arguments);
            let value = self.define(&mut block, &call);
            alternatives.push((block, value));
            self.write(&signature(&format!("m{index}"), (*arity).max(1)), alternatives);
        }
    }
}

fn parameters(arity: usize) -> String {
    (0..arity).map(|index| format!("p{index}")).collect::<Vec<_>>().join(", ")
}

/// The head of a rule or function, which is also how it is called with the same arguments.
fn signature(name: &str, arity: usize) -> String {
    if arity == 0 { name.to_owned() } else { format!("{name}({})", parameters(arity)) }
}
