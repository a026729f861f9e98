//! `gossamer token`: creates, lists and revokes the tokens that let nodes join.

use anyhow::Context;
use gossamer_identity::{Grant, GrantPattern, JoinToken, TokenId};
use gossamer_server::api::{self, CreatedToken, NewToken, Revoked, Tokens, Uses};
use reqwest::Method;

use super::answer::{cell, date};
use crate::api::{Answer, Api};
use crate::cli::{Output, Token, TokenCreate};
use crate::duration::seconds;
use crate::{bundled, print};

pub(super) async fn run(command: Token, api: &Api, output: Output) -> anyhow::Result<()> {
    let TokenCreate { plugin, core, agent, media_types, ttl, uses } = match command {
        Token::Create(options) => options,
        Token::List => return list(api, output).await,
        Token::Revoke { id } => return revoke(&id, api, output).await,
    };
    let mut wanted = NewToken::default();
    (wanted.plugin, wanted.core, wanted.agent, wanted.media_types) = (plugin, core, agent, media_types);
    wanted.ttl_seconds = Some(seconds(&ttl)?);
    wanted.uses = uses.map(|uses| uses.parse().map_or(Uses::Word(uses), Uses::Number));
    ask(api, &wanted).await?.print(output, |created| println!("{}", created.token))
}

async fn list(api: &Api, output: Output) -> anyhow::Result<()> {
    let row = |one: &api::Token| {
        [
            one.id.clone(),
            one.role.clone(),
            one.used.to_string(),
            cell(&one.uses),
            date(one.expires),
            one.grants.join(","),
        ]
    };
    api.read("/api/v1/tokens").await?.print(output, |Tokens { tokens, unheard, .. }| {
        print::table(
            ["ID", "ROLE", "USED", "OF", "EXPIRES", "GRANTS"],
            &tokens.iter().map(row).collect::<Vec<_>>(),
        );
        print_endings(tokens, unheard);
    })
}

/// Names those of the tokens that a rotation of the root ends, and the cores whose tokens are unknown.
pub(super) fn print_endings(tokens: &[api::Token], unheard: &[String]) {
    let endings: Vec<_> = tokens.iter().filter_map(ending).collect();
    if !endings.is_empty() {
        println!("\n{}", endings.join("\n"));
        println!(
            "Create new tokens with `gossamer token create`, put them wherever these are stored, and then revoke these. \
             Nodes that have joined stay."
        );
    }
    for core in unheard {
        println!("The core {core} did not answer, so its tokens are missing.");
    }
}

fn ending(api::Token { id, role, ends, ended, .. }: &api::Token) -> Option<String> {
    if *ended {
        return Some(format!(
            "The join token {id} for {role} no longer works, because the root was rotated."
        ));
    }
    let ends = date((*ends)?);
    Some(format!("The join token {id} for {role} stops working at {ends}, with the old root."))
}

async fn revoke(id: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    // Not repeated in the error: it may be the token itself.
    let id: TokenId = id.parse().ok().context("this is not the id of a token: see `gossamer token list`")?;
    api.call::<Revoked>(api.request(Method::DELETE, &format!("/api/v1/tokens/{id}")))
        .await?
        .print(output, |_| println!("revoked {id}"))
}

/// Asks the core for a token that lets one instance of `plugin`, or else an additional core, join within
/// `ttl_seconds`.
pub(crate) async fn create(
    api: &Api,
    plugin: Option<&str>,
    media_types: &[String],
    ttl_seconds: u64,
) -> anyhow::Result<CreatedToken> {
    let mut wanted = NewToken::default();
    (wanted.plugin, wanted.core) = (plugin.map(str::to_owned), plugin.is_none());
    (wanted.media_types, wanted.ttl_seconds) = (media_types.to_vec(), Some(ttl_seconds));
    Ok(ask(api, &wanted).await?.typed)
}

pub(super) async fn ask(api: &Api, wanted: &NewToken) -> anyhow::Result<Answer<CreatedToken>> {
    let created: Answer<CreatedToken> =
        api.call(api.request(Method::POST, "/api/v1/tokens").json(wanted)).await?;
    let unlisted = created.typed.token.parse().map(|token: JoinToken| unlisted(token.grant()));
    let unlisted = unlisted.unwrap_or_default();
    if !unlisted.is_empty() && needs_listed_types(api).await {
        eprintln!(
            "gossamer: warning: this core has left the media types of {} out of the token. Upgrade the cores before \
             the agent starts those plugins.",
            unlisted.join(", ")
        );
    }
    Ok(created)
}

/// The bundled plugins that an agent's grant names without listing their media types.
fn unlisted(grant: &Grant) -> Vec<&'static str> {
    let is_listed = |wanted: &GrantPattern| grant.media_types.iter().any(|listed| listed.covers(wanted));
    let unlisted = bundled::named_by(grant).filter(|plugin| !plugin.grant().iter().all(is_listed));
    unlisted.map(|plugin| plugin.name).collect()
}

/// Whether the core is of a release in which a name implies no media types. Those leave out what does not fit.
async fn needs_listed_types(api: &Api) -> bool {
    let Ok(answer) = api.read::<api::Version>("/api/v1/version").await else { return false };
    ["0.1.", "0.2.", "0.3."].iter().any(|release| answer.typed.version.starts_with(release))
}
