//! Paths into a document, and `json.filter` and `json.remove`, which keep or drop what they lead to.

use std::collections::BTreeMap;

use regorus::Value;

use crate::builtins::budget::deeper;
use crate::builtins::values::{self, array_of, object_of, set_of};
use crate::builtins::{Budget, Call, Outcome};

/// A path is an array of keys, or a JSON pointer whose first slash may be missing.
pub(super) fn parse(budget: &mut Budget, path: &Value) -> Outcome<Vec<Value>> {
    let keys = match values::text(path) {
        Ok("") => Vec::new(),
        Ok(pointer) => pointer
            .trim_start_matches('/')
            .split('/')
            .map(|key| key.replace("~1", "/").replace("~0", "~").into())
            .collect(),
        Err(_) => values::array(path)?.to_vec(),
    };
    budget.elements(keys.len())?;
    Ok(keys)
}

/// Keeps only what the paths lead to if `listed`, and only the rest otherwise.
pub(super) fn select(call: &mut Call<'_>, listed: bool) -> Outcome {
    call.object(0)?;
    let document = call.value(0)?;
    let paths =
        call.elements(1)?.into_iter().map(|path| parse(call.budget, path)).collect::<Outcome<Vec<_>>>()?;
    let paths: Vec<&[Value]> = paths.iter().map(Vec::as_slice).collect();
    Selection { budget: call.budget, listed }.within(document, &paths, 0)
}

struct Selection<'a> {
    budget: &'a mut Budget,
    listed: bool,
}

impl Selection<'_> {
    fn within(&mut self, value: &Value, paths: &[&[Value]], depth: usize) -> Outcome {
        let mut below: BTreeMap<&Value, Vec<&[Value]>> = BTreeMap::new();
        for (key, rest) in paths.iter().filter_map(|path| path.split_first()) {
            below.entry(key).or_default().push(rest);
        }
        let children: Vec<(Value, &Value)> = match value {
            Value::Object(fields) => fields.iter().map(|(key, item)| (key.clone(), item)).collect(),
            Value::Set(items) => items.iter().map(|item| (item.clone(), item)).collect(),
            // An index is a string here, even in a path that is an array.
            Value::Array(items) => {
                items.iter().enumerate().map(|(index, item)| (index.to_string().into(), item)).collect()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => {
                return Ok(value.clone());
            }
        };
        let mut kept = Vec::new();
        for (key, child) in children {
            self.budget.visit()?;
            match below.get(&key) {
                Some(paths) if !paths.iter().any(|path| path.is_empty()) => {
                    kept.push((key, self.within(child, paths, deeper(depth)?)?))
                }
                found if found.is_some() == self.listed => kept.push((key, child.clone())),
                Some(_) | None => {}
            }
        }
        if let Value::Object(_) = value {
            return Ok(object_of(kept));
        }
        let kept = kept.into_iter().map(|(_, child)| child);
        Ok(if let Value::Set(_) = value { set_of(kept) } else { array_of(kept) })
    }
}
