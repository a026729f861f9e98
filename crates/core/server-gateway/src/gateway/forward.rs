//! Forwards a request to the first plugin instance that can take it.

use std::time::Duration;

use axum::body::Body;
use gossamer_node::Chain;
use gossamer_oci::files::supplied::Serve;
use gossamer_oci::refusal::Code;
use gossamer_oci::{Digest, PluginName, RepositoryName};
use gossamer_policy::Decision;
use gossamer_server_access::access::{Principal, Purpose, beskar};
use gossamer_server_base::headers::{
    ADMISSION, DELEGATION, GUARDS, REFUSAL, STORED, X_ACCEL_BUFFERING, escape, unescape, value,
};
use gossamer_server_routing::decisions::{Replica, Verdict};
use gossamer_server_routing::directory::{Instance, Route};
use gossamer_server_routing::proxy::headers::{
    ClientSide, REFUSED_CALL, RETRY, USER, add_forwarded, ensure_traceparent, lists, strip_client_only,
    strip_keeping_trailers,
};
use gossamer_server_routing::proxy::misdirected::Misdirected;
use gossamer_server_routing::proxy::{Failed, InstanceHealth, Pass, Pool, Reached, SendError};
use gossamer_settings::calls::{RECORDS_HEADER, STEP_HEADER, Step};
use http::request::Parts;
use http::uri::{Authority, Scheme};
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri, Version, header};
use tokio::time::{Instant, sleep};

use super::Gateway;
use super::access::{self, DeferredRefusal, is_management};
use super::destination::Destination;
use super::input::{host, used_url};
use super::plugin_headers::{Judging, MEMBERS, urls};
use super::record_builder::RecordBuilder;
use super::replicas::{self, Candidate};
use super::served::MayServe;
use super::store::Stored;
use super::unanswered::Unanswered;
use crate::admission::Admission;
use crate::listeners::Secured;
use crate::responses::problem::Problem;

/// For how long a request is sent again while its repository changes hands. An instance waits some seconds more, and
/// clients give up after 30.
const HANDOVER_MAX: Duration = Duration::from_secs(20);
const HANDOVER_PAUSE: Duration = Duration::from_millis(100);

