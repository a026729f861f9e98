//! Answers a policy's lookups from the registry and the request, and records them for the trail.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::blobs::Reading;
use crate::host::Host;
use crate::{
    Answer, BODY_BYTES_MAX, BlobRead, BlobReference, BlobText, Body, EvalError, Lookup, Lookups, Observed,
    Unanswered,
};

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
    observed: Observed,
    /// The blob for which the evaluation was broken off.
    wanted: Option<(BlobReference, Reading)>,
}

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

    /// The time and the blobs, if any were read.
    pub(crate) fn observed(&self) -> Option<Arc<Observed>> {
        let observed = &self.record().observed;
        (*observed != Observed::default()).then(|| Arc::new(observed.clone()))
    }

    /// Reads the blob for which the evaluation was broken off. Returns whether there was one.
    pub(crate) async fn read_wanted(&self) -> bool {
        let Some((reference, reading)) = self.record().wanted.take() else { return false };
        let text = reading.await;
        // The policy gets it, or its failure, when it asks again.
        drop(self.record().observed.note(reference, text));
        true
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
        let answer = self.0.lookups.answer(lookup).inspect_err(|error| {
            record.unanswered = Some(Unanswered { lookup: lookup.clone(), reason: error.to_string() });
        })?;
        record.lookups.push((lookup.clone(), answer.clone()));
        Ok(answer)
    }

    fn blob(&mut self, reference: BlobReference) -> BlobText {
        let mut record = self.record();
        if let Some(text) = record.observed.blob(&reference) {
            return text;
        }
        record.observed.check_room_for(&reference)?;
        match self.0.lookups.read_blob(&reference) {
            BlobRead::Ready(text) => record.observed.note(reference, text),
            BlobRead::Pending(reading) => {
                record.wanted.get_or_insert((reference, reading));
                Err(EvalError::Lookup("the blob has not been read yet".to_owned()))
            }
        }
    }

    fn now_ns(&mut self) -> Result<i64, EvalError> {
        let known = &mut self.record().observed.now_ns;
        let now = known.map_or_else(|| self.0.lookups.now_ns(), Ok);
        Ok(*known.insert(now?))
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
