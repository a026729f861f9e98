//! A record as it is kept. That of a repeated request has a fixed size, and shares the rest with an earlier one.

use std::net::SocketAddr;
use std::sync::Arc;

use gossamer_policy::Trail;
use time::OffsetDateTime;

use super::{Decided, DecisionId, Record};

/// What differs between equal requests, and one of their records.
#[derive(Debug)]
pub(super) struct Kept {
    pub(super) id: DecisionId,
    time: OffsetDateTime,
    client: Option<SocketAddr>,
    micros: u64,
    decision_micros: u64,
    pub(super) shared: Arc<Record>,
}

impl Kept {
    pub(super) fn new(record: &Arc<Record>, earlier: Option<&Self>) -> Self {
        let earlier = earlier.map(|earlier| &earlier.shared).filter(|earlier| is_repeated(earlier, record));
        Self {
            id: record.id,
            time: record.time,
            client: record.client,
            micros: record.micros,
            decision_micros: record.trail.as_ref().map_or(0, |trail| trail.micros),
            shared: Arc::clone(earlier.unwrap_or(record)),
        }
    }

    /// The record exactly as it was given.
    pub(super) fn record(&self) -> Arc<Record> {
        let Self { id, time, client, micros, decision_micros, ref shared } = *self;
        let Some(trail) = shared.trail.as_deref().filter(|_| shared.id != id) else {
            return Arc::clone(shared);
        };
        let trail = Arc::new(Trail { micros: decision_micros, ..trail.clone() });
        let decision = Decided::of(&trail);
        Arc::new(Record { id, time, client, micros, decision, trail: Some(trail), ..Record::clone(shared) })
    }
}

/// Whether both were decided, and differ only in what [`Kept`] has. Every field is named, so that none can be forgotten.
fn is_repeated(earlier: &Record, record: &Record) -> bool {
    let Record {
        id: _,
        time: _,
        client: _,
        micros: _,
        method,
        target,
        principal,
        selected,
        decision: decided,
        trail: Some(trail),
        attempt: None,
        input: None,
        replicas,
        routes,
        detail,
        status,
        failure,
    } = record
    else {
        return false;
    };
    let Record { trail: Some(before), attempt: None, input: None, .. } = earlier else { return false };
    let Trail { micros: _, policy, input, lookups, body_read, decision, how } = &**trail;
    (method, target, principal, selected)
        == (&earlier.method, &earlier.target, &earlier.principal, &earlier.selected)
        && (status, detail, failure, replicas)
            == (&earlier.status, &earlier.detail, &earlier.failure, &earlier.replicas)
        && routes.as_ref().map(Arc::as_ptr) == earlier.routes.as_ref().map(Arc::as_ptr)
        && (policy, input, lookups) == (&before.policy, &before.input, &before.lookups)
        && (body_read, decision, how) == (&before.body_read, &before.decision, &before.how)
        && decided.get() == Some(decision)
}

#[cfg(test)]
mod tests {
    use gossamer_oci::Digest;
    use gossamer_policy::{Decision, How, Input};
    use serde_json::json;

    use super::*;

    fn decided(status: u16, agent: &str, micros: u16) -> Arc<Record> {
        let mut input = Input::new("GET", "/");
        input.set_headers([("user-agent", agent)]);
        let trail = Arc::new(Trail {
            policy: Digest::sha256(b""),
            input: input.into(),
            lookups: [].into(),
            body_read: false,
            decision: Decision::Forward { key: None },
            micros: micros.into(),
            how: How::Memo,
        });
        Arc::new(Record {
            client: Some(([127, 0, 0, 1], micros).into()),
            micros: 2 * trail.micros,
            decision: Decided::of(&trail),
            trail: Some(trail),
            ..crate::decisions::tests::record(status)
        })
    }

    #[test]
    fn only_an_equal_request_shares_a_record_and_each_comes_back_as_it_was() {
        let first = Kept::new(&decided(200, "curl", 1), None);
        for (record, is_shared) in [
            (decided(200, "curl", 2), true),
            (decided(304, "curl", 3), false),
            (decided(200, "wget", 4), false),
        ] {
            let kept = Kept::new(&record, Some(&first));
            assert_eq!(Arc::ptr_eq(&kept.shared, &first.shared), is_shared);
            assert_eq!(json!(kept.record()), json!(record));
        }
    }
}
