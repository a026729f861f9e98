//! The syntax tree. The parser builds it, and the passes after it rewrite it in place.

use std::collections::BTreeSet;
use std::sync::Arc;

use regorus::Value;

pub(super) const INPUT: &str = "input";
pub(super) const DATA: &str = "data";

/// Keys below `data`.
pub(super) type Path = Vec<Value>;
pub(super) type Body = Vec<Statement>;
pub(super) type Variables = BTreeSet<String>;

pub(super) struct Module {
    pub(super) package: Vec<String>,
    pub(super) line: u32,
    /// Whether the stricter checks of Rego v1 apply.
    pub(super) is_v1: bool,
    pub(super) imports: Vec<Import>,
    pub(super) rules: Vec<Rule>,
    /// The lines that start inside a string.
    pub(super) quoted_lines: BTreeSet<u32>,
}

pub(super) struct Import {
    pub(super) alias: String,
    /// Starts with `input` or `data`.
    pub(super) path: Vec<String>,
    pub(super) line: u32,
}

/// One definition, with its `else` branches.
#[derive(Clone)]
pub(super) struct Rule {
    /// The reference in the head, below the package.
    pub(super) path: Vec<Term>,
    pub(super) parameters: Vec<Term>,
    /// Whether the value is a member of a set at `path`.
    pub(super) contains: bool,
    pub(super) is_default: bool,
    pub(super) line: u32,
    pub(super) branches: Vec<Branch>,
}

#[derive(Clone)]
pub(super) struct Branch {
    /// Where the body starts, if one is written or this is an `else`.
    pub(super) line: Option<u32>,
    pub(super) body: Body,
    /// The value. Once names are resolved, the computed part of the rule's path comes before it.
    pub(super) head: Vec<Term>,
    pub(super) head_origin: Origin,
}

/// Where something is written, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) line: u32,
    pub(crate) text: Arc<str>,
}

#[derive(Clone)]
pub(super) struct Statement {
    pub(super) origin: Origin,
    /// The `not` of Rego v0 and v1, which does not cover nested terms.
    pub(super) is_negated: bool,
    pub(super) kind: Kind,
    pub(super) with: Vec<With>,
}

