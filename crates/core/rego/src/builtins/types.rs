//! The types of parameters, and the builtins that ask for the type of a value or assert it.

use regorus::Value;

use super::values::{self, array_of, set_of};
use super::{Builtin, Call, Outcome, builtin, require};

/// What OPA declares for a parameter: the kinds of value, and the kinds of their elements.
#[derive(Clone, Copy)]
pub(crate) struct Type {
    kinds: u8,
    elements: u8,
}

const NAMES: [&str; 7] = ["null", "boolean", "number", "string", "array", "object", "set"];

pub(super) const NULL: Type = Type::kind(0);
pub(super) const BOOLEAN: Type = Type::kind(1);
pub(super) const NUMBER: Type = Type::kind(2);
pub(super) const STRING: Type = Type::kind(3);
pub(super) const ARRAY: Type = Type::kind(4);
pub(super) const OBJECT: Type = Type::kind(5);
pub(super) const SET: Type = Type::kind(6);
pub(super) const LIST: Type = ARRAY.or(SET);
pub(super) const COLLECTION: Type = LIST.or(OBJECT);
pub(super) const ANY: Type = Type { kinds: u8::MAX, elements: u8::MAX };

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("cast_array", &[ANY], |call| Ok(array_of(call.elements(0)?.into_iter().cloned()))),
    builtin("cast_boolean", &[ANY], |call| cast(call, BOOLEAN)),
    builtin("cast_null", &[ANY], |call| cast(call, NULL)),
    builtin("cast_object", &[ANY], |call| cast(call, OBJECT)),
    builtin("cast_set", &[ANY], |call| Ok(set_of(call.elements(0)?.into_iter().cloned()))),
    builtin("cast_string", &[ANY], |call| cast(call, STRING)),
    builtin("is_array", &[ANY], |call| is(call, ARRAY)),
    builtin("is_boolean", &[ANY], |call| is(call, BOOLEAN)),
    builtin("is_null", &[ANY], |call| is(call, NULL)),
    builtin("is_number", &[ANY], |call| is(call, NUMBER)),
    builtin("is_object", &[ANY], |call| is(call, OBJECT)),
    builtin("is_set", &[ANY], |call| is(call, SET)),
    builtin("is_string", &[ANY], |call| is(call, STRING)),
    builtin("type_name", &[ANY], |call| Ok(Type::of_value(call.value(0)?).name().into())),
];

impl Type {
    const fn kind(index: u8) -> Self {
        Self { kinds: 1 << index, elements: u8::MAX }
    }

    pub(super) const fn or(self, other: Self) -> Self {
        Self { kinds: self.kinds | other.kinds, elements: self.elements & other.elements }
    }

    pub(super) const fn of(self, elements: Self) -> Self {
        Self { kinds: self.kinds, elements: elements.kinds }
    }

    fn of_value(value: &Value) -> Self {
        match value {
            Value::Null => NULL,
            Value::Bool(_) => BOOLEAN,
            Value::Number(_) => NUMBER,
            Value::String(_) => STRING,
            Value::Array(_) => ARRAY,
            Value::Object(_) => OBJECT,
            Value::Set(_) => SET,
            Value::Undefined => ANY,
        }
    }

    pub(crate) fn admits(self, value: &Value) -> bool {
        self.kinds & Self::of_value(value).kinds != 0
    }

    /// What is wanted instead of a literal, if OPA's type checker refuses it. In a set, one fitting element is enough.
    pub(crate) fn mismatch(self, literal: &Value) -> Option<String> {
        if !self.admits(literal) {
            return Some(self.name());
        }
        let element = Self { kinds: self.elements, elements: u8::MAX };
        let fits = |item: &Value| element.admits(item);
        let array_fits = values::array(literal).map_or(true, |items| items.iter().all(fits));
        let set_fits = values::set(literal).map_or(true, |items| items.is_empty() || items.iter().any(fits));
        (!(array_fits && set_fits))
            .then(|| format!("{} of {}", Self::of_value(literal).name(), element.name()))
    }

    /// For example "array or set".
    fn name(self) -> String {
        let named = NAMES.iter().zip(0..).filter(|(_, index)| self.kinds & (1u8 << index) != 0);
        named.map(|(name, _)| *name).collect::<Vec<_>>().join(" or ")
    }
}

fn is(call: &Call<'_>, wanted: Type) -> Outcome {
    Ok(wanted.admits(call.value(0)?).into())
}

fn cast(call: &Call<'_>, wanted: Type) -> Outcome {
    let value = call.value(0)?;
    require(wanted.admits(value)).map(|()| value.clone())
}
