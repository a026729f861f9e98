//! Answers a policy from the record of an earlier evaluation.

use std::sync::Arc;

use crate::{
    Answer, Attempt, BlobRead, BlobReference, Lookup, LookupError, Lookups, Observed, Trail, Unanswered,
};

/// Repeats the recorded answers, and fails where the registry failed.
#[derive(Default)]
pub(crate) struct Recorded {
    lookups: Arc<[(Lookup, Answer)]>,
    observed: Option<Arc<Observed>>,
    unanswered: Option<Unanswered>,
    live: Option<Arc<dyn Lookups>>,
}

impl Recorded {
    pub(crate) fn of(Trail { lookups, input, .. }: &Trail) -> Self {
        Self { lookups: Arc::clone(lookups), observed: input.observed.clone(), unanswered: None, live: None }
    }

    pub(crate) fn of_failure(Attempt { lookups, input, unanswered, .. }: &Attempt) -> Self {
        let (observed, unanswered) = (input.observed.clone(), unanswered.clone());
        Self { lookups: Arc::clone(lookups), observed, unanswered, live: None }
    }

    /// Asks `live` for the rest. Two evaluations thus see the same state, as far as they ask the same.
    pub(crate) fn or(self, live: Arc<dyn Lookups>) -> Self {
        Self { live: Some(live), ..self }
    }

    fn live(&self) -> Result<&dyn Lookups, LookupError> {
        self.live.as_deref().ok_or(LookupError::NotRecorded)
    }
}

impl Lookups for Recorded {
    fn answer(&self, lookup: &Lookup) -> Result<Answer, LookupError> {
        if let Some((_, answer)) = self.lookups.iter().find(|(asked, _)| asked == lookup) {
            return Ok(answer.clone());
        }
        match self.unanswered.as_ref().filter(|unanswered| unanswered.lookup == *lookup) {
            Some(unanswered) => Err(LookupError::Unavailable(unanswered.reason.clone())),
            None => self.live()?.answer(lookup),
        }
    }

    fn read_blob(&self, reference: &BlobReference) -> BlobRead {
        match (self.observed.as_ref().and_then(|observed| observed.blob(reference)), self.live()) {
            (Some(text), _) => BlobRead::Ready(text),
            (None, Ok(live)) => live.read_blob(reference),
            (None, Err(error)) => BlobRead::Ready(Err(error.into())),
        }
    }

    fn now_ns(&self) -> Result<i64, LookupError> {
        self.observed.as_ref().and_then(|observed| observed.now_ns).map_or_else(|| self.live()?.now_ns(), Ok)
    }
}
