//! One call of a builtin: its arguments by type. An argument of another type makes the call undefined.

use regorus::Value;
use regorus::value::{Object, Set};

use super::regex::Patterns;
use super::{Budget, Clock, OrUndefined, Outcome, values};

pub(super) struct Call<'a> {
    pub(super) arguments: &'a [Value],
    pub(super) budget: &'a mut Budget,
    pub(super) patterns: &'a mut Patterns,
    pub(super) clock: Clock<'a>,
}

impl<'a> Call<'a> {
    pub(super) fn value(&self, index: usize) -> Outcome<&'a Value> {
        self.arguments.get(index).or_undefined()
    }

    pub(super) fn text(&self, index: usize) -> Outcome<&'a str> {
        values::text(self.value(index)?)
    }

    pub(super) fn integer(&self, index: usize) -> Outcome<i64> {
        values::integer(self.value(index)?)
    }

    pub(super) fn array(&self, index: usize) -> Outcome<&'a [Value]> {
        values::array(self.value(index)?)
    }

    pub(super) fn object(&self, index: usize) -> Outcome<&'a Object> {
        values::object(self.value(index)?)
    }

    pub(super) fn set(&self, index: usize) -> Outcome<&'a Set> {
        values::set(self.value(index)?)
    }

    /// The elements of an array or a set.
    pub(super) fn elements(&self, index: usize) -> Outcome<Vec<&'a Value>> {
        values::elements(self.value(index)?)
    }
}
