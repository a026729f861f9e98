//! Warnings about tokens that end: join tokens with a rotation of the root, and robots' tokens with their time.

use gossamer_server_api::api;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::finding_of;
use crate::http::admin::{Admin, tokens};

const ROBOT_TOKENS_MAX: usize = 50;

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

pub(super) async fn of_robots(admin: &Admin) -> Option<api::Finding> {
    // The catalog's outage has a finding of its own.
    let ending = admin.gateway.access.ending_robot_tokens().await.ok()?;
    let lines = ending.iter().take(ROBOT_TOKENS_MAX).map(|token| {
        format!("the token {} of {} ends at {}", token.name, token.owner, date(token.expires.cast_signed()))
    });
    let advice = "Create a new token with `gossamer access-token create`, give it to the builds, and revoke the old one.";
    // Warning `robot-token-ending`: The access token of a robot is in the last quarter of its time, and ends within two
    // weeks. Tokens for a day or less are left out.
    (!ending.is_empty()).then(|| finding_of(&[], "robot-token-ending", &lines.collect::<Vec<_>>(), advice))
}

fn date(seconds: i64) -> String {
    let moment = OffsetDateTime::from_unix_timestamp(seconds).ok();
    moment.and_then(|moment| moment.format(&Rfc3339).ok()).unwrap_or_else(|| seconds.to_string())
}
