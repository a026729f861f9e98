//! Reads the web interface of Verdaccio, which alone tells its own packages from those of its uplinks.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use gossamer_oci::escape;
use reqwest::Method;
use serde_json::{Value, json};

use super::inventory::Inventory;
use super::source::{Document, Source};
use crate::command::answer::text;

const CALLS: &str = "-/verdaccio/data";
/// Once Verdaccio 6.10 has accepted a password, it finds its calls only with the prefix twice.
const CALLS_AFTER_PASSWORD: &str = "-/verdaccio/-/verdaccio/data";

pub(super) struct Verdaccio<'a> {
    source: &'a Source,
    calls: &'static str,
    /// The token of a login to the web interface, for which alone it shows protected packages.
    session: Option<String>,
    /// Whether the user has named the packages, and so takes all their versions where none can be told apart.
    are_named: bool,
}

impl<'a> Verdaccio<'a> {
    /// None for another registry, and without the web interface.
    pub(super) async fn find(source: &'a Source, are_named: bool) -> anyhow::Result<Option<Self>> {
        let has = async |calls| {
            anyhow::Ok(source.try_json::<Vec<Value>>(&format!("{calls}/packages")).await?.is_some())
        };
        if has(CALLS).await? {
            let session = match log_in(source).await {
                Err(_) if are_named => None,
                session => session?,
            };
            return Ok(Some(Self { source, calls: CALLS, session, are_named }));
        }
        let found = Self { source, calls: CALLS_AFTER_PASSWORD, session: None, are_named };
        Ok(has(CALLS_AFTER_PASSWORD).await?.then_some(found))
    }

    pub(super) async fn names(&self, inventory: &mut Inventory) -> anyhow::Result<BTreeSet<String>> {
        if self.calls == CALLS && self.session.is_none() {
            inventory.notes.push("packages that only a login can see: give --credentials-file".to_owned());
        }
        let all = self.get("packages").await?.context("Verdaccio does not list its packages")?;
        Ok(all.as_array().into_iter().flatten().map(|package| text(package, "name")).collect())
    }

    /// Verdaccio adds an uplink's versions to an own package, and whoever has that name there may be a stranger.
    pub(super) async fn refuse_mixed(&self, package: &str, inventory: &mut Inventory) -> anyhow::Result<()> {
        let call = format!("sidebar/{}", escape::path(package).to_string().replace("%40", "@"));
        let Some(shown) = self.get(&call).await? else {
            ensure!(
                self.are_named,
                "Verdaccio does not show whether it has versions of an uplink. Import it from the storage directory, or \
                 name it after the URL"
            );
            return Ok(());
        };
        if shown.get("_uplinks").and_then(Value::as_object).is_none_or(serde_json::Map::is_empty) {
            return Ok(());
        }
        ensure!(
            self.are_named,
            "an uplink also has this name, and Verdaccio does not show which versions are yours. Import it from \
             the storage directory, or name it after the URL and --exclude the others' tarballs"
        );
        inventory.warnings.push(format!(
            "an uplink also has {package}, and its versions count as published here. Advisories skip those without \
             `gossamer repo set --also-published`"
        ));
        Ok(())
    }

    async fn get(&self, call: &str) -> anyhow::Result<Option<Value>> {
        let path = format!("{}/{call}", self.calls);
        let Some(session) = &self.session else { return self.source.try_json(&path).await };
        let client = self.source.server()?.client();
        let answer =
            client.send(client.request(Method::GET, &self.source.url(&path)?)?.bearer_auth(session)).await?;
        if answer.status().is_client_error() {
            return Ok(None);
        }
        Document::of(answer).await?.parse().map(Some)
    }
}

/// None without credentials.
async fn log_in(source: &Source) -> anyhow::Result<Option<String>> {
    let client = source.server()?.client();
    let secret =
        match (&source.credentials_file, client.login(source.base.host_str().unwrap_or_default()).await?) {
            (Some(file), _) => gossamer_disk::text::read_value(file)?,
            (None, Some(login)) => format!("{}:{}", login.user, login.password),
            (None, None) => return Ok(None),
        };
    let (user, password) = secret
        .split_once(':')
        .context("Verdaccio lists its packages only for user:password, and not for a token")?;
    let login = client.request(Method::POST, &source.url("-/verdaccio/sec/login")?)?;
    let login = login.json(&json!({ "username": user, "password": password }));
    let session: Value = Document::of(client.send(login).await?).await?.parse()?;
    Ok(Some(text(&session, "token")))
}
