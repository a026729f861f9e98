//! The OCI distribution API, `/v2/`: parses, authorises and answers requests.
//!
//! Each request takes the same steps: path → `Route`, query → `Query`, principal → allowed or not. Then one module per
//! kind of object answers it: `uploads`, `blobs`, `manifests`, `listings`, `referrers`.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use futures::future::BoxFuture;
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::Registry;
use gossamer_server_access::access::{Access, Action, Login, Missing, Principal};
use gossamer_server_base::headers;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};

use super::delegated::Delegated;
use super::denied::Denials;
use super::{DryRun, sandbox};

mod blobs;
mod body;
mod cached;
mod chunk;
mod conditions;
mod downloads;
mod dry_run;
mod error;
pub(super) mod files;
mod filling;
mod groups;
mod guards;
mod listings;
mod manifests;
mod names;
mod query;
mod records;
mod referrers;
pub(super) mod repositories;
mod route;
mod scans;
mod settings;
mod uploads;

use body::RequestBody;
pub(super) use error::Failure;
pub(super) use groups::ChosenMember;
use query::Query;
use route::Route;
pub use settings::Settings;

/// Docker clients recognise a registry by this header.
const API_VERSION: (HeaderName, HeaderValue) =
    (HeaderName::from_static("docker-distribution-api-version"), HeaderValue::from_static("registry/2.0"));

/// The state of the API. Cheap to clone.
#[derive(Clone)]
pub struct V2 {
    pub registry: Registry,
    pub access: Arc<Access>,
    pub settings: Settings,
}

/// Serves `/v2` and everything below it. Every request must have a [`Principal`] in its extensions.
pub fn router(state: V2) -> Router {
    routes(state.into())
}

/// Decides what principals may do, in one repository or everywhere.
trait Guard: Send + Sync {
    fn allows<'a>(
        &'a self,
        principal: &'a Principal,
        action: Action,
        target: Target<'a>,
    ) -> BoxFuture<'a, bool>;

    /// None where there are no plugins, as in tests.
    fn access(&self) -> Option<&Access> {
        None
    }

    /// Whether rights can differ between the tags of a repository.
    fn can_protect_tags(&self) -> bool {
        true
    }

    fn deployer_stamp<'a>(
        &'a self,
        _: &'a Principal,
        _: Option<&'a Login>,
    ) -> BoxFuture<'a, Result<Option<String>, String>> {
        Box::pin(std::future::ready(Ok(None)))
    }
}

