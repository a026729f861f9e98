//! The part of a snapshot that is encrypted with age: the core's keys, and the configuration.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::Path;

use age::{Decryptor, Encryptor, IdentityFile, Recipient};
use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gossamer_server::backup::Attachments;
use serde::{Deserialize, Serialize};

use super::configuration::Configuration;

/// Stored as JSON.
#[derive(Serialize, Deserialize)]
struct Secrets<C> {
    /// By their names in the core's data directory.
    identity: BTreeMap<String, Content>,
    configuration: C,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Content(pub(super) Vec<u8>);

pub(super) struct Recipients(Vec<Box<dyn Recipient + Send>>);

impl From<Vec<u8>> for Content {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl From<Content> for String {
    fn from(content: Content) -> Self {
        STANDARD.encode(content.0)
    }
}

impl TryFrom<String> for Content {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        STANDARD.decode(text).map(Self)
    }
}

impl Recipients {
    /// None for none. An error quotes nothing, since the secret key is easily given by mistake.
    #[expect(deprecated, reason = "`age-keygen` of today's distributions makes only such keys")]
    pub(super) fn parse(given: &[String]) -> anyhow::Result<Option<Self>> {
        let parse = |text: &String| -> Option<Box<dyn Recipient + Send>> {
            match text.trim().parse::<age::x25519::Recipient>() {
                Ok(classic) => Some(Box::new(classic)),
                Err(_) => Some(Box::new(text.trim().parse::<age::pq::Recipient>().ok()?)),
            }
        };
        let all: Option<Vec<_>> = given.iter().map(parse).collect();
        let all = all.context(
            "--age-recipient takes a public key that begins with age1, as `age-keygen -y KEY` prints it",
        )?;
        Ok((!all.is_empty()).then_some(Self(all)))
    }

    pub(super) fn encrypt(
        &self,
        identity: Attachments,
        configuration: &Configuration,
    ) -> io::Result<Vec<u8>> {
        let identity = identity.into_iter().map(|(name, content)| (name, content.into())).collect();
        let recipients = self.0.iter().map(|recipient| &**recipient as &dyn Recipient);
        let mut writer =
            Encryptor::with_recipients(recipients).map_err(io::Error::other)?.wrap_output(Vec::new())?;
        writer.write_all(&serde_json::to_vec(&Secrets { identity, configuration })?)?;
        writer.finish()
    }
}

pub(super) fn decrypt(encrypted: &[u8], key_file: &Path) -> anyhow::Result<(Attachments, Configuration)> {
    let name = key_file.display();
    let text = gossamer_disk::text::read(key_file).with_context(|| format!("cannot read {name}"))?;
    let keys = IdentityFile::from_buffer(text.as_bytes())
        .with_context(|| format!("{name} is no file of `age-keygen` without a passphrase"))?
        .into_identities()?;
    let decryptor =
        Decryptor::new_buffered(encrypted).context("the encrypted files of the restore point are damaged")?;
    let reader = decryptor
        .decrypt(keys.iter().map(|key| &**key as &dyn age::Identity))
        .map_err(|error| anyhow!("{name} has no key for the recipients of this restore point: {error}"))?;
    let secrets: Secrets<Configuration> = serde_json::from_reader(io::BufReader::new(reader))
        .context("the encrypted files of the restore point are damaged")?;
    let identity = secrets.identity.into_iter().map(|(name, content)| (name, content.0)).collect();
    Ok((identity, secrets.configuration))
}
