//! A user and password, or a token, for a NATS server.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use async_nats::{Auth, AuthError, ConnectOptions, ServerAddr};
use percent_encoding::percent_decode_str;

const FORMS: &str =
    "expected the lines `user = …` and `password = …`, or `token = …`, or a file that nsc wrote";

/// Not `Debug`, so that it cannot be logged.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Login {
    Password { user: String, password: String },
    Token(String),
}

impl Login {
    /// From `nats://user:password@host` or `nats://token@host`.
    pub(super) fn of_url(server: &ServerAddr) -> Option<Self> {
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        match (server.username().map(decode), server.password().map(decode)) {
            (user, Some(password)) => Some(Self::Password { user: user.unwrap_or_default(), password }),
            (token, None) => token.map(Self::Token),
        }
    }

    pub(super) fn parse(text: &str) -> io::Result<Self> {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let pairs = lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| {
            let (key, value) = line.split_once('=')?;
            let quoted = value.trim().strip_prefix('"').and_then(|value| value.strip_suffix('"'));
            Some((key.trim(), quoted.unwrap_or(value.trim())))
        });
        let sorted = Vec::from_iter(pairs.collect::<Option<BTreeMap<_, _>>>().unwrap_or_default());
        match *sorted {
            [("password", password), ("user", user)] => {
                Ok(Self::Password { user: user.into(), password: password.into() })
            }
            [("token", token)] => Ok(Self::Token(token.into())),
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, FORMS)),
        }
    }

    pub(super) fn options(self) -> ConnectOptions {
        ConnectOptions::with_auth_callback(move |_nonce| std::future::ready(Ok(self.clone().auth())))
    }

    fn auth(self) -> Auth {
        let mut auth = Auth::new();
        match self {
            Self::Password { user, password } => {
                (auth.username, auth.password) = (Some(user), Some(password))
            }
            Self::Token(token) => auth.token = Some(token),
        }
        auth
    }
}

/// Options that log in with `credentials_file`. A password or token is read for each connection, so that it can be
/// changed without a restart. Blocks.
pub(super) fn file_options(path: &Path) -> io::Result<ConnectOptions> {
    let text = gossamer_disk::text::read(path)?;
    if let Err(error) = Login::parse(&text) {
        return ConnectOptions::with_credentials(&text).map_err(|_| error);
    }
    let path = path.to_owned();
    Ok(ConnectOptions::with_auth_callback(move |_nonce| {
        let read = tokio::fs::read(path.clone());
        let login = |bytes: Vec<u8>| Login::parse(&gossamer_disk::text::decode(&bytes)?);
        async move { read.await.and_then(login).map(Login::auth).map_err(AuthError::new) }
    }))
}
