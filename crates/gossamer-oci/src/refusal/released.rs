//! The only place that recognises our own errors by their words: for releases up to 0.3.0, which send no code, and for
//! released messages and types that have no room for one. Those releases match the same words, so errors must keep them.

use http::StatusCode;

use super::Code;

/// How the reason of a policy's failed lookup begins if anyone may read it.
pub const OUTAGE: &str = "the registry is unavailable: ";

/// How the reason ends if a repository is moving to another instance of its plugin.
pub const NOT_OWNER: &str = "is changing, and this instance is not it";

/// The first match counts. Guards and policies come first, since their reasons quote an operator.
const WORDS: [(&str, Code); 13] = [
    ("refused by the guard of", Code::Guard),
    ("held back by the guard of", Code::AwaitingVerdict),
    ("refused by the admission policy", Code::Policy),
    ("admission cannot", Code::Undecidable),
    ("the quota of ", Code::Quota),
    ("with this access token", Code::TokenScope),
    ("the password is temporary", Code::TemporaryPassword),
    ("has disabled the user", Code::UserDisabled),
    ("no binding of ", Code::NoBinding),
    ("lacks the function", Code::MissingFunction),
    ("the admin API has no such path", Code::UnknownCall),
    ("there is no repository", Code::UnknownRepository),
    ("there is no such repository", Code::UnknownRepository),
];

pub(super) fn code(status: StatusCode, reason: &str) -> Option<Code> {
    let (_, code) = WORDS.into_iter().find(|(words, _)| reason.contains(words))?;
    // Clients take these two for an absence, which a failure that quotes the words is not.
    let is_absence = matches!(code, Code::UnknownCall | Code::UnknownRepository);
    (!is_absence || status == StatusCode::NOT_FOUND).then_some(code)
}

/// Whether a release has refused a request because it does not know a field, or misses it.
pub fn is_about_field(reason: &str, field: &str) -> bool {
    reason.contains(&format!("unknown field `{field}`")) || reason.contains(&format!("{field} is missing"))
}

/// Whether a refusal that a plugin has passed on names the decision that led to it.
pub fn names_decision(reason: &str) -> bool {
    reason.contains(" (decision ")
}

/// Whether a policy's lookup has failed in an outage of the registry's storage.
pub fn is_outage(reason: &str) -> bool {
    reason.starts_with(OUTAGE)
}

pub fn is_not_owner(reason: &str) -> bool {
    reason.ends_with(NOT_OWNER)
}

/// Whether the status line of a plugin's process says that the cores refuse it.
pub fn is_refused_status(status: &str) -> bool {
    status.starts_with("refused: ")
}

/// Whether the status line of a sidecar says how its program has ended.
pub fn is_program_status(status: &str) -> bool {
    status.starts_with("the program ")
}

/// Whether a note of `apply` says that a new clean-up deletes something.
pub fn is_note_of_deletions(note: &str) -> bool {
    note.starts_with("the clean-up of ")
}
