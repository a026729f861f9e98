//! The client's side of OpenID Connect's authorization code flow, with PKCE (RFC 7636).

mod errors;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Deserialize;
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;
use url::{Url, form_urlencoded};

pub use errors::reason;

use self::errors::Meaning;
use super::claims::find;
use super::fetch::{Cause, Discovery, in_file, read_token};
use super::{FetchError, Holder, Issuer, Source, key_id, signed_claims};
use crate::jws::{self, Refused, Unverified};

/// For the answer of the token endpoint. The provider may have spent the refresh token by then, so a client that leaves
/// early has lost the sign-in.
const GRANT_TIMEOUT: Duration = Duration::from_secs(60);

/// The cores of a registry, as a provider knows them.
#[derive(Debug)]
pub struct Client {
    source: Arc<Source>,
    id: String,
    /// Read for each use, so that it can be replaced.
    secret_file: Option<PathBuf>,
    discovered: ArcSwapOption<(Discovery, Instant)>,
}

/// What ties the end of a flow to its beginning. Whoever signs in keeps it, so any core can finish the flow.
#[derive(Clone, Copy)]
pub struct Flow<'a> {
    pub redirect_uri: &'a str,
    pub verifier: &'a str,
}

/// The answer of the token endpoint.
#[derive(Deserialize)]
pub struct Grant {
    id_token: Option<String>,
    access_token: String,
    pub refresh_token: Option<String>,
}

/// Whom a grant is for.
#[derive(Clone, Debug)]
pub struct GrantedUser {
    pub holder: Holder,
    /// The claim `sub`, which a provider never gives to another person, unlike a name.
    pub id: String,
}

#[derive(Debug, thiserror::Error)]
pub enum FlowError {
    #[error("the provider does not accept this sign-in, or no longer does: {0}")]
    Ended(String),
    /// Only the answers for other users tell whether this user is gone or the provider is failing.
    #[error("{0}")]
    Ambiguous(String),
    #[error("what the provider says of the user is refused: {0}")]
    Claims(Refused),
    #[error("the claim {claim:?} of {} is not what `require` of the issuer demands", user.holder.subject)]
    Excluded { user: Box<GrantedUser>, claim: String },
    #[error(
        "the provider has sent a link in place of the user's groups, as it does if there are many: have it send only \
         those that are assigned to this application"
    )]
    TooManyGroups,
    /// It says nothing about the user.
    #[error("cannot use the provider")]
    Provider(#[source] Cause),
}

impl From<FetchError> for FlowError {
    fn from(error: FetchError) -> Self {
        Self::Provider(error.into())
    }
}

impl Flow<'_> {
    fn nonce(self) -> String {
        hashed(&format!("nonce {}", self.verifier))
    }
}

impl Client {
    /// Fails if the secret cannot be read.
    pub fn new(source: Arc<Source>, id: String, secret_file: Option<PathBuf>) -> Result<Self, Cause> {
        if let Some(path) = &secret_file {
            read_token(path).map_err(|error| format!("cannot use {}: {error}", path.display()))?;
        }
        Ok(Self { source, id, secret_file, discovered: ArcSwapOption::empty() })
    }

    pub fn issuer(&self) -> &Issuer {
        self.source.issuer()
    }

    /// Whether the provider responds now.
    pub async fn probe(&self) -> Result<(), FlowError> {
        Ok(self.source.fetcher.document(None).await.map(drop)?)
    }

    /// Where the user's browser begins.
    pub async fn authorization_url(
        &self,
        flow: Flow<'_>,
        scopes: &[String],
        state: &str,
        parameters: &BTreeMap<String, String>,
    ) -> Result<Url, FlowError> {
        let mut url = self.source.fetcher.endpoint(&self.discovery().await?.0, "authorization_endpoint")?;
        url.query_pairs_mut()
            .extend_pairs([
                ("response_type", "code"),
                ("client_id", &self.id),
                ("redirect_uri", flow.redirect_uri),
                ("scope", &scopes.join(" ")),
                ("state", state),
                ("nonce", &flow.nonce()),
                ("code_challenge", &hashed(flow.verifier)),
                ("code_challenge_method", "S256"),
            ])
            .extend_pairs(parameters);
        Ok(url)
    }

