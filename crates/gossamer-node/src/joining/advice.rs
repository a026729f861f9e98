//! What to tell the operator of a node that only a new token can bring back.

use gossamer_cluster::Refusal;
use gossamer_identity::{Grant, GrantPattern};
use gossamer_wire::Role;
use time::OffsetDateTime;

use super::JoinError;

/// The command that creates a token with the same grant, and where the token goes.
pub fn new_token(grant: &Grant) -> String {
    // An agent's plugins are among its patterns, each behind the same prefix.
    let any_plugin = GrantPattern::of_plugin("*").map(|pattern| pattern.to_string()).unwrap_or_default();
    let mut plugins = Vec::new();
    let mut media_types = Vec::new();
    for pattern in grant.media_types.iter().map(ToString::to_string) {
        match pattern.strip_prefix(any_plugin.trim_end_matches('*')) {
            Some(plugin) => plugins.push(plugin.to_owned()),
            None => media_types.push(pattern),
        }
    }
    let (mut options, next) = match &grant.role {
        Role::Core => ("--core".to_owned(), "restart this core with it in `join_file` or GOSSAMER_JOIN"),
        Role::Agent => (format!("--agent '{}'", plugins.join(",")), "write it to the agent's `join_file`"),
        Role::Plugin(name) => {
            (format!("--plugin {name}"), "restart the plugin with it in --join-file or GOSSAMER_JOIN")
        }
    };
    if !media_types.is_empty() {
        options.push_str(&format!(" --media-types '{}'", media_types.join(",")));
    }
    format!("Create a new token with `gossamer token create {options}`, and {next}")
}

/// Adds to a refusal that the certificate has `ended`, and what helps. On its own it would often blame a token that was
/// used long ago.
pub fn after_expiry(error: JoinError, ended: OffsetDateTime, grant: &Grant) -> JoinError {
    let JoinError::Refused(Refusal { kind, reason }) = error else { return error };
    let reason =
        format!("{reason}. This node's certificate expired on {}. {}", ended.date(), new_token(grant));
    JoinError::Refused(Refusal::new(kind, reason))
}

/// Adds what helps to the refusal of a node's first token.
pub fn at_first_start(error: JoinError, grant: &Grant) -> JoinError {
    let JoinError::Refused(Refusal { kind, reason }) = error else { return error };
    JoinError::Refused(Refusal::new(kind, format!("{reason}. {}", new_token(grant))))
}
