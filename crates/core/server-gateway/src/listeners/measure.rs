//! The span of each request, and the metrics of those to `/v2`.

use gossamer_node::traces::{self, Span};
use http::{Request, StatusCode};
use metrics::{counter, histogram};
use tokio::time::Instant;

/// A request that has no answer yet.
pub(super) struct Measure {
    span: Option<Span>,
    /// Method, kind of object, and when it began.
    registry: Option<(&'static str, &'static str, Instant)>,
}

impl Measure {
    pub(super) fn begin<B>(request: &mut Request<B>) -> Self {
        let path = request.uri().path();
        let method = traces::method(request.method());
        let object = object(path);
        let route = ["/v2", "/artifacts", "/api", "/token"].into_iter().find(|route| path.starts_with(route));
        // Probes, scrapes and a plugin's waiting for pushes would be most of all traces.
        let is_routine = ["/livez", "/readyz", "/metrics", gossamer_wire::feed::FEED_PATH].contains(&path);
        let span = if is_routine { None } else { Span::of_request(request, route.unwrap_or("/")) };
        Self { span, registry: object.map(|object| (method, object, Instant::now())) }
    }

    pub(super) fn end(self, status: StatusCode) {
        if let Some((method, object, began)) = self.registry {
            counter!("gossamer_v2_requests_total", "method" => method, "object" => object, "status" => status.as_str().to_owned()).increment(1);
            histogram!("gossamer_v2_request_seconds", "method" => method, "object" => object)
                .record(began.elapsed());
        }
        self.span.into_iter().for_each(|span| span.answered(status));
    }
}

fn object(path: &str) -> Option<&'static str> {
    let mut parts =
        path.strip_prefix("/v2").filter(|rest| rest.is_empty() || rest.starts_with('/'))?.rsplit('/');
    Some(match (parts.next(), parts.next()) {
        (Some("uploads"), Some("blobs")) | (_, Some("uploads")) => "upload",
        (_, Some("blobs")) => "blob",
        (_, Some("manifests")) => "manifest",
        (_, Some("tags")) => "tags",
        (_, Some("referrers")) => "referrers",
        (Some("_catalog"), _) => "catalog",
        _ => "other",
    })
}
