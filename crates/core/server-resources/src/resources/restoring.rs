//! Sets again what the catalog kept for a repository until that was deleted. The history has it, without its secrets.

use gossamer_registry::management::HistoryOf;
use gossamer_server_api::api;

use super::repositories::is_of_format;
use super::{Client, Document, Error, Kind, Resources, undone};

/// How many of a repository's latest entries are searched. Little follows its deletion.
const ENTRIES_MAX: usize = 1000;

/// A client resets the settings right after it has deleted the content. A later reset was meant by itself.
const RESET_SECONDS_MAX: u64 = 60;

impl Resources {
    /// The settings that were reset with one of these deletions, given in seconds since 1970. None if others are set now.
    pub async fn reset_with_deletion(
        &self,
        name: &str,
        deletions: &[u64],
    ) -> Result<Option<api::RepositoryResource>, Error> {
        let item = undone::item(Kind::Repository.word(), name);
        let rows =
            self.registry.history_rows(HistoryOf::Repository(name.to_owned()), u64::MAX, ENTRIES_MAX).await?;
        let latest = rows.iter().find(|row| row.item == item);
        let entry = latest.and_then(|row| serde_json::from_str::<api::ActivityEntry>(&row.record).ok());
        let Some(api::ActivityEntry { time, before: Some(before), after: None, .. }) = entry else {
            return Ok(None);
        };
        let follows = |deleted: &u64| (*deleted..=deleted + RESET_SECONDS_MAX).contains(&time);
        Ok(if deletions.iter().any(follows) { serde_json::from_value(before).ok() } else { None })
    }

    /// Stores them with the client's rights, after the format has got its own settings back. Readers stay removed, since
    /// access comes back only by a new grant. Returns whether the upstream had a login, which is lost.
    pub async fn restore_settings(
        &self,
        client: &dyn Client,
        earlier: api::RepositoryResource,
    ) -> Result<bool, Error> {
        let mut wanted = self.whole_repository(client, &earlier.name).await?;
        let has_login = |it: &api::UpstreamSettings| {
            it.username.is_some() || it.bearer || it.client_certificate.is_some()
        };
        let mut had_login = earlier.logins.iter().any(has_login);
        if is_of_format(&earlier.name) && wanted.logins.is_empty() {
            wanted.logins = earlier.logins.into_iter().map(without_login).collect();
        }
        if !is_of_format(&earlier.name) {
            wanted.keep = earlier.keep;
            wanted.settings = earlier.settings;
        } else if let (Some(present), Some(earlier)) = (&mut wanted.upstream, earlier.upstream)
            && super::upstreams::origin(&present.url).ok() == super::upstreams::origin(&earlier.url).ok()
        {
            had_login |= has_login(&earlier);
            present.authority = earlier.authority;
            present.allow = earlier.allow;
        }
        let wanted = Document::Repository(wanted);
        if !wanted.is_only_name() {
            self.put(client, wanted, super::PutOptions::default()).await?;
        }
        Ok(had_login)
    }
}

/// The history has no secrets.
fn without_login(mut server: api::UpstreamSettings) -> api::UpstreamSettings {
    server.username = None;
    server.bearer = false;
    server.client_certificate = None;
    server
}
