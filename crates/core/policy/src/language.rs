//! Compiles Rego as OPA reads it into a small part of Rego that the interpreter runs as OPA would.
//!
//! The interpreter differs from OPA in negation, in the order of statements, in conflicts and in much else. So it never
//! sees a policy's text. The passes are OPA's: `parser`, `names`, `flatten`, `safety`, then `units`, `emitter` and
//! `recursion`.

use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use crate::Refused;
use crate::facts::Reads;
use crate::routes;

mod ast;
mod emitter;
pub(crate) mod files;
mod flatten;
mod metadata;
mod names;
mod output_keys;
mod parser;
mod recursion;
mod safety;
mod units;

pub(crate) use ast::Origin;
use ast::{Module, Path, Term};

/// Maximum number of rules in a policy. A router has about ten.
pub(crate) const RULES_MAX: usize = 2000;

/// Longest chain of rules that depend on each other. The interpreter recurses along it, and stacks are finite.
const DEPTH_MAX: usize = 100;

/// The rules that routes may be made of. They are evaluated on the stack of whoever loads the policy.
const ROUTE_RULES_MAX: usize = 16;

/// The rule that decides.
const OUTPUT: &str = "output";

/// The rule by which a policy checks its own data.
pub(crate) const MISTAKES: &str = "gossamer_mistakes";

/// What a policy is compiled for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Decide,
    /// The program also reports what it reaches, and the values of its rules.
    Explain,
    /// Like `Explain`; each test is an entry, and `with` may replace functions.
    Test,
}

/// A compiled policy.
#[derive(Default)]
pub(crate) struct Program {
    /// The module for the interpreter. It finds all that varies in its `input`, which `engine::runtime` describes.
    pub(crate) text: String,
    pub(crate) constants: BTreeMap<Value, Value>,
    /// The package of the output rule.
    pub(crate) package: String,
    /// What the interpreter evaluates for the output.
    pub(crate) entry: String,
    /// The same for the routes, if there are any, and their line.
    pub(crate) routes: Option<(String, u32)>,
    /// And for the form of refusals, or why its rule cannot be evaluated once. That does not refuse the policy.
    pub(crate) refusals: Option<Result<(String, u32), Refused>>,
    /// Likewise for the presentation.
    pub(crate) presentation: Option<Result<(String, u32), Refused>>,
    /// What the interpreter evaluates to check the data, if the policy has such a rule, and its line.
    pub(crate) mistakes: Option<(String, u32)>,
    /// The indexes of the rules that read the input themselves.
    pub(crate) readers: BTreeSet<usize>,
    pub(crate) tests: Vec<Test>,
    pub(crate) reads: Reads,
    /// The builtins that are called.
    pub(crate) builtins: BTreeSet<String>,
    /// The values that are written in the policy.
    pub(crate) literals: Vec<Value>,
    /// The length of the longest chain of rules that depend on each other.
    pub(crate) depth: usize,
    /// The keys that the output is written with, each with its line.
    pub(crate) output_keys: Vec<(Value, u32)>,
    /// The rest is what the reports of a running program refer to, by index.
    pub(crate) rules: Vec<RuleName>,
    pub(crate) bodies: Vec<BodyName>,
    pub(crate) marks: Vec<Origin>,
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
pub(crate) fn compile(text: &str, data: &Value, purpose: Purpose) -> Result<Program, Refused> {
    passes(text, data, purpose).map_err(|refused| files::relocate(text, refused))
}

fn passes(text: &str, data: &Value, purpose: Purpose) -> Result<Program, Refused> {
    let mut modules = parser::parse(text)?;
    let rules = modules.iter().map(|module| module.rules.len()).sum();
    if rules > RULES_MAX && purpose != Purpose::Test {
        return Err(Refused::TooManyRules { rules, max: RULES_MAX });
    }
    let package = deciding_package(&modules);
    let metadata = metadata::Metadata::new(text, &modules);
    let tests = if purpose == Purpose::Test { separate_tests(&mut modules) } else { Vec::new() };
    let replaced = names::resolve(&mut modules, metadata, purpose)?;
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
    let (mut program, uses) = emitter::emit(&units, &replaced, purpose, &output, &tests)?;
    let depth = recursion::check(&units.all, &uses)?;
    if depth > DEPTH_MAX {
        return Err(Refused::TooDeep { depth, max: DEPTH_MAX });
    }
    let readers = &program.readers;
    let check =
        |rule, line| check_constant(rule, &units.reached(&rule_beside(&output, rule)), &uses, readers, line);
    if let Some((_, line)) = program.routes {
        check(routes::RULE, line)?;
    }
    for (rule, entry) in [
        (routes::REFUSALS_RULE, &mut program.refusals),
        (crate::presentation::RULE, &mut program.presentation),
    ] {
        if let Some(Ok((_, line))) = entry
            && let Err(mistake) = check(rule, *line)
        {
            *entry = Some(Err(mistake));
        }
    }
    Ok(Program { package: package.join("."), depth, output_keys, ..program })
}

/// The path of a rule in the package of this output rule.
fn rule_beside(output: &Path, rule: &str) -> Vec<Option<Value>> {
    let package = output.split_last().map(|(_, package)| package).unwrap_or_default();
    package.iter().cloned().chain([rule.into()]).map(Some).collect()
}

/// A rule that is evaluated once must not depend on a request. `own` are its definitions.
fn check_constant(
    rule: &str,
    own: &[(usize, &units::Unit)],
    uses: &[BTreeSet<usize>],
    readers: &BTreeSet<usize>,
    line: u32,
) -> Result<(), Refused> {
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
    if reached.len() > ROUTE_RULES_MAX {
        return Err(refuse(line, format!("{rule} can be made of at most {ROUTE_RULES_MAX} rules")));
    }
    Ok(())
}

/// Of the packages with an output rule: `router`, else the first of those with the shortest path.
fn deciding_package(modules: &[Module]) -> Result<Vec<String>, Refused> {
    let is_output = |rule: &ast::Rule| rule.path.first().and_then(Term::constant) == Some(&OUTPUT.into());
    let deciding = modules.iter().filter(|module| module.rules.iter().any(is_output));
    let module = deciding.min_by_key(|module| (module.package != ["router"], module.package.len()));
    module.map(|module| module.package.clone()).ok_or_else(|| {
        let first = modules.first().map(|module| module.package.join("."));
        Refused::NoOutput(format!("data.{}.{OUTPUT}", first.unwrap_or_default()))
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

fn refuse(line: u32, what: impl Into<String>) -> Refused {
    Refused::Construct { what: what.into(), line }
}

#[cfg(test)]
mod tests;
