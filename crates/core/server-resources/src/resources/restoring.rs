//! Sets again what the catalog kept for a repository until that was deleted.

use gossamer_server_api::api;

use super::repositories::is_of_format;
use super::{Client, Document, Error, Resources};

impl Resources {
    /// Stores [ended settings](Self::ended_settings) with the client's rights, after the sections have come back with their stubs. Readers stay removed, since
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

/// Secrets end with their repository.
fn without_login(mut server: api::UpstreamSettings) -> api::UpstreamSettings {
    server.username = None;
    server.bearer = false;
    server.client_certificate = None;
    server
}
