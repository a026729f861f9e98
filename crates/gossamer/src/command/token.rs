//! `gossamer token`: creates, lists and revokes the tokens that let nodes join.

use anyhow::Context;
use gossamer_identity::TokenId;
use gossamer_server::api::{self, CreatedToken, NewToken, Tokens, Uses, calls};

use super::answer::{cell, date};
use crate::api::{Answer, Api};
use crate::cli::{Output, Token, TokenCreate};
use crate::duration::seconds;
use crate::print;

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
    api.ask(calls::TOKENS).await?.print(output, |Tokens { tokens, unheard, .. }| {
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
    api.ask(calls::REVOKE_TOKEN.of(&id.to_string())).await?.print(output, |_| println!("revoked {id}"))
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
    api.ask_with(calls::CREATE_TOKEN, wanted).await
}
