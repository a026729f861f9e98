//! The only place that recognises our own messages by their words. These travel where there is only room for text, such
//! as systemd's status line, so whoever writes them must keep the words.

/// Whether a refusal that a plugin has passed on names the decision that led to it.
pub fn names_decision(reason: &str) -> bool {
    reason.contains(" (decision ")
}

/// Whether the status line of a plugin's process says that the cores refuse it.
pub fn is_refused_status(status: &str) -> bool {
    status.starts_with("refused: ")
}

/// Whether a note of `apply` says that a new clean-up deletes something.
pub fn is_note_of_deletions(note: &str) -> bool {
    note.starts_with("the clean-up of ")
}