    pub async fn exchange(&self, flow: Flow<'_>, code: &str) -> Result<Grant, FlowError> {
        let fields = [("code", code), ("redirect_uri", flow.redirect_uri), ("code_verifier", flow.verifier)];
        self.grant("authorization_code", &fields).await
    }

    pub async fn refresh(&self, token: &str) -> Result<Grant, FlowError> {
        self.grant("refresh_token", &[("refresh_token", token)]).await
    }

    /// `flow` is none for a grant that was refreshed, which need not have an ID token.
    pub async fn user(
        &self,
        grant: &Grant,
        flow: Option<Flow<'_>>,
        now: u64,
    ) -> Result<GrantedUser, FlowError> {
        let issuer = self.issuer();
        let mut claims = match &grant.id_token {
            Some(token) => self
                .id_claims(token, now)
                .await
                .map_err(|reason| FlowError::Provider(format!("its ID token is refused: {reason}").into()))?,
            None => Map::new(),
        };
        if flow.is_some_and(|flow| claims.get("nonce") != Some(&flow.nonce().into())) {
            return Err(FlowError::Claims(Refused::Claim("nonce")));
        }
        // In this flow, a provider may keep the claims of all scopes out of the ID token.
        let mut needed = issuer.require.keys().chain(&issuer.groups_claim).chain([&issuer.subject_claim]);
        if needed.any(|claim| find(&claims, claim).is_none()) {
            self.add_user_info(&grant.access_token, &mut claims).await?;
        }
        // Other claims may be absent because they have become empty.
        if grant.id_token.is_none() && find(&claims, &issuer.subject_claim).is_none() {
            return Err(FlowError::Provider(
                "it has sent no ID token, and UserInfo lacks the subject_claim".into(),
            ));
        }
        granted_user(&claims, issuer, now)
    }

    async fn id_claims(&self, token: &str, now: u64) -> Result<Map<String, Value>, Refused> {
        let token = Unverified::parse(token)?;
        let keys = self.source.keys(key_id(&token)?).await.ok_or(Refused::NoKeys)?;
        let claims = signed_claims(&token, self.issuer(), &keys)?;
        jws::check_audience(&claims, std::slice::from_ref(&self.id))?;
        jws::check_times(&claims, now, self.issuer().leeway_seconds)?;
        Ok(claims)
    }

    async fn add_user_info(&self, token: &str, claims: &mut Map<String, Value>) -> Result<(), FlowError> {
        let (discovery, _) = &*self.discovery().await?;
        if discovery.fields.get("userinfo_endpoint").is_none() {
            return Ok(());
        }
        let url = self.source.fetcher.endpoint(discovery, "userinfo_endpoint")?;
        let info = crate::strict::object(&self.source.fetcher.get(&url, Some(token)).await?)
            .filter(|info| {
                info.get("sub").is_some_and(|id| claims.get("sub").is_none_or(|known| known == id))
            })
            .ok_or_else(|| FlowError::Provider(format!("{url} did not describe this user in JSON").into()))?;
        for (name, value) in info {
            claims.entry(name).or_insert(value);
        }
        Ok(())
    }

