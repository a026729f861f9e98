//! The only place that recognises our own messages by their words. These travel where there is only room for text, such
//! as systemd's status line, so whoever writes them must keep the words.

/// How the reason of a policy's failed lookup begins if anyone may read it.
pub const OUTAGE: &str = "the registry is unavailable: ";

/// How the reason ends if a repository is moving to another instance of its plugin.
pub const NOT_OWNER: &str = "is changing, and this instance is not it";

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

/// Whether a note of `apply` says that a new clean-up deletes something.
pub fn is_note_of_deletions(note: &str) -> bool {
    note.starts_with("the clean-up of ")
}
