//! `/api/v1/tokens`: creates, lists and revokes the tokens with which nodes join.

mod rotation;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::{Extension, Json};
use gossamer_identity::{OpenToken, TokenId, Uses};
use gossamer_node::Chain;
use gossamer_oci::PluginName;
use gossamer_server_api::{Fields, api, text, texts};
use gossamer_server_base::error;
use gossamer_server_issuer::issuer::TokenError;
use gossamer_server_issuer::issuer::tokens::{self, Terms};
use gossamer_wire::Role;
use http::StatusCode;
use http::request::Parts;

use super::Admin;
use super::input::field;
use super::other_cores::{self, Answers};
use crate::http::logs::Change;
use crate::http::problem::Problem;
use rotation::Roots;

/// The ledger keeps the key of each use.
const USES_MAX: u16 = 1_000;

/// A token with several uses stands in a deployment's secrets, and can be revoked.
const STANDING_DAYS_MAX: u64 = 366;

/// The default suits a token that is created by hand and used at once.
const TTL_SECONDS_DEFAULT: u64 = 15 * 60;

pub(super) async fn create(
    State(admin): State<Arc<Admin>>,
    body: Bytes,
) -> Result<(StatusCode, Extension<Change>, Json<api::CreatedToken>), Problem> {
    let refuse = |detail: String| Problem::new(StatusCode::BAD_REQUEST, detail);
    let Fields::<api::NewToken> { plugin, core, agent, media_types, ttl_seconds, uses } =
        serde_json::from_slice::<api::NewToken>(&body).map_err(|error| refuse(error.to_string()))?.into();
    let (plugin, ttl_seconds): (Option<PluginName>, _) =
        (field("plugin", &plugin)?, ttl_seconds.unwrap_or(TTL_SECONDS_DEFAULT));
    let role = match (plugin.clone(), core, &agent) {
        (Some(plugin), false, None) => Role::Plugin(plugin),
        (None, true, None) => Role::Core,
        (None, false, Some(_)) => Role::Agent,
        _ => return Err(refuse("give exactly one of plugin, core and agent".to_owned())),
    };
    let uses = uses.as_ref().map_or(Some(Uses::ONCE), read_uses);
    let uses =
        uses.ok_or_else(|| refuse(format!("uses is a number from 1 to {USES_MAX}, or \"unlimited\"")))?;
    if uses != Uses::ONCE && ttl_seconds > STANDING_DAYS_MAX * 86_400 {
        return Err(refuse(format!(
            "a token with several uses is valid for at most {STANDING_DAYS_MAX} days"
        )));
    }
    let grant = tokens::grant(role.clone(), &agent.unwrap_or_default(), &media_types).map_err(refuse)?;
    let terms = Terms { ttl: Duration::from_secs(ttl_seconds), uses, has_names: true };
    let grant = admin.issuer.completed(grant).map_err(refuse)?;
    let token = admin.issuer.create_token_with(grant, terms).await;
    let token = token.map_err(|error| refusal(&error))?;
    let change = Change(format!("token {} for {role}", token.id()));
    let (token, id, plugin, role) = (token.reveal(), token.id().to_string(), text(plugin), role.to_string());
    Ok((
        StatusCode::CREATED,
        Extension(change),
        Json(
            Fields::<api::CreatedToken> {
                token,
                id,
                plugin,
                role,
                ttl_seconds,
                uses: Some(write_uses(uses)),
            }
            .build(),
        ),
    ))
}

/// The tokens of all cores that are not used up, revoked or expired, without their secrets.
pub(super) async fn list(State(admin): State<Arc<Admin>>, head: Parts) -> Json<api::Tokens> {
    if other_cores::is_relayed(&head) {
        // The core that asks finds out which of them a rotation ends.
        let tokens = admin.issuer.tokens().await.iter().map(show).collect();
        return Json(Fields::<api::Tokens> { tokens, unheard: Vec::new() }.build());
    }
    Json(of_all_cores(&admin).await)
}

/// The tokens of all cores, each with what a rotation of the root does to it.
pub(super) async fn of_all_cores(admin: &Admin) -> api::Tokens {
    let (own, Answers { found, unheard }, roots) = tokio::join!(
        admin.issuer.tokens(),
        other_cores::read::<api::Tokens>(&admin.cluster, "/api/v1/tokens"),
        Roots::of_mesh(admin)
    );
    let mut tokens: Vec<_> = own.iter().map(show).collect();
    tokens.extend(found.into_iter().flat_map(|answer| answer.tokens));
    for token in &mut tokens {
        roots.mark(token);
    }
    Fields::<api::Tokens> { tokens, unheard: texts(unheard) }.build()
}

pub(super) async fn revoke(
    State(admin): State<Arc<Admin>>,
    Path(id): Path<String>,
    head: Parts,
) -> Result<(Extension<Change>, Json<api::Revoked>), Problem> {
    // Not repeated in the answer: it may be the token itself.
    let no_id =
        |_| Problem::new(StatusCode::BAD_REQUEST, "this is not the id of a token; see `gossamer token list`");
    let id: TokenId = id.parse().map_err(no_id)?;
    let maker = id.maker();
    let unknown = || Problem::new(StatusCode::NOT_FOUND, format!("no core knows the token {id}"));
    let answer = |revoked: api::Revoked| (Extension(Change::of(&revoked)), Json(revoked));
    if maker == admin.cluster.node() {
        let is_known = admin.issuer.revoke(id).await.map_err(|error| refusal(&error))?;
        return is_known
            .then(|| answer(Fields::<api::Revoked> { revoked: id.to_string() }.build()))
            .ok_or_else(unknown);
    }
    let Answers { mut found, unheard } = other_cores::ask(&admin.cluster, &head).await;
    if found.is_empty() && (unheard.contains(&maker) || admin.cluster.view().get(maker).is_none()) {
        let detail = format!(
            "the core {maker}, which created the token, cannot be reached; until then nobody joins with it"
        );
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, detail));
    }
    found.pop().map(answer).ok_or_else(unknown)
}

fn show(token: &OpenToken) -> api::Token {
    Fields::<api::Token> {
        id: token.id.to_string(),
        role: token.grant.role.to_string(),
        grants: texts(&token.grant.media_types),
        uses: Some(write_uses(token.uses)),
        used: token.used,
        expires: token.expires.unix_timestamp(),
        pins: texts(&token.pins),
        ends: None,
        ended: false,
    }
    .build()
}

fn read_uses(uses: &api::Uses) -> Option<Uses> {
    match uses {
        api::Uses::Number(number) => {
            u16::try_from(*number).ok().filter(|uses| (1..=USES_MAX).contains(uses)).map(Uses::Limited)
        }
        api::Uses::Word(word) => (word == "unlimited").then_some(Uses::Unlimited),
    }
}

fn write_uses(uses: Uses) -> api::Uses {
    match uses {
        Uses::Limited(uses) => api::Uses::Number(uses.into()),
        Uses::Unlimited => api::Uses::Word("unlimited".to_owned()),
    }
}

fn refusal(error: &TokenError) -> Problem {
    let status = match error {
        TokenError::TooLong | TokenError::TooBroad => StatusCode::BAD_REQUEST,
        TokenError::NotTheRoot => StatusCode::CONFLICT,
        TokenError::Full(_) | TokenError::NoAddress | TokenError::Stopped => StatusCode::SERVICE_UNAVAILABLE,
        TokenError::Ledger(_) | TokenError::Random(_) => {
            error!(error = %Chain(error), "Cannot create a token");
            return Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot create a token at the moment");
        }
    };
    Problem::new(status, error.to_string())
}
