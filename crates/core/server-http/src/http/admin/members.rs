//! `GET /api/v1/members`: the members of the cluster as this core sees them.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_cluster::{Member, View};
use gossamer_oci::Digest;
use gossamer_server_api::{Fields, api, text};

use super::Admin;
use crate::http::revalidate::Validator;

pub(super) async fn list(State(admin): State<Arc<Admin>>) -> (Extension<Validator>, Json<api::Members>) {
    let view = admin.cluster.view();
    let now = tokio::time::Instant::now().into_std();
    let suspicions = view.suspicions().map(|suspicion| {
        Fields::<api::Suspicion> {
            accused: suspicion.accused.to_string(),
            accuser: suspicion.accuser.to_string(),
            seconds_ago: now.saturating_duration_since(suspicion.at).as_secs(),
            outcome: format!("{:?}", suspicion.outcome).to_lowercase(),
        }
        .build()
    });
    let members = Fields::<api::Members> {
        members: view.members().map(|member| show(&view, member, now)).collect(),
        suspicions: suspicions.collect(),
    }
    .build();
    (Extension(validator(members.clone())), Json(members))
}

/// The console shows no age of a member, and that of a suspicion in minutes.
fn validator(mut all: api::Members) -> Validator {
    all.members.iter_mut().for_each(|member| member.seen_seconds = 0);
    all.suspicions.iter_mut().for_each(|suspicion| suspicion.seconds_ago /= 60);
    Validator(Digest::sha256(format!("{all:?}").as_bytes()))
}

fn show(view: &View, member: &Member, now: Instant) -> api::Member {
    let record = member.record.as_deref();
    Fields::<api::Member> {
        node: member.node.to_string(),
        me: member.node == view.me(),
        address: member.address.to_string(),
        state: format!("{:?}", member.state).to_lowercase(),
        role: text(member.role()),
        version: text(record.and_then(|record| record.version.as_ref())),
        generation: record.map(|record| record.generation.get()),
        service: text(record.and_then(|record| record.service)),
        announcement: text(record.and_then(|record| record.announcement)),
        route_table: text(record.and_then(|record| record.route_table)),
        leaving: member.is_leaving(),
        seen_seconds: now.saturating_duration_since(member.since).as_secs(),
    }
    .build()
}
