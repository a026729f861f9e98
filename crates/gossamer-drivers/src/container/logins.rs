//! The credentials for private images, as `docker login` and `podman login` have stored them. A daemon has none itself.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use http::{HeaderValue, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use super::api::ApiError;

/// How long a helper may take, for which it may ask a server.
const HELPER_MAX: Duration = Duration::from_secs(30);

/// The name under which Docker keeps the login to its default registry.
const DEFAULT: &str = "https://index.docker.io/v1/";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct File {
    auths: BTreeMap<String, Entry>,
    cred_helpers: BTreeMap<String, String>,
    creds_store: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    auth: String,
    identitytoken: String,
}

/// The value of `X-Registry-Auth` for an image, from the first file that knows its registry.
pub(super) async fn of(image: &str) -> Result<Option<HeaderValue>, ApiError> {
    for path in files() {
        // A parser's message could quote a secret.
        let unusable = |reason: &str| ApiError::Refused {
            status: StatusCode::UNAUTHORIZED,
            message: format!("cannot use {}: {reason}", path.display()),
        };
        let Ok(text) = gossamer_disk::text::read(&path) else { continue };
        let file: File = serde_json::from_str(&text).map_err(|_| unusable("it is not a file of logins"))?;
        if let Some(login) = file.login(image).await.map_err(|error| unusable(&error.to_string()))? {
            return Ok(HeaderValue::try_from(URL_SAFE.encode(login.to_string())).ok());
        }
    }
    Ok(None)
}

pub(crate) fn files() -> Vec<PathBuf> {
    let below = |variable: &str, path: &str| {
        std::env::var_os(variable).map(|directory| PathBuf::from(directory).join(path))
    };
    let docker = below("DOCKER_CONFIG", "config.json").or_else(|| below("HOME", ".docker/config.json"));
    let podman = below("XDG_CONFIG_HOME", "containers/auth.json")
        .or_else(|| below("HOME", ".config/containers/auth.json"));
    let session = below("XDG_RUNTIME_DIR", "containers/auth.json").unwrap_or_else(|| {
        format!("/run/containers/{}/auth.json", rustix::process::getuid().as_raw()).into()
    });
    [std::env::var_os("REGISTRY_AUTH_FILE").map(PathBuf::from), docker, Some(session), podman]
        .into_iter()
        .flatten()
        .collect()
}

/// A key or an image as `host/path`, in the one spelling for the default registry.
fn normal(name: &str, is_image: bool) -> String {
    let name = match name.split_once("://") {
        Some((_, url)) => url.split('/').next().unwrap_or(url),
        None => name.trim_end_matches('/'),
    };
    let has_host =
        name.split_once('/').is_some_and(|(first, _)| first.contains(['.', ':']) || first == "localhost");
    if is_image && !has_host {
        format!("docker.io/{name}")
    } else {
        name.strip_prefix("index.").filter(|rest| rest.starts_with("docker.io")).unwrap_or(name).to_owned()
    }
}

impl File {
    async fn login(&self, image: &str) -> io::Result<Option<Value>> {
        let image = normal(image, true);
        let host = image.split('/').next().unwrap_or_default();
        let server = if host == "docker.io" { DEFAULT } else { host };
        let is_for_image = |key: &str| {
            image.strip_prefix(&normal(key, false)).is_some_and(|rest| {
                rest.starts_with('/') || (key.contains('/') && rest.starts_with([':', '@']))
            })
        };
        let entry = self
            .auths
            .iter()
            .filter(|(key, _)| is_for_image(key))
            .max_by_key(|(key, _)| normal(key, false).len());
        let entry = entry.map(|(_, entry)| entry);
        // A store is asked only for registries that somebody has logged in to.
        let store = self.creds_store.as_ref().filter(|_| entry.is_some_and(|entry| entry.auth.is_empty()));
        if let Some(helper) = self.cred_helpers.get(server).or(store) {
            return tokio::time::timeout(HELPER_MAX, ask(helper, server)).await?;
        }
        let Some(Entry { auth, identitytoken }) = entry else { return Ok(None) };
        let pair =
            STANDARD.decode(auth).ok().and_then(|pair| String::from_utf8(pair).ok()).unwrap_or_default();
        let login = |(user, password)| json!({ "username": user, "password": password, "identitytoken": identitytoken, "serveraddress": server });
        Ok(pair.split_once(':').map(login))
    }
}

/// Asks a credential helper. It fails if it knows no login.
async fn ask(helper: &str, server: &str) -> io::Result<Option<Value>> {
    let program = format!("docker-credential-{helper}");
    let mut command = tokio::process::Command::new(&program);
    let child = command.arg("get").stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn();
    let mut child = child.map_err(|error| io::Error::new(error.kind(), format!("{program}: {error}")))?;
    child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?.write_all(server.as_bytes()).await?;
    let said: Value = serde_json::from_slice(&child.wait_with_output().await?.stdout).unwrap_or_default();
    Ok(said.get("Username").zip(said.get("Secret")).map(|(user, secret)| match user.as_str() {
        Some("<token>") => json!({ "identitytoken": secret, "serveraddress": server }),
        _ => json!({ "username": user, "password": secret, "serveraddress": server }),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_registry_gets_only_its_own_login() {
        let auths = [
            (DEFAULT, "hub"),
            ("a.example", "a"),
            ("a.example/team", "team"),
            ("http://a.example:5000/v2/", "port"),
        ];
        let auths = auths.map(|(key, user)| {
            (key.to_owned(), Entry { auth: STANDARD.encode(format!("{user}:x:y")), ..Entry::default() })
        });
        let file = File { auths: auths.into(), ..File::default() };
        for (image, user) in [
            ("busybox:1", Some("hub")),
            ("docker.io/x/y", Some("hub")),
            ("a.example/teams/x", Some("a")),
            ("a.example/team/x:1", Some("team")),
            ("a.example:5000/x", Some("port")),
            ("a.example:5001/x", None),
            ("a.example.org/x", None),
        ] {
            let login = file.login(image).await.unwrap().unwrap_or_default();
            assert_eq!(
                (login["username"].as_str(), login["password"].as_str()),
                (user, user.and(Some("x:y"))),
                "{image}"
            );
        }
    }
}
