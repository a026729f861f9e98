//! Decides which answers count as a download, and which as another use.

use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::Registry;
use gossamer_registry::activity::Served;
use gossamer_server_access::access::Principal;
use http::request::Parts;
use http::{Method, StatusCode};

use super::content::etag;
use super::ranges::{Wanted, wanted};
use crate::admission::guards::is_scanner;

/// A request for content, and the status of its answer.
#[derive(Clone, Copy)]
pub struct Answered<'a> {
    pub head: &'a Parts,
    /// For whom the request is made.
    pub user: &'a Principal,
    pub status: StatusCode,
}

impl Answered<'_> {
    /// Counts it if a client has got what it asked for.
    pub fn count(self, registry: &Registry, repository: &RepositoryName, served: Served<&Tag>) {
        let is_client =
            !matches!(self.user, Principal::Plugin(_) | Principal::Core) && !is_scanner(self.user);
        if !is_client || !(self.status.is_success() || self.status.is_redirection()) {
            return;
        }
        if self.is_download(served) {
            registry.count_download(repository, served);
        } else {
            registry.count_use(repository, served);
        }
    }

    /// A download that is resumed, or made in parts, counts once: with its start. A single byte is a probe.
    fn is_download(self, served: Served<&Tag>) -> bool {
        if self.head.method != Method::GET {
            return false;
        }
        if ![StatusCode::PARTIAL_CONTENT, StatusCode::TEMPORARY_REDIRECT].contains(&self.status) {
            return self.status == StatusCode::OK;
        }
        let (Served::Manifest(digest) | Served::File(digest, _) | Served::Content(digest)) = served;
        match wanted(&self.head.headers, &etag(&digest), u64::MAX) {
            Wanted::Whole => true,
            Wanted::Part(part) => part.start == 0 && part.end > 1,
            Wanted::Mismatch | Wanted::Nothing | Wanted::Unsatisfiable => false,
        }
    }
}
