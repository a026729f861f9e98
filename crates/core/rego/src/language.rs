//! Compiles Rego as OPA reads it into a small part of Rego that the interpreter runs as OPA would.
//!
//! The interpreter differs from OPA in negation, in the order of statements, in conflicts and in much else. So it never
//! sees a policy's text. The passes are OPA's: `parser`, `names`, `flatten`, `safety`, then `units`, `emitter` and
//! `recursion`.

use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use crate::dialect::Dialect;
use crate::error::CompileError;

mod ast;
mod emitter;
pub mod files;
mod flatten;
mod joining;
mod metadata;
mod names;
mod output_keys;
mod parser;
mod recursion;
mod safety;
mod units;

pub(crate) use ast::Origin;
use ast::{Module, Path, Term};
pub use joining::join_files;

/// Maximum number of rules in a policy. A router has about ten.
pub const RULES_MAX: usize = 2000;

/// Longest chain of rules that depend on each other. The interpreter recurses along it, and stacks are finite.
const DEPTH_MAX: usize = 100;

/// The rules that a constant side rule may be made of. They are evaluated on the stack of whoever loads the policy.
const CONSTANT_RULES_MAX: usize = 16;

/// The rule that decides.
const OUTPUT: &str = "output";

/// What a policy is compiled for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Decide,
    /// The program also reports what it reaches, and the values of its rules.
    Explain,
    /// Like `Explain`; each test is an entry, and `with` may replace functions.
    Test,
}

/// A compiled policy.
#[derive(Default)]
pub struct Program {
    /// The package of the output rule.
    pub package: String,
    /// The side rules that the policy has. An ignorable one may come with the reason why it cannot be evaluated.
    pub side_rules: BTreeMap<&'static str, Result<Entry, CompileError>>,
    /// The parts of the input that are read, each as far as its keys are written. An empty path is the whole input.
    pub input_paths: BTreeSet<Vec<String>>,
    /// The builtins and the functions of the host that are called.
    pub builtins: BTreeSet<String>,
    /// The values that are written in the policy.
    pub literals: Vec<Value>,
    /// The length of the longest chain of rules that depend on each other.
    pub depth: usize,
    /// The module for the interpreter. It finds all that varies in its `input`, which `engine::runtime` describes.
    pub(crate) text: String,
    pub(crate) constants: BTreeMap<Value, Value>,
    /// What the interpreter evaluates for the output.
    pub(crate) entry: String,
    /// The indexes of the rules that read the input themselves.
    pub(crate) readers: BTreeSet<usize>,
    pub(crate) tests: Vec<Test>,
    /// The keys that the output is written with, each with its line.
    pub(crate) output_keys: Vec<(Value, u32)>,
    /// The rest is what the reports of a running program refer to, by index.
    pub(crate) rules: Vec<RuleName>,
    pub(crate) bodies: Vec<BodyName>,
    pub(crate) marks: Vec<Origin>,
}

/// Where the evaluation of a side rule starts.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The line of the rule in the policy.
    pub line: u32,
    /// What the interpreter evaluates.
    pub(crate) rule: String,
}

pub(crate) struct Test {
    /// Starts with `data`.
    pub(crate) name: String,
    pub(crate) line: u32,
    /// `None` for a test with variables in its name.
    pub(crate) entry: Option<String>,
}

pub(crate) struct RuleName {
    /// Relative to the package of the output rule, or else starting with `data`.
    pub(crate) name: String,
    pub(crate) line: u32,
    /// For a definition of a partial rule: whether its rows are members of sets.
    pub(crate) partial: Option<bool>,
}

/// A written body of a rule that is not a function.
pub(crate) struct BodyName {
    pub(crate) rule: usize,
    pub(crate) line: u32,
    /// The marks before its statements, in the order of evaluation, and the one after the last.
    pub(crate) marks: Vec<usize>,
}

/// Compiles a text of one or more modules. `data` is the policy's data document.
pub(crate) fn compile(
    text: &str,
    data: &Value,
    dialect: &Dialect,
    purpose: Purpose,
) -> Result<Program, CompileError> {
    passes(text, data, dialect, purpose).map_err(|refused| files::relocate(text, refused))
}

