//! `GET /api/v1/plugins`: the announced and active versions of each plugin, and those that were refused and why.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;

use super::Admin;
use super::conflicts::with_summaries;
use crate::api::{self, text, texts};
use crate::directory::{Announced, Hint, Plugin, Shelved, Standing};

pub(super) async fn list(State(admin): State<Arc<Admin>>) -> Json<api::Plugins> {
    let snapshot = admin.gateway.directory.snapshot();
    Json(api::Plugins {
        plugins: snapshot.plugins().iter().map(|(name, plugin)| show(name.as_str(), plugin)).collect(),
        conflicts: with_summaries(snapshot.conflicts()),
        route_table: snapshot.digest().to_string(),
    })
}

fn show(name: &str, plugin: &Plugin) -> api::Plugin {
    let active = plugin.active.as_ref().map(|active| api::ActiveVersion {
        version: active.announcement.version.to_string(),
        policy: active.policy_digest.to_string(),
        media_types: texts(&active.announcement.media_types),
        kinds: active.announcement.kinds.clone(),
        trusted: active.policy.is_trusted(),
    });
    let instances = plugin.announced.iter().map(|(hint, announced)| instance(hint, announced)).collect();
    api::Plugin {
        name: name.to_owned(),
        active,
        instances,
        held_back: plugin.shelved.iter().map(shelved).collect(),
    }
}

fn shelved(Shelved { announcement, reason }: &Shelved) -> api::HeldBack {
    api::HeldBack {
        version: announcement.version.to_string(),
        policy: announcement.policy.digest().to_string(),
        media_types: texts(&announcement.media_types),
        reason: reason.to_string(),
    }
}

fn instance(hint: &Hint, announced: &Announced) -> api::Announcement {
    let (state, attempts, reason) = match &announced.standing {
        Standing::Pulling => ("pulling", None, None),
        Standing::HeldBack(obstacle) => ("held_back", None, Some(obstacle.to_string())),
        Standing::Retrying { attempts, reason } => ("retrying", Some(*attempts), Some(reason.clone())),
        Standing::Judging => ("judging", None, None),
        Standing::Admitted => ("admitted", None, None),
        Standing::Refused { reason } => ("refused", None, Some(reason.clone())),
    };
    let announcement = announced.announcement.as_deref();
    api::Announcement {
        node: hint.node.to_string(),
        announcement: hint.announcement.to_string(),
        state: state.to_owned(),
        attempts,
        reason,
        version: text(announcement.map(|announcement| &announcement.version)),
        generation: announcement.map(|announcement| announcement.generation.get()),
        service: text(announcement.map(|announcement| announcement.service)),
        policy: text(announcement.map(|announcement| announcement.policy.digest())),
    }
}
