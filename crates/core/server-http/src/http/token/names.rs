//! A client asks for a token under the name that it has typed. Rights are those of the repository that this means.

use axum::extract::Request;
use gossamer_access::scope::{Kind, Scope, Verb};
use gossamer_server_cache::cache::Caches;
use url::form_urlencoded;

use crate::http::challenge::PREFIX_PARAMETER;
use crate::http::image_names::{Images, Prefix};

pub(super) struct Names {
    prefix: Option<Prefix>,
    images: Option<Images>,
    caches: Option<Caches>,
}

impl Names {
    /// A client that lies about the prefix gets what it could have asked for by name.
    pub(super) fn of(request: &Request) -> Self {
        let mut query = form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
        let of_realm =
            query.find(|(key, _)| key == PREFIX_PARAMETER).map(|(_, prefix)| Prefix(prefix.into_owned()));
        let extensions = request.extensions();
        Self {
            prefix: of_realm.or_else(|| extensions.get().cloned()),
            images: extensions.get().cloned(),
            caches: extensions.get().cloned(),
        }
    }

    pub(super) fn needed_for(&self, mut scopes: Vec<Scope>) -> Vec<Scope> {
        let mut others = Vec::new();
        for scope in scopes.iter_mut().filter(|scope| scope.kind == Kind::Repository) {
            if let Some(prefix) = &self.prefix {
                scope.name = prefix.before(&scope.name);
            }
            others.extend(self.other_name(scope).map(|name| Scope { name, ..scope.clone() }));
        }
        others.retain(|other| !scopes.contains(other));
        [scopes, others].concat()
    }

    fn other_name(&self, scope: &Scope) -> Option<String> {
        if scope.actions != [Verb::Pull] {
            let target = self.images.as_ref()?.layout.upload_target(&scope.name)?;
            return Some(target.to_string());
        }
        // dockerd asks a mirror for the name that it pulls, whatever a challenge says.
        let caches = self.caches.as_ref().filter(|_| self.prefix.is_none())?;
        Some(caches.alias(&scope.name.parse().ok()?, None)?.repository.to_string())
    }
}
