//! The interpreter's values as OPA sees them: their parts and their order.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;
use regorus::value::{Object, Set};

use super::{OrUndefined, Outcome, Stop};

pub(super) fn text(value: &Value) -> Outcome<&str> {
    if let Value::String(text) = value { Ok(text) } else { Err(Stop::Undefined) }
}

pub(super) fn text_field<'a>(object: &'a Object, name: &str) -> Outcome<&'a str> {
    text(object.get(&name.into()).or_undefined()?)
}

pub(super) fn integer(value: &Value) -> Outcome<i64> {
    if let Value::Number(number) = value { number.as_i64().or_undefined() } else { Err(Stop::Undefined) }
}

pub(super) fn array(value: &Value) -> Outcome<&[Value]> {
    if let Value::Array(items) = value { Ok(items.as_slice()) } else { Err(Stop::Undefined) }
}

pub(super) fn object(value: &Value) -> Outcome<&Object> {
    if let Value::Object(fields) = value { Ok(fields) } else { Err(Stop::Undefined) }
}

pub(super) fn set(value: &Value) -> Outcome<&Set> {
    if let Value::Set(items) = value { Ok(items) } else { Err(Stop::Undefined) }
}

/// The elements of an array, or those of a set in OPA's order.
pub(super) fn elements(value: &Value) -> Outcome<Vec<&Value>> {
    array(value).map(|items| items.iter().collect()).or_else(|_| set(value).map(members))
}

pub(crate) fn members(set: &Set) -> Vec<&Value> {
    let mut items: Vec<_> = set.iter().collect();
    items.sort_by(|left, right| compare(left, right));
    items
}

/// The keys and values of an object in OPA's order.
pub(crate) fn entries(object: &Object) -> Vec<(&Value, &Value)> {
    let mut entries: Vec<_> = object.iter().collect();
    entries.sort_by(|left, right| compare(left.0, right.0));
    entries
}

/// OPA's order of all values. The interpreter's own puts sets before objects.
pub(super) fn compare(left: &Value, right: &Value) -> Ordering {
    fn each<'a>(
        left: impl IntoIterator<Item = &'a Value>,
        right: impl IntoIterator<Item = &'a Value>,
    ) -> Ordering {
        let mut right = right.into_iter();
        for left in left {
            let order = right.next().map_or(Ordering::Greater, |right| compare(left, right));
            if order.is_ne() {
                return order;
            }
        }
        right.next().map_or(Ordering::Equal, |_| Ordering::Less)
    }
    let flat = |object| entries(object).into_iter().flat_map(<[&Value; 2]>::from);
    match (left, right) {
        (Value::Array(left), Value::Array(right)) => each(left.iter(), right.iter()),
        (Value::Set(left), Value::Set(right)) => each(members(left), members(right)),
        (Value::Object(left), Value::Object(right)) => each(flat(left), flat(right)),
        (Value::Object(_), Value::Set(_)) => Ordering::Less,
        (Value::Set(_), Value::Object(_)) => Ordering::Greater,
        _ => left.cmp(right),
    }
}

pub(super) fn array_of(items: impl IntoIterator<Item = impl Into<Value>>) -> Value {
    items.into_iter().map(Into::into).collect::<Vec<Value>>().into()
}

pub(super) fn set_of(items: impl IntoIterator<Item = impl Into<Value>>) -> Value {
    items.into_iter().map(Into::into).collect::<BTreeSet<Value>>().into()
}

pub(super) fn object_of(fields: impl IntoIterator<Item = (impl Into<Value>, Value)>) -> Value {
    fields.into_iter().map(|(key, value)| (key.into(), value)).collect::<BTreeMap<Value, Value>>().into()
}

/// OPA's strings hold any bytes, the interpreter's only UTF-8.
pub(super) fn utf8(bytes: Vec<u8>) -> Outcome<String> {
    String::from_utf8(bytes).map_err(|_| Stop::Unsupported("a result that is not UTF-8"))
}
