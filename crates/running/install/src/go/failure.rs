//! Turns go's messages into errors. Its exit status is the same for all causes.

use std::fmt::Display;
use std::time::Duration;

use crate::Error;

/// How much of go's messages is shown. The cause comes last, after a line for each download.
const LINES_MAX: usize = 15;
const LINE_CHARACTERS_MAX: usize = 500;

const TRANSIENT: [&str; 11] = [
    "dial tcp",
    "read tcp",
    "TLS handshake timeout",
    "stream error",
    "\": EOF",
    "\": unexpected EOF",
    ": 429 ",
    ": 500 ",
    ": 502 ",
    ": 503 ",
    ": 504 ",
];

const ABSENT: [&str; 7] = [
    ": 404 ",
    ": 410 ",
    ".info: no such file",
    "/list: no such file",
    "no matching versions",
    "unknown revision",
    "does not contain package",
];

/// The end of go's messages, without secrets and control characters.
pub(super) fn excerpt(text: &str, password: Option<&str>) -> String {
    let password = password.filter(|password| !password.is_empty());
    let text = password.map_or_else(|| text.to_owned(), |password| text.replace(password, "***"));
    let text = without_logins(text.trim());
    let shown = |line: &str| {
        line.chars().filter(|letter| !letter.is_control()).take(LINE_CHARACTERS_MAX).collect::<String>()
    };
    let skipped = text.lines().count().saturating_sub(LINES_MAX);
    text.lines().skip(skipped).map(shown).collect::<Vec<_>>().join("\n  ")
}

/// go masks the password in a URL, but not the user, which is often a token.
fn without_logins(text: &str) -> String {
    let parts = text.split("://").enumerate().map(|(number, part)| match part.split_once('@') {
        Some((login, rest)) if number > 0 && !login.contains(['/', ' ', '\n']) => rest,
        Some(_) | None => part,
    });
    parts.collect::<Vec<_>>().join("://")
}

pub(super) fn failed(place: &str, status: impl Display, said: &str) -> Error {
    // The compiler quotes source code, which may say anything, after a line with the package's name.
    let is_from_compiler = said.lines().any(|line| line.trim_start().starts_with("# "));
    let has = |signs: &[&str]| !is_from_compiler && signs.iter().any(|sign| said.contains(sign));
    if has(&["verifying "]) && has(&ABSENT) {
        let reason =
            format!("the checksum database lacks a module; name private ones in GONOSUMDB\n  {said}");
        return Error::unsuitable(place, reason);
    }
    if let Some(status) = [401, 403].into_iter().find(|status| has(&[&format!(": {status} ")])) {
        return Error::Refused { place: format!("the server of {place} ({said})"), status };
    }
    if has(&TRANSIENT) {
        return Error::download(place)(said);
    }
    if has(&ABSENT) {
        return Error::Missing(format!("{place}, or a module that it needs ({said}),"));
    }
    Error::unsuitable(place, format!("go failed ({status})\n  {said}").trim_end())
}

pub(super) fn timed_out(place: &str, timeout: Duration, said: &str) -> Error {
    let reason = format!(
        "go was stopped after {}s; see whether the module proxy answers, or raise the provider's `timeout`\n  {said}",
        timeout.as_secs()
    );
    Error::download(place)(reason.trim_end())
}
