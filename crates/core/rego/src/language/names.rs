//! Resolves names as OPA does: each becomes a unique local variable, a reference from `data` or `input`, or a function.

use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use super::ast::{
    self, Body, Branch, Call, Collection, Comprehension, DATA, Function, INPUT, Kind, Module, Origin, Path,
    Rule, Statement, Term, With, builtin,
};
use super::metadata::{self, Caller, Metadata};
use super::{Purpose, refuse};
use crate::builtins;
use crate::dialect::Dialect;
use crate::error::CompileError;

/// Builtins that Rego v1 no longer has.
const DEPRECATED: [&str; 11] = [
    "all",
    "any",
    "cast_array",
    "cast_boolean",
    "cast_null",
    "cast_object",
    "cast_set",
    "cast_string",
    "net.cidr_overlap",
    "re_match",
    "set_diff",
];

/// What some `with` of the policy replaces.
#[derive(Default)]
pub(super) struct Replaced {
    /// Each with the line of its `with`.
    pub(super) paths: Vec<(Path, u32)>,
    /// Each function with its arity and the functions that replace it.
    pub(super) functions: BTreeMap<Function, (usize, Vec<Function>)>,
}

#[derive(Default)]
struct Scope {
    /// Names that the body declares anywhere. They hide rules and imports in all of it.
    hiding: BTreeSet<String>,
    /// The names so far: the variable of a declared one, `None` for one that was only used.
    names: BTreeMap<String, Option<String>>,
}

struct Resolver<'a> {
    metadata: Metadata<'a>,
    dialect: &'a Dialect,
    caller: Caller,
    purpose: Purpose,
    /// The arity of each rule that can be called.
    arities: BTreeMap<Path, usize>,
    /// What the names of the module's imports and of its package's rules stand for.
    globals: BTreeMap<String, Vec<String>>,
    is_v1: bool,
    scopes: Vec<Scope>,
    variables: usize,
    origin: Origin,
    replaced: Replaced,
}

/// Resolves all modules, and makes the path of each rule start below `data`.
pub(super) fn resolve(
    modules: &mut [Module],
    metadata: Metadata<'_>,
    dialect: &Dialect,
    purpose: Purpose,
) -> Result<Replaced, CompileError> {
    let (mut arities, mut rules) = (BTreeMap::new(), BTreeMap::<_, BTreeSet<String>>::new());
    for module in &mut *modules {
        for rule in &mut module.rules {
            let name = rule.path.first().and_then(|name| name.constant()?.as_string().ok());
            rules.entry(module.package.clone()).or_default().extend(name.map(|name| name.to_string()));
            rule.path.splice(..0, module.package.iter().map(|name| Term::text(name)));
            if !rule.contains && rule.path.iter().all(|step| step.constant().is_some()) {
                arities.insert(ast::constant_prefix(&rule.path), rule.parameters.len());
            }
        }
    }
    let mut resolver = Resolver {
        metadata,
        dialect,
        caller: Caller::default(),
        purpose,
        arities,
        globals: BTreeMap::new(),
        is_v1: true,
        scopes: Vec::new(),
        variables: 0,
        origin: Origin { line: 0, text: "".into() },
        replaced: Replaced::default(),
    };
    for module in modules {
        resolver.globals = globals(module, rules.get(&module.package))?;
        resolver.is_v1 = module.is_v1;
        module.rules.iter_mut().try_for_each(|rule| resolver.rule(rule))?;
    }
    Ok(resolver.replaced)
}

fn globals(
    module: &Module,
    rules: Option<&BTreeSet<String>>,
) -> Result<BTreeMap<String, Vec<String>>, CompileError> {
    let mut globals = BTreeMap::new();
    for import in &module.imports {
        if globals.insert(import.alias.clone(), import.path.clone()).is_some() && module.is_v1 {
            return Err(refuse(import.line, format!("{} is imported twice", import.alias)));
        }
    }
    for name in rules.into_iter().flatten() {
        let path =
            || [DATA.to_owned()].into_iter().chain(module.package.clone()).chain([name.clone()]).collect();
        globals.entry(name.clone()).or_insert_with(path);
    }
    for root in [DATA, INPUT] {
        globals.entry(root.to_owned()).or_insert_with(|| vec![root.to_owned()]);
    }
    Ok(globals)
}

