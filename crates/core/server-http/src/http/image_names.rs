//! Gives each request the settings of images that are in force, and the prefix to which its host leads.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use gossamer_server_gateway::gateway::input;
use gossamer_server_gateway::listeners::proxies::{Hop, PublicUrl};
use gossamer_server_resources::resources::Resources;
use gossamer_settings::calls::DOCUMENT_HEADER;
use gossamer_settings::images::Layout;
use http::Extensions;
use tower::util::MapRequestLayer;

/// In the extensions of a request that has come to one of the ports of `also_listen`.
#[derive(Clone, Copy)]
pub struct FurtherPort(pub u16);

/// In the extensions of a request if the registry has any such settings.
#[derive(Clone)]
pub(super) struct Images {
    pub(super) layout: Arc<Layout>,
}

/// In the extensions of a request to `/v2` or `/token` at a host at which names lack this.
#[derive(Clone)]
pub(super) struct Prefix(pub(super) String);

impl Images {
    pub(super) fn of(resources: &Resources) -> Option<Self> {
        let layout = resources.in_force().layout();
        (layout.has_groups() || layout.has_hosts()).then_some(Self { layout })
    }

    /// Adds itself to the request, and the prefix if that comes from a client.
    pub(super) fn provide_to<B>(self, request: &mut http::Request<B>, is_of_client: bool) {
        let path = request.uri().path();
        let is_for_images = ["/v2", "/token"].contains(&path) || path.starts_with("/v2/");
        if is_of_client
            && is_for_images
            && self.layout.has_hosts()
            && let Some(prefix) = self.prefix_for(request)
        {
            request.extensions_mut().insert(prefix);
        }
        request.extensions_mut().insert(self);
    }

    fn prefix_for<B>(&self, request: &http::Request<B>) -> Option<Prefix> {
        let extensions = request.extensions();
        let seen = PublicUrl::at(input::host(request.uri(), request.headers())?, false)?;
        let told = extensions.get::<Hop>().and_then(|hop| hop.used_url(&seen, request.headers(), true));
        let used = told.unwrap_or(seen).host.parse().ok()?;
        let listener = extensions.get().map(|FurtherPort(port)| *port);
        self.layout.prefix_at(used, listener).map(|prefix| Prefix(prefix.to_owned()))
    }
}

impl Prefix {
    /// What formats store keeps its names, so that the command line works there too.
    pub(super) fn before(&self, name: &str) -> String {
        if name.starts_with("artifacts/") { name.to_owned() } else { format!("{}/{name}", self.0) }
    }
}

pub(super) fn layout(extensions: &Extensions) -> Option<&Layout> {
    extensions.get::<Images>().map(|images| &*images.layout)
}

pub(super) fn provide(router: Router, resources: &Arc<Resources>, is_for_clients: bool) -> Router {
    let resources = Arc::clone(resources);
    router.layer(MapRequestLayer::new(move |mut request: Request| {
        if !request.uri().path().starts_with("/artifacts/")
            && let Some(images) = Images::of(&resources)
        {
            images.provide_to(&mut request, is_for_clients);
        }
        // Pushes and deletions change records at every listener. Downloads need no record.
        if !request.method().is_safe() || request.headers().contains_key(DOCUMENT_HEADER) {
            request.extensions_mut().insert(Arc::clone(&resources));
        }
        request
    }))
}
