//! The access token that a client gets. A password or a session never reaches a client's file.

use std::collections::BTreeMap;

use anyhow::Context as _;
use gossamer_server::api::{AccessToken, NewAccessToken, calls};
use reqwest::StatusCode;

use super::files::Files;
use super::{Client, SYSTEM, config, describing, home, netrc, npmrc, place};
use crate::api::Api;
use crate::command::answer::date;
use crate::command::managed::Managed;
use crate::exit::{Class, Failure};
use crate::logins::Login;

/// `.netrc` has one login for a whole host, and a group needs rights on its members.
const ALL_FORMATS: &str = "artifacts/**";
const NAME: &str = "gossamer-setup";

pub(super) struct Token {
    pub(super) secret: String,
    about: AccessToken,
    /// Those that earlier runs have created at this core.
    earlier: Vec<String>,
    /// Those of them that had the same owner and purpose.
    replaced: Vec<String>,
}

/// The secrets that this command has created, by core and purpose, the newest last.
type Created = BTreeMap<String, BTreeMap<String, Vec<String>>>;

impl Token {
    /// The caller's own if that is an access token. None for a visitor.
    pub(super) async fn obtain(
        api: &Api,
        authority: Option<String>,
        repository: &Managed<'_>,
    ) -> anyhow::Result<Option<Self>> {
        let Some(given) = api.token().filter(|token| !token.is_empty()) else { return Ok(None) };
        let session = api.ask(calls::SESSION).await?.typed;
        if let Some(about) = session.access_token {
            let secret = given.rsplit(':').next().unwrap_or(given);
            return Self::checked(secret.to_owned(), about, Vec::new()).map(Some);
        }
        let wanted = wanted(repository);
        let mut files = Files::default();
        let text = files.secret(&config("gossamer/client-tokens.json")?)?;
        let mut created: Created = serde_json::from_str(text).unwrap_or_default();
        let of_core = created.entry(api.address().to_owned()).or_default();
        let earlier = of_core.values().flatten().cloned().collect();
        let secrets =
            of_core.entry(format!("{} {}", session.principal, wanted.repositories.concat())).or_default();
        let replaced = secrets.clone();
        if let Some(secret) = secrets.last()
            && let Some(about) = access_token(&client(api, authority, secret)?).await?.filter(is_fresh)
        {
            return Ok(Some(Self { replaced, ..Self::checked(secret.clone(), about, earlier)? }));
        }
        let mut about: AccessToken = api
            .ask_with(calls::CREATE_ACCESS_TOKEN, &wanted)
            .await
            .context("cannot create an access token for the client")?
            .typed;
        let token = Self::checked(about.token.take().unwrap_or_default(), about, earlier)?;
        secrets.push(token.secret.clone());
        *text = serde_json::to_string_pretty(&created)?;
        files.write()?;
        Ok(Some(Self { replaced, ..token }))
    }

    /// It becomes part of lines and URLs.
    fn checked(secret: String, about: AccessToken, earlier: Vec<String>) -> anyhow::Result<Self> {
        let is_word = secret.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-.".contains(letter));
        anyhow::ensure!(is_word && !secret.is_empty(), "the core's answer is no access token");
        Ok(Self { secret, about, earlier, replaced: Vec::new() })
    }

    pub(super) fn describe(&self) -> String {
        let AccessToken { name, rights, expires, .. } = &self.about;
        let renewal = if name.starts_with(NAME) {
            " Run this again to renew it."
        } else {
            " It is the one with which you are logged in."
        };
        format!(
            "The access token {name} may {} where you may, until {}.{renewal}",
            rights.join(" and "),
            date(*expires)
        )
    }

    /// Whether it allows all that the other does.
    fn covers(&self, other: &AccessToken) -> bool {
        let AccessToken { owner, repositories, rights, .. } = &self.about;
        let reaches = |pattern: &String| {
            repositories.iter().any(|own| {
                own == pattern || own.strip_suffix("**").is_some_and(|start| pattern.starts_with(start))
            })
        };
        *owner == other.owner
            && other.repositories.iter().all(reaches)
            && other.rights.iter().all(|right| rights.contains(right))
    }
}