/// What a right is needed on.
#[derive(Clone, Copy)]
enum Target<'a> {
    Mesh,
    Repository(&'a RepositoryName),
    Tag(&'a RepositoryName, &'a Tag),
    /// A plugin's repository, as its users name it.
    Whole(&'a RepositoryName),
    /// The right is `deploy`, whatever the action.
    Deployment(&'a RepositoryName),
}

/// State shared by all requests.
#[derive(Clone)]
struct Shared {
    registry: Registry,
    guard: Arc<dyn Guard>,
    settings: Settings,
}

fn routes(state: Shared) -> Router {
    Router::new()
        .route("/v2", any(serve))
        .route("/v2/", any(serve))
        .route("/v2/{*rest}", any(serve))
        .with_state(state)
}

/// A request without its body.
struct Call<'a> {
    state: &'a Shared,
    parts: &'a Parts,
    principal: &'a Principal,
    /// If the principal is a plugin that acts for a user. Then both need the right.
    delegated: Option<&'a Delegated>,
    query: Query<'a>,
}

async fn serve(State(state): State<Shared>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let (body, loan) = body::lend(body, &parts.headers);
    let answer = answer(&state, &parts, body).await;
    loan.settle(&state.settings).await;
    let mut response = answer.unwrap_or_else(Failure::into_response);
    let (name, value) = API_VERSION;
    response.headers_mut().insert(name, value);
    sandbox::apply(response.headers_mut());
    response
}

async fn answer(state: &Shared, parts: &Parts, body: RequestBody) -> Result<Response, Failure> {
    let path = route::decode(parts.uri.path())?;
    let route = Route::parse(&path).map_err(|failure| of_read(&parts.method, failure))?;
    let query = Query::parse(parts.uri.query().unwrap_or_default())?;
    let principal = parts.extensions.get().ok_or(Failure::Unauthorized(None))?;
    let call = Call { state, parts, principal, delegated: parts.extensions.get(), query };
    if names::is_renamed(&call, &route) {
        return Box::pin(names::answer(&call, route, body)).await;
    }
    answer_stored(&call, route, body).await
}

/// The route has the name under which the repository is stored, unless it is that of a cache's mirror.
async fn answer_stored(call: &Call<'_>, mut route: Route, body: RequestBody) -> Result<Response, Failure> {
    if let Some(caches) = call.parts.extensions.get()
        && let Some(response) = Box::pin(cached::answer(call, caches, &mut route)).await?
    {
        return Ok(response);
    }
    if call.is_dry_run() && !call.method().is_safe() {
        return dry_run::write(call, route, body).await;
    }
    match route {
        Route::Base => base(call).await,
        Route::Catalog => listings::catalog(call).await,
        Route::Tags(repository) => listings::tags(call, &repository).await,
        Route::Uploads(repository) => uploads::start(call, &repository, body).await,
        Route::Upload(repository, id) => uploads::answer(call, repository, id, body).await,
        Route::Blob(repository, digest) => blobs::answer(call, &repository, &digest).await,
        Route::Manifest(repository, reference) => manifests::answer(call, repository, reference, body).await,
        Route::Referrers(repository, digest) => referrers::list(call, &repository, &digest).await,
    }
}

/// Reading an invalid tag is answered like reading a missing one, as the conformance suite of version 1.1 requires.
fn of_read(method: &Method, failure: Failure) -> Failure {
    let reads = [Method::GET, Method::HEAD].contains(method);
    if let (Failure::Tag(reason), true) = (&failure, reads) { Failure::NoSuchTag(*reason) } else { failure }
}

/// Confirms that this is a registry. Asks for credentials unless everything is allowed without them.
async fn base(call: &Call<'_>) -> Result<Response, Failure> {
    call.only_read()?;
    call.require_everywhere(Action::Pull).await?;
    Ok(StatusCode::OK.into_response())
}

// === impl Shared ===

impl From<V2> for Shared {
    fn from(V2 { registry, access, settings }: V2) -> Self {
        Self { registry, guard: access, settings }
    }
}

// === impl Guard ===

impl Guard for Access {
    fn access(&self) -> Option<&Access> {
        Some(self)
    }

    fn can_protect_tags(&self) -> bool {
        self.has_own_policy()
    }

    fn deployer_stamp<'a>(
        &'a self,
        user: &'a Principal,
        login: Option<&'a Login>,
    ) -> BoxFuture<'a, Result<Option<String>, String>> {
        Box::pin(Self::deployer_stamp(self, user, login))
    }

    fn allows<'a>(
        &'a self,
        principal: &'a Principal,
        action: Action,
        target: Target<'a>,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            match target {
                Target::Mesh => self.may_everywhere(principal, action).await,
                Target::Repository(repository) => self.may(principal, action, repository).await,
                Target::Tag(repository, tag) => self.may_tag(principal, action, repository, tag).await,
                Target::Whole(repository) => self.may_on_whole(principal, action, repository).await,
                Target::Deployment(repository) => self.may_deploy(principal, repository).await,
            }
        })
    }
}

// === impl Call ===

