//! The client of a bucket, which is replaced when the credentials in `options_file` are.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::open::{Client, Options, connect};
use super::probe::LastWrite;
use crate::Cause;
use crate::config::ObjectsConfig;

/// How often requests make the file be read again.
const READ_EVERY: Duration = Duration::from_secs(1);

/// The endings of the options that say who asks, in all their spellings. The others may lead to another store, which a
/// running registry must not take for its own.
const CREDENTIALS: [&str; 8] = [
    "_key",
    "_key_id",
    "token",
    "client_id",
    "client_secret",
    "service_account",
    "service_account_path",
    "application_credentials",
];

pub(super) enum ClientSource {
    Fixed(Client),
    Followed(Box<Mutex<Followed>>),
}

pub(super) struct Followed {
    config: ObjectsConfig,
    last_write: Arc<LastWrite>,
    /// Those of `client`.
    options: Options,
    client: Client,
    read: Instant,
    /// Why the file was not adopted, as it was last logged.
    failure: Option<String>,
}

impl ClientSource {
    pub(super) fn open(config: &ObjectsConfig, last_write: &Arc<LastWrite>) -> Result<Self, Cause> {
        let options = config.all_options()?;
        let client = connect(&config.url, options.clone(), last_write)?;
        if config.options_file.is_none() {
            return Ok(Self::Fixed(client));
        }
        let followed = Followed {
            config: config.clone(),
            last_write: Arc::clone(last_write),
            options,
            client,
            read: Instant::now(),
            failure: None,
        };
        Ok(Self::Followed(Box::new(Mutex::new(followed))))
    }

    pub(super) fn current(&self) -> Client {
        match self {
            Self::Fixed(client) => client.clone(),
            Self::Followed(followed) => followed.lock().unwrap_or_else(PoisonError::into_inner).current(),
        }
    }
}

/// Omits the options.
impl std::fmt::Debug for ClientSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClientSource").finish_non_exhaustive()
    }
}

impl Followed {
    fn current(&mut self) -> Client {
        if self.read.elapsed() >= READ_EVERY {
            let failure = self.adopt_credentials().err().map(|error| error.to_string());
            if let Some(error) = failure.as_ref().filter(|_| failure != self.failure) {
                warn!(error, "Cannot use the bucket's options_file, so its earlier credentials stay");
            }
            self.failure = failure;
            self.read = Instant::now();
        }
        self.client.clone()
    }

    fn adopt_credentials(&mut self) -> Result<(), Cause> {
        let options = with_credentials(&self.options, self.config.all_options()?);
        if options != self.options {
            self.client = connect(&self.config.url, options.clone(), &self.last_write)?;
            self.options = options;
            self.last_write.forget();
            info!("Using new credentials for the bucket");
        }
        Ok(())
    }
}

/// `present` with the credentials of `next`. A file without any is probably being written, and a client without
/// credentials would ask the machine's metadata service for some.
fn with_credentials(present: &Options, mut next: Options) -> Options {
    next.retain(|name, _| is_credential(name));
    let mut options = present.clone();
    options.retain(|name, _| next.is_empty() || !is_credential(name));
    options.extend(next);
    options
}

fn is_credential(option: &str) -> bool {
    let option = option.to_ascii_lowercase();
    !option.contains("sse_") && CREDENTIALS.iter().any(|ending| option.ends_with(ending))
}

impl ObjectsConfig {
    /// The options that a running registry does not read again, one a line.
    pub fn fixed_options(&self) -> Result<String, Cause> {
        let options = self.all_options()?;
        let fixed = options.iter().filter(|(name, _)| !is_credential(name));
        Ok(fixed.map(|(name, value)| format!("{name} = {value}\n")).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Objects;
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn replaced_credentials_are_used_and_the_store_stays_the_same() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let options = |key: &str, host: &str| {
            format!(
                "AWS_ACCESS_KEY_ID = {key}\nsecret_access_key = hush\nendpoint = https://{host}.example\n"
            )
        };
        std::fs::write(&file, options("first", "own")).unwrap();
        let config = ObjectsConfig {
            url: "s3://bucket".parse().unwrap(),
            options: Options::new(),
            options_file: Some(file.path().to_owned()),
            redirect_seconds: Some(60),
        };
        let objects = Objects::open(&config).unwrap();
        for (content, key) in [
            (options("second", "own"), "second"),
            (String::new(), "second"),
            ("access_key_id = half".to_owned(), "second"),
            (options("third", "other"), "third"),
        ] {
            std::fs::write(&file, content).unwrap();
            tokio::time::advance(READ_EVERY).await;
            let url = objects.signed_url("blob").await.unwrap().unwrap();
            assert!(url.starts_with("https://own.example/"), "{url}");
            assert!(url.contains(&format!("Credential={key}")), "{url}");
        }
    }
}
