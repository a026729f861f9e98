//! The sources of advisories in `export` and `apply`. Their plugin keeps them, so they are no resources of the catalog.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use gossamer_guards::source::Settings;
use gossamer_oci::Tag;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::api;
use http::{Request, StatusCode, header};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::formats::Formats;
use crate::http::problem::Problem;

/// The first sync reads all records.
const SYNC_MAX: Duration = Duration::from_secs(3600);
/// The answer has a short line for each second, and then the source.
const ANSWER_BYTES_MAX: usize = 16 << 20;

pub(super) type Sources = BTreeMap<String, Settings>;

/// A source that a file adds, or whose settings it replaces.
pub(super) struct SourceChange {
    name: Tag,
    before: Option<Settings>,
    after: Settings,
}

impl Formats {
    /// Empty unless the user could also apply them.
    pub(super) async fn exported_sources(&self, user: &Principal) -> Result<Sources, Problem> {
        if !self.gateway.access.may_everywhere(user, Action::Administer).await {
            return Ok(Sources::new());
        }
        let edition = self.guards.sources.refresh().await?;
        Ok(edition.sources().map(|(name, source)| (name.to_string(), source.settings.clone())).collect())
    }

    /// Takes the sources out of the call, and returns those that differ from the present ones.
    pub(super) async fn plan_sources(
        &self,
        user: &Principal,
        call: &mut api::ApplyResources,
    ) -> Result<Vec<SourceChange>, Problem> {
        let wanted = std::mem::take(&mut call.resources.advisories);
        if wanted.is_empty() {
            return Ok(Vec::new());
        } else if !self.gateway.access.may_everywhere(user, Action::Administer).await {
            return Err(Problem::missing(&Missing::new(user, Action::Administer, None)));
        }
        let mut present = self.exported_sources(user).await?;
        let mut changes = Vec::new();
        for (name, after) in wanted {
            let before = present.remove(&name);
            let Ok(name) = name.parse() else {
                let reason = format!("source {name:.80}: a name has only letters, digits, `.`, `_` and `-`");
                return Err(Problem::new(StatusCode::BAD_REQUEST, reason));
            };
            if before.as_ref() != Some(&after) {
                changes.push(SourceChange { name, before, after });
            }
        }
        let mut undone = changes.iter().filter_map(SourceChange::undoes);
        match undone.find(|line| !call.dry_run && !call.undo.contains(line)) {
            Some(line) => {
                Err(Problem::new(StatusCode::CONFLICT, format!("the file would undo this: {line}")))
            }
            None => Ok(changes),
        }
    }

    /// Comes after the file's other changes, because those may add the plugin.
    pub(super) async fn apply_source(&self, user: &Principal, change: &SourceChange) -> Result<(), Problem> {
        let added = timeout(SYNC_MAX, self.add_source(user, change)).await;
        added.unwrap_or_else(|_| Err("its first sync has not ended yet".to_owned())).map_err(|cause| {
            let reason = format!(
                "only some of the changes were made, and guards lack the source {}; repeat the command for the rest: \
                 {cause:.1000}",
                change.name
            );
            Problem::new(StatusCode::BAD_GATEWAY, reason)
        })?;
        // Guards must have the advisories when the call returns.
        self.guards.sources.refresh().await.map(drop)
    }

    async fn add_source(
        &self,
        user: &Principal,
        SourceChange { name, after, .. }: &SourceChange,
    ) -> Result<(), String> {
        let body = json!(after).to_string();
        let request = Request::put(format!("/artifacts/advisories/api/v1/sources/{name}"))
            .header(header::HOST, "core.invalid")
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::CONTENT_LENGTH, body.len())
            .extension(user.clone())
            .body(Body::from(body))
            .map_err(|error| error.to_string())?;
        let (head, body) = self.gateway.respond(request).await.into_parts();
        let body = to_bytes(body, ANSWER_BYTES_MAX).await.map_err(|_| "the plugin's answer broke off")?;
        let text = String::from_utf8_lossy(&body);
        if head.status == StatusCode::NOT_FOUND {
            return Err("this needs the plugin: run `gossamer plugin add advisories`".to_owned());
        } else if !head.status.is_success() {
            return Err(text.trim().to_owned());
        }
        let last: Value = serde_json::from_str(text.lines().last().unwrap_or_default()).unwrap_or_default();
        match last.get("error").or(last.pointer("/source/failures/0")).and_then(Value::as_str) {
            Some(failure) => Err(failure.to_owned()),
            None if last.get("source").is_some() => Ok(()),
            None => Err("the plugin's answer broke off".to_owned()),
        }
    }
}

impl SourceChange {
    /// No history tells who has set the present settings, so replacing them always needs the caller's consent.
    fn undoes(&self) -> Option<String> {
        let before = self.before.as_ref()?;
        Some(format!("source {}: its settings are {}", self.name, json!(before)))
    }

    pub(super) fn add_to(&self, report: &mut api::ResourceChanges) {
        let mut change = api::ResourceChange::default();
        change.action = if self.before.is_some() { "change" } else { "create" }.to_owned();
        change.kind = "source".to_owned();
        change.name = self.name.to_string();
        change.before = self.before.as_ref().map(|before| json!(before));
        change.after = Some(json!(self.after));
        report.changes.push(change);
        report.undone.extend(self.undoes());
    }
}
