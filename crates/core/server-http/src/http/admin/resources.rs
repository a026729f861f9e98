//! The resources below `/api/v1`, and the calls that change several of them or have credentials in their body.

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json, Router};
use gossamer_node::Chain;
use gossamer_server_access::access::{Access, Action, Missing, Principal, Refusal};
use gossamer_server_api::api;
use gossamer_server_api::api::calls::{self, Endpoint};
use gossamer_server_base::error;
use gossamer_server_resources::resources::{Document, Error, Kind, Resources};
use http::{Extensions, StatusCode};
use serde_json::{Value, json};

use super::access_tokens;
use super::formats::Formats;
use super::input::{BodyOf, QueryOf, body, query};
use crate::activity::Activity;
use crate::http::handler::{Serve as _, boxed, route};
use crate::http::logs::{self, Actor, Change};
use crate::http::problem::Problem;

/// A hundred thousand users with their hashes.
const FILE_BYTES_MAX: usize = 32 << 20;

/// What the calls without a login may send.
const OPEN_BYTES_MAX: usize = 64 << 10;

type Changes = Result<Json<api::ResourceChanges>, Problem>;
type OfKind = State<(Arc<Resources>, Formats, Kind)>;
type WithFormats = State<(Arc<Resources>, Formats, Arc<Activity>)>;
type WithAccess = State<(Arc<Resources>, Arc<Access>)>;

/// The query of a `PUT` of a repository's settings.
#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct PutQuery {
    create: bool,
    force: bool,
    /// Without warnings, the answer can be written back as it is.
    warnings: bool,
}

pub(in crate::http) fn router(
    resources: &Arc<Resources>,
    formats: &Formats,
    activity: &Arc<Activity>,
) -> Router {
    let access = &formats.gateway.access;
    let mut router = Router::new();
    for kind in Kind::ALL {
        let state = (Arc::clone(resources), formats.clone(), kind);
        let [all, one, written, deleted] = endpoints(kind);
        router = route(router, all, boxed(&state, list));
        router = route(router, one, boxed(&state, show));
        router = route(router, written, boxed(&state, put));
        router = route(router, deleted, boxed(&state, delete));
    }
    let with_formats = (Arc::clone(resources), formats.clone(), Arc::clone(activity));
    let both = (Arc::clone(resources), Arc::clone(access));
    let with_files = Router::new()
        .serve(calls::APPLY, &with_formats, apply)
        .serve(calls::IMPORT_USERS, resources, import)
        .route_layer(DefaultBodyLimit::max(FILE_BYTES_MAX));
    let open = Router::new()
        .serve(calls::CHANGE_PASSWORD, &both, change_password)
        .serve(calls::EXCHANGE_TOKEN, &both, exchange)
        .route_layer(DefaultBodyLimit::max(OPEN_BYTES_MAX));
    router = route(router, calls::ROLL_OUT_PLUGIN.endpoint(), boxed(resources, roll_out));
    route(router, calls::EXPORT.endpoint(), boxed(&with_formats, export))
        .serve(calls::REBIND_USERS, resources, rebind)
        .serve(calls::LOOK_UP_USER, access, super::lookup::user)
        .merge(with_files)
        .route_layer(from_fn_with_state(Arc::clone(access), refuse_visitors))
        .merge(open)
}

/// Those that list, read, write and delete the resources of a kind.
fn endpoints(kind: Kind) -> [Endpoint; 4] {
    macro_rules! of {
        ($($call:ident),*) => { [$(calls::$call.endpoint()),*] };
    }
    match kind {
        Kind::User => of!(USERS, USER, PUT_USER, DELETE_USER),
        Kind::Team => of!(TEAMS, TEAM, PUT_TEAM, DELETE_TEAM),
        Kind::Rule => of!(RULES, RULE, PUT_RULE, DELETE_RULE),
        Kind::Repository => {
            of!(
                ALL_REPOSITORY_SETTINGS,
                REPOSITORY_SETTINGS,
                PUT_REPOSITORY_SETTINGS,
                DELETE_REPOSITORY_SETTINGS
            )
        }
        Kind::Webhook => of!(WEBHOOKS, WEBHOOK, PUT_WEBHOOK, DELETE_WEBHOOK),
        Kind::Guard => of!(GUARDS, GUARD, PUT_GUARD, DELETE_GUARD),
        Kind::Plugin => {
            of!(ALL_PLUGIN_SETTINGS, PLUGIN_SETTINGS, PUT_PLUGIN_SETTINGS, DELETE_PLUGIN_SETTINGS)
        }
    }
}