fn wanted(repository: &Managed<'_>) -> NewAccessToken {
    let mut wanted = NewAccessToken::default();
    // A user has one for each machine and purpose, and their names must differ.
    let now = time::OffsetDateTime::now_utc();
    wanted.name = format!("{NAME}-{}-{:06}", now.date(), now.microsecond());
    // What is written for the whole machine gets no more than it needs.
    if SYSTEM.contains(&repository.plugin) {
        wanted.repositories = vec![format!("{}/**", repository.name)];
        wanted.rights = vec!["pull".to_owned()];
    } else {
        wanted.repositories = vec![ALL_FORMATS.to_owned()];
        wanted.rights = vec!["pull".to_owned(), "push".to_owned()];
    }
    wanted
}

/// Whether it has half of its lifetime left.
fn is_fresh(token: &AccessToken) -> bool {
    time::OffsetDateTime::now_utc().unix_timestamp().unsigned_abs() < token.created.midpoint(token.expires)
}

fn client(api: &Api, ca: Option<String>, credentials: &str) -> anyhow::Result<Api> {
    Api::with(api.address(), Login { token: Some(credentials.to_owned()), ca, is_session: false })
}

/// None if the credentials are no valid access token.
async fn access_token(api: &Api) -> anyhow::Result<Option<AccessToken>> {
    match api.ask(calls::SESSION).await {
        Err(error) if Failure::status_of(&error) == Some(StatusCode::UNAUTHORIZED) => Ok(None),
        session => Ok(session?.typed.access_token),
    }
}

impl Client<'_> {
    /// Gives a renewed token to all clients that have its predecessor.
    pub(super) fn renew_others(&mut self) -> anyhow::Result<()> {
        let Some(token) = &self.token else { return Ok(()) };
        let cargo = place("CARGO_HOME", ".cargo")?;
        let files = [
            npmrc()?,
            place("NETRC", ".netrc")?,
            home(".pypirc")?,
            home(".m2/settings.xml")?,
            cargo.join("credentials"),
            cargo.join("credentials.toml"),
            super::nuget::file()?,
            super::helm::file()?,
        ];
        for file in files.into_iter().chain(super::gems::files()?) {
            let present = std::fs::read_to_string(&file).unwrap_or_default();
            for old in token.replaced.iter().filter(|old| **old != token.secret && present.contains(*old)) {
                let text = self.files.secret(&file)?;
                *text = text.replace(old, &token.secret);
            }
        }
        Ok(())
    }

    /// One entry serves all repositories and ports of a host, so another is replaced only if nothing is lost.
    pub(super) async fn netrc(&mut self, machine: &str) -> anyhow::Result<()> {
        let Some(token) = &self.token else { return Ok(()) };
        let file = place("NETRC", ".netrc")?;
        let text = self.files.secret(&file)?;
        for password in netrc::get(text, machine) {
            if self.options.replace || password == token.secret || token.earlier.contains(&password) {
                continue;
            }
            let refusal = || {
                Failure::new(Class::Failed, format!("{} has another login for {machine}, and can hold only one", file.display()))
                    .advise("Use a token that covers all your repositories, or add --replace if the other is no longer needed.")
            };
            // A password may be that of another service on this host, so it is not tried.
            anyhow::ensure!(password.starts_with("gsat_"), refusal());
            let present = client(self.api, self.authority.clone(), &password)?;
            if access_token(&present).await?.is_some_and(|other| token.covers(&other)) {
                continue;
            }
            anyhow::ensure!(present.find(describing(&present, &self.repository)).await.is_ok(), refusal());
            self.notes
                .push(format!("The login in {} stays, since it can read this repository.", file.display()));
            return Ok(());
        }
        netrc::set(text, machine, &token.secret);
        Ok(())
    }
}
