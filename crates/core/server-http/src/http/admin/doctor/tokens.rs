//! Warnings about the join tokens that a rotation of the root ends.

use gossamer_server_api::api;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::finding_of;
use crate::http::admin::{Admin, tokens};

const ADVICE: &str = "Create a new token with `gossamer token create`, and put it wherever the old one is stored. Then \
                      run `gossamer token revoke ID`. Nodes that have joined stay.";

/// Warnings only, since no core knows whether anybody still needs a token. A core that does not answer is left out
/// here. The other checks name it.
pub(super) async fn warnings(admin: &Admin) -> Vec<api::Finding> {
    let mut of_ending = Vec::new();
    let mut of_ended = Vec::new();
    for api::Token { id, role, ends, ended, .. } in tokens::of_all_cores(admin).await.tokens {
        if ended {
            of_ended.push(format!(
                "the join token {id} for {role} no longer works, because the root was rotated"
            ));
        } else if let Some(ends) = ends {
            let ends = date(ends);
            of_ending
                .push(format!("the join token {id} for {role} stops working at {ends}, with the old root"));
        }
    }
    // Warning `token-ending`: A join token from before `gossamer ca rotate` will stop working before it expires,
    // together with the old root certificate.
    // Warning `token-ended`: A join token has not expired, but no node can join with it, because its root certificate
    // is no longer trusted.
    let found = [("token-ending", of_ending), ("token-ended", of_ended)];
    let found = found.into_iter().filter(|(_, evidence)| !evidence.is_empty());
    found.map(|(cause, evidence)| finding_of(&[], cause, &evidence, ADVICE)).collect()
}

fn date(seconds: i64) -> String {
    let moment = OffsetDateTime::from_unix_timestamp(seconds).ok();
    moment.and_then(|moment| moment.format(&Rfc3339).ok()).unwrap_or_else(|| seconds.to_string())
}