/// Before a body is read.
async fn refuse_visitors(State(access): State<Arc<Access>>, request: Request, next: Next) -> Response {
    let principal = request.extensions().get::<Principal>().cloned().unwrap_or(Principal::Anonymous);
    if principal.is_anonymous() && !access.may_everywhere(&principal, Action::Administer).await {
        return Problem::missing(&Missing::new(&principal, Action::Administer, None)).into_response();
    }
    next.run(request).await
}

async fn list(
    State((resources, formats, kind)): OfKind,
    Extension(by): Extension<Principal>,
) -> Result<Json<Value>, Problem> {
    let client = formats.client(by.clone());
    let documents = resources.list_whole(&client, kind).await.map_err(|error| problem(&by, error))?;
    Ok(Json(json!({ kind.plural(): documents.iter().map(Document::json).collect::<Vec<_>>() })))
}

async fn show(
    State((resources, formats, kind)): OfKind,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
) -> Result<Json<Value>, Problem> {
    let client = formats.client(by.clone());
    let document = resources.get_whole(&client, kind, &name).await.map_err(|error| problem(&by, error))?;
    Ok(Json(document.json()))
}

async fn put(
    State((resources, formats, kind)): OfKind,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
    asked: QueryOf<PutQuery>,
    wanted: BodyOf<Value>,
) -> Result<Json<Value>, Problem> {
    let wanted = Document::parse(kind, &name, body(wanted)?).map_err(|error| problem(&by, error))?;
    let client = formats.client(by.clone());
    let asked = query(asked)?;
    let options =
        gossamer_server_resources::resources::PutOptions { create: asked.create, force: asked.force };
    let (document, warnings) =
        resources.put(&client, wanted, options).await.map_err(|error| problem(&by, error))?;
    let mut answer = document.json();
    if asked.warnings
        && let Some(fields) = answer.as_object_mut()
    {
        fields.insert("warnings".to_owned(), warnings.into());
    }
    Ok(Json(answer))
}

async fn delete(
    State((resources, formats, kind)): OfKind,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
) -> Changes {
    let client = formats.client(by.clone());
    resources.delete(&client, kind, &name).await.map(Json).map_err(|error| problem(&by, error))
}

async fn export(
    State((resources, formats, activity)): WithFormats,
    Extension(by): Extension<Principal>,
    asked: QueryOf<api::ExportQuery>,
) -> Result<Json<Value>, Problem> {
    let mut stamp = None;
    if query(asked)?.stamp {
        stamp = Some(resources.stamp(&*activity).await.map_err(|error| problem(&by, error))?);
    }
    let sources = formats.exported_sources(&by).await?;
    let client = formats.client(by.clone());
    let mut exported = resources.export(&client, stamp).await.map_err(|error| problem(&by, error))?;
    if !sources.is_empty()
        && let Some(fields) = exported.as_object_mut()
    {
        fields.insert("advisories".to_owned(), json!(sources));
    }
    Ok(Json(exported))
}

async fn apply(
    State((resources, formats, activity)): WithFormats,
    Extension(by): Extension<Principal>,
    call: BodyOf<api::ApplyResources>,
) -> Changes {
    let client = formats.clone().client(by.clone());
    let mut call = body(call)?;
    let is_dry_run = call.dry_run;
    let sources = formats.plan_sources(&by, &mut call).await?;
    let mut report = resources.apply(&client, &*activity, call).await.map_err(|error| problem(&by, error))?;
    for source in &sources {
        if !is_dry_run {
            formats.apply_source(&by, source).await?;
        }
        source.add_to(&mut report);
    }
    if !is_dry_run {
        formats.note_detours(&by, &mut report).await;
    }
    Ok(Json(report))
}

