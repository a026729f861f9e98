//! What a webhook gets. Pure.

use std::collections::BTreeMap;

use gossamer_jobs::job::Spec;
use gossamer_jobs::job::notify::Event;
use serde::Serialize;
use time::OffsetDateTime;

use super::{Delivery, hash};
use crate::record::{Notice, Run, State};

#[derive(Debug, Serialize)]
pub(crate) struct Message {
    /// Differs between channels, since several may lead to one receiver.
    pub(crate) id: String,
    event: Event,
    project: String,
    namespace: String,
    job: String,
    owner: String,
    run: String,
    #[serde(with = "time::serde::rfc3339")]
    scheduled_at: OffsetDateTime,
    #[serde(with = "time::serde::rfc3339")]
    at: OffsetDateTime,
    state: State,
    reason: Option<String>,
    /// Not `channel`, which chat servers take for the name of one of their own.
    route: String,
    text: String,
    // What the receivers of goto's Optimus read.
    job_name: String,
    job_label: BTreeMap<String, String>,
    status: State,
}

impl Message {
    pub(crate) fn new(project: &str, spec: &Spec, run: &Run, delivery: &Delivery) -> Self {
        let Notice { id, event, state, reason, at, .. } = delivery.notice.clone();
        let what = match event {
            Event::Failure => "has failed".to_owned(),
            Event::SlaMiss => format!("has missed its SLA ({state})"),
            Event::Success => "has succeeded".to_owned(),
        };
        let why = reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        let text = format!("Run {} of the project {project} {what}{why}", run.id);
        Self {
            id: hash(&format!("{project} {id} {}", delivery.channel.identity())),
            event,
            project: project.to_owned(),
            namespace: spec.project.namespace.name.clone(),
            job: run.job.clone(),
            owner: spec.job.owner.clone(),
            run: run.id.clone(),
            scheduled_at: run.scheduled_at,
            at,
            state,
            reason,
            route: delivery.channel.to_string(),
            // Slack reads these as links and mentions.
            text: text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
            job_name: run.job.clone(),
            job_label: spec.job.labels.iter().cloned().collect(),
            status: state,
        }
    }
}