impl Call<'_> {
    fn method(&self) -> &Method {
        &self.parts.method
    }

    fn headers(&self) -> &HeaderMap {
        &self.parts.headers
    }

    fn registry(&self) -> &Registry {
        &self.state.registry
    }

    /// For whom the request is made.
    fn user(&self) -> &Principal {
        self.delegated.map_or(self.principal, Delegated::user)
    }

    /// The same request with the rights of the plugin alone, which it could have sent as well.
    fn as_plugin(&self) -> Self {
        Self { delegated: None, query: self.query.clone(), ..*self }
    }

    fn is_dry_run(&self) -> bool {
        self.parts.extensions.get::<DryRun>().is_some()
    }

    /// Refuses every method but `GET` and `HEAD`.
    fn only_read(&self) -> Result<(), Failure> {
        match *self.method() {
            Method::GET | Method::HEAD => Ok(()),
            _ => Err(Failure::MethodNotAllowed { allow: "GET, HEAD" }),
        }
    }

    /// Refuses deletes if they are turned off. `allow` lists the methods that are still allowed.
    fn require_deletes(&self, allow: &'static str) -> Result<(), Failure> {
        if self.state.settings.deletes { Ok(()) } else { Err(Failure::MethodNotAllowed { allow }) }
    }

    /// Refuses to push to a repository whose name exceeds the configured length.
    fn require_name(&self, repository: &RepositoryName) -> Result<(), Failure> {
        let limit = self.registry().limits().name_bytes_max;
        if repository.as_str().len() <= limit { Ok(()) } else { Err(Failure::NameTooLong { limit }) }
    }

    /// Whether the request may do `action` in `repository`, whether or not the repository exists.
    async fn check(
        &self,
        action: Action,
        repository: &RepositoryName,
        tag: Option<&Tag>,
    ) -> Result<(), Box<Missing>> {
        // The user first, who is told what is missing.
        self.check_delegated(action, repository, tag).await?;
        if action == Action::Pull && self.delegated.is_some() {
            Box::pin(guards::upstream_urls::check_snapshot(self, repository)).await?;
        }
        let target = tag.map_or(Target::Repository(repository), |tag| Target::Tag(repository, tag));
        if !self.state.guard.allows(self.principal, action, target).await {
            return Err(Box::new(Missing::new(self.principal, action, Some(repository)).for_tag(tag)));
        }
        Ok(())
    }

    async fn check_delegated(
        &self,
        action: Action,
        repository: &RepositoryName,
        tag: Option<&Tag>,
    ) -> Result<(), Box<Missing>> {
        match self.delegated {
            Some(delegated) => Box::pin(delegated.check(action, repository, tag)).await,
            None => Ok(()),
        }
    }

    async fn require(&self, action: Action, repository: &RepositoryName) -> Result<(), Failure> {
        self.refuse(self.check(action, repository, None).await).await
    }

    /// Whether the user may change the settings of the repository that `stored` is, or is a part of.
    async fn check_configure(&self, stored: &RepositoryName) -> Result<(), Box<Missing>> {
        let Some(access) = self.state.guard.access() else { return Ok(()) };
        let whole = access.part(stored).map(|part| part.repository);
        let whole = whole.or_else(|| gossamer_events::owner_key(stored).parse().ok());
        access
            .require_configure(&self.user().holder(), Action::Update, whole.as_ref().unwrap_or(stored))
            .await
    }

    /// Like `check`, regardless of the scopes of the principal's token.
    async fn holder_may(&self, action: Action, repository: &RepositoryName) -> bool {
        self.state.guard.allows(&self.principal.holder(), action, Target::Repository(repository)).await
            && self.check_delegated(action, repository, None).await.is_ok()
    }

    async fn require_everywhere(&self, action: Action) -> Result<(), Failure> {
        if self.state.guard.allows(self.principal, action, Target::Mesh).await {
            return Ok(());
        }
        Err(self.refusal(Box::new(Missing::new(self.principal, action, None))).await)
    }

    /// Turns a missing right into the answer for the client.
    async fn refuse(&self, checked: Result<(), Box<Missing>>) -> Result<(), Failure> {
        match checked {
            Ok(()) => Ok(()),
            Err(missing) => Err(self.refusal(missing).await),
        }
    }

    /// Asks for other credentials if the client sent none or its token does not cover the action. Otherwise denies
    /// access.
    async fn refusal(&self, missing: Box<Missing>) -> Failure {
        if let Some(denials) = self.parts.extensions.get::<Denials>() {
            denials.note(&missing);
        }
        let principal = &missing.principal;
        let action = missing.action;
        let repository = missing.repository.as_ref();
        if principal != self.principal {
            return Failure::Denied { missing, is_for_user: self.delegated.is_some() };
        }
        if principal.is_anonymous() {
            return Failure::Unauthorized(repository.is_some().then_some(missing));
        }
        if !principal.is_of_token_server() || principal.is_in_scope(action, repository) {
            return Failure::Denied { missing, is_for_user: false };
        }
        // The token server leaves out what the holder may not do, so another token may not help.
        let target = repository.map_or(Target::Mesh, Target::Repository);
        let holder_lacks = !self.state.guard.allows(&principal.holder(), action, target).await;
        Failure::Unauthorized(holder_lacks.then_some(missing))
    }
}

#[cfg(test)]
mod tests;
