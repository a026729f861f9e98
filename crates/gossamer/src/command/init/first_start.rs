//! `gossamer serve --init`: sets an empty directory up without a question, and keeps one that is set up able to start.

use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use gossamer_identity::{read_self_signed, renew_self_signed};
use gossamer_server::Settings;
use serde_json::json;
use time::OffsetDateTime;

use super::layout::Layout;
use super::{FirstUser, NAMES, Reach, Setup, plugins};
use crate::bundled::{self, Bundled};
use crate::cli::Output;
use crate::command::serve;
use crate::exit::{Class, Failure};
use crate::print;

const FORMATS: [&str; 11] =
    ["apt", "cargo", "gems", "go", "helm", "maven", "npm", "nuget", "pypi", "static", "yum"];
const MESH: &str = "gossamer";
const PORT: u16 = 5000;
const LOCALHOST: &str = "localhost";

/// Exists until `core.toml` does, so that an interrupted set-up is told from somebody's data.
const UNFINISHED: &str = "init.unfinished";

/// A directory that is ready for `serve`.
pub(in crate::command) struct Prepared {
    /// The first of its names. None if it cannot be reached by that.
    pub(in crate::command) host: Option<String>,
    /// The core writes it. It exists until the password has been shown.
    password_file: PathBuf,
    _lock: Option<File>,
}

pub(in crate::command) async fn prepare(directory: &Path, given: Vec<String>) -> anyhow::Result<Prepared> {
    let hosts = hosts(given);
    hosts.iter().try_for_each(|host| super::url(host, PORT).map(drop))?;
    if let Some(host) = hosts.iter().find(|host| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())) {
        bail!(
            "no client reaches it at {host}: give the name or address that they use. It listens on every interface anyway"
        );
    }
    let directory = std::path::absolute(directory).context("cannot find the directory")?;
    let layout = Layout::choose(&directory, false)?;
    let unwritable = |error| unwritable(&directory, error);
    layout.create().map_err(unwritable)?;
    let lock = serve::lock(&directory)?;
    let config = directory.join("core.toml");
    if config.exists() {
        renew_certificate(&config, &hosts)?;
        // After a long stop.
        plugins::readmit_agent(&config, plugins::has_expired).await?;
    } else {
        set_up(&layout, &hosts).await?;
    }
    remove(&directory.join(UNFINISHED)).map_err(unwritable)?;
    Ok(Prepared {
        host: reachable_host(&config, hosts)?,
        password_file: layout.first_password(),
        _lock: lock,
    })
}

fn reachable_host(config: &Path, hosts: Vec<String>) -> anyhow::Result<Option<String>> {
    let listen = Settings::read(config)?.listen();
    match hosts.into_iter().next() {
        Some(host) if listen.ip().is_loopback() && host != LOCALHOST && host != listen.ip().to_string() => {
            let config = config.display();
            eprintln!("Warning: nobody reaches it as {host}, because `listen` in {config} is {listen}.");
            Ok(None)
        }
        host => Ok(host),
    }
}

fn hosts(given: Vec<String>) -> Vec<String> {
    // Variable `GOSSAMER_HOST`: For `gossamer serve --init` and the image: the names or IP addresses at which clients
    // reach the registry, separated by commas. Default: `localhost`.
    let variable = std::env::var("GOSSAMER_HOST").unwrap_or_default();
    let named = variable.split(',').map(str::trim).filter(|host| !host.is_empty()).map(str::to_owned);
    [given, named.collect()].into_iter().find(|hosts| !hosts.is_empty()).unwrap_or(vec![LOCALHOST.to_owned()])
}

