//! The functions `g_…`, with which a compiled policy does what the interpreter would not do as OPA does.
//!
//! The interpreter's `input` is an object of all that a compiled policy reads: `i` is the policy's input, `d` its data
//! and `c` its constants. `with` adds `w`, the replaced paths of `data`, and `m`, the replaced functions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use regorus::Value;

use super::shown::{shorten, shown};
use crate::builtins::{self, values};
use crate::error::RunError;
use crate::explanation::Explanation;

pub(super) mod documents;

/// Maximum number of steps in all paths of one `walk`: ten times what the largest data document needs.
const WALKED_MAX: usize = 4_000_000;

/// Maximum number of values of rules that a trace keeps. A test may evaluate a rule again and again.
const NOTES_MAX: usize = 100_000;

/// What a traced program reported.
#[derive(Default)]
pub(super) struct Trace {
    pub(super) reached: BTreeSet<usize>,
    /// The index of each evaluated rule, and its value.
    pub(super) notes: Vec<(usize, Option<Value>)>,
    /// Each with its line.
    pub(super) prints: Vec<(u32, String)>,
    /// It ends the evaluation.
    pub(super) failure: Option<RunError>,
}

/// The trace of the current evaluation, shared by the functions of one engine.
#[derive(Clone, Default)]
pub(super) struct Runtime(Arc<Mutex<Trace>>);

/// `None` makes the call undefined.
type Outcome = Result<Option<Value>, RunError>;
type Pure = fn(&[Value]) -> Outcome;
type Reporting = fn(&mut Trace, &[Value]) -> Option<Value>;

/// Name, number of arguments, function.
const PURE: &[(&str, u8, Pure)] = &[
    ("g_build", 3, documents::build),
    ("g_get", 2, |all| Ok(two(all).and_then(|(collection, key)| get(collection, key)))),
    ("g_is_array", 2, |all| {
        Ok(two(all)
            .map(|(value, length)| (value.as_array().ok().map(|items| items.len()) == index(length)).into()))
    }),
    ("g_is_kept", 2, |all| Ok(two(all).map(|(input, path)| documents::is_kept(input, items(path)).into()))),
    ("g_is_object", 2, |all| {
        Ok(two(all).map(|(value, length)| {
            (value.as_object().ok().map(|fields| fields.len()) == index(length)).into()
        }))
    }),
    ("g_keys", 1, |all| Ok(all.first().and_then(keys).map(Value::from))),
    ("g_member", 2, |all| Ok(two(all).map(|(value, collection)| is_member(value, collection).into()))),
    ("g_member_at", 3, member_at),
    ("g_object", 2, object),
    ("g_only", 3, only),
    ("g_parts", 2, parts),
    ("g_same", 1, |all| Ok(all.first().cloned())),
    ("g_select", 3, documents::select),
    ("g_stored", 2, |all| Ok(two(all).and_then(|(collection, key)| stored(collection, key)))),
    ("g_values", 1, |all| Ok(all.first().and_then(elements))),
    ("g_walk", 1, walk),
    ("g_with", 3, documents::with),
];

const REPORTING: &[(&str, u8, Reporting)] =
    &[("g_note", 2, note), ("g_print", 2, print), ("g_reach", 1, reach)];

// === impl Runtime ===

impl Runtime {
    pub(super) fn equip(&self, mut engine: regorus::Engine) -> Result<regorus::Engine, RunError> {
        let unusable =
            |error: String| RunError::Policy(format!("cannot register functions with the engine: {error}"));
        for &(name, arguments, function) in PURE {
            let runtime = self.clone();
            let call = move |values: Vec<Value>| {
                let value =
                    function(&values).inspect_err(|error| runtime.trace().failure = Some(error.clone()))?;
                Ok(value.unwrap_or(Value::Undefined))
            };
            engine
                .add_extension(name.to_owned(), arguments, Box::new(call))
                .map_err(|error| unusable(error.to_string()))?;
        }
        for &(name, arguments, function) in REPORTING {
            let runtime = self.clone();
            let call = move |values: Vec<Value>| {
                Ok(function(&mut runtime.trace(), &values).unwrap_or(Value::Undefined))
            };
            engine
                .add_extension(name.to_owned(), arguments, Box::new(call))
                .map_err(|error| unusable(error.to_string()))?;
        }
        Ok(engine)
    }

    /// Ends an evaluation.
    pub(super) fn take(&self) -> Trace {
        std::mem::take(&mut self.trace())
    }