#[derive(Clone)]
pub(super) enum Kind {
    /// Holds if the term is defined and not false. A call may have one more argument, which its value must match.
    Term(Term),
    Unify(Term, Term),
    /// Like `Unify`, but the left side never binds a variable of the right.
    Assign(Term, Term),
    /// `some x, y`, until names are resolved.
    Declare(Vec<String>),
    /// `some key, value in collection`, until names are resolved.
    Iterate([Term; 3]),
    /// `every key, value in collection { body }`.
    Every([Term; 3], Body),
    /// The operands, and the variables of those without braces, which must be bound outside.
    Logic(Logic, Vec<Operand>, Vec<Term>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Logic {
    Not,
    And,
    Or,
}

#[derive(Clone)]
pub(super) struct Operand {
    pub(super) body: Body,
    pub(super) has_braces: bool,
}

#[derive(Clone)]
pub(super) struct With {
    pub(super) target: Term,
    pub(super) value: Term,
    /// If the target is a function: that function, and the one that replaces it unless a value does.
    pub(super) mock: Option<(Function, Option<Function>)>,
}

#[derive(Clone)]
pub(super) enum Term {
    Constant(Value),
    /// Once names are resolved, a local variable has `#` in its name, and `input` and `data` only start references.
    Var(String),
    Ref(Box<Term>, Vec<Term>),
    Array(Vec<Term>),
    Set(Vec<Term>),
    Object(Vec<(Term, Term)>),
    Call(Box<Call>),
    Comprehension(Box<Comprehension>),
}

#[derive(Clone)]
pub(super) struct Call {
    pub(super) function: Function,
    pub(super) arity: usize,
    pub(super) arguments: Vec<Term>,
    pub(super) line: u32,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Function {
    /// Until names are resolved.
    Written(Vec<String>),
    Builtin(String),
    Rule(Path),
}

#[derive(Clone)]
pub(super) struct Comprehension {
    pub(super) collection: Collection,
    /// The element, or the key and the value.
    pub(super) head: Vec<Term>,
    pub(super) body: Body,
    pub(super) origin: Origin,
}

#[derive(Clone, Copy)]
pub(super) enum Collection {
    Array,
    Set,
    Object,
}

/// Names of builtins that stand for syntax, or that are more than functions.
pub(super) mod builtin {
    pub(in crate::language) const EQUAL: &str = "equal";
    pub(in crate::language) const MEMBER: &str = "internal.member_2";
    pub(in crate::language) const MEMBER_AT: &str = "internal.member_3";
    pub(in crate::language) const TEMPLATE: &str = "internal.template_string";
    pub(in crate::language) const PRINT: &str = "print";
    pub(in crate::language) const WALK: &str = "walk";
}

// === impl Term ===

impl Term {
    pub(super) fn text(text: &str) -> Self {
        Self::Constant(text.into())
    }

    pub(super) fn operator(name: &str, arguments: Vec<Self>, line: u32) -> Self {
        let function = Function::Builtin(name.to_owned());
        Self::Call(Box::new(Call { function, arity: arguments.len(), arguments, line }))
    }

    /// The reference that goes on from this term by `more` steps.
    pub(super) fn followed_by(self, more: Vec<Self>) -> Self {
        if let Self::Ref(head, mut steps) = self {
            steps.extend(more);
            Self::Ref(head, steps)
        } else if more.is_empty() {
            self
        } else {
            Self::Ref(Box::new(self), more)
        }
    }

    pub(super) fn constant(&self) -> Option<&Value> {
        if let Self::Constant(value) = self { Some(value) } else { None }
    }

    pub(super) fn name(&self) -> Option<&str> {
        if let Self::Var(name) = self { Some(name) } else { None }
    }

    /// The steps of a reference that starts with `root`.
    pub(super) fn below(&self, root: &str) -> Option<&[Self]> {
        let Self::Ref(head, steps) = self else { return None };
        (head.name() == Some(root)).then_some(steps)
    }

    /// `a.b["c"]` as its names.
    pub(super) fn dotted(&self) -> Option<Vec<String>> {
        let Self::Ref(head, steps) = self else { return Some(vec![self.name()?.to_owned()]) };
        let steps = steps.iter().map(|step| Some(step.constant()?.as_string().ok()?.to_string()));
        std::iter::once(head.name().map(str::to_owned)).chain(steps).collect()
    }

    /// The terms directly inside this one. Those of a comprehension belong to its body.
    pub(super) fn parts(&self) -> Vec<&Self> {
        match self {
            Self::Constant(_) | Self::Var(_) | Self::Comprehension(_) => Vec::new(),
            Self::Ref(head, steps) => std::iter::once(&**head).chain(steps).collect(),
            Self::Array(items) | Self::Set(items) => items.iter().collect(),
            Self::Object(fields) => fields.iter().flat_map(|(key, value)| [key, value]).collect(),
            Self::Call(call) => call.arguments.iter().collect(),
        }
    }

    pub(super) fn parts_mut(&mut self) -> Vec<&mut Self> {
        match self {
            Self::Constant(_) | Self::Var(_) | Self::Comprehension(_) => Vec::new(),
            Self::Ref(head, steps) => std::iter::once(&mut **head).chain(steps).collect(),
            Self::Array(items) | Self::Set(items) => items.iter_mut().collect(),
            Self::Object(fields) => fields.iter_mut().flat_map(|(key, value)| [key, value]).collect(),
            Self::Call(call) => call.arguments.iter_mut().collect(),
        }
    }

    /// Shows this term and all inside it, without entering comprehensions.
    pub(super) fn walk<'a>(&'a self, see: &mut impl FnMut(&'a Self)) {
        see(self);
        self.parts().into_iter().for_each(|part| part.walk(see));
    }

    /// The local variables outside comprehensions.
    pub(super) fn variables(&self) -> Vec<&str> {
        let mut names = Vec::new();
        self.walk(&mut |term| names.extend(term.name().filter(|name| name.contains('#'))));
        names
    }

    /// The terms that are matched with a whole value, or with an element or a field of it.
    pub(super) fn pattern_leaves(&self) -> Vec<&Self> {
        if let Self::Array(items) = self {
            items.iter().flat_map(Self::pattern_leaves).collect()
        } else if let Self::Object(fields) = self {
            fields.iter().flat_map(|(_, value)| value.pattern_leaves()).collect()
        } else {
            vec![self]
        }
    }

    /// The variables that matching a value with this term binds.
    pub(super) fn pattern_variables(&self) -> impl Iterator<Item = &str> {
        self.pattern_leaves().into_iter().filter_map(Self::name)
    }
}

/// The constants at the start of `steps`.
pub(super) fn constant_prefix(steps: &[Term]) -> Path {
    steps.iter().map_while(Term::constant).cloned().collect()
}

/// Splits a unification of two arrays or objects of one shape into those of their parts.
pub(super) fn pairs<'a>(left: &'a Term, right: &'a Term) -> Vec<(&'a Term, &'a Term)> {
    let same_key = |(left, right): (&(Term, Term), &(Term, Term))| {
        left.0.constant().is_some() && left.0.constant() == right.0.constant()
    };
    match (left, right) {
        (Term::Array(left), Term::Array(right)) if left.len() == right.len() => {
            left.iter().zip(right).flat_map(|(left, right)| pairs(left, right)).collect()
        }
        (Term::Object(left), Term::Object(right))
            if left.len() == right.len() && left.iter().zip(right).all(same_key) =>
        {
            left.iter().zip(right).flat_map(|(left, right)| pairs(&left.1, &right.1)).collect()
        }
        _ => vec![(left, right)],
    }
}

// === impl Statement ===

impl Statement {
    pub(super) fn new(origin: Origin, kind: Kind) -> Self {
        Self { origin, is_negated: false, kind, with: Vec::new() }
    }

    /// The terms of the statement itself, with the values of `with`. The variables of `every` belong to its body.
    pub(super) fn terms(&self) -> Vec<&Term> {
        let mut terms: Vec<&Term> = match &self.kind {
            Kind::Term(term) | Kind::Every([_, _, term], _) => vec![term],
            Kind::Unify(left, right) | Kind::Assign(left, right) => vec![left, right],
            Kind::Declare(_) => Vec::new(),
            Kind::Iterate(terms) => terms.iter().collect(),
            Kind::Logic(_, _, variables) => variables.iter().collect(),
        };
        terms.extend(self.with.iter().map(|with| &with.value));
        terms
    }

    /// The bodies directly inside the statement.
    pub(super) fn bodies(&self) -> Vec<&Body> {
        let mut bodies = Vec::new();
        for term in self.terms() {
            term.walk(&mut |term| {
                if let Term::Comprehension(comprehension) = term {
                    bodies.push(&comprehension.body);
                }
            });
        }
        if let Kind::Every(_, body) = &self.kind {
            bodies.push(body);
        } else if let Kind::Logic(_, operands, _) = &self.kind {
            bodies.extend(operands.iter().map(|operand| &operand.body));
        }
        bodies
    }
}

impl Kind {
    /// Like [`Statement::terms`], without the values of `with`.
    pub(super) fn terms_mut(&mut self) -> Vec<&mut Term> {
        match self {
            Self::Term(term) | Self::Every([_, _, term], _) => vec![term],
            Self::Unify(left, right) | Self::Assign(left, right) => vec![left, right],
            Self::Declare(_) | Self::Logic(..) => Vec::new(),
            Self::Iterate(terms) => terms.iter_mut().collect(),
        }
    }
}

impl Function {
    pub(super) fn is(&self, builtin: &str) -> bool {
        matches!(self, Self::Builtin(name) if name == builtin)
    }
}

/// The variable that holds a function's argument.
pub(super) fn parameter(index: usize) -> String {
    format!("#parameter{index}")
}

/// A variable as its author wrote it.
pub(super) fn written(variable: &str) -> &str {
    variable.split('#').next().unwrap_or_default()
}

/// `data.a.b[1]`.
pub(super) fn shown(path: &[Value]) -> String {
    let step = |key: &Value| key.as_string().map_or_else(|_| format!("[{key}]"), |name| format!(".{name}"));
    std::iter::once(DATA.to_owned()).chain(path.iter().map(step)).collect()
}
