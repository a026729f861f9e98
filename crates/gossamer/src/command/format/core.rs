//! The core of a directory. Whoever can read its data needs no login.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use gossamer_identity::{Grant, GrantPattern};
use gossamer_server::Settings;
use gossamer_server::api::{NewToken, calls};

use crate::api::Api;
use crate::command::plugin::remove::forget_once_gone;
use crate::command::serve::core_config;
use crate::command::token;
use crate::logins::Login;

const WEEK_SECONDS: u64 = 7 * 86_400;

pub(super) struct Core {
    config: Settings,
    /// None unless it runs.
    api: Option<Api>,
}

fn own_address(config: &Settings) -> SocketAddr {
    let mut listen = config.listen();
    if listen.ip().is_unspecified() {
        listen.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    listen
}

/// With the administrator's token from the core's data. None if the core does not answer to that.
pub(in crate::command) async fn own_api(config: &Settings) -> anyhow::Result<Option<Api>> {
    let read = |file: &Path| {
        gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))
    };
    let ca = config.tls_files().map(|(certificate, _)| read(certificate)).transpose()?;
    let own = format!("{}://{}", if ca.is_some() { "https" } else { "http" }, own_address(config));
    let token = read(&config.data().join("admin.token")).ok().map(|token| token.trim().to_owned());
    let own = Api::with(&own, Login { token, ca, is_session: false })?;
    Ok(own.ask(calls::AUTHORITY).await.is_ok().then_some(own))
}

impl Core {
    /// `address` is for a core whose certificate does not name this machine's own address.
    pub(super) async fn of(directory: &Path, address: &str) -> anyhow::Result<Self> {
        let config = Settings::read(&core_config(directory)?)?;
        let listen = own_address(&config);
        if listen.port() != 0 && tokio::net::TcpStream::connect(listen).await.is_err() {
            return Ok(Self { config, api: None });
        }
        if let Some(own) = own_api(&config).await? {
            return Ok(Self { config, api: Some(own) });
        }
        let api = Api::new(address)?;
        let members = api.ask(calls::MEMBERS).await.context("log in to this core as an administrator")?.json;
        let key = gossamer_identity::NodeKey::load(&config.data().join("identity"))?
            .context("the core has never run")?;
        ensure!(
            members.to_string().contains(&key.node().to_string()),
            "{address} is another registry: log in to this one"
        );
        Ok(Self { config, api: Some(api) })
    }

    pub(super) fn data(&self) -> &Path {
        self.config.data()
    }

    pub(super) async fn token_for_agent(&self, media_types: Vec<GrantPattern>) -> anyhow::Result<String> {
        let Some(api) = &self.api else {
            // The core could not change the files that another user writes there.
            let owner = self.data().metadata().map(|data| data.uid());
            ensure!(
                owner.ok().is_none_or(|owner| owner == rustix::process::geteuid().as_raw()),
                "start the core first"
            );
            return Ok(self
                .config
                .found(Grant { role: gossamer_wire::Role::Agent, media_types })
                .await?
                .reveal());
        };
        let mut wanted = NewToken::default();
        wanted.agent = Some(Vec::new());
        wanted.media_types = media_types.iter().map(ToString::to_string).collect();
        wanted.ttl_seconds = Some(WEEK_SECONDS);
        Ok(token::ask(api, &wanted).await?.typed.token)
    }

    pub(super) async fn remove(&self, plugin: &str) -> anyhow::Result<()> {
        let Some(api) = &self.api else {
            eprintln!(
                "Warning: the core does not run. If {plugin} has ever joined it, repeat this command once it does."
            );
            return Ok(());
        };
        forget_once_gone(api, plugin).await
    }
}
