//! `gossamer setup`: writes a client's settings and login. It starts no program, and takes no text from a plugin.

mod files;
mod gems;
mod helm;
mod ini;
mod languages;
mod login;
mod maven;
mod netrc;
mod nuget;
mod system;
mod xml;

use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use gossamer_disk::Locked;
use gossamer_oci::RepositoryName;
use gossamer_server::api::{ContentRepository, ContentRepositoryQuery, calls};
use reqwest::{RequestBuilder, Url};
use serde_json::{Value, json};

use self::files::Files;
use self::login::Token;
use super::managed::Managed;
use crate::api::Api;
use crate::cli::{Output, Setup};
use crate::logins::{self, Logins};
use crate::{names, print};

const SYSTEM: &[&str] = &["apt", "ostree", "yum"];
const PERSONAL: &[&str] =
    &["cargo", "gems", "go", "helm", "maven", "mirror", "npm", "nuget", "pypi", "static"];

/// One run of the command.
struct Client<'a> {
    api: &'a Api,
    options: &'a Setup,
    repository: Managed<'a>,
    /// The repository's, without a slash at its end.
    url: Url,
    /// The repository's name in the client's settings.
    id: String,
    /// None if the client needs no login.
    token: Option<Token>,
    /// What `gossamer login --ca` was given.
    authority: Option<String>,
    files: Files,
    notes: Vec<String>,
}

pub(super) async fn run(options: Setup, api: &Api, output: Output) -> anyhow::Result<()> {
    let resolved = names::resolve(api, &options.repository).await?;
    // A client can be set up before its format has joined.
    let is_bundled = Managed::parse(api, &options.repository).is_ok_and(|it| PERSONAL.contains(&it.plugin));
    if resolved.plugin().is_none() && !is_bundled {
        bail!(resolved.refusal("needs no set-up", "use `docker login` or `podman login`"));
    }
    let repository = Managed::parse(api, &options.repository)?;
    check(&options, &repository)?;
    let found = api.find(describing(api, &repository)).await?;
    let is_public = match found {
        Some(answer) => answer.json::<ContentRepository>().await?.is_public,
        None => false,
    };
    names::warn_if_absent(api, &repository.name).await;
    let url: Url = format!("{}/{}", api.address(), repository.name).parse()?;
    let authority = Logins::read()?.cores.remove(api.address()).and_then(|login| login.ca);
    let _lock = lock();
    // These clients only pull.
    let needs_none = is_public && SYSTEM.contains(&repository.plugin);
    let token = if needs_none { None } else { Token::obtain(api, authority.clone(), &repository).await? };
    let mut client = Client {
        api,
        options: &options,
        id: id(repository.name.splitn(3, '/').last().unwrap_or_default(), url.authority()),
        url,
        token,
        repository,
        authority,
        files: Files::default(),
        notes: Vec::new(),
    };
    client.plan().await.context("no file of the client was changed")?;
    let Client { files, mut notes, token, url, id, .. } = client;
    let written = files.write()?;
    notes.extend(token.map(|token| token.describe()));
    if output == Output::Json {
        return print::json(&json!({ "url": url.as_str(), "id": id, "files": written, "notes": notes }));
    }
    written.iter().for_each(|file| println!("Wrote {}", file.display()));
    notes.iter().for_each(|note| println!("{}", print::visible(note)));
    Ok(())
}

/// Needs the right to pull.
fn describing(api: &Api, repository: &Managed<'_>) -> RequestBuilder {
    api.request_with(calls::CONTENT_REPOSITORY, &ContentRepositoryQuery::of(&repository.name))
}

fn check(options: &Setup, repository: &Managed<'_>) -> anyhow::Result<()> {
    let format = repository.plugin;
    ensure!(
        PERSONAL.contains(&format) || SYSTEM.contains(&format),
        "{format} is no bundled format: see the repository's page in the console"
    );
    repository.name.parse::<RepositoryName>()?;
    let flags: [(_, _, &[&str]); 6] = [
        ("--scope", options.scope.is_some(), &["npm"]),
        ("--suite", options.suite.is_some(), &["apt"]),
        ("--component", options.component.is_some(), &["apt"]),
        ("--key", !options.keys.is_empty(), SYSTEM),
        ("--no-gpg-verify", options.no_gpg_verify, SYSTEM),
        ("--directory", options.directory.is_some(), SYSTEM),
    ];
    for (flag, is_given, formats) in flags {
        ensure!(!is_given || formats.contains(&format), "{flag} is only for {}", formats.join(", "));
    }
    for word in [&options.scope, &options.suite, &options.component].into_iter().flatten() {
        if word.is_empty()
            || !word.chars().all(|letter| letter.is_ascii_alphanumeric() || "@+-._/".contains(letter))
        {
            bail!("{word:?} is no name of a scope, a suite or a component");
        }
    }
    Ok(())
}