// === rules and bodies ===

impl Resolver<'_> {
    fn rule(&mut self, rule: &mut Rule) -> Result<(), CompileError> {
        let computed: Vec<Term> =
            rule.path.iter().skip_while(|step| step.constant().is_some()).cloned().collect();
        for Branch { body, head, head_origin, .. } in &mut rule.branches {
            self.origin = Origin { line: rule.line, text: "the parameters".into() };
            head.splice(..0, computed.clone());
            let mut parameters = rule.parameters.clone();
            let names: BTreeSet<String> =
                parameters.iter().flat_map(Term::pattern_variables).map(str::to_owned).collect();
            self.scopes = vec![Scope { hiding: declared(body), names: BTreeMap::new() }];
            names.iter().try_for_each(|name| self.declare(name))?;
            parameters.iter_mut().try_for_each(|parameter| self.term(parameter))?;
            let matches = parameters.into_iter().enumerate().map(|(index, pattern)| {
                Statement::new(self.origin.clone(), Kind::Unify(pattern, Term::Var(ast::parameter(index))))
            });
            let matches: Body = matches.collect();
            self.statements(body)?;
            body.splice(..0, matches);
            self.origin = head_origin.clone();
            head.iter_mut().try_for_each(|term| self.term(term))?;
            self.caller.is_else = true;
        }
        self.caller = Caller { rule: self.caller.rule + 1, is_else: false };
        Ok(())
    }

    /// Resolves a nested body. `first` are the variables that it starts with, `last` the terms that see its variables.
    fn nested(&mut self, first: &mut [Term], body: &mut Body, last: &mut [Term]) -> Result<(), CompileError> {
        let origin = self.origin.clone();
        self.scopes.push(Scope { hiding: declared(body), names: BTreeMap::new() });
        first.iter_mut().try_for_each(|variable| self.pattern(variable))?;
        self.statements(body)?;
        self.origin = origin;
        last.iter_mut().try_for_each(|term| self.term(term))?;
        self.scopes.pop();
        Ok(())
    }

    fn statements(&mut self, body: &mut Body) -> Result<(), CompileError> {
        for statement in &mut *body {
            self.origin = statement.origin.clone();
            statement.with.iter_mut().try_for_each(|with| self.with(with))?;
            self.kind(&mut statement.kind, statement.is_negated)?;
        }
        body.retain(|statement| !matches!(statement.kind, Kind::Declare(_)));
        Ok(())
    }

    fn kind(&mut self, kind: &mut Kind, is_negated: bool) -> Result<(), CompileError> {
        match kind {
            Kind::Term(Term::Call(call)) => {
                self.call(call, true)?;
                if let Some(value) = self.annotations(call)? {
                    *kind = match call.arguments.pop() {
                        Some(result) => Kind::Unify(result, value),
                        None => Kind::Term(value),
                    };
                }
            }
            Kind::Term(term) => self.term(term)?,
            Kind::Unify(left, right) => [left, right].into_iter().try_for_each(|term| self.term(term))?,
            Kind::Assign(left, right) => {
                if is_negated || left.pattern_leaves().iter().any(|leaf| !is_assignable(leaf)) {
                    return Err(self.refuse("`:=` assigns only to variables, and not after `not`"));
                }
                self.term(right)?;
                self.pattern(left)?;
            }
            Kind::Declare(names) => names.iter().try_for_each(|name| self.declare(name))?,
            Kind::Iterate([key, value, collection]) => {
                self.term(collection)?;
                let names: BTreeSet<&str> =
                    key.pattern_variables().chain(value.pattern_variables()).collect();
                if let Some(name) = collection
                    .variables()
                    .into_iter()
                    .map(ast::written)
                    .find(|name| *name != "_" && names.contains(name))
                {
                    return Err(self
                        .refuse(format!("the variable {name} is declared and used in its own collection")));
                }
                names.into_iter().try_for_each(|name| self.declare(name))?;
                [&mut *key, &mut *value].into_iter().try_for_each(|term| self.term(term))?;
                *kind = Kind::Unify(value.clone(), collection.clone().followed_by(vec![key.clone()]));
            }
            Kind::Every([variables @ .., collection], body) => {
                self.term(collection)?;
                self.nested(variables, body, &mut [])?;
            }
            Kind::Logic(_, operands, outside) => {
                for operand in operands {
                    self.nested(&mut [], &mut operand.body, &mut [])?;
                    for statement in operand.body.iter().filter(|_| !operand.has_braces) {
                        if matches!(statement.kind, Kind::Assign(..)) {
                            return Err(self.refuse("an operand that assigns needs braces"));
                        }
                        outside.extend(statement.terms().into_iter().flat_map(variable_terms));
                    }
                }
            }
        }
        Ok(())
    }

    fn refuse(&self, what: impl Into<String>) -> CompileError {
        refuse(self.origin.line, what)
    }
}

