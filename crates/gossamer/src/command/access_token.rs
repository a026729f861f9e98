//! `gossamer access-token`: creates, lists and revokes the tokens of people and robots.

mod exchange;

use gossamer_server::api::{self, AccessTokens, AccessTokensQuery, NewAccessToken, calls};
use serde_json::{Value, json};

use super::answer::date;
use super::resource::Resource;
use crate::api::Api;
use crate::cli::{AccessToken, AccessTokenCreate, Output};
use crate::duration::seconds;
use crate::exit::{Class, Failure};
use crate::{names, print};

const ID_LENGTH: usize = 16;

pub(super) async fn run(command: AccessToken, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        AccessToken::Create(options) => create(options, api, output).await,
        AccessToken::Exchange(options) => exchange::run(options, api, output).await,
        AccessToken::List { team: Some(team), .. } => list(&of_team(api, &team).await?, output),
        AccessToken::List { owner, all, team: None } => {
            list(&read(api, owner.or(all.then(|| "*".to_owned()))).await?, output)
        }
        AccessToken::Resume { token, owner } => {
            let id = id(api, token, owner).await?;
            let resumed = api.ask(calls::RESUME_ACCESS_TOKEN.of(&id)).await?;
            if let Some(reason) = &resumed.typed.ended {
                anyhow::bail!("the token still does not work: {reason}");
            }
            resumed.print(output, |api::AccessToken { name, owner, .. }| {
                println!("The token {name} of {owner} works again.");
            })
        }
        AccessToken::Revoke { token, owner } => {
            let id = id(api, token, owner).await?;
            let revoked = api.ask(calls::REVOKE_ACCESS_TOKEN.of(&id)).await?;
            revoked.print(output, |api::AccessToken { name, owner, .. }| {
                println!("Revoked the token {name} of {owner}.");
            })
        }
    }
}

async fn create(options: AccessTokenCreate, api: &Api, output: Output) -> anyhow::Result<()> {
    let mut wanted = NewAccessToken::default();
    wanted.name = options.name;
    wanted.robot = options.robot.map(|name| name.trim_start_matches("robot/").to_owned());
    wanted.team = options.team;
    wanted.repositories = names::of_token(api, &options.repositories).await?;
    wanted.rights = options.rights;
    wanted.ttl_seconds = options.ttl.as_deref().map(seconds).transpose()?;
    let created = api.ask_with(calls::CREATE_ACCESS_TOKEN, &wanted).await?;
    created.print(output, |api::AccessToken { id, owner, expires, token, .. }| {
        eprintln!(
            "Created {id}, valid until {}. It allows no more than the access rules give {owner}.",
            date(*expires)
        );
        println!("{}", token.as_deref().unwrap_or_default());
    })
}

pub(super) async fn read(api: &Api, owner: Option<String>) -> anyhow::Result<Vec<api::AccessToken>> {
    let mut query = AccessTokensQuery::default();
    query.owner = owner;
    let mut all = Vec::new();
    loop {
        let AccessTokens { tokens, next, .. } = api.ask_with(calls::ACCESS_TOKENS, &query).await?.typed;
        all.extend(tokens);
        query.after = next;
        if query.after.is_none() {
            all.sort_by(|one, other| (&one.owner, &one.name).cmp(&(&other.owner, &other.name)));
            return Ok(all);
        }
    }
}

/// Those of the team's own robots.
pub(super) async fn of_team(api: &Api, team: &str) -> anyhow::Result<Vec<api::AccessToken>> {
    let fields = Resource::new(api, calls::TEAM, team).read::<Value>().await?.typed;
    let members = fields.get("members").and_then(Value::as_object).cloned().unwrap_or_default();
    let mut tokens = Vec::new();
    for (member, _) in members {
        if member.starts_with(&format!("robot/{team}/")) {
            tokens.extend(read(api, Some(member)).await?);
        }
    }
    Ok(tokens)
}

/// Names the tokens of robots whose creator has left, with their state.
pub(super) fn warn_of_known(tokens: &[api::AccessToken], creator: &str) {
    for token in
        tokens.iter().filter(|token| token.created_by == creator && token.owner.starts_with("robot/"))
    {
        let api::AccessToken { id, name, owner, .. } = token;
        let state = token.ended.as_deref().unwrap_or("another owner should check it");
        eprintln!("gossamer: {creator} has created the token {name} of {owner}, with the id {id}: {state}");
    }
}

fn list(tokens: &[api::AccessToken], output: Output) -> anyhow::Result<()> {
    let row = |token: &api::AccessToken| {
        [
            token.id.clone(),
            token.owner.clone(),
            token.name.clone(),
            token.rights.join(","),
            token
                .repositories
                .iter()
                .map(|pattern| names::shown_pattern(pattern))
                .collect::<Vec<_>>()
                .join(","),
            date(token.expires),
            token.last_used.map_or("never".to_owned(), date),
            token
                .ended
                .clone()
                .or_else(|| Some(format!("valid, but {}", token.warning.as_ref()?)))
                .unwrap_or_else(|| "valid".to_owned()),
        ]
    };
    let head = ["ID", "OWNER", "NAME", "RIGHTS", "REPOSITORIES", "EXPIRES", "LAST USED", "STATE"];
    match output {
        Output::Json => print::json(&json!({ "tokens": tokens }))?,
        Output::Text => print::table(head, &tokens.iter().map(row).collect::<Vec<_>>()),
    }
    Ok(())
}

/// What was given is neither sent nor repeated unless it is an id: it may be the token itself.
async fn id(api: &Api, given: String, owner: Option<String>) -> anyhow::Result<String> {
    if owner.is_none() && given.len() == ID_LENGTH && given.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(given);
    }
    let mut named =
        read(api, owner).await?.into_iter().filter(|token| token.name == given || token.id == given);
    let failure = match (named.next(), named.next()) {
        (Some(token), None) => return Ok(token.id),
        (Some(_), Some(_)) => Failure::new(Class::Failed, "several tokens have this name"),
        (None, _) => Failure::new(Class::NotFound, "the owner has no token with this name"),
    };
    Err(failure
        .advise("Give its id, which `gossamer access-token list` shows; for a robot's, add --all.")
        .into())
}