impl Gateway {
    /// Forwards a request that is authorised for its key, with the delegation for its user. If it fails for a right that the
    /// user lacks, the answer is the same refusal that the gateway gives, whatever the plugin has made of it.
    pub(super) async fn forward(
        &self,
        record: &mut RecordBuilder,
        destination: Destination<'_>,
        request: Request<Body>,
    ) -> Result<Response<Body>, Problem> {
        let Destination { plugin, key, .. } = destination;
        if lists(request.headers(), &header::UPGRADE, "websocket") {
            let detail = "WebSocket does not pass the gateway; a plugin can stream its answer instead";
            return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, detail));
        }
        let (mut head, body) = request.into_parts();
        let principal = access::principal(&head)?.clone();
        let deferred = head.extensions.remove::<DeferredRefusal>();
        let stored = head.extensions.remove::<Stored>();
        let step = head.extensions.remove::<Step>();
        let repository = access::authorised(plugin, key)?;
        let Judging { judge, hiding } = match head.extensions.remove() {
            Some(known) => known,
            None => self.judging(&head, &repository).await?,
        };
        let is_change = is_management(head.uri.path()) && !head.method.is_safe();
        let _call = is_change.then(|| self.memory.indexes.begin_call(plugin));
        let is_about_upstream = beskar::is_about_upstream(head.uri.path());
        let delegation = self
            .delegation(&head, repository.clone())?
            .for_request(&head.method, head.uri.path())
            .with_client(record.client())
            .encode(&self.access);
        let delegation = HeaderValue::try_from(delegation).map_err(|_| {
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot name the user to the plugin")
        })?;
        let mut request = for_plugin(Request::from_parts(head, body), plugin, record)?;
        request.headers_mut().insert(DELEGATION, delegation);
        let records = format!("{}-{}", self.registry.log(), self.registry.records().version());
        request.headers_mut().insert(RECORDS_HEADER, value(records));
        request.headers_mut().remove(STEP_HEADER);
        request
            .headers_mut()
            .extend(step.map(|step| (HeaderName::from_static(STEP_HEADER), value(step.word()))));
        request.headers_mut().insert(USER, escape(&principal.name()));
        request.headers_mut().extend(stored.map(|stored| (STORED, value(stored))));
        request.headers_mut().extend(judge.map(|judge| (ADMISSION, HeaderValue::from_static(judge))));
        request.headers_mut().extend(hiding.map(|state| (GUARDS, value(state))));
        let first = destination.instances.first().filter(|_| record.is_counted());
        let mut waiting =
            first.and_then(|first| Unanswered::watch(self.trials.plans(), first, request.body_mut()));
        let answered = self.send_to_owner(record, destination, request).await.map(for_client);
        waiting.iter_mut().for_each(|waiting| waiting.answered());
        let mut answered = match answered {
            Ok(answer) if is_about_upstream || answer.status().is_server_error() => {
                Box::pin(super::upstream_urls::show(answer, &self.access, &principal, &repository)).await
            }
            other => other,
        };
        answered.iter_mut().for_each(super::supplied::set_aside);
        answered.iter_mut().for_each(super::indexes::set_aside);
        let status = answered.as_ref().ok().map(Response::status);
        if let Some(members) = answered.as_ref().ok().and_then(|response| response.headers().get(MEMBERS)) {
            record.explained(&unescape(members));
        }
        let reported =
            answered.as_ref().ok().and_then(|response| self.reported(record, &principal, response));
        answered.iter_mut().for_each(|response| self.show_reason(record, response));
        deferred.and_then(|deferred| deferred.refusal(status)).or(reported).map_or(answered, Err)
    }

    pub(super) async fn judging(
        &self,
        head: &Parts,
        repository: &RepositoryName,
    ) -> Result<Judging, Problem> {
        let is_download = Purpose::of(&head.method, head.uri.path()) == Purpose::Download;
        let Some(admission) = Admission::for_pulls(head, access::principal(head)?).filter(|_| is_download)
        else {
            return Ok(Judging::default());
        };
        let guards = admission.guards();
        let judge = if admission.has_policy() {
            Some("1")
        } else {
            guards.apply_below(repository).await.then_some("guards")
        };
        let has_guards = !guards.in_force().is_empty();
        let hiding = if has_guards { Box::pin(guards.hiding_state(repository)).await } else { None };
        Ok(Judging { judge, hiding })
    }

    async fn send_to_owner(
        &self,
        record: &mut RecordBuilder,
        destination: Destination<'_>,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, Problem> {
        let Destination { plugin, key, mut instances, route } = destination;
        let mut first_answer = None;
        loop {
            let response = send(&self.proxy, record, plugin, instances, request).await?;
            let began = first_answer.get_or_insert_with(Instant::now);
            let again = Misdirected::take(&response).filter(|_| began.elapsed() < HANDOVER_MAX);
            let (Some(again), Some(route)) = (again, route) else { return Ok(response) };
            drop(response);
            sleep(HANDOVER_PAUSE).await;
            instances = replicas::ranked(&self.directory.snapshot(), route, key, record.id());
            request = *again;
        }
    }

    /// A redirect would lead past [`Self::forward_lost`].
    pub(super) async fn is_fetched_and_lost(&self, repository: &RepositoryName, digest: Digest) -> bool {
        let is_fetched = self.directory.snapshot().part(repository).is_some_and(|part| part.is_fetched());
        is_fetched && matches!(self.registry.lost_blob(digest).await, Ok(Some(_)))
    }

    /// Has the plugin answer for a file of its upstream whose content the registry has lost, so that it fetches the file
    /// again. None for any other file.
    pub(super) async fn forward_lost(
        &self,
        record: &mut RecordBuilder,
        route: &Route,
        decision: &Decision,
        head: Parts,
    ) -> Option<Result<Response<Body>, Problem>> {
        let Decision::Blob { repository, digest, .. } = decision else { return None };
        let snapshot = self.directory.snapshot();
        let part = snapshot.part(repository).filter(|part| part.is_fetched())?;
        let is_own = repository.plugin().as_ref() == Some(&route.plugin);
        if !is_own || record.is_dry_run() || !matches!(head.method, Method::GET | Method::HEAD) {
            return None;
        }
        self.registry.lost_blob(*digest).await.ok()??;
        let key = Some(part.repository.as_str());
        let instances = replicas::ranked(&snapshot, route, key, record.id());
        let destination = Destination { plugin: &route.plugin, key, instances, route: None };
        Some(self.forward(record, destination, Request::from_parts(head, Body::empty())).await)
    }

    /// What the registry has refused the plugin's user. After a 401, npm would blame the password for an admission policy.
    fn reported(
        &self,
        record: &RecordBuilder,
        principal: &Principal,
        response: &Response<Body>,
    ) -> Option<Problem> {
        let reason = unescape(response.headers().get(REFUSAL)?);
        let code = Code::of_answer(StatusCode::FORBIDDEN, response.headers());
        let is_by_policy = code == Code::Policy && self.recorded_refusals(record).is_some();
        let problem = if is_by_policy || code == Code::Guard {
            Problem::new(StatusCode::FORBIDDEN, reason)
        } else if code == Code::AwaitingVerdict {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, reason)
        } else {
            Problem::lacking(principal, reason)
        };
        Some(if code == Code::Forbidden { problem } else { problem.with_code(code) })
    }

    /// Some clients, such as twine, show the status line and nothing else. HTTP/2, which plugins speak, has none.
    fn show_reason(&self, record: &RecordBuilder, response: &mut Response<Body>) {
        let status = response.status();
        let reason = response.headers_mut().remove("gossamer-reason").filter(|_| {
            status.is_client_error() || (status.is_server_error() && self.recorded_refusals(record).is_some())
        });
        if let Some(Ok(reason)) = reason.map(|reason| hyper::ext::ReasonPhrase::try_from(reason.as_bytes())) {
            response.extensions_mut().insert(reason);
        }
    }
}

