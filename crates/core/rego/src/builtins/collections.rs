//! Arrays, sets, aggregates and comparisons.

use std::cmp::Ordering;

use regorus::Value;
use regorus::value::Set;

use super::types::{ANY, ARRAY, COLLECTION, LIST, NUMBER, SET, STRING};
use super::values::{self, array_of, compare, set_of};
use super::{Builtin, Call, OrUndefined, Outcome, Stop, builtin};

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("all", &[LIST], |call| Ok(call.elements(0)?.into_iter().all(is_true).into())),
    builtin("and", &[SET, SET], |call| Ok(call.set(0)?.intersection(call.set(1)?).into())),
    builtin("any", &[LIST], |call| Ok(call.elements(0)?.into_iter().any(is_true).into())),
    builtin("array.concat", &[ARRAY, ARRAY], concat),
    builtin("array.flatten", &[ARRAY], flatten),
    builtin("array.reverse", &[ARRAY], |call| Ok(array_of(call.array(0)?.iter().rev().cloned()))),
    builtin("array.slice", &[ARRAY, NUMBER, NUMBER], slice),
    builtin("count", &[COLLECTION.or(STRING)], count),
    builtin("equal", &[ANY, ANY], |call| ordered(call, Ordering::is_eq)),
    builtin("gt", &[ANY, ANY], |call| ordered(call, Ordering::is_gt)),
    builtin("gte", &[ANY, ANY], |call| ordered(call, Ordering::is_ge)),
    builtin("intersection", &[SET.of(SET)], intersection),
    builtin("lt", &[ANY, ANY], |call| ordered(call, Ordering::is_lt)),
    builtin("lte", &[ANY, ANY], |call| ordered(call, Ordering::is_le)),
    builtin("max", &[LIST], |call| {
        call.elements(0)?.into_iter().max_by(|a, b| compare(a, b)).cloned().or_undefined()
    }),
    builtin("min", &[LIST], |call| {
        call.elements(0)?.into_iter().min_by(|a, b| compare(a, b)).cloned().or_undefined()
    }),
    builtin("neq", &[ANY, ANY], |call| ordered(call, Ordering::is_ne)),
    builtin("or", &[SET, SET], |call| Ok(call.set(0)?.union(call.set(1)?).into())),
    builtin("set_diff", &[SET, SET], difference),
    builtin("sort", &[LIST], sort),
    builtin("union", &[SET.of(SET)], union),
];

fn is_true(value: &Value) -> bool {
    matches!(value, Value::Bool(true))
}

fn ordered(call: &Call<'_>, holds: fn(Ordering) -> bool) -> Outcome {
    Ok(holds(compare(call.value(0)?, call.value(1)?)).into())
}

fn count(call: &mut Call<'_>) -> Outcome {
    match call.value(0)? {
        Value::Array(items) => Ok(items.len().into()),
        Value::Set(items) => Ok(items.len().into()),
        Value::Object(fields) => Ok(fields.len().into()),
        Value::String(text) => Ok(text.chars().count().into()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Undefined => Err(Stop::Undefined),
    }
}

fn sort(call: &mut Call<'_>) -> Outcome {
    let mut items = call.elements(0)?;
    items.sort_by(|left, right| compare(left, right));
    Ok(array_of(items.into_iter().cloned()))
}

fn concat(call: &mut Call<'_>) -> Outcome {
    let (left, right) = (call.array(0)?, call.array(1)?);
    call.budget.elements(left.len() + right.len())?;
    Ok([left, right].concat().into())
}

/// Flattens one level.
fn flatten(call: &mut Call<'_>) -> Outcome {
    let mut flat = Vec::new();
    for item in call.array(0)? {
        let items = values::array(item).unwrap_or(std::slice::from_ref(item));
        call.budget.elements(items.len())?;
        flat.extend_from_slice(items);
    }
    Ok(flat.into())
}

fn slice(call: &mut Call<'_>) -> Outcome {
    let (items, start) = (call.array(0)?, call.integer(1)?);
    // OPA does not look at the end then, so it may be anything.
    if usize::try_from(start).is_ok_and(|start| start >= items.len()) {
        return Ok(Value::new_array());
    }
    let clamped = |index: i64| usize::try_from(index).unwrap_or(0).min(items.len());
    Ok(items.get(clamped(start)..clamped(call.integer(2)?)).unwrap_or_default().to_vec().into())
}

pub(super) fn difference(call: &mut Call<'_>) -> Outcome {
    Ok(call.set(0)?.difference(call.set(1)?).into())
}

fn sets<'a>(call: &Call<'a>) -> Outcome<Vec<&'a Set>> {
    call.set(0)?.iter().map(values::set).collect()
}

fn intersection(call: &mut Call<'_>) -> Outcome {
    let common = sets(call)?.into_iter().cloned().reduce(|left, right| left.intersection(&right));
    Ok(common.map_or_else(Value::new_set, Value::from))
}

fn union(call: &mut Call<'_>) -> Outcome {
    Ok(set_of(sets(call)?.into_iter().flat_map(Set::iter).cloned()))
}
