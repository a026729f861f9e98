//! The part of a snapshot that is encrypted with age: the core's keys, and the configuration.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::Path;

use age::secrecy::ExposeSecret as _;
use age::{Decryptor, Encryptor, IdentityFile, Recipient};
use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use gossamer_server::backup::{Attachments, ENCRYPTED, OWN_ENCRYPTED};
use serde::{Deserialize, Serialize};

use super::configuration::Configuration;

const DAMAGED: &str = "the encrypted files of the restore point are damaged";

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

pub(super) struct PublicKeys(Vec<Box<dyn Recipient + Send>>);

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

impl PublicKeys {
    /// An error quotes nothing, since the secret key is easily given by mistake.
    #[expect(deprecated, reason = "`age-keygen` of today's distributions makes only such keys")]
    pub(super) fn parse(given: &[String]) -> anyhow::Result<Self> {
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
        Ok(Self(all))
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

/// The text of a file with a new secret key, as `age-keygen` writes it.
#[expect(deprecated, reason = "`age` of today's distributions reads only such keys")]
pub(super) fn generate_key() -> String {
    let key = age::x25519::Identity::generate();
    format!("# public key: {}\n{}\n", key.to_public(), key.to_string().expose_secret())
}

/// The public key of the first secret key in such a text.
pub(super) fn public_key(text: &str) -> anyhow::Result<String> {
    let mut all = Vec::new();
    IdentityFile::from_buffer(text.as_bytes())?.write_recipients_file(&mut all)?;
    Ok(String::from_utf8(all)?.lines().next().context("it has no key")?.to_owned())
}

/// Puts the core's files in place of the encrypted ones among the `files` of a snapshot, and returns the configuration.
pub(super) fn decrypt(files: &mut Attachments, key_file: &Path) -> anyhow::Result<Configuration> {
    let encrypted = files.remove(ENCRYPTED).context(
        "nothing in this restore point is encrypted, and it has no configuration: leave out --age-key",
    )?;
    let name = key_file.display();
    let text = gossamer_disk::text::read(key_file).with_context(|| format!("cannot read {name}"))?;
    let keys = IdentityFile::from_buffer(text.as_bytes())
        .with_context(|| format!("{name} is no file of `age-keygen` without a passphrase"))?
        .into_identities()?;
    let open = |encrypted: &[u8]| -> anyhow::Result<Secrets<Configuration>> {
        let decryptor = Decryptor::new_buffered(encrypted).context(DAMAGED)?;
        let reader =
            decryptor.decrypt(keys.iter().map(|key| &**key as &dyn age::Identity)).map_err(|error| {
                anyhow!("{name} has no key for the recipients of this restore point: {error}")
            })?;
        serde_json::from_reader(io::BufReader::new(reader)).context(DAMAGED)
    };
    let Secrets { mut identity, configuration } = open(&encrypted)?;
    if let Some(own) = files.remove(OWN_ENCRYPTED) {
        identity.extend(open(&own)?.identity);
    }
    for (name, content) in identity {
        files.entry(name).or_insert(content.0);
    }
    Ok(configuration)
}
