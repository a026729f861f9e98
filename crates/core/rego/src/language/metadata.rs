//! The values of `rego.metadata.rule()` and `rego.metadata.chain()`, from `METADATA` comments.
//!
//! As in OPA, the comments are read only if the policy calls one of the two. Otherwise they may say anything.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use super::ast::{self, Module, Path};
use super::refuse;
use crate::builtins::Context;
use crate::error::CompileError;

mod fields;

use fields::Scope;

pub(super) const RULE: &str = "rego.metadata.rule";
pub(super) const CHAIN: &str = "rego.metadata.chain";

pub(super) struct Metadata<'a> {
    text: &'a str,
    /// Lines that start inside a string, and so are no comments.
    quoted_lines: BTreeSet<u32>,
    /// The first statement that starts on each line.
    statements: BTreeMap<u32, Subject>,
    /// The package and the path of each rule, counted through all modules.
    rules: Vec<(Path, Path)>,
    annotations: OnceCell<Result<Annotations, CompileError>>,
}

/// What a comment stands above. As in OPA, imports are skipped.
enum Subject {
    Package(Path),
    Rule(usize, Path),
}

/// Where a call is written.
#[derive(Clone, Copy, Default)]
pub(super) struct Caller {
    /// Counted through all modules.
    pub(super) rule: usize,
    /// To OPA, an `else` is a rule without annotations of its own.
    pub(super) is_else: bool,
}

#[derive(Default)]
struct Annotations {
    /// In the order in which they are written.
    by_rule: BTreeMap<usize, Vec<Value>>,
    by_path: BTreeMap<(Scope, Path), Value>,
}

impl<'a> Metadata<'a> {
    /// `modules` are as the parser has left them.
    pub(super) fn new(text: &'a str, modules: &[Module]) -> Self {
        let (mut statements, mut rules) = (BTreeMap::new(), Vec::new());
        for module in modules {
            let package: Path = module.package.iter().map(|name| name.as_str().into()).collect();
            statements.entry(module.line).or_insert(Subject::Package(package.clone()));
            for rule in &module.rules {
                let path = [package.clone(), ast::constant_prefix(&rule.path)].concat();
                statements.entry(rule.line).or_insert(Subject::Rule(rules.len(), path.clone()));
                rules.push((package.clone(), path));
            }
        }
        let quoted_lines = modules.iter().flat_map(|module| &module.quoted_lines).copied().collect();
        Self { text, quoted_lines, statements, rules, annotations: OnceCell::new() }
    }

    pub(super) fn rule(&self, caller: Caller) -> Result<Value, CompileError> {
        Ok(self.own(caller)?.first().cloned().unwrap_or_else(Value::new_object))
    }

    /// From the rule outwards. The rule has a link even without annotations.
    pub(super) fn chain(&self, caller: Caller) -> Result<Value, CompileError> {
        let (package, path) = self.rules.get(caller.rule).cloned().unwrap_or_default();
        let mut chain: Vec<Value> =
            self.own(caller)?.iter().rev().map(|own| link(&path, Some(own))).collect();
        if chain.is_empty() {
            chain.push(link(&path, None));
        }
        let above = (1..=package.len()).rev().filter_map(|end| package.get(..end));
        let above = above.map(|package| (Scope::Subpackages, package.to_vec()));
        for key in [(Scope::Document, path), (Scope::Package, package.clone())].into_iter().chain(above) {
            chain.extend(self.annotations()?.by_path.get(&key).map(|found| link(&key.1, Some(found))));
        }
        Ok(chain.into())
    }

    fn own(&self, Caller { rule, is_else }: Caller) -> Result<&[Value], CompileError> {
        Ok(self.annotations()?.by_rule.get(&rule).filter(|_| !is_else).map_or(&[], Vec::as_slice))
    }

    fn annotations(&self) -> Result<&Annotations, CompileError> {
        let read = || {
            // One budget for all comments.
            let (mut annotations, mut context) = (Annotations::default(), Context::default());
            for (line, yaml) in self.comments() {
                let subject = self.statements.range(line..).next().map(|(_, subject)| subject);
                let added = annotations.add(&mut context, &yaml, subject);
                added.map_err(|why| refuse(line, format!("cannot use the METADATA comment: {why}")))?;
            }
            Ok(annotations)
        };
        self.annotations.get_or_init(read).as_ref().map_err(CompileError::clone)
    }

    /// The line and the YAML of each. Only comments that start in the first column count.
    fn comments(&self) -> Vec<(u32, String)> {
        let (mut comments, mut open) = (Vec::new(), None);
        for (line, text) in (1..).zip(self.text.trim_start_matches('\u{feff}').lines()) {
            match (text.strip_prefix('#').filter(|_| !self.quoted_lines.contains(&line)), &mut open) {
                (Some(text), _) if text.trim_start().starts_with("METADATA") => {
                    comments.extend(open.replace((line, String::new())));
                }
                (Some(text), Some((_, yaml))) => yaml.extend([text.strip_prefix(' ').unwrap_or(text), "\n"]),
                (Some(_), None) | (None, _) => comments.extend(open.take()),
            }
        }
        comments.extend(open);
        comments
    }
}

impl Annotations {
    fn add(&mut self, context: &mut Context, yaml: &str, subject: Option<&Subject>) -> Result<(), String> {
        let (path, rule) = match subject {
            Some(Subject::Package(path)) => (path, None),
            Some(Subject::Rule(rule, path)) => (path, Some(*rule)),
            None => return Err("no rule or package follows it".to_owned()),
        };
        let (scope, value) = fields::read(context, yaml, rule.is_some())?;
        if let Some(rule) = rule.filter(|_| scope == Scope::Rule) {
            self.by_rule.entry(rule).or_default().push(value);
        } else if self.by_path.insert((scope, path.clone()), value).is_some() {
            return Err(format!("{} already has one with this scope", ast::shown(path)));
        }
        Ok(())
    }
}

fn link(path: &Path, annotations: Option<&Value>) -> Value {
    let mut link = BTreeMap::from([(Value::from("path"), Value::from(path.clone()))]);
    link.extend(annotations.map(|annotations| ("annotations".into(), annotations.clone())));
    link.into()
}