async fn set_up(layout: &Layout, hosts: &[String]) -> anyhow::Result<()> {
    let directory = &layout.directory;
    let unwritable = |error| unwritable(directory, error);
    let formats: Vec<&Bundled> = FORMATS.into_iter().map(bundled::find).collect::<Result<_, _>>()?;
    // A core may have run here since, with a configuration that is elsewhere now.
    let has_served =
        ["data/identity", "data/core/generation"].iter().any(|name| directory.join(name).exists());
    if directory.join(UNFINISHED).exists() && !has_served {
        let manifests = formats.iter().map(|format| plugins::manifest(directory, format));
        let mut written = NAMES.iter().map(|name| directory.join(name)).chain(manifests);
        written.try_for_each(|path| remove(&path)).map_err(unwritable)?;
    } else {
        refuse_data(directory)?;
        fs::write(directory.join(UNFINISHED), "").map_err(unwritable)?;
    }
    let first_user = FirstUser::Temporary;
    // The hosts are for clients, and may change or not resolve here.
    let reach = Reach::of(&[LOCALHOST.to_owned()], PORT).await;
    let core = super::core(layout, MESH, &first_user, PORT, &reach);
    let config = Settings::parse(&core).context("cannot use these options")?;
    let setup = Setup { core, config, first_user, hosts, plugins: &formats, is_dedicated: true };
    super::write(layout, setup).await
}

fn refuse_data(directory: &Path) -> anyhow::Result<()> {
    let entries = directory.read_dir().map_err(|error| unwritable(directory, error))?;
    let Some(entry) = entries.flatten().find(|entry| entry.file_name() != "lost+found") else {
        return Ok(());
    };
    let is_of_core =
        ["identity", "data/identity", "data/core/identity"].iter().any(|name| directory.join(name).is_dir());
    let advice = if is_of_core {
        "Nothing was changed. This is the data of a core: start it with its own configuration, as `core --config FILE` \
         or with its compose file."
    } else {
        "Nothing was changed. Name an empty directory, or mount an empty volume."
    };
    let found = format!("{} has no core.toml, but it has {:?}", directory.display(), entry.file_name());
    Err(Failure::new(Class::Failed, found).advise(advice).into())
}

/// If it lacks a host or has expired. The certificate of another issuer is left to that issuer.
fn renew_certificate(config: &Path, hosts: &[String]) -> anyhow::Result<()> {
    let settings = Settings::read(config)?;
    let Some((certificate, key)) = settings.tls_files() else { return Ok(()) };
    let Ok((named, end)) = read_self_signed(certificate, key) else { return Ok(()) };
    let is_same = |one: &String, other: &String| {
        one.eq_ignore_ascii_case(other) || one.parse::<IpAddr>().is_ok_and(|ip| other.parse() == Ok(ip))
    };
    let has_all = hosts.iter().all(|host| named.iter().any(|name| is_same(name, host)));
    if has_all && OffsetDateTime::now_utc() < end {
        return Ok(());
    }
    let all = renew_self_signed(hosts, certificate, key)
        .with_context(|| format!("cannot renew {}", certificate.display()))?;
    eprintln!("Renewed {} for {}. Every client needs the new file.", certificate.display(), all.join(", "));
    Ok(())
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

fn unwritable(directory: &Path, error: io::Error) -> anyhow::Error {
    let failure = Failure::new(Class::Failed, format!("cannot write into {}: {error}", directory.display()));
    if error.kind() != io::ErrorKind::PermissionDenied {
        return failure.into();
    }
    let user = rustix::process::geteuid().as_raw();
    failure
        .advise(format!("Give it to the user {user}, as with `chown`. In a container, use a named volume."))
        .into()
}

impl Prepared {
    /// Once the core runs.
    pub(in crate::command) fn show_password(&self, url: &str, output: Output) -> anyhow::Result<()> {
        let password = match gossamer_disk::text::read_value(&self.password_file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            read => read.with_context(|| format!("cannot read {}", self.password_file.display()))?,
        };
        match output {
            Output::Json => {
                print::json_line(&json!({ "address": url, "user": "admin", "password": password }))?
            }
            Output::Text => println!(
                "\nOpen {url} and log in as admin. This is shown only once:\n\n  temporary password: {password}\n"
            ),
        }
        fs::remove_file(&self.password_file)
            .with_context(|| format!("cannot delete {}", self.password_file.display()))
    }
}