/// As the console fills in `{id}`. Names that differ only in their separators get different ones.
fn id(name: &str, host: &str) -> String {
    let escape = |letter: char| match letter {
        'a'..='z' | '0'..='9' | '-' => letter.to_string(),
        _ => format!("_{:x}", u32::from(letter)),
    };
    let mut host: Vec<_> =
        host.chars().map(|letter| if letter.is_ascii_alphanumeric() { letter } else { '-' }).collect();
    host.dedup_by(|one, other| (*one, *other) == ('-', '-'));
    let prefix = if name.starts_with(char::is_numeric) { "r_r" } else { "" };
    format!("{prefix}{}-{}", name.chars().map(escape).collect::<String>(), String::from_iter(host))
}

/// Where a variable of the client says, or else below the home directory.
fn place(variable: &str, usual: &str) -> anyhow::Result<PathBuf> {
    named_by(variable).map_or_else(|| home(usual), Ok)
}

fn npmrc() -> anyhow::Result<PathBuf> {
    named_by("npm_config_userconfig").map_or_else(|| place("NPM_CONFIG_USERCONFIG", ".npmrc"), Ok)
}

/// Two set-ups at once would each write a file without the other's entries. A home that cannot be written has no lock.
fn lock() -> Option<Locked> {
    let directory = config("gossamer").ok()?;
    std::fs::create_dir_all(&directory).ok()?;
    let file = std::fs::File::create(directory.join("setup.lock")).ok()?;
    file.lock().ok().map(|()| Locked(file))
}

fn named_by(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute())
}

fn home(path: &str) -> anyhow::Result<PathBuf> {
    Ok(std::env::home_dir().context("cannot find a home directory: set HOME")?.join(path))
}

fn config(path: &str) -> anyhow::Result<PathBuf> {
    Ok(logins::config_home().context("cannot find a home directory: set HOME")?.join(path))
}

impl Client<'_> {
    async fn plan(&mut self) -> anyhow::Result<()> {
        if PERSONAL.contains(&self.repository.plugin) {
            self.renew_others()?;
        }
        match self.repository.plugin {
            "npm" => self.npm().await,
            "pypi" => self.python().await,
            "maven" => self.maven().await,
            "cargo" => self.cargo().await,
            "go" => self.go().await,
            "nuget" => self.nuget().await,
            "gems" => self.gems().await,
            "helm" => self.helm().await,
            "apt" => self.apt().await,
            "yum" => self.yum().await,
            "ostree" => self.ostree().await,
            _ => self.curl().await,
        }
    }

    fn secret(&self) -> Option<String> {
        self.token.as_ref().map(|token| token.secret.clone())
    }

    /// Whether it has an upstream or members, and so can stand in for the public repository.
    async fn has_others(&self) -> anyhow::Result<bool> {
        let answer = self.repository.settings().await?;
        let is_set = |key| answer.pointer(key).is_some_and(|value| *value != Value::Null);
        Ok(is_set("/settings/upstream") || is_set("/settings/includes/0"))
    }

    /// A file with the system's authorities and those of all logins, since a client's own file replaces the system's.
    fn bundle(&mut self) -> anyhow::Result<Option<String>> {
        if self.authority.is_none() {
            return Ok(None);
        }
        let system = openssl_probe::probe().cert_file.map(gossamer_disk::text::read).transpose()?;
        let file = config("gossamer/authorities.pem")?;
        // Those of earlier runs stay, also after a logout.
        let own = self.files.public(&config("gossamer/own-authorities.pem")?)?;
        if let Some(new) = self.authority.as_ref().filter(|new| !own.contains(new.trim())) {
            *own += &format!("{}\n", new.trim());
        }
        let all = format!("{}\n{own}", system.unwrap_or_default().replace(own.as_str(), "").trim_end());
        *self.files.public(&file)? = all;
        Ok(Some(file.display().to_string()))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_id_is_that_of_the_console() {
        assert_eq!(super::id("9/el.x", "a-b.example.org:5000"), "r_r9_2fel_2ex-a-b-example-org-5000");
        assert_eq!(super::id("shop", "[::1]:80"), "shop--1-80");
    }
}
