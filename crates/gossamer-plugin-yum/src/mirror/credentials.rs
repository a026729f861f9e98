//! Credentials for upstreams, from a netrc file in the format of curl and ftp.

use std::path::PathBuf;

use reqwest::RequestBuilder;
use tracing::warn;
use url::Url;

/// The logins per host.
#[derive(Clone, Debug, Default)]
pub(super) struct Credentials(Vec<Login>);

#[derive(Clone, Default)]
struct Login {
    /// None for the default login.
    host: Option<String>,
    user: String,
    password: String,
}

// === impl Credentials ===

impl Credentials {
    /// Reads the file in `GOSSAMER_YUM_NETRC`, if set.
    pub(super) async fn read() -> Self {
        let Some(path) = std::env::var_os("GOSSAMER_YUM_NETRC").map(PathBuf::from) else {
            return Self::default();
        };
        match tokio::fs::read(&path).await.and_then(|bytes| gossamer_sdk::text::decode(&bytes)) {
            Ok(text) => Self::parse(&text),
            Err(error) => {
                warn!(path = %path.display(), %error, "Cannot read the credentials for upstreams");
                Self::default()
            }
        }
    }

    fn parse(text: &str) -> Self {
        let (mut logins, mut words) = (Vec::<Login>::new(), text.split_whitespace());
        while let Some(word) = words.next() {
            match word {
                "machine" => logins.push(Login { host: words.next().map(str::to_owned), ..Login::default() }),
                "default" => logins.push(Login::default()),
                "login" | "password" => {
                    let value = words.next().unwrap_or_default().to_owned();
                    let Some(login) = logins.last_mut() else { continue };
                    if word == "login" { login.user = value } else { login.password = value }
                }
                _ => {}
            }
        }
        Self(logins)
    }

    /// Adds the credentials for the host, unless the URL contains its own.
    pub(super) fn add(&self, request: RequestBuilder, url: &Url) -> RequestBuilder {
        let known =
            self.0.iter().find(|login| login.host.is_none() || login.host.as_deref() == url.host_str());
        match known {
            Some(Login { user, password, .. }) if url.username().is_empty() => {
                request.basic_auth(user, Some(password))
            }
            Some(_) | None => request,
        }
    }
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("host", &self.host).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_is_shown_its_own_password() {
        let text = "machine a.example login me password 'x y'\nmachine b.example\n  login you password z\n";
        let credentials = Credentials::parse(text);
        let client = reqwest::Client::new();
        let shown = |url: &str| {
            let url: Url = url.parse().unwrap();
            let request = credentials.add(client.get(url.clone()), &url).build().unwrap();
            request.headers().get("authorization").map(|value| value.to_str().unwrap().to_owned())
        };
        assert_eq!(shown("https://b.example/x").as_deref(), Some("Basic eW91Ono="));
        assert_eq!(shown("https://c.example/x"), None);
        assert!(!format!("{credentials:?}").contains('z'));
    }
}