    async fn grant(&self, kind: &str, fields: &[(&str, &str)]) -> Result<Grant, FlowError> {
        let (discovery, _) = &*self.discovery().await?;
        let url = self.source.fetcher.endpoint(discovery, "token_endpoint")?;
        let secret = match self.secret_file.clone() {
            Some(path) => Some(in_file(path, read_token).await.map_err(FlowError::Provider)?),
            None => None,
        };
        let methods = discovery.fields.get("token_endpoint_auth_methods_supported").and_then(Value::as_array);
        let takes_basic = methods.is_none_or(|methods| methods.contains(&"client_secret_basic".into()));
        let complete = |mut request: RequestBuilder| {
            let mut form = form_urlencoded::Serializer::new(String::new());
            form.append_pair("grant_type", kind).extend_pairs(fields);
            if let Some(secret) = secret.as_deref().filter(|_| takes_basic) {
                // RFC 6749, section 2.3.1.
                let encoded =
                    |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                request = request.basic_auth(encoded(&self.id), Some(encoded(secret)));
            } else {
                form.append_pair("client_id", &self.id)
                    .extend_pairs(secret.as_deref().map(|secret| ("client_secret", secret)));
            }
            request
                .timeout(GRANT_TIMEOUT)
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(form.finish())
        };
        let (status, body) = self.source.fetcher.send(Method::POST, &url, complete).await?;
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        if status.is_success()
            && answer.get("error").is_none_or(Value::is_null)
            && let Ok(grant) = Grant::deserialize(&answer)
        {
            return Ok(grant);
        }
        let sent = fields.iter().filter(|(name, _)| *name != "redirect_uri").map(|(_, value)| *value);
        let secrets: Vec<_> = sent.chain(secret.as_deref()).collect();
        Err(token_error(&url, status, &answer, kind == "refresh_token", &secrets))
    }

    async fn discovery(&self) -> Result<Arc<(Discovery, Instant)>, FetchError> {
        let age = Duration::from_secs(self.issuer().refresh_seconds);
        if let Some(known) = self.discovered.load_full().filter(|known| known.1.elapsed() < age) {
            return Ok(known);
        }
        let fresh = Arc::new((self.source.fetcher.document(None).await?, Instant::now()));
        self.discovered.store(Some(Arc::clone(&fresh)));
        Ok(fresh)
    }
}

fn token_error(
    url: &Url,
    status: StatusCode,
    answer: &Value,
    is_refresh: bool,
    secrets: &[&str],
) -> FlowError {
    let code = answer.get("error").and_then(Value::as_str);
    let description = answer.get("error_description").and_then(Value::as_str);
    let reason = reason(code.unwrap_or("no tokens"), description, secrets);
    let advice = if code == Some("invalid_client") { "; check client_id and client_secret_file" } else { "" };
    let text = format!("{url} returned {status} and {reason}{advice}");
    match errors::meaning(status, code, is_refresh) {
        Meaning::Ended if code == Some(errors::NOT_ALLOWED) => {
            FlowError::Ended(format!("{reason}; at Keycloak, the user needs the role offline_access"))
        }
        Meaning::Ended => FlowError::Ended(reason),
        Meaning::Ambiguous => FlowError::Ambiguous(text),
        Meaning::Outage => FlowError::Provider(text.into()),
    }
}

pub(super) fn granted_user(
    claims: &Map<String, Value>,
    issuer: &Issuer,
    now: u64,
) -> Result<GrantedUser, FlowError> {
    let id = claims.get("sub").and_then(Value::as_str).ok_or(FlowError::Claims(Refused::Claim("sub")))?;
    // OpenID Connect Core 1.0, section 5.6.2.
    let is_elsewhere = |claim: &String| {
        find(claims, claim).is_none() && find(claims, &format!("_claim_names.{claim}")).is_some()
    };
    if issuer.groups_claim.as_ref().is_some_and(is_elsewhere) {
        return Err(FlowError::TooManyGroups);
    }
    let holder = super::holder(claims, issuer, now).map_err(FlowError::Claims)?;
    let user = GrantedUser { id: id.to_owned(), holder };
    match super::unmet_requirement(claims, issuer) {
        None => Ok(user),
        Some(claim) => Err(FlowError::Excluded { user: Box::new(user), claim: claim.clone() }),
    }
}

fn hashed(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(text))
}
