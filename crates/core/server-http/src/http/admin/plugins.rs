//! `GET /api/v1/plugins`: the announced and active versions of each plugin, and those that were refused and why.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use gossamer_oci::PluginName;
use gossamer_server_api::{Fields, api, text, texts};
use gossamer_server_routing::directory::{
    Announced, AnnouncementState, Hint, Plugin, Snapshot, UnroutedVersion,
};

use super::{Admin, subscription};

pub(super) async fn list(State(admin): State<Arc<Admin>>) -> Json<api::Plugins> {
    let snapshot = admin.gateway.directory.snapshot();
    Json(
        Fields::<api::Plugins> {
            plugins: snapshot.plugins().iter().map(|(name, plugin)| show(&snapshot, name, plugin)).collect(),
            conflicts: snapshot.conflicts().iter().map(Into::into).collect(),
            route_table: snapshot.digest().to_string(),
        }
        .build(),
    )
}

fn show(snapshot: &Snapshot, name: &PluginName, plugin: &Plugin) -> api::Plugin {
    let active = plugin.active.as_ref().map(|active| {
        Fields::<api::ActiveVersion> {
            version: active.announcement.version.to_string(),
            policy: active.policy_digest.to_string(),
            media_types: texts(&active.announcement.media_types),
            kinds: active.announcement.kinds.clone(),
            trusted: active.policy.is_trusted(),
            warning: active.policy.warning(),
            subscription: snapshot.subscribed(name).map(subscription::show),
        }
        .build()
    });
    let instances = plugin.announced.iter().map(|(hint, announced)| instance(hint, announced)).collect();
    Fields::<api::Plugin> {
        name: name.to_string(),
        active,
        instances,
        held_back: plugin.shelved.iter().map(held_back).collect(),
    }
    .build()
}

fn held_back(UnroutedVersion { announcement, reason }: &UnroutedVersion) -> api::HeldBack {
    Fields::<api::HeldBack> {
        version: announcement.version.to_string(),
        policy: announcement.policy.digest().to_string(),
        media_types: texts(&announcement.media_types),
        reason: reason.to_string(),
    }
    .build()
}

fn instance(hint: &Hint, announced: &Announced) -> api::Announcement {
    let (state, attempts, reason) = match &announced.standing {
        AnnouncementState::Pulling => ("pulling", None, None),
        AnnouncementState::HeldBack(obstacle) => ("held_back", None, Some(obstacle.to_string())),
        AnnouncementState::Retrying { attempts, reason } => {
            ("retrying", Some(*attempts), Some(reason.clone()))
        }
        AnnouncementState::Judging => ("judging", None, None),
        AnnouncementState::Admitted => ("admitted", None, None),
        AnnouncementState::Refused { reason } => ("refused", None, Some(reason.clone())),
    };
    let announcement = announced.announcement.as_deref();
    Fields::<api::Announcement> {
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
    .build()
}
