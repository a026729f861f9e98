//! YAML, as OPA converts it from and to JSON.

use regorus::Value;

use super::types::{ANY, STRING};
use super::{Builtin, Context, builtin, validity};

mod read;
mod scalar;
mod write;

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("yaml.is_valid", &[STRING], |call| {
        validity(call.text(0).and_then(|text| read::parse(call.budget, text)))
    }),
    builtin("yaml.marshal", &[ANY], write::marshal),
    builtin("yaml.unmarshal", &[STRING], |call| {
        let text = call.text(0)?;
        read::parse(call.budget, text)
    }),
];

/// Reads the text of a `METADATA` comment.
pub(crate) fn annotation(context: &mut Context, text: &str) -> Option<Value> {
    read::parse_with(&mut context.budget, text, read::Dates::AsTimes).ok()
}