fn passes(text: &str, data: &Value, dialect: &Dialect, purpose: Purpose) -> Result<Program, CompileError> {
    let mut modules = parser::parse(text, dialect)?;
    let rules = modules.iter().map(|module| module.rules.len()).sum();
    if rules > RULES_MAX && purpose != Purpose::Test {
        return Err(CompileError::TooManyRules { rules, max: RULES_MAX });
    }
    let package = deciding_package(&modules, dialect);
    let metadata = metadata::Metadata::new(text, &modules);
    let tests = if purpose == Purpose::Test { separate_tests(&mut modules) } else { Vec::new() };
    let replaced = names::resolve(&mut modules, metadata, dialect, purpose)?;
    let package = package?;
    let output: Path = package.iter().map(|name| name.as_str().into()).chain([OUTPUT.into()]).collect();
    let output_keys = output_keys::of(&modules, &output);
    let mut flattener = flatten::Flattener::default();
    for rule in modules.iter_mut().flat_map(|module| &mut module.rules) {
        for branch in &mut rule.branches {
            flattener.body(&mut branch.body, &mut branch.head, &branch.head_origin);
            safety::order(&mut branch.body, (0..rule.parameters.len()).map(ast::parameter).collect())?;
        }
    }
    let units = units::Units::of(modules, data)?;
    let entries = emitter::Entries { output: &output, side_rules: dialect.side_rules, tests: &tests };
    let (mut program, uses) = emitter::emit(&units, &replaced, purpose, &entries)?;
    let depth = recursion::check(&units.all, &uses)?;
    if depth > DEPTH_MAX {
        return Err(CompileError::TooDeep { depth, max: DEPTH_MAX });
    }
    for rule in dialect.side_rules.iter().filter(|rule| rule.is_constant) {
        let Some(Ok(entry)) = program.side_rules.get(rule.name) else { continue };
        let own = units.reached(&rule_beside(&output, rule.name));
        match check_constant(rule.name, &own, &uses, &program.readers, entry.line) {
            Ok(()) => {}
            Err(error) if rule.is_ignorable => drop(program.side_rules.insert(rule.name, Err(error))),
            Err(error) => return Err(error),
        }
    }
    Ok(Program { package: package.join("."), depth, output_keys, ..program })
}

/// The path of a rule in the package of this output rule.
fn rule_beside(output: &Path, rule: &str) -> Vec<Option<Value>> {
    let package = output.split_last().map(|(_, package)| package).unwrap_or_default();
    package.iter().cloned().chain([rule.into()]).map(Some).collect()
}

/// A rule that is evaluated once must not depend on the input. `own` are its definitions.
fn check_constant(
    rule: &str,
    own: &[(usize, &units::Unit)],
    uses: &[BTreeSet<usize>],
    readers: &BTreeSet<usize>,
    line: u32,
) -> Result<(), CompileError> {
    let mut waiting: Vec<usize> = own.iter().map(|(index, _)| *index).collect();
    let mut reached = BTreeSet::new();
    while let Some(index) = waiting.pop() {
        if reached.insert(index) {
            waiting.extend(uses.get(index).into_iter().flatten());
        }
    }
    if !reached.is_disjoint(readers) {
        return Err(refuse(line, format!("{rule} cannot depend on the input")));
    }
    if reached.len() > CONSTANT_RULES_MAX {
        return Err(refuse(line, format!("{rule} can be made of at most {CONSTANT_RULES_MAX} rules")));
    }
    Ok(())
}

/// Chooses among the packages with an output rule: the preferred one, else the first with the shortest path.
fn deciding_package(modules: &[Module], dialect: &Dialect) -> Result<Vec<String>, CompileError> {
    let is_output = |rule: &ast::Rule| rule.path.first().and_then(Term::constant) == Some(&OUTPUT.into());
    let deciding = modules.iter().filter(|module| module.rules.iter().any(is_output));
    let is_preferred =
        |module: &Module| dialect.preferred_package.is_some_and(|name| module.package == [name]);
    let module = deciding.min_by_key(|module| (!is_preferred(module), module.package.len()));
    module.map(|module| module.package.clone()).ok_or_else(|| {
        let first = modules.first().map(|module| module.package.join("."));
        CompileError::NoOutput(format!("data.{}.{OUTPUT}", first.unwrap_or_default()))
    })
}

/// The path and line of each test, and whether its name has variables. Tests of one name become rules of their own,
/// numbered as in OPA, so that one that holds cannot hide one that does not.
fn separate_tests(modules: &mut [Module]) -> Vec<(Path, u32, bool)> {
    let (mut seen, mut tests) = (BTreeMap::<Path, usize>::new(), Vec::new());
    for Module { package, rules, .. } in modules {
        for rule in rules.iter_mut().filter(|rule| rule.parameters.is_empty() && !rule.is_default) {
            let path = |steps: &[Term]| {
                package
                    .iter()
                    .map(|name| name.as_str().into())
                    .chain(ast::constant_prefix(steps))
                    .collect::<Path>()
            };
            let test_name = |step: &Term| {
                Some(step.constant()?.as_string().ok()?.to_string()).filter(|name| name.starts_with("test_"))
            };
            let earlier = seen.entry(path(&rule.path)).and_modify(|earlier| *earlier += 1).or_default();
            let Some((name, step)) = rule.path.iter_mut().find_map(|step| Some((test_name(step)?, step)))
            else {
                continue;
            };
            if *earlier > 0 {
                *step = Term::text(&format!("{name}#{earlier:02}"));
            }
            tests.push((path(&rule.path), rule.line, rule.path.iter().any(|step| step.constant().is_none())));
        }
    }
    tests
}

fn refuse(line: u32, what: impl Into<String>) -> CompileError {
    CompileError::Construct { what: what.into(), line }
}

#[cfg(test)]
mod tests;
