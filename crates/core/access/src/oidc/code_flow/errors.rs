//! Reads the errors of a provider's token endpoint (RFC 6749, section 5.2). Pure.

use reqwest::StatusCode;

/// Of a reason. Entra ID's have about 300, followed by ids of the request.
const REASON_CHARS_MAX: usize = 400;

/// The further codes with which providers refuse one user's refresh token.
const REFRESH_REFUSALS: [&str; 5] = [
    // Dex sends this for a token that is revoked or has expired.
    "invalid_request",
    // Entra ID sends these if its policies no longer admit the user without a new sign-in.
    "interaction_required",
    "consent_required",
    "login_required",
    // Google sends this if an administrator has barred the user from the application.
    "admin_policy_enforced",
];

/// Keycloak's code for a user who lacks the role `offline_access`.
pub(super) const NOT_ALLOWED: &str = "not_allowed";

/// What an error says about the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Ended,
    /// The fault may be the user's or the provider's.
    Ambiguous,
    Outage,
}

pub(super) fn meaning(status: StatusCode, code: Option<&str>, is_refresh: bool) -> Meaning {
    let is_passing = matches!(status.as_u16(), 408 | 429 | 501..);
    match code {
        _ if is_passing => Meaning::Outage,
        None | Some("temporarily_unavailable" | "invalid_client") => Meaning::Outage,
        Some(_) if status.is_server_error() => Meaning::Ambiguous,
        Some("invalid_grant" | "access_denied" | NOT_ALLOWED) => Meaning::Ended,
        Some(code) if is_refresh && REFRESH_REFUSALS.contains(&code) => Meaning::Ended,
        Some(_) => Meaning::Ambiguous,
    }
}

/// A provider's error as one short line, which is safe in a terminal and a log. Some providers quote what they were sent,
/// so `secrets` are masked.
pub fn reason(code: &str, description: Option<&str>, secrets: &[&str]) -> String {
    let mut description = description.unwrap_or_default().to_owned();
    for secret in secrets.iter().filter(|secret| !secret.is_empty()) {
        description = description.replace(secret, "***");
    }
    let text = if description.is_empty() { code.to_owned() } else { format!("{code}: {description}") };
    let words = text.split(|character: char| !character.is_ascii_graphic() && !character.is_alphanumeric());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    words.join(" ").chars().take(REASON_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_of_the_user_ends_a_sign_in() {
        for (status, code, expected) in [
            (400, Some("invalid_grant"), Meaning::Ended),
            (400, Some("invalid_request"), Meaning::Ended),
            (400, Some("interaction_required"), Meaning::Ended),
            (400, Some("consent_required"), Meaning::Ended),
            (400, Some("admin_policy_enforced"), Meaning::Ended),
            (500, Some("invalid_request"), Meaning::Ambiguous),
            (500, Some("invalid_grant"), Meaning::Ambiguous),
            (400, Some("unauthorized_client"), Meaning::Ambiguous),
            (401, Some("invalid_client"), Meaning::Outage),
            (400, Some("temporarily_unavailable"), Meaning::Outage),
            (429, Some("invalid_request"), Meaning::Outage),
            (503, Some("invalid_grant"), Meaning::Outage),
            (403, None, Meaning::Outage),
            (500, None, Meaning::Outage),
        ] {
            assert_eq!(
                meaning(StatusCode::from_u16(status).unwrap(), code, true),
                expected,
                "{status} {code:?}"
            );
        }
        assert_eq!(meaning(StatusCode::BAD_REQUEST, Some("invalid_request"), false), Meaning::Ambiguous);
        for code in ["not_allowed", "access_denied"] {
            assert_eq!(meaning(StatusCode::BAD_REQUEST, Some(code), false), Meaning::Ended, "{code}");
        }
    }

    #[test]
    fn a_reason_is_one_short_line_without_secrets() {
        let description = "Token s3cret isn't g\u{fc}ltig.\r\n\u{1b}[2J\u{202e}Trace";
        assert_eq!(
            reason("invalid_grant", Some(description), &["s3cret", ""]),
            "invalid_grant: Token *** isn't g\u{fc}ltig. [2J Trace"
        );
        assert_eq!(reason("access_denied", None, &[]), "access_denied");
        assert_eq!(reason("a", Some(&"\u{fc}".repeat(9000)), &[]).chars().count(), REASON_CHARS_MAX);
    }
}
