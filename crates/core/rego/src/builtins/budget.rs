//! Limits on what builtins produce and compute, counted in bytes and steps, so that a replay meets the same ones.
//!
//! The interpreter looks at the clock only between calls, and `numbers.range(1, 3e8)` alone would take gigabytes.

use regorus::Value;

use super::numbers::long::Long;
use super::{Outcome, Stop};

/// Maximum output of one call, in bytes: as much as the largest manifest.
const CALL_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum output of all calls in one evaluation, in bytes. Calls that only select from their input do not count.
const EVALUATION_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Maximum work in one evaluation of the builtins whose time is not linear in their input. A step is about one
/// comparison of two characters.
const EVALUATION_STEPS_MAX: usize = 1 << 29;

/// Approximate size of one element of a collection, in bytes.
const ELEMENT_BYTES: usize = 32;

/// Maximum nesting of what builtins parse or walk. They recurse, and so does dropping a value.
const DEPTH_MAX: usize = 128;

/// What one evaluation has used.
#[derive(Default)]
pub(super) struct Budget {
    call_bytes: usize,
    evaluation_bytes: usize,
    steps: usize,
    pub(super) long: Long,
}

impl Budget {
    pub(super) fn begin_call(&mut self) {
        self.call_bytes = 0;
    }

    /// Counts output. Call it before the memory is taken, unless the output is a small multiple of an argument.
    pub(super) fn bytes(&mut self, bytes: usize) -> Outcome<()> {
        self.call_bytes = self.call_bytes.saturating_add(bytes);
        if self.call_bytes > CALL_BYTES_MAX {
            return Err(Stop::Exceeded("a result of more than 4 MiB"));
        }
        self.evaluation_bytes += bytes;
        if self.evaluation_bytes > EVALUATION_BYTES_MAX {
            return Err(Stop::Exceeded("results of more than 32 MiB in one evaluation"));
        }
        Ok(())
    }

    pub(super) fn elements(&mut self, count: usize) -> Outcome<()> {
        self.bytes(count.saturating_mul(ELEMENT_BYTES))
    }

    /// Counts `count` operations of `each` steps, before they are done.
    pub(super) fn steps(&mut self, count: usize, each: usize) -> Outcome<()> {
        self.steps = self.steps.saturating_add(count.saturating_mul(each));
        if self.steps > EVALUATION_STEPS_MAX {
            return Err(Stop::Exceeded("too much work in one evaluation"));
        }
        Ok(())
    }

    /// Counts a visit of one node of a value. Values share parts, so a small one can have very many nodes.
    pub(super) fn visit(&mut self) -> Outcome<()> {
        self.steps(1, 128)
    }

    /// Counts a finished text and makes it a value.
    pub(super) fn text(&mut self, text: String) -> Outcome {
        self.bytes(text.len())?;
        Ok(text.into())
    }

    pub(super) fn push(&mut self, out: &mut String, text: &str) -> Outcome<()> {
        self.bytes(text.len())?;
        out.push_str(text);
        Ok(())
    }

    /// An array of parts of one text.
    pub(super) fn texts<'a>(&mut self, texts: impl IntoIterator<Item = &'a str>) -> Outcome {
        let counted =
            texts.into_iter().map(|text| self.bytes(ELEMENT_BYTES + text.len()).map(|()| text.into()));
        counted.collect::<Outcome<Vec<Value>>>().map(Value::from)
    }
}

/// The next level of nesting. Clients choose how deep their documents are, so too many levels are not the policy's
/// fault.
pub(super) fn deeper(depth: usize) -> Outcome<usize> {
    if depth < DEPTH_MAX { Ok(depth + 1) } else { Err(Stop::Unsupported("more than 128 levels of nesting")) }
}