/// Tries `instances` in order, starting with those known to respond. A request is sent to the next instance if it was
/// certainly not processed, or if processing it twice is harmless, its body is still available and the plugin's retry
/// budget allows it.
async fn send(
    proxy: &Pool,
    record: &mut RecordBuilder,
    plugin: &PluginName,
    instances: Vec<Instance>,
    request: Request<Body>,
) -> Result<Response<Body>, Problem> {
    let pass = match proxy.enter(plugin).await {
        Ok(pass) if is_management(request.uri().path()) => pass.for_management(),
        Ok(pass) => pass,
        Err(rejected) => {
            record.failed(rejected.to_string());
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "the plugin is overloaded"));
        }
    };
    let candidates = replicas::candidates(instances, |instance| proxy.wanted(instance));
    let mut replicas: Vec<Replica> = candidates.iter().map(waiting).collect();
    let answered = attempts(proxy, &candidates, &mut replicas, request, &pass).await;
    record.asked(replicas);
    match answered {
        Ok(response) => Ok(response),
        Err(Some(error)) => {
            if !matches!(error, SendError::CutShort { .. }) {
                record.failed(Chain(&error).to_string());
            }
            Err(unanswered(&error))
        }
        Err(None) => {
            let nobody = if candidates.is_empty() {
                "no instance of the plugin is running"
            } else {
                "no instance of the plugin responds"
            };
            record.failed(nobody);
            Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, nobody))
        }
    }
}