    fn trace(&self) -> MutexGuard<'_, Trace> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The interpreter's `input`.
pub(super) fn environment(input: Value, data: &Value, constants: &Value) -> Value {
    let fields = [("c", constants.clone()), ("d", data.clone()), ("i", input)];
    let defined = fields.into_iter().filter(|(_, value)| *value != Value::Undefined);
    defined.map(|(name, value)| (name.into(), value)).collect::<BTreeMap<Value, Value>>().into()
}

// === arguments ===

fn two(arguments: &[Value]) -> Option<(&Value, &Value)> {
    arguments.first().zip(arguments.get(1))
}

pub(super) fn items(array: &Value) -> &[Value] {
    if let Value::Array(items) = array { items.as_slice() } else { &[] }
}

fn index(number: &Value) -> Option<usize> {
    if let Value::Number(number) = number { usize::try_from(number.as_u64()?).ok() } else { None }
}

fn conflict(line: &Value, what: &str) -> RunError {
    RunError::Policy(format!("line {line}: {what}"))
}

// === collections ===

fn get(collection: &Value, key: &Value) -> Option<Value> {
    match collection {
        Value::Array(all) => all.get(index(key)?).cloned(),
        Value::Object(fields) => fields.get(key).cloned(),
        Value::Set(members) => members.get(key).cloned(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => None,
    }
}

/// A step into the data document. OPA's store takes every step as a text: `1` finds the key `"1"`, and the reverse.
fn stored(collection: &Value, key: &Value) -> Option<Value> {
    get(collection, key).or_else(|| match (collection, key) {
        (Value::Object(fields), Value::Number(_)) => fields.get(&builtins::spelling(key)?.into()).cloned(),
        (Value::Array(all), Value::String(text)) => all.get(text.parse::<usize>().ok()?).cloned(),
        _ => None,
    })
}

/// In OPA's order.
fn keys(collection: &Value) -> Option<Vec<Value>> {
    match collection {
        Value::Array(all) => Some((0..all.len()).map(Value::from).collect()),
        Value::Object(fields) => {
            Some(values::entries(fields).into_iter().map(|(key, _)| key.clone()).collect())
        }
        Value::Set(members) => Some(values::members(members).into_iter().cloned().collect()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => None,
    }
}

fn elements(collection: &Value) -> Option<Value> {
    if let Value::Object(fields) = collection {
        return Some(
            values::entries(fields).into_iter().map(|(_, value)| value.clone()).collect::<Vec<_>>().into(),
        );
    }
    if let Value::Array(_) = collection {
        Some(collection.clone())
    } else {
        keys(collection).map(Value::from)
    }
}

fn is_member(value: &Value, collection: &Value) -> bool {
    match collection {
        Value::Array(all) => all.iter().any(|item| item == value),
        Value::Object(fields) => fields.values().any(|field| field == value),
        Value::Set(members) => members.contains(value),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => false,
    }
}

fn member_at(arguments: &[Value]) -> Outcome {
    let [key, value, collection] = arguments else { return Ok(None) };
    Ok(Some((get(collection, key).as_ref() == Some(value)).into()))
}

/// Every `[path, value]` in a value, parents first.
fn walk(arguments: &[Value]) -> Outcome {
    let mut waiting: Vec<(Vec<Value>, Value)> =
        arguments.iter().map(|root| (Vec::new(), root.clone())).collect();
    let (mut found, mut steps) = (Vec::new(), 0);
    while let Some((path, value)) = waiting.pop() {
        for key in keys(&value).unwrap_or_default().into_iter().rev() {
            steps += path.len() + 1;
            if steps > WALKED_MAX {
                return Err(RunError::Exceeded("walk: the value is too large".to_owned()));
            }
            waiting
                .extend(get(&value, &key).map(|inner| (path.iter().cloned().chain([key]).collect(), inner)));
        }
        found.push(Value::from(vec![path.into(), value]));
    }
    Ok(Some(found.into()))
}

// === conflicts ===

/// The object of a comprehension's `[key, value]` pairs.
fn object(arguments: &[Value]) -> Outcome {
    let [line, pairs] = arguments else { return Ok(None) };
    let mut fields = BTreeMap::new();
    for (key, value) in items(pairs).iter().filter_map(|pair| two(items(pair))) {
        if fields.entry(key.clone()).or_insert_with(|| value.clone()) != value {
            return Err(conflict(line, &format!("the key {} of an object has two values", shown(key))));
        }
    }
    Ok(Some(fields.into()))
}

/// The value of a rule or function, from the arrays of values that its definitions gave.
fn only(arguments: &[Value]) -> Outcome {
    let [line, Value::String(name), lists] = arguments else { return Ok(None) };
    let mut all = items(lists).iter().flat_map(items);
    let first = all.next();
    match first.zip(all.find(|other| Some(*other) != first)) {
        Some(_) => Err(conflict(line, &format!("{name} has two different values"))),
        None => Ok(first.cloned()),
    }
}

// === templates and reports ===

/// The format and the arguments with which `sprintf` makes a template's text, from the set of values of each part.
fn parts(arguments: &[Value]) -> Outcome {
    let [line, sets] = arguments else { return Ok(None) };
    let part = |set: &Value| match keys(set).unwrap_or_default().as_slice() {
        [] => Ok("<undefined>".into()),
        [value] => Ok(builtins::spelling(value).map_or_else(|| value.clone(), Value::from)),
        _ => Err(conflict(line, "a part of a template has two values")),
    };
    let parts = items(sets).iter().map(part).collect::<Result<Vec<_>, _>>()?;
    Ok(Some(vec!["%v".repeat(parts.len()).into(), parts.into()].into()))
}

fn print(trace: &mut Trace, arguments: &[Value]) -> Option<Value> {
    let (line, sets) = two(arguments)?;
    if trace.prints.len() < Explanation::PRINTS_MAX && !trace.reached.is_empty() {
        let word = |set: &Value| match keys(set).unwrap_or_default().first() {
            Some(Value::String(text)) => text.to_string(),
            Some(value) => shown(value).to_string(),
            None => "<undefined>".to_owned(),
        };
        let text = items(sets).iter().map(word).collect::<Vec<_>>().join(" ");
        trace.prints.push((line.as_u32().ok()?, shorten(text)));
    }
    Some(true.into())
}

fn reach(trace: &mut Trace, arguments: &[Value]) -> Option<Value> {
    trace.reached.insert(index(arguments.first()?)?);
    Some(true.into())
}

/// Takes a rule's value in an array, which is empty if the rule is undefined.
fn note(trace: &mut Trace, arguments: &[Value]) -> Option<Value> {
    let (rule, value) = two(arguments)?;
    let value = items(value).first().cloned();
    if trace.notes.len() < NOTES_MAX {
        trace.notes.push((index(rule)?, value.clone()));
    }
    value
}
