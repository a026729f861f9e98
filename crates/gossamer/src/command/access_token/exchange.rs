//! `gossamer access-token exchange`: gives a build a token of its robot for its OIDC token.

use std::time::Duration;

use anyhow::Context as _;
use gossamer_server::api::{AccessToken, ExchangeToken, calls};
use reqwest::Url;
use serde::Deserialize;

use crate::api::Api;
use crate::cli::{AccessTokenExchange, Output};
use crate::command::answer::date;
use crate::duration::seconds;
use crate::exit::{Class, Failure};

const ACTIONS_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct IdToken {
    value: String,
}

pub(super) async fn run(options: AccessTokenExchange, api: &Api, output: Output) -> anyhow::Result<()> {
    let AccessTokenExchange { robot, token_file, audience, ttl } = options;
    let mut call = ExchangeToken::default();
    call.robot = robot.trim_start_matches("robot/").to_owned();
    call.ttl_seconds = ttl.as_deref().map(seconds).transpose()?;
    call.token = match token_file {
        Some(file) if file.as_os_str() == "-" => gossamer_disk::text::read_from(std::io::stdin().lock())?,
        Some(file) => {
            gossamer_disk::text::read(&file).with_context(|| format!("cannot read {}", file.display()))?
        }
        None => of_github_actions(&audience.map_or_else(|| host(api), Ok)?).await?,
    };
    // An earlier token that has expired would be refused before the call is read.
    let answer = api.ask_unauthenticated(calls::EXCHANGE_TOKEN, &call).await?;
    answer.print(output, |AccessToken { owner, expires, token, .. }| {
        eprintln!("This token of {owner} is valid until {}.", date(*expires));
        println!("{}", token.as_deref().unwrap_or_default());
    })
}

fn host(api: &Api) -> anyhow::Result<String> {
    Ok(Url::parse(api.address())?.host_str().context("the core's address has no host")?.to_owned())
}

async fn of_github_actions(audience: &str) -> anyhow::Result<String> {
    let variables = ["ACTIONS_ID_TOKEN_REQUEST_URL", "ACTIONS_ID_TOKEN_REQUEST_TOKEN"].map(std::env::var);
    let [Ok(url), Ok(bearer)] = variables else {
        let advice =
            "Give it with --token-file. In GitHub Actions, give the job the permission `id-token: write`.";
        return Err(Failure::new(Class::Failed, "there is no OIDC token to exchange").advise(advice).into());
    };
    let ask = async {
        let client = crate::api::builder(&url).timeout(ACTIONS_TIMEOUT).build()?;
        let request = client.get(&url).query(&[("audience", audience)]).bearer_auth(bearer);
        request.send().await?.error_for_status()?.json::<IdToken>().await
    };
    let token =
        ask.await.map_err(reqwest::Error::without_url).context("GitHub Actions has given no OIDC token")?;
    Ok(token.value)
}
