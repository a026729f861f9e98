//! JSON texts, and changes to documents by path.

use regorus::Value;

use super::types::{ANY, ARRAY, LIST, OBJECT, STRING, Type};
use super::{Builtin, Call, Outcome, Stop, builtin, validity, values};

mod patch;
mod paths;
pub(super) mod read;
pub(super) mod write;

use write::Layout;

const PATHS: Type = LIST.of(STRING.or(ARRAY));

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("json.filter", &[OBJECT, PATHS], |call| paths::select(call, true)),
    builtin("json.is_valid", &[STRING], |call| validity(call.text(0).and_then(read::check))),
    builtin("json.marshal", &[ANY], |call| {
        let value = call.value(0)?;
        write::compact(call.budget, value).map(Value::from)
    }),
    builtin("json.marshal_with_options", &[ANY, OBJECT], marshal_with_options),
    builtin("json.patch", &[ANY, ARRAY.of(OBJECT)], patch::patch),
    builtin("json.pointer_escape", &[STRING], |call| {
        let escaped = call.text(0)?.replace('~', "~0").replace('/', "~1");
        call.budget.text(escaped)
    }),
    builtin("json.remove", &[OBJECT, PATHS], |call| paths::select(call, false)),
    builtin("json.unmarshal", &[STRING], |call| read::parse(call.text(0)?)),
];

/// A prefix or an indent asks for lines, unless `pretty` says otherwise.
fn marshal_with_options(call: &mut Call<'_>) -> Outcome {
    let (value, options) = (call.value(0)?, call.object(1)?);
    let (mut layout, mut pretty) = (Layout { prefix: "", indent: "\t" }, !options.is_empty());
    for (key, option) in options.iter() {
        match (values::text(key)?, option) {
            ("prefix", Value::String(prefix)) => layout.prefix = prefix,
            ("indent", Value::String(indent)) => layout.indent = indent,
            ("pretty", Value::Bool(wanted)) => pretty = *wanted,
            _ => return Err(Stop::Undefined),
        }
    }
    write::text(call.budget, value, pretty.then_some(layout)).map(Value::from)
}
