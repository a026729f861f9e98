//! What the errors of AWS mean. Most have the status 400, so their codes decide, as in AWS's own clients.

use serde_json::Value;

use crate::Error;

/// Those without `Throttl` in them.
const THROTTLING_CODES: [&str; 8] = [
    "TooManyRequestsException",
    "ProvisionedThroughputExceededException",
    "TransactionInProgressException",
    "RequestLimitExceeded",
    "BandwidthLimitExceeded",
    "LimitExceededException",
    "SlowDown",
    "PriorRequestNotComplete",
];

const MESSAGE_CHARACTERS_MAX: usize = 1000;

/// Why one attempt at a call has failed.
pub(super) struct Failed {
    pub(super) error: Error,
    /// Whether the call may have had its effect.
    pub(super) is_ambiguous: bool,
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self { is_ambiguous: matches!(error, Error::Unavailable(_)), error }
    }
}

/// `header` is `x-amzn-ErrorType`.
pub(super) fn of(operation: &str, status: u16, header: Option<&str>, body: &[u8]) -> Failed {
    let document: Value = serde_json::from_slice(body).unwrap_or_default();
    let field = |names: [&str; 2]| names.into_iter().find_map(|name| document.get(name)?.as_str());
    // A code can be `namespace#Code:address`.
    let code =
        header.or(field(["__type", "code"])).and_then(|code| code.split(':').next()?.rsplit('#').next());
    let code = code.unwrap_or_default();
    let text = String::from_utf8_lossy(body);
    let said: String =
        field(["message", "Message"]).unwrap_or(&text).chars().take(MESSAGE_CHARACTERS_MAX).collect();
    let message = format!("{operation} answered {}: {}", format!("{status} {code}").trim_end(), said.trim());
    if status == 429 || code.contains("Throttl") || THROTTLING_CODES.contains(&code) {
        return Failed { error: Error::Busy(format!("throttled: {message}")), is_ambiguous: false };
    }
    Failed::from(match code {
        "RequestTimeout" | "RequestTimeoutException" | "ServiceUnavailableException" => {
            Error::Unavailable(message)
        }
        "ResourceNotFoundException" => Error::NotFound(message),
        "AccessDeniedException" | "ExpiredTokenException" | "UnrecognizedClientException" => {
            Error::Denied(message)
        }
        _ if status == 408 => Error::Unavailable(message),
        _ => Error::of_status(status, message),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_an_error_decides_and_its_message_does_not() {
        for (status, header, body, kind, may_have_happened) in [
            (429, None, "", "Busy", false),
            (400, Some("TooManyRequestsException:http://a/"), "{}", "Busy", false),
            (400, None, r#"{"__type": "a.b#ThrottlingException"}"#, "Busy", false),
            (400, None, r#"{"code": "RequestTimeout"}"#, "Unavailable", true),
            (502, None, "<html>", "Unavailable", true),
            (400, None, r#"{"__type": "AccessDeniedException"}"#, "Denied", false),
            (
                400,
                Some("ClientException"),
                r#"{"message": "no queue ThrottlingException"}"#,
                "Rejected",
                false,
            ),
        ] {
            let Failed { error, is_ambiguous } = of("call", status, header, body.as_bytes());
            assert!(format!("{error:?}").starts_with(kind), "{error:?}");
            assert_eq!(is_ambiguous, may_have_happened, "{error:?}");
        }
    }
}