fn is_assignable(leaf: &Term) -> bool {
    leaf.name().is_some()
        || [Value::new_array(), Value::new_object()].iter().any(|empty| leaf.constant() == Some(empty))
}

fn variable_terms(term: &Term) -> Vec<Term> {
    term.variables().into_iter().map(|name| Term::Var(name.to_owned())).collect()
}

fn declared(body: &Body) -> BTreeSet<String> {
    let names = body.iter().flat_map(|statement| match &statement.kind {
        Kind::Assign(left, _) => left.pattern_variables().collect(),
        Kind::Declare(names) => names.iter().map(String::as_str).collect(),
        Kind::Iterate([key, value, _]) => key.pattern_variables().chain(value.pattern_variables()).collect(),
        Kind::Term(_) | Kind::Unify(..) | Kind::Every(..) | Kind::Logic(..) => Vec::new(),
    });
    names.map(str::to_owned).collect()
}

// === variables ===

impl Resolver<'_> {
    fn fresh(&mut self, name: &str) -> String {
        self.variables += 1;
        format!("{name}#{}", self.variables)
    }

    fn declare(&mut self, name: &str) -> Result<(), CompileError> {
        if self.is_v1 && [INPUT, DATA].contains(&name) {
            return Err(self.refuse(format!("a variable cannot be named {name}")));
        }
        let variable = self.fresh(name);
        let scope = self.scopes.last_mut().filter(|_| name != "_");
        match scope.and_then(|scope| scope.names.insert(name.to_owned(), Some(variable))) {
            Some(Some(_)) => Err(self.refuse(format!("the variable {name} is already declared"))),
            Some(None) => Err(self.refuse(format!("the variable {name} is used before it is declared"))),
            None => Ok(()),
        }
    }

    /// Declares the variables of a pattern.
    fn pattern(&mut self, pattern: &mut Term) -> Result<(), CompileError> {
        pattern.pattern_variables().try_for_each(|name| self.declare(name))?;
        self.term(pattern)
    }

    fn local(&self, name: &str) -> Option<&String> {
        self.scopes.iter().rev().find_map(|scope| scope.names.get(name)?.as_ref())
    }

    fn variable(&mut self, name: &str) -> Term {
        if name == "_" {
            return Term::Var(self.fresh(name));
        }
        if let Some(variable) = self.local(name) {
            return Term::Var(variable.clone());
        }
        let is_hidden = self.scopes.iter().any(|scope| scope.hiding.contains(name));
        if let Some((root, steps)) =
            self.globals.get(name).and_then(|path| path.split_first()).filter(|_| !is_hidden)
        {
            return Term::Ref(
                Box::new(Term::Var(root.clone())),
                steps.iter().map(|step| Term::text(step)).collect(),
            );
        }
        if let Some(scope) = self.scopes.last_mut() {
            scope.names.insert(name.to_owned(), None);
        }
        // One variable in the whole rule, wherever it is used without a declaration.
        Term::Var(format!("{name}#"))
    }

    fn term(&mut self, term: &mut Term) -> Result<(), CompileError> {
        match term {
            Term::Constant(_) => {}
            Term::Var(name) => *term = self.variable(name),
            Term::Ref(head, steps) => {
                self.term(head)?;
                steps.iter_mut().try_for_each(|step| self.term(step))?;
                *term = std::mem::replace(&mut **head, Term::Constant(Value::Null))
                    .followed_by(std::mem::take(steps));
            }
            Term::Array(_) | Term::Set(_) | Term::Object(_) => {
                term.parts_mut().into_iter().try_for_each(|part| self.term(part))?;
            }
            Term::Call(call) => {
                self.call(call, false)?;
                if let Some(value) = self.annotations(call)? {
                    *term = value;
                }
            }
            Term::Comprehension(inner) => self.nested(&mut [], &mut inner.body, &mut inner.head)?,
        }
        Ok(())
    }
}