/// The first answer, or the last failure if any instance was tried.
async fn attempts(
    proxy: &Pool,
    candidates: &[Candidate],
    replicas: &mut [Replica],
    request: Request<Body>,
    pass: &Pass,
) -> Result<Response<Body>, Option<SendError>> {
    let may_repeat = may_repeat(&request);
    let mut next = Some(Box::new(request));
    let mut last = None;
    let mut sent = 0;
    let in_turn = candidates.iter().zip(replicas).filter(|(candidate, _)| candidate.is_asked());
    for (candidate, replica) in in_turn {
        let Some(mut attempt) = next.take() else { break };
        if sent > 0 {
            attempt.headers_mut().insert(RETRY, HeaderValue::from_static("1"));
        }
        match proxy.stream(&candidate.instance, *attempt, pass).await {
            Ok(response) => {
                replica.verdict = Verdict::Chosen { because: chosen_because(last.is_some()).into() };
                return Ok(response);
            }
            Err(Failed { error, reached, request }) => {
                replica.verdict = Verdict::Failed { because: Chain(&error).to_string().into() };
                last = Some(error);
                next = match reached {
                    Reached::Nobody => request,
                    Reached::Perhaps => {
                        sent += 1;
                        let again = may_repeat && sent < proxy.attempts_max();
                        request.filter(|_| again && granted(&candidate.instance, pass))
                    }
                };
            }
        }
    }
    Err(last)
}

/// Asks the retry budget, and counts the result.
fn granted(instance: &Instance, pass: &Pass) -> bool {
    let is_granted = pass.may_retry();
    let outcome = if is_granted { "granted" } else { "refused" };
    let labels = [("plugin", instance.plugin.to_string()), ("outcome", outcome.to_owned())];
    metrics::counter!("gossamer_proxy_retries_total", &labels).increment(1);
    is_granted
}

/// Whether a second instance may process the request after a first one has (RFC 9110 section 9.2.2). A second DELETE
/// would return 404, and a second conditional PUT 412. Management calls are never repeated, because some of Beskar's
/// start a synchronisation with a GET.
fn may_repeat<B>(request: &Request<B>) -> bool {
    let is_conditional = [header::IF_MATCH, header::IF_NONE_MATCH, header::IF_UNMODIFIED_SINCE]
        .iter()
        .any(|condition| request.headers().contains_key(condition));
    match *request.method() {
        _ if is_management(request.uri().path()) => false,
        Method::GET | Method::HEAD | Method::OPTIONS => true,
        Method::PUT => !is_conditional,
        _ => false,
    }
}

/// What [`send`] would record if the first instance took the request.
pub(super) fn expected(proxy: &Pool, instances: Vec<Instance>) -> Vec<Replica> {
    let candidates = replicas::candidates(instances, |instance| proxy.standing(instance));
    let mut replicas: Vec<Replica> = candidates.iter().map(waiting).collect();
    let first = candidates.iter().zip(&mut replicas).find(|(candidate, _)| candidate.is_asked());
    if let Some((_, replica)) = first {
        replica.verdict = Verdict::Chosen { because: chosen_because(false).into() };
    }
    replicas
}

fn waiting(candidate: &Candidate) -> Replica {
    let Candidate { instance, standing } = candidate;
    let verdict = match standing {
        InstanceHealth::Well => {
            Verdict::NotNeeded { because: "an instance before it in rendezvous order got the request".into() }
        }
        InstanceHealth::Stalled => Verdict::NotNeeded {
            because: "it is not answering its requests, so others are tried first".into(),
        },
        InstanceHealth::Ejected => {
            Verdict::Failed { because: "it is ejected, because it did not answer earlier requests".into() }
        }
    };
    Replica { node: instance.node, service: instance.service, version: instance.version.clone(), verdict }
}

fn chosen_because(is_second_choice: bool) -> &'static str {
    if is_second_choice {
        "first reachable instance in rendezvous order"
    } else {
        "first in rendezvous order"
    }
}

