//! The `object` builtins.

use std::collections::BTreeSet;

use regorus::Value;
use regorus::value::Object;

use super::budget::deeper;
use super::types::{ANY, ARRAY, COLLECTION, OBJECT};
use super::values::{self, object_of, set_of};
use super::{Budget, Builtin, Call, OrUndefined, Outcome, builtin};

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("object.filter", &[OBJECT, COLLECTION], |call| select(call, true)),
    builtin("object.get", &[OBJECT, ANY, ANY], get),
    builtin("object.keys", &[OBJECT], |call| Ok(set_of(call.object(0)?.keys().cloned()))),
    builtin("object.remove", &[OBJECT, COLLECTION], |call| select(call, false)),
    builtin("object.subset", &[COLLECTION, COLLECTION], subset),
    builtin("object.union", &[OBJECT, OBJECT], |call| union(call.budget, call.arguments)),
    builtin("object.union_n", &[ARRAY.of(OBJECT)], |call| {
        let objects = call.array(0)?;
        union(call.budget, objects)
    }),
];

/// The fields whose keys are listed, or the others.
fn select(call: &Call<'_>, listed: bool) -> Outcome {
    let keys = call.object(1).map(|object| object.keys().collect()).or_else(|_| call.elements(1))?;
    let keys: BTreeSet<&Value> = keys.into_iter().collect();
    let kept = call.object(0)?.iter().filter(|(key, _)| keys.contains(key) == listed);
    Ok(object_of(kept.map(|(key, value)| (key.clone(), value.clone()))))
}

/// An array as the key is a path.
fn get(call: &mut Call<'_>) -> Outcome {
    let (object, key) = (call.object(0)?, call.value(1)?);
    let found = match values::array(key) {
        Ok(path) => path.iter().try_fold(call.value(0)?, child),
        Err(_) => object.get(key),
    };
    Ok(found.unwrap_or(call.value(2)?).clone())
}

fn child<'a>(parent: &'a Value, key: &Value) -> Option<&'a Value> {
    match parent {
        Value::Object(fields) => fields.get(key),
        Value::Array(items) => items.get(usize::try_from(values::integer(key).ok()?).ok()?),
        Value::Set(items) => items.get(key),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => None,
    }
}

fn union(budget: &mut Budget, objects: &[Value]) -> Outcome {
    let mut merged = Object::new();
    for object in objects {
        merge(budget, &mut merged, values::object(object)?, 0)?;
    }
    Ok(merged.into())
}

/// Objects are merged; anything else in `newer` replaces what was there.
fn merge(budget: &mut Budget, older: &mut Object, newer: &Object, depth: usize) -> Outcome<()> {
    for (key, value) in newer.iter() {
        budget.visit()?;
        if let (Some(Value::Object(older)), Value::Object(newer)) = (older.get_mut(key), value) {
            budget.elements(newer.len())?;
            merge(budget, regorus::Rc::make_mut(older), newer, deeper(depth)?)?;
        } else {
            older.insert(key.clone(), value.clone());
        }
    }
    Ok(())
}

fn subset(call: &mut Call<'_>) -> Outcome {
    let (whole, part) = (call.value(0)?, call.value(1)?);
    if let (Value::Array(whole), Value::Set(part)) = (whole, part) {
        let whole: BTreeSet<&Value> = whole.iter().collect();
        return Ok(part.iter().all(|item| whole.contains(item)).into());
    }
    contains(call.budget, whole, part, 0)?.map(Value::from).or_undefined()
}

/// `None` unless both are collections of the same kind. An array contains its runs of elements.
fn contains(budget: &mut Budget, whole: &Value, part: &Value, depth: usize) -> Outcome<Option<bool>> {
    budget.visit()?;
    match (whole, part) {
        (Value::Set(whole), Value::Set(part)) => Ok(Some(part.is_subset(whole))),
        (Value::Array(whole), Value::Array(part)) => {
            budget.steps(whole.len(), part.len())?;
            Ok(Some(
                part.is_empty() || whole.as_slice().windows(part.len()).any(|run| run == part.as_slice()),
            ))
        }
        (Value::Object(whole), Value::Object(part)) => {
            for (key, part) in part.iter() {
                let Some(whole) = whole.get(key) else { return Ok(Some(false)) };
                if !contains(budget, whole, part, deeper(depth)?)?.unwrap_or_else(|| whole == part) {
                    return Ok(Some(false));
                }
            }
            Ok(Some(true))
        }
        _ => Ok(None),
    }
}