// === functions ===

/// A literal of the wrong type would make the call undefined every time, and `not` of it true. OPA refuses it too.
fn check_literals(name: &str, call: &Call) -> Result<(), CompileError> {
    let parameters = builtins::named(name).map_or(&[][..], |builtin| builtin.parameters);
    for (number, (parameter, argument)) in (1..).zip(parameters.iter().zip(&call.arguments)) {
        if let Some(wanted) = argument.constant().and_then(|literal| parameter.mismatch(literal)) {
            return Err(refuse(call.line, format!("argument {number} of {name} must be of type {wanted}")));
        }
    }
    Ok(())
}

impl Resolver<'_> {
    /// The function of this name, and its arity.
    fn function(&self, name: &[String]) -> Option<(Function, usize)> {
        let (first, rest) = name.split_first()?;
        let global =
            self.globals.get(first).and_then(|path| path.split_first()).filter(|(root, _)| *root == DATA);
        let path = global
            .map(|(_, path)| path.iter().chain(rest).map(|name| name.as_str().into()).collect::<Path>());
        if let Some((path, arity)) = path.and_then(|path| self.arities.get_key_value(&path)) {
            return Some((Function::Rule(path.clone()), *arity));
        }
        let name = name.join(".");
        let arity = match name.as_str() {
            builtin::PRINT | metadata::RULE | metadata::CHAIN => 0,
            builtin::WALK => 1,
            builtin::MEMBER => 2,
            builtin::MEMBER_AT => 3,
            other => self.dialect.arity(other)?,
        };
        Some((Function::Builtin(name), arity))
    }

    fn call(&mut self, call: &mut Call, is_statement: bool) -> Result<(), CompileError> {
        call.arguments.iter_mut().try_for_each(|argument| self.term(argument))?;
        if let Function::Written(written) = &call.function {
            let (name, line, given) = (written.join("."), call.line, call.arguments.len());
            let unknown = || CompileError::Function { name: name.clone(), line };
            (call.function, call.arity) = self.function(written).ok_or_else(unknown)?;
            if self.is_v1 && DEPRECATED.iter().any(|deprecated| call.function.is(deprecated)) {
                return Err(refuse(line, format!("{name} is deprecated, and Rego v1 does not have it")));
            }
            let is_print = call.function.is(builtin::PRINT);
            if is_print && !is_statement {
                return Err(refuse(line, "print has no value"));
            }
            if !is_print && given != call.arity && !(is_statement && given == call.arity + 1) {
                return Err(refuse(line, format!("{name} takes {} arguments, not {given}", call.arity)));
            }
            // OPA lets such mistakes pass in some nested bodies.
            if call.function.is(&name) && self.scopes.len() == 1 {
                check_literals(&name, call)?;
            }
        }
        if call.function.is(builtin::PRINT) || call.function.is(builtin::TEMPLATE) {
            // Each part becomes the set of its values, which may be empty. Its variables must be bound outside.
            let outside = call.arguments.iter().flat_map(variable_terms).collect();
            let parts = std::mem::take(&mut call.arguments).into_iter().map(|part| match part.constant() {
                Some(value) => Term::Constant(BTreeSet::from([value.clone()]).into()),
                None => {
                    let (head, origin) = (vec![part], self.origin.clone());
                    Term::Comprehension(Box::new(Comprehension {
                        collection: Collection::Set,
                        head,
                        body: Vec::new(),
                        origin,
                    }))
                }
            });
            (call.arguments, call.arity) = (vec![Term::Array(parts.collect()), Term::Array(outside)], 2);
        }
        Ok(())
    }

    /// The constant that a call of `rego.metadata` stands for.
    fn annotations(&self, call: &Call) -> Result<Option<Term>, CompileError> {
        let rule = call.function.is(metadata::RULE).then(|| self.metadata.rule(self.caller));
        let chain = || call.function.is(metadata::CHAIN).then(|| self.metadata.chain(self.caller));
        Ok(rule.or_else(chain).transpose()?.map(Term::Constant))
    }

    /// The function that a term names, unless it names a variable or a rule with a value.
    fn named(&self, term: &Term) -> Option<(Function, usize)> {
        let name =
            term.dotted().filter(|name| name.first().is_some_and(|first| self.local(first).is_none()))?;
        // `rego.metadata` is never called, so it cannot be replaced. After `import data.time`, `time.now_ns` is data.
        let mut hidden = vec![metadata::RULE, metadata::CHAIN];
        if name.first().is_some_and(|first| self.globals.contains_key(first)) {
            hidden.extend(self.dialect.shadowable());
        }
        self.function(&name)
            .filter(|(function, _)| !hidden.iter().any(|name| function.is(name)))
            .filter(|(function, arity)| *arity > 0 || matches!(function, Function::Builtin(_)))
    }

    fn with(&mut self, with: &mut With) -> Result<(), CompileError> {
        let Some((target, arity)) = self.named(&with.target) else {
            self.term(&mut with.target)?;
            let steps = with.target.below(DATA).or(with.target.below(INPUT));
            let is_path = |steps: &&[Term]| steps.iter().all(|step| step.constant().is_some());
            let steps = steps.filter(is_path).ok_or_else(|| {
                self.refuse(
                    "`with` replaces only a path of input or data, or a function that a policy may call",
                )
            })?;
            if with.target.below(DATA).is_some() {
                self.replaced.paths.push((ast::constant_prefix(steps), self.origin.line));
            }
            return self.term(&mut with.value);
        };
        let replacement = self.named(&with.value);
        let is_special = |function: &Function| {
            [builtin::PRINT, builtin::WALK, builtin::MEMBER, builtin::MEMBER_AT]
                .iter()
                .any(|name| function.is(name))
        };
        if self.purpose != Purpose::Test {
            return Err(self.refuse("`with` may replace a function only in a test"));
        }
        if is_special(&target)
            || replacement.as_ref().is_some_and(|(function, other)| is_special(function) || *other != arity)
        {
            return Err(self.refuse(
                "`with` replaces a function only by a value, or by a function with as many parameters",
            ));
        }
        let replacement = replacement.map(|(function, _)| function);
        match replacement {
            Some(_) => with.value = Term::Constant(Value::Null),
            None => self.term(&mut with.value)?,
        }
        let (_, known) = self.replaced.functions.entry(target.clone()).or_insert((arity, Vec::new()));
        known.extend(replacement.clone().filter(|function| !known.contains(function)));
        with.mock = Some((target, replacement));
        Ok(())
    }
}