/// Path and query are forwarded unchanged. Connection headers and credentials are removed.
fn for_plugin(
    request: Request<Body>,
    plugin: &PluginName,
    record: &RecordBuilder,
) -> Result<Request<Body>, Problem> {
    let (mut head, body) = request.into_parts();
    let used = used_url(&head.uri, &head.headers, &head.extensions);
    let urls = urls(&head, plugin);
    let host = used.as_ref().map(|used| &*used.host).or(host(&head.uri, &head.headers)).map(str::to_owned);
    strip_keeping_trailers(&mut head.headers);
    strip_client_only(&mut head.headers);
    head.headers.remove(header::HOST);
    if head.extensions.get::<MayServe>().is_some() {
        head.headers.insert(Serve::HEADER, HeaderValue::from_static("1"));
    }
    head.headers.extend(urls);
    let is_secured = used.as_ref().map_or(head.extensions.get::<Secured>().is_some(), |used| used.is_secured);
    add_forwarded(
        &mut head.headers,
        &ClientSide { address: record.client(), host: host.clone(), is_secured },
    );
    ensure_traceparent(&mut head.headers);
    let authority = host.and_then(|host| host.parse::<Authority>().ok());
    let mut parts = head.uri.into_parts();
    parts.scheme = authority.as_ref().map(|_| Scheme::HTTPS);
    parts.authority = authority;
    head.uri = Uri::from_parts(parts)
        .map_err(|_| Problem::new(StatusCode::BAD_REQUEST, "cannot forward the request's target"))?;
    head.version = Version::HTTP_2;
    head.extensions.clear();
    Ok(Request::from_parts(head, body))
}

fn for_client(response: Response<Body>) -> Response<Body> {
    let (mut head, body) = response.into_parts();
    strip_keeping_trailers(&mut head.headers);
    // This is the plugin's failure, which counts against a canary. It arrives as 429 so that the instance is not ejected.
    if head.status == StatusCode::TOO_MANY_REQUESTS && head.headers.remove(REFUSED_CALL).is_some() {
        head.status = StatusCode::SERVICE_UNAVAILABLE;
        head.headers.insert(Code::HEADER, HeaderValue::from_static(Code::Unavailable.as_str()));
    }
    head.version = Version::HTTP_11;
    head.extensions.clear();
    if !head.headers.contains_key(header::CONTENT_LENGTH) {
        head.headers.entry(X_ACCEL_BUFFERING).or_insert(HeaderValue::from_static("no"));
    }
    Response::from_parts(head, body)
}

fn unanswered(error: &SendError) -> Problem {
    match error {
        SendError::Connect { .. } => Problem::new(StatusCode::BAD_GATEWAY, "the plugin cannot be reached"),
        SendError::Busy { .. } => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "the plugin is overloaded"),
        SendError::TimedOut { .. } => {
            Problem::new(StatusCode::GATEWAY_TIMEOUT, "the plugin did not answer in time")
        }
        SendError::BrokenOff { .. } => {
            Problem::new(StatusCode::BAD_GATEWAY, "the plugin closed the connection early")
        }
        SendError::CutShort { .. } => {
            Problem::new(StatusCode::BAD_REQUEST, "the body ended early or arrived too slowly")
        }
        SendError::Answer { .. } => Problem::new(StatusCode::BAD_GATEWAY, "cannot read the plugin's answer"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_a_sidecar_refuses_is_unavailable_for_the_client() {
        let limited = || Response::builder().status(StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(for_client(limited().body(Body::empty()).unwrap()).status(), 429);
        let refused = for_client(limited().header(REFUSED_CALL, "1").body(Body::empty()).unwrap());
        assert_eq!(refused.status(), 503);
        assert!(!refused.headers().contains_key(REFUSED_CALL));
    }

    #[test]
    fn only_what_may_be_processed_twice_is_repeated() {
        let ask = |method: Method, path: &str| {
            may_repeat(&Request::builder().method(method).uri(path).body(()).unwrap())
        };
        assert!(ask(Method::GET, "/artifacts/yum/epel/repo/a.rpm"));
        assert!(ask(Method::PUT, "/artifacts/yum/epel/repo/a.rpm"));
        assert!(!ask(Method::DELETE, "/artifacts/yum/epel/repo/a.rpm"));
        assert!(!ask(Method::GET, "/artifacts/yum/api/v1/repository/sync"));
        assert!(ask(Method::GET, "/artifacts/yum/api/v1/doc/swagger.yaml"));
        let conditional =
            Request::put("/artifacts/static/docs/file/a").header(header::IF_MATCH, "*").body(()).unwrap();
        assert!(!may_repeat(&conditional));
    }
}
