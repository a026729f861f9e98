//! Collects on what an index depends while it is rendered, and tells the core, which then answers alone.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::Response;
use futures::future::BoxFuture;
use gossamer_sdk::Digest;
use gossamer_sdk::files::calls::reusable::{Reusable, readable};
use gossamer_sdk::files::calls::supplied;
use gossamer_sdk::layout::Layout as _;
use time::OffsetDateTime;

use super::answer::Rendered;
use super::proxy::FETCHED;
use super::settings::Settings;
use super::store::{Parts, Repository, query};
use super::{Shared, notes};
use crate::{Lookup, Result};

tokio::task_local! {
    static CONDITIONS: RefCell<Conditions>;
}

#[derive(Default)]
struct Conditions {
    /// The state of the members' settings, and which members the user may read.
    members: Option<(Digest, Digest)>,
    lifetime: Option<Duration>,
    has_upstream: bool,
    /// Whether it depends on more than [`Reusable`] can state.
    is_unique: bool,
}

/// With each member comes whether the user may read it. Like the next three, this does nothing outside the request for an
/// index.
pub(super) fn note_members<'a>(members: impl Iterator<Item = (&'a Repository, &'a Settings, bool)>) {
    change(|conditions| {
        let members: Vec<_> = members.collect();
        let revisions =
            members.iter().map(|(name, settings, _)| (name.as_str(), settings.revision.as_slice()));
        let allowed = members.iter().filter(|(.., may_pull)| *may_pull).map(|(name, ..)| name.as_str());
        conditions.members = Some((supplied::state(revisions), readable(allowed)));
        conditions.has_upstream = members.iter().any(|(_, settings, _)| settings.upstream.is_some());
    });
}

pub(super) fn limit(lifetime: Duration) {
    change(|conditions| conditions.lifetime = conditions.lifetime.into_iter().chain([lifetime]).min());
}

pub(super) fn forbid() {
    change(|conditions| conditions.is_unique = true);
}

pub(super) fn expire_at(time: Option<OffsetDateTime>) {
    if let Some(time) = time {
        limit((time - OffsetDateTime::now_utc()).try_into().unwrap_or_default());
    }
}

fn change(edit: impl FnOnce(&mut Conditions)) {
    CONDITIONS.try_with(|conditions| edit(&mut conditions.borrow_mut())).ok();
}

impl Shared {
    /// `rendering` yields the index of `lookup`, or something that follows from that index alone.
    pub(super) async fn answer_with_index(
        &self,
        lookup: &Lookup,
        rendering: BoxFuture<'_, Result<Arc<Rendered>>>,
        headers: &HeaderMap,
    ) -> Result<Response> {
        let noting = async { (rendering.await, CONDITIONS.with(RefCell::take)) };
        let (rendered, conditions) = CONDITIONS.scope(RefCell::default(), noting).await;
        let rendered = rendered?;
        if rendered.bytes_for(headers) <= Reusable::CONTENT_BYTES_MAX
            && let Some(reusable) = self.reusable(lookup, conditions)
        {
            notes::set_verbatim(Reusable::HEADER, serde_json::to_string(&reusable)?);
        }
        rendered.answer(headers)
    }

    fn reusable(&self, lookup: &Lookup, conditions: Conditions) -> Option<Reusable> {
        let description = &self.description;
        let has_additions = lookup.is_audited || lookup.searched.is_some();
        if !description.reusable_indexes || self.is_embedded() || has_additions || conditions.is_unique {
            return None;
        }
        let is_of_many = lookup.also.is_some()
            || description.nests_names
            || lookup.upstream.as_ref().is_some_and(|index| description.is_whole(index));
        let parts: &[&str] = if conditions.has_upstream {
            &[Parts::CONTENT, FETCHED, Parts::METADATA]
        } else {
            &[Parts::CONTENT]
        };
        let (settings, readable) = conditions.members?;
        Some(Reusable {
            parts: parts.iter().map(ToString::to_string).collect(),
            package: if is_of_many { None } else { query(&lookup.package, "").ok()?.package },
            settings,
            readable,
            milliseconds: conditions.lifetime.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
        })
    }
}
