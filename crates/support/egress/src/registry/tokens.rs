//! The tokens of a registry: where to get one, and how long to use it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;
use url::Url;

/// Repositories whose tokens are remembered. Beyond this number, all are forgotten.
const TOKENS_MAX: usize = 1024;

/// How long a token lasts if its server does not say, by Docker's specification, and the most that is believed.
const SECONDS_DEFAULT: u64 = 60;
const SECONDS_MAX: u64 = 86_400;

/// Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Tokens(Arc<Mutex<HashMap<Scope, Token>>>);

/// What a token was issued for. It has the rights of its credentials, so local repositories share none, and a new
/// password or binding holds at once.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Scope {
    pub(super) local: Option<Arc<str>>,
    pub(super) remote: String,
    pub(super) credentials: Option<String>,
}

pub(super) struct Token {
    /// The value of `Authorization`.
    pub(super) header: String,
    renew_at: Instant,
}

/// `Bearer realm="…",service="…",scope="…"`: where to get a token, and for what.
pub(super) struct Challenge {
    pub(super) realm: Url,
    pub(super) query: Vec<(String, String)>,
}

// === impl Tokens ===

impl Tokens {
    pub(super) fn get(&self, scope: &Scope) -> Option<String> {
        self.lock()
            .get(scope)
            .filter(|token| token.renew_at > Instant::now())
            .map(|token| token.header.clone())
    }

    pub(super) fn insert(&self, scope: Scope, token: Token) {
        let mut tokens = self.lock();
        if tokens.len() >= TOKENS_MAX {
            tokens.clear();
        }
        tokens.insert(scope, token);
    }

    pub(super) fn remove(&self, scope: &Scope) {
        self.lock().remove(scope);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Scope, Token>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Token ===

impl Token {
    /// The answer of a token server. Its age counts from the request, since `issued_at` is by another clock.
    pub(super) fn parse(answer: &[u8], asked: Instant) -> Option<Self> {
        let answer: Value = serde_json::from_slice(answer).ok()?;
        let text = |key| answer.get(key)?.as_str().filter(|text| !text.is_empty());
        let token = text("token").or_else(|| text("access_token"))?;
        let seconds =
            answer.get("expires_in").and_then(Value::as_u64).or_else(|| text("expires_in")?.parse().ok());
        let seconds = seconds.filter(|seconds| *seconds > 0).unwrap_or(SECONDS_DEFAULT).min(SECONDS_MAX);
        Some(Self {
            header: format!("Bearer {token}"),
            renew_at: asked + Duration::from_secs(seconds) * 3 / 4,
        })
    }
}

// === impl Challenge ===

impl Challenge {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (scheme, mut rest) = text.split_once(' ')?;
        if !scheme.eq_ignore_ascii_case("bearer") {
            return None;
        }
        let (mut realm, mut query) = (None, Vec::new());
        while let Some((key, after)) = rest.split_once("=\"") {
            let (value, after) = after.split_once('"')?;
            match key.trim_matches([',', ' ']) {
                "realm" => realm = value.parse().ok(),
                key @ ("service" | "scope") => query.push((key.to_owned(), value.to_owned())),
                _ => {}
            }
            rest = after;
        }
        Some(Self { realm: realm?, query })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_renewed_before_it_expires() {
        let now = Instant::now();
        for (answer, seconds) in [
            (r#"{"token": "t", "expires_in": 400}"#, 300),
            (r#"{"token": "", "access_token": "t", "expires_in": "4"}"#, 3),
            (r#"{"token": "t"}"#, 45),
        ] {
            let token = Token::parse(answer.as_bytes(), now).unwrap();
            assert_eq!((token.header.as_str(), (token.renew_at - now).as_secs()), ("Bearer t", seconds));
        }
        assert!(Token::parse(b"{}", now).is_none());
    }

    #[test]
    fn a_challenge_says_where_to_get_a_token() {
        let text = "Bearer realm=\"https://auth.test/token\",service=\"registry.test\",scope=\"repository:a/b:pull\"";
        let challenge = Challenge::parse(text).unwrap();
        assert_eq!(challenge.realm.as_str(), "https://auth.test/token");
        let expected = [("service", "registry.test"), ("scope", "repository:a/b:pull")];
        assert_eq!(challenge.query, expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
        for text in ["Basic realm=\"x\"", "Bearer", "Bearer realm=\"nowhere\"", "Bearer realm=\"https://a"] {
            assert!(Challenge::parse(text).is_none(), "{text}");
        }
    }
}
