//! Errors as `application/problem+json` (RFC 9457).

#[cfg(test)]
mod tests;

use axum::response::{IntoResponse, Response};
use gossamer_oci::refusal::{Code, words};
use gossamer_policy::routes::Refusals;
use gossamer_registry::Error;
use gossamer_server_access::access::{Missing, Principal};
use http::header::{self, HeaderValue};
use http::{HeaderName, StatusCode};
use hyper::ext::ReasonPhrase;
use serde::Serialize;

/// The id of the routing decision, which `explain` accepts.
pub const DECISION: HeaderName = HeaderName::from_static("gossamer-decision");

/// The challenge for clients with missing or wrong credentials (RFC 7617 section 2).
pub const CHALLENGE: HeaderValue = HeaderValue::from_static("Basic realm=\"gossamer\", charset=\"UTF-8\"");

const PROBLEM_JSON: HeaderValue = HeaderValue::from_static("application/problem+json");

/// Proxies and apt have little room for a status line.
const PHRASE_BYTES_MAX: usize = 320;

/// An error as a client sees it. It does not reveal causes; those are logged where they are handled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    #[serde(serialize_with = "as_number")]
    status: StatusCode,
    title: &'static str,
    code: Code,
    detail: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    decision: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Box<PluginError>>,
}

/// An error as the SDK and Beskar's plugins answer it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct PluginError {
    code: &'static str,
    message: String,
}

// === impl Problem ===

impl Problem {
    /// A problem whose title is the standard reason phrase of the status.
    pub fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        let title = status.canonical_reason().unwrap_or("Error");
        Self {
            status,
            title,
            code: Code::of_status(status),
            detail: detail.into(),
            decision: None,
            error: None,
        }
    }

    /// 503 with the reason if the registry's storage is unavailable; otherwise 500 with `detail`.
    pub fn of_registry(error: &Error, detail: &str) -> Self {
        Self::unavailable(error).unwrap_or_else(|| Self::new(StatusCode::INTERNAL_SERVER_ERROR, detail))
    }

    /// 503 with the reason, if the same request may succeed later.
    pub fn unavailable(error: &Error) -> Option<Self> {
        let is_temporary = matches!(error, Error::ReadOnly | Error::Busy | Error::Closed);
        let reason =
            error.outage().map(ToString::to_string).or_else(|| is_temporary.then(|| error.to_string()))?;
        Some(Self::new(StatusCode::SERVICE_UNAVAILABLE, reason))
    }

    /// The status of the response.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    pub fn code(&self) -> Code {
        self.code
    }

    /// Replaces the code of the status with a more specific one.
    pub fn with_code(self, code: Code) -> Self {
        Self { code, ..self }
    }

    /// The explanation for the client.
    pub fn detail(&self) -> &str {
        &self.detail
    }

    /// Adds the id of the decision that led to the error.
    pub fn decided(mut self, id: impl Into<String>) -> Self {
        self.decision = Some(id.into());
        self
    }

    /// Adds the member `error`, for the clients of a plugin in whose place the core refuses.
    pub fn for_plugin(self) -> Self {
        let code = match self.status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => "PermissionDenied",
            StatusCode::CONFLICT => "Aborted",
            StatusCode::PRECONDITION_FAILED => "FailedPrecondition",
            StatusCode::TOO_MANY_REQUESTS | StatusCode::INSUFFICIENT_STORAGE => "ResourceExhausted",
            StatusCode::SERVICE_UNAVAILABLE => "Unavailable",
            status if status.is_client_error() => "InvalidArgument",
            _ => "Internal",
        };
        Self { error: Some(Box::new(PluginError { code, message: self.detail.clone() })), ..self }
    }

    /// 401 for anonymous clients, which can still send credentials; 403 for everyone else.
    pub fn refused(is_anonymous: bool, what: &str) -> Self {
        if is_anonymous {
            Self::new(StatusCode::UNAUTHORIZED, format!("credentials are required to {what}"))
        } else {
            Self::new(StatusCode::FORBIDDEN, format!("these credentials do not allow you to {what}"))
        }
    }

    /// Like [`refused`](Self::refused), with a sentence that names the missing right.
    pub fn lacking(principal: &Principal, missing: impl std::fmt::Display) -> Self {
        if principal.is_anonymous() {
            Self::new(StatusCode::UNAUTHORIZED, format!("credentials are required: {missing}"))
        } else {
            Self::new(StatusCode::FORBIDDEN, missing.to_string())
        }
    }

    /// The refusal for a right that the access policy or a token does not grant.
    pub fn missing(missing: &Missing) -> Self {
        let problem = Self::lacking(&missing.principal, missing);
        if missing.is_beyond_token() { problem.with_code(Code::TokenScope) } else { problem }
    }

    /// The response in the form that a plugin's clients show, if its policy declares one.
    pub fn into_response_as(self, refusals: Option<&Refusals>) -> Response {
        let Some(refusals) = refusals else { return self.into_response() };
        // Clients show no header. A refusal that a plugin has passed on names its own decision.
        let is_explained = self.status == StatusCode::FORBIDDEN && !words::names_decision(&self.detail);
        let id = self.decision.as_ref().filter(|_| is_explained);
        let reason = id.map_or_else(|| self.detail.clone(), |id| format!("{} (decision {id})", self.detail));
        let (content_type, body) = match refusals.json(&reason) {
            Some(json) => ("application/json", json.to_string()),
            None => ("text/plain; charset=utf-8", format!("{reason}\n")),
        };
        let mut response = self.into_response().map(|_| axum::body::Body::from(body));
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        let challenge = refusals.challenge().filter(|_| response.status() == StatusCode::UNAUTHORIZED);
        if let Some(Ok(challenge)) = challenge.map(HeaderValue::from_str) {
            response.headers_mut().append(header::WWW_AUTHENTICATE, challenge);
        }
        if let Some(phrase) = phrase(&reason) {
            response.extensions_mut().insert(phrase);
        }
        response
    }
}

/// For the status line of HTTP/1.1, which is all that Maven, Gradle and apt show.
fn phrase(reason: &str) -> Option<ReasonPhrase> {
    let visible = |letter: char| match letter {
        '!'..='~' => letter,
        _ if letter.is_whitespace() => ' ',
        _ => '?',
    };
    let text: String = reason.chars().take(PHRASE_BYTES_MAX).map(visible).collect();
    ReasonPhrase::try_from(text).ok().filter(|_| !reason.is_empty())
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let id = self.decision.as_deref().and_then(|id| HeaderValue::from_str(id).ok());
        // A struct of numbers and strings can always be serialised.
        let body = serde_json::to_vec(&self).unwrap_or_default();
        let mut response = (self.status, [(header::CONTENT_TYPE, PROBLEM_JSON)], body).into_response();
        let headers = response.headers_mut();
        if let Some(id) = id {
            headers.insert(DECISION, id);
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, CHALLENGE);
        }
        if self.status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        // pip shows only the status line, and its plugin declares no form of refusals.
        if self.code == Code::Guard
            && let Some(phrase) = phrase(&self.detail)
        {
            response.extensions_mut().insert(phrase);
        }
        self.code.mark(response)
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it by reference")]
fn as_number<S: serde::Serializer>(status: &StatusCode, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u16(status.as_u16())
}
