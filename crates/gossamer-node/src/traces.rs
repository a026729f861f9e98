//! Exports traces with OTLP if the standard variables name a receiver. Without one, there are no spans.

use std::collections::HashMap;
use std::sync::OnceLock;

use http::{HeaderMap, HeaderValue, Method, StatusCode};
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::{Span as _, SpanKind, Status, Tracer as _, TracerProvider as _};
use opentelemetry::{KeyValue, Value};
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracer, SdkTracerProvider};
use tracing::warn;

const TRACEPARENT: &str = "traceparent";

static EXPORT: OnceLock<Option<(SdkTracerProvider, SdkTracer)>> = OnceLock::new();

tokio::task_local! {
    static CURRENT: HeaderValue;
}

/// Ends when it is dropped.
#[derive(Debug)]
pub struct Span(Box<opentelemetry_sdk::trace::Span>);

/// The first call of a process counts. `service` is its name unless the variables give one.
pub fn start(service: &str) {
    EXPORT.get_or_init(|| {
        provider(service).inspect_err(|error| warn!(error, "Traces are not exported")).ok().flatten()
    });
}

fn provider(service: &str) -> Result<Option<(SdkTracerProvider, SdkTracer)>, String> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let otlp = |name: &str| {
        variable(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}"))
            .or(variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
    };
    match variable("OTEL_TRACES_EXPORTER").as_deref() {
        _ if variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) => {
            return Ok(None);
        }
        None if otlp("ENDPOINT").is_none() => return Ok(None),
        Some("none") => return Ok(None),
        None | Some("otlp") => {}
        Some(other) => return Err(format!("OTEL_TRACES_EXPORTER is {other}, and only otlp is supported")),
    }
    if let Some(other) = otlp("PROTOCOL").filter(|protocol| protocol != "http/protobuf") {
        return Err(format!(
            "the protocol is {other}; use http/protobuf, which collectors take at port 4318"
        ));
    }
    if let Some(name) = ["CERTIFICATE", "CLIENT_CERTIFICATE"].into_iter().find(|name| otlp(name).is_some()) {
        warn!("OTEL_EXPORTER_OTLP_{name} has no effect; SSL_CERT_FILE names the authorities to trust");
    }
    let exporter =
        SpanExporter::builder().with_http().build().map_err(|error| crate::Chain(&error).to_string())?;
    let is_named = variable("OTEL_SERVICE_NAME").is_some()
        || variable("OTEL_RESOURCE_ATTRIBUTES").is_some_and(|all| all.contains("service.name="));
    let resource = if is_named {
        Resource::builder()
    } else {
        Resource::builder().with_service_name(service.to_owned())
    };
    let provider =
        SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource.build()).build();
    let tracer = provider.tracer("gossamer");
    Ok(Some((provider, tracer)))
}

/// Sends the spans that have ended, before the process does.
pub async fn flush() {
    if let Some(Some((provider, _))) = EXPORT.get() {
        drop(tokio::task::spawn_blocking(|| provider.force_flush()).await);
    }
}

/// Makes an outgoing request part of the span in whose [`scope`](Span::scope) it is sent.
pub fn propagate(headers: &mut HeaderMap) {
    if let Ok(current) = CURRENT.try_with(HeaderValue::clone) {
        headers.entry(TRACEPARENT).or_insert(current);
    }
}

impl Span {
    /// For answering a request, whose `traceparent` names this span from now on. `route` has few values.
    pub fn of_request<B>(request: &mut http::Request<B>, route: &str) -> Option<Self> {
        let parent = request.headers().get(TRACEPARENT).and_then(|parent| parent.to_str().ok());
        let mut span =
            Self::begin(|| format!("{} {route}", method(request.method())), SpanKind::Server, parent)?;
        span.set("http.request.method", method(request.method()));
        span.set("url.path", without_secrets(request.uri().path()).to_owned());
        request.headers_mut().insert(TRACEPARENT, span.traceparent());
        Some(span)
    }

    /// For handling an event, in the trace of the request that caused it.
    pub fn of_event(action: &str, repository: &str, traceparent: Option<&str>) -> Option<Self> {
        let mut span = Self::begin(|| format!("process {action}"), SpanKind::Consumer, traceparent)?;
        span.set("gossamer.repository", repository.to_owned());
        Some(span)
    }

    fn begin(name: impl FnOnce() -> String, kind: SpanKind, parent: Option<&str>) -> Option<Self> {
        let (_, tracer) = EXPORT.get()?.as_ref()?;
        let parent: HashMap<_, _> =
            parent.map(|parent| (TRACEPARENT.to_owned(), parent.to_owned())).into_iter().collect();
        Some(Self(Box::new(
            tracer
                .span_builder(name())
                .with_kind(kind)
                .start_with_context(tracer, &TraceContextPropagator::new().extract(&parent)),
        )))
    }

    /// Runs `work` so that its requests belong to this span. Boxed, so that callers need no room for it without a span.
    pub fn scope<F: Future>(&self, work: F) -> std::pin::Pin<Box<impl Future<Output = F::Output> + use<F>>> {
        Box::pin(CURRENT.scope(self.traceparent(), work))
    }

    pub fn answered(mut self, status: StatusCode) {
        self.set("http.response.status_code", i64::from(status.as_u16()));
        if status.is_server_error() {
            self.failed(status.as_str());
        }
    }

    pub fn failed(mut self, reason: &str) {
        self.0.set_status(Status::error(reason.to_owned()));
    }

    fn set(&mut self, key: &'static str, value: impl Into<Value>) {
        self.0.set_attribute(KeyValue::new(key, value));
    }

    fn traceparent(&self) -> HeaderValue {
        let context = self.0.span_context();
        let text =
            format!("00-{}-{}-{:02x}", context.trace_id(), context.span_id(), u8::from(context.is_sampled()));
        HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static(""))
    }
}

/// The name of a method, of which clients can make up any number.
pub fn method(method: &Method) -> &'static str {
    ["GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"]
        .into_iter()
        .find(|known| method == known)
        .unwrap_or("_OTHER")
}

/// People revoke a token by mistake with the token itself in place of its id.
pub fn without_secrets(path: &str) -> &str {
    let routes = ["/api/v1/tokens/{id}", "/api/v1/access-tokens/{id}"];
    routes.into_iter().find(|route| path.starts_with(route.trim_end_matches("{id}"))).unwrap_or(path)
}
