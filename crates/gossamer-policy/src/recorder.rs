//! Answers a policy's lookups from the registry and the request, and records them for the trail.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::engine::Host;
use crate::{Answer, BODY_BYTES_MAX, Body, EvalError, Lookup, LookupError, Lookups, Unanswered};

/// Maximum number of lookups in one evaluation. A router makes one or two.
const LOOKUPS_MAX: usize = 64;

/// The host of one evaluation in this process. Clones share one record.
///
/// A clone counts no reference to the registry's side of it, because all threads would count there.
#[derive(Clone)]
pub(crate) struct Recorder(Arc<Recording>);

struct Recording {
    lookups: Arc<dyn Lookups>,
    body: Body,
    record: Mutex<Record>,
}

#[derive(Default)]
struct Record {
    lookups: Vec<(Lookup, Answer)>,
    body_read: bool,
    unanswered: Option<Unanswered>,
}

/// Answers from a record, for replays: only the recorded lookups are answered.
pub(crate) struct Recorded(pub(crate) Arc<[(Lookup, Answer)]>);

// === impl Recorder ===

impl Recorder {
    pub(crate) fn new(lookups: Arc<dyn Lookups>, body: Body) -> Self {
        Self(Arc::new(Recording { lookups, body, record: Mutex::default() }))
    }

    /// Returns the lookups with their answers, and whether the body was read.
    pub(crate) fn finish(self) -> (Arc<[(Lookup, Answer)]>, bool) {
        let record = std::mem::take(&mut *self.record());
        (record.lookups.into(), record.body_read)
    }

    /// The lookups so far, with their answers.
    pub(crate) fn lookups(&self) -> Vec<(Lookup, Answer)> {
        self.record().lookups.clone()
    }

    /// The lookup that was not answered, if there was one.
    pub(crate) fn unanswered(&self) -> Option<Unanswered> {
        self.record().unanswered.take()
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.0.record.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Host for Recorder {
    /// A repeated lookup gets the first answer, so that one evaluation sees one state of the registry.
    fn lookup(&mut self, lookup: &Lookup) -> Result<Answer, EvalError> {
        let mut record = self.record();
        if let Some((_, answer)) = record.lookups.iter().find(|(asked, _)| asked == lookup) {
            return Ok(answer.clone());
        }
        if record.lookups.len() >= LOOKUPS_MAX {
            return Err(EvalError::Exceeded(format!("more than {LOOKUPS_MAX} lookups")));
        }
        let answer = self.0.lookups.answer(lookup).map_err(|error| {
            let reason = error.to_string();
            record.unanswered = Some(Unanswered { lookup: lookup.clone(), reason: reason.clone() });
            EvalError::Lookup(reason)
        })?;
        record.lookups.push((lookup.clone(), answer.clone()));
        Ok(answer)
    }

    fn body(&mut self) -> Result<Option<String>, EvalError> {
        self.record().body_read = true;
        match &self.0.body {
            Body::Absent => Ok(None),
            Body::Unread => Err(EvalError::BodyWanted),
            Body::TooLarge => Err(EvalError::BodyTooLarge),
            Body::Whole(bytes) if bytes.is_empty() => Ok(None),
            Body::Whole(bytes) if bytes.len() > BODY_BYTES_MAX => Err(EvalError::BodyTooLarge),
            Body::Whole(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) => Ok(Some(text.to_owned())),
                Err(error) => Err(EvalError::BodyInvalid(error.to_string())),
            },
        }
    }
}

impl Lookups for Recorded {
    fn answer(&self, lookup: &Lookup) -> Result<Answer, LookupError> {
        let answer = self.0.iter().find(|(asked, _)| asked == lookup);
        answer.map(|(_, answer)| answer.clone()).ok_or(LookupError::NotRecorded)
    }
}
