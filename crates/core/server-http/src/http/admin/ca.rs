//! `/api/v1/ca` and `/api/v1/members/{node}/evict`: the certificate authority, and the eviction of nodes.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use gossamer_identity::RotateError;
use gossamer_node::Chain;
use gossamer_server_api::{Fields, api, texts};
use gossamer_server_base::error;
use gossamer_server_issuer::issuer::delegation::RotationError;
use gossamer_server_issuer::issuer::evicting::EvictError;
use gossamer_wire::{Eviction, NodeId};
use http::StatusCode;

use super::{Admin, tokens};
use crate::http::problem::Problem;

/// `GET /api/v1/ca`: this core's role as a certificate authority, the roots that it trusts, and the evicted nodes.
pub(super) async fn show(State(admin): State<Arc<Admin>>) -> Result<Json<api::Authority>, Problem> {
    shown(&admin).map(Json)
}

/// `POST /api/v1/ca/rotate`: creates the next root, and names the join tokens that end with the old one.
pub(super) async fn rotate(State(admin): State<Arc<Admin>>) -> Result<Json<api::Authority>, Problem> {
    if admin.issuer.has_supplied_root() {
        return Err(Problem::new(
            StatusCode::CONFLICT,
            "the root comes from `ca.certificate`, so no core can rotate it",
        ));
    }
    admin.issuer.rotate().await.map_err(|error| not_rotated(&error))?;
    let mut authority = shown(&admin)?;
    let listed = tokens::of_all_cores(&admin).await;
    authority.ending_tokens = listed.tokens.into_iter().filter(|token| token.ends.is_some()).collect();
    authority.unheard = listed.unheard;
    Ok(Json(authority))
}

/// `POST /api/v1/members/{node}/evict`: removes a node from the mesh.
pub(super) async fn evict(
    State(admin): State<Arc<Admin>>,
    Path(node): Path<String>,
) -> Result<Json<api::Evicted>, Problem> {
    let node: NodeId = node.parse().map_err(|_| {
        Problem::new(StatusCode::BAD_REQUEST, format!("{node:?} is not a node id: 32 hexadecimal digits"))
    })?;
    let evicted = admin.issuer.evict(node).await.map_err(|error| not_evicted(&error))?;
    Ok(Json(Fields::<api::Evicted> { evicted: eviction(evicted) }.build()))
}

fn shown(admin: &Admin) -> Result<api::Authority, Problem> {
    let unreadable = || Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot read the CA certificate");
    let standing = admin.issuer.standing().ok_or_else(unreadable)?;
    Ok(Fields::<api::Authority> {
        is_root: standing.is_root,
        pin: standing.pin.to_string(),
        not_after: standing.validity.not_after.unix_timestamp(),
        roots: texts(&standing.roots),
        retires: standing.retires.map(time::OffsetDateTime::unix_timestamp),
        evicted: admin.issuer.evictions().into_iter().map(eviction).collect(),
        ending_tokens: Vec::new(),
        unheard: Vec::new(),
    }
    .build())
}

fn eviction(Eviction { node, until }: Eviction) -> api::Eviction {
    Fields::<api::Eviction> { node: node.to_string(), until }.build()
}

fn not_rotated(error: &RotationError) -> Problem {
    match error {
        RotationError::Rotate(refused @ (RotateError::NotTheRoot | RotateError::Overlapping)) => {
            Problem::new(StatusCode::CONFLICT, refused.to_string())
        }
        RotationError::Stopped => Problem::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        RotationError::Rotate(
            RotateError::Key(_) | RotateError::Issue(_) | RotateError::Sign(_) | RotateError::Store(_),
        )
        | RotationError::Own(_) => {
            error!(error = %Chain(error), "Cannot rotate the root");
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot rotate the root at the moment")
        }
    }
}

fn not_evicted(error: &EvictError) -> Problem {
    match error {
        EvictError::Myself | EvictError::HoldsTheRoot => {
            Problem::new(StatusCode::CONFLICT, error.to_string())
        }
        EvictError::Stopped => Problem::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        EvictError::File(_) => {
            error!(error = %Chain(error), "Cannot evict a node");
            Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot store the eviction")
        }
    }
}
