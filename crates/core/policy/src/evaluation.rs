//! One run of a policy: its input and its result.

use crate::Explanation;
use crate::output::Output;
use crate::recorder::Recorder;

/// The input of one evaluation.
#[derive(Clone)]
pub(crate) struct Evaluation {
    /// The input that the policy sees, as JSON text.
    pub(crate) input: String,
    pub(crate) host: Recorder,
    /// Whether to explain the evaluation.
    pub(crate) explain: bool,
}

/// The output and, on request, an explanation.
pub(crate) type Evaluated = (Output, Option<Explanation>);
