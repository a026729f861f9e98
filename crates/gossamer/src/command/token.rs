//! `gossamer token`: creates, lists and revokes the tokens that let nodes join.

use anyhow::Context;
use gossamer_identity::TokenId;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::answer::{items, text};
use crate::api::Api;
use crate::cli::{Output, Token, TokenCreate};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn run(command: Token, api: &Api, output: Output) -> anyhow::Result<()> {
    let TokenCreate { plugin, core, agent, media_types, ttl, uses, no_names } = match command {
        Token::Create(options) => options,
        Token::List => return list(api, output).await,
        Token::Revoke { id } => return revoke(&id, api, output).await,
    };
    let wanted = [
        ("plugin", plugin.map(Value::from)),
        ("core", Some(core.into())),
        ("agent", agent.map(Value::from)),
        ("media_types", Some(media_types.into())),
        ("ttl_seconds", Some(seconds(&ttl)?.into())),
        ("uses", uses.map(|uses| uses.parse::<u64>().map_or_else(|_| uses.into(), Value::from))),
        ("no_names", no_names.then_some(true.into())),
    ];
    // Cores of 0.1.0 refuse keys that they do not know, even with null.
    let answer =
        ask(api, wanted.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()).await?;
    match output {
        Output::Text => println!("{}", answer.token),
        Output::Json => print::json(&answer)?,
    }
    Ok(())
}

async fn list(api: &Api, output: Output) -> anyhow::Result<()> {
    let answer = api.get("/api/v1/tokens").await?;
    if output == Output::Json {
        return print::json(&answer);
    }
    let row = |token: &Value| {
        let expires = token
            .get("expires")
            .and_then(Value::as_i64)
            .and_then(|at| OffsetDateTime::from_unix_timestamp(at).ok());
        let expires = expires.and_then(|at| at.format(&Rfc3339).ok()).unwrap_or_default();
        let grants: Vec<_> = items(token, "grants").filter_map(Value::as_str).collect();
        [
            text(token, "id"),
            text(token, "role"),
            text(token, "used"),
            text(token, "uses"),
            expires,
            grants.join(","),
        ]
    };
    print::table(
        ["ID", "ROLE", "USED", "OF", "EXPIRES", "GRANTS"],
        &items(&answer, "tokens").map(row).collect::<Vec<_>>(),
    );
    for core in items(&answer, "unheard").filter_map(Value::as_str) {
        println!("The core {core} did not answer, so its tokens are missing.");
    }
    Ok(())
}

async fn revoke(id: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    // Not repeated in the error: it may be the token itself.
    let id: TokenId = id.parse().ok().context("this is not the id of a token: see `gossamer token list`")?;
    let answer: Value =
        api.send(api.request(Method::DELETE, &format!("/api/v1/tokens/{id}"))).await?.json().await?;
    match output {
        Output::Text => println!("revoked {id}"),
        Output::Json => print::json(&answer)?,
    }
    Ok(())
}

/// A new token. The core returns it only once.
#[derive(Deserialize, Serialize)]
pub(crate) struct Created {
    pub token: String,
    id: String,
    role: String,
    plugin: Option<String>,
    ttl_seconds: u64,
    uses: Option<Value>,
}

/// Asks the core for a token that lets one instance of `plugin`, or else an additional core, join within
/// `ttl_seconds`.
pub(crate) async fn create(
    api: &Api,
    plugin: Option<&str>,
    media_types: &[String],
    ttl_seconds: u64,
) -> anyhow::Result<Created> {
    let body = json!({
        "plugin": plugin, "core": plugin.is_none(), "media_types": media_types, "ttl_seconds": ttl_seconds,
    });
    ask(api, body).await
}

async fn ask(api: &Api, body: Value) -> anyhow::Result<Created> {
    let response = api.send(api.request(Method::POST, "/api/v1/tokens").json(&body)).await?;
    response.json().await.context("the core's answer is not a token")
}

/// Parses a duration, a number with a unit, into seconds.
pub(super) fn seconds(ttl: &str) -> Result<u64, Failure> {
    let invalid = || {
        Failure::new(Class::Failed, format!("{ttl:?} is not a duration"))
            .advise("Write a number and a unit: 90s, 15m, 2h or 1d.")
    };
    let (number, unit) = ttl.split_at_checked(ttl.len().saturating_sub(1)).ok_or_else(invalid)?;
    let scale = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        "d" => 86_400,
        _ => return Err(invalid()),
    };
    number.parse::<u64>().ok().and_then(|number| number.checked_mul(scale)).ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::seconds;

    #[test]
    fn durations_have_a_number_and_a_unit() {
        assert_eq!(seconds("90s").unwrap(), 90);
        assert_eq!(seconds("15m").unwrap(), 900);
        assert_eq!(seconds("1d").unwrap(), 86_400);
        for text in ["", "m", "15", "1w", "-1s", "é", "99999999999999999999d"] {
            assert!(seconds(text).is_err(), "{text:?} was accepted");
        }
    }
}