async fn roll_out(
    State(resources): State<Arc<Resources>>,
    Extension(by): Extension<Principal>,
    Path(name): Path<String>,
    call: BodyOf<api::PluginRollout>,
) -> Result<Json<Value>, Problem> {
    let call = body(call)?;
    let plugin = resources.roll_out(&by, &name, &call).await.map_err(|error| problem(&by, error))?;
    Ok(Json(plugin.json()))
}

async fn import(
    State(resources): State<Arc<Resources>>,
    Extension(by): Extension<Principal>,
    call: BodyOf<api::ImportUsers>,
) -> Changes {
    resources.import(&by, body(call)?).await.map(Json).map_err(|error| problem(&by, error))
}

async fn rebind(
    State(resources): State<Arc<Resources>>,
    Extension(by): Extension<Principal>,
    call: BodyOf<api::RebindUsers>,
) -> Changes {
    let call = body(call)?;
    resources.rebind(&by, &call.name).await.map(Json).map_err(|error| problem(&by, error))
}

/// It needs no login, because a temporary password gives none.
async fn change_password(
    State((resources, access)): WithAccess,
    extensions: Extensions,
    call: BodyOf<api::ChangePassword>,
) -> Result<Response, Problem> {
    let call = body(call)?;
    let client = logs::client(&extensions).map(|client| client.ip());
    let checked = access.check_password(&call.name, &call.password, client).await;
    let known = checked.map_err(|refusal| refused(&refusal, &extensions))?;
    let actor = Actor(access.account(&call.name));
    let changed =
        resources.change_password(&known, call).await.map_err(|error| problem(&Principal::Core, error))?;
    Ok((Extension(actor), Json(changed)).into_response())
}

async fn exchange(
    State((_, access)): WithAccess,
    extensions: Extensions,
    call: BodyOf<api::ExchangeToken>,
) -> Result<Response, Problem> {
    let call = body(call)?;
    let workload = access.workload(&call.token).await.map_err(|refusal| refused(&refusal, &extensions))?;
    let exchanged = access.exchange(&workload, &call.robot, call.ttl_seconds).await;
    let (listed, text) = exchanged.map_err(|error| access_tokens::problem(&workload.principal, &error))?;
    let mut answer = access_tokens::describe(listed);
    let change = Change::of(&answer);
    answer.token = Some(text);
    let actor = Actor(Some(workload.principal));
    Ok((StatusCode::CREATED, Extension(actor), Extension(change), Json(answer)).into_response())
}

fn refused(refusal: &Refusal, extensions: &Extensions) -> Problem {
    refusal.log(logs::client(extensions));
    crate::http::authenticate::problem(refusal)
}

pub(in crate::http) fn problem(principal: &Principal, error: Error) -> Problem {
    let status = match &error {
        Error::Forbidden(reason) => return Problem::lacking(principal, reason),
        Error::Invalid(_) => StatusCode::BAD_REQUEST,
        Error::Unknown(_) => StatusCode::NOT_FOUND,
        Error::Conflict(_) => StatusCode::CONFLICT,
        Error::Outdated(_) => StatusCode::PRECONDITION_FAILED,
        Error::Registry(gossamer_registry::Error::StorageFull) => {
            return Problem::new(
                StatusCode::INSUFFICIENT_STORAGE,
                "the catalog's disk is full: free some space",
            );
        }
        Error::Registry(error) => {
            error!(error = %Chain(error), "Cannot use the catalog for resources");
            return Problem::of_registry(error, "cannot use the catalog");
        }
        Error::ShortName(_) => StatusCode::UNPROCESSABLE_ENTITY,
        Error::Format(status @ 400.., _, code) => {
            let status = StatusCode::from_u16(*status).unwrap_or(StatusCode::BAD_GATEWAY);
            return Problem::new(status, error.to_string()).with_code(*code);
        }
        Error::Format(..) | Error::Partial(_) => StatusCode::BAD_GATEWAY,
        Error::Sealing | Error::Credentials(_) | Error::Policy(_) | Error::Stopping => {
            StatusCode::SERVICE_UNAVAILABLE
        }
    };
    Problem::new(status, Chain(&error).to_string())
}
