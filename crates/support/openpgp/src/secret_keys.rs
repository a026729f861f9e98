//! Which keys of a file sign at a given time, and their signatures. Pure.

use std::io;

use pgp::armor::{self, BlockType};
use pgp::composed::{
    ArmorOptions, CleartextSignedMessage, Deserializable as _, DetachedSignature, SignedSecretKey,
};
use pgp::crypto::hash::HashAlgorithm;
use pgp::errors::Error;
use pgp::packet::{Signature, SignatureConfig, SignatureType, Subpacket, SubpacketData};
use pgp::ser::Serialize;
use pgp::types::{KeyVersion, Password, SigningKey, Timestamp};
use time::OffsetDateTime;

use crate::{Signed, names};

const SECRET_KEY: &str = "-----BEGIN PGP PRIVATE KEY BLOCK-----";

/// The keys of one file at one time. Each valid key signs, so that clients can move from one to another.
pub struct SecretKeys {
    keys: Vec<SignedSecretKey>,
    /// Why the other keys of the file cannot sign.
    pub(crate) left_out: Vec<String>,
    now: i64,
}

/// A primary key or a subkey that may sign. Times are seconds since 1970.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    key: &'a dyn SigningKey,
    /// When its newest self-signature was made. Clients may have no older one.
    since: i64,
    /// When it expires or was revoked.
    until: i64,
}

impl SecretKeys {
    /// Fails unless a key can sign.
    pub fn parse(armoured: &str, now: OffsetDateTime) -> Result<Self, Error> {
        let mut parsed = Self { keys: Vec::new(), left_out: Vec::new(), now: now.unix_timestamp() };
        let armoured: String = armoured.lines().flat_map(|line| [line.trim(), "\n"]).collect();
        for (number, block) in (1..).zip(armoured.split(SECRET_KEY).skip(1)) {
            // The library's message may quote the key.
            if parsed.add(&format!("{SECRET_KEY}{block}")).is_err() {
                parsed.left_out.push(format!("block {number} is not a valid secret key"));
            }
        }
        if parsed.keys.is_empty() {
            let reason =
                parsed.left_out.pop().unwrap_or_else(|| "there is no armoured secret key".to_owned());
            return Err(io::Error::other(reason).into());
        }
        Ok(parsed)
    }

    fn add(&mut self, block: &str) -> Result<(), Error> {
        use pgp::types::KeyDetails as _;
        for key in SignedSecretKey::from_string_many(block)?.0 {
            let key = key?;
            let name = key.fingerprint();
            if key.version() != KeyVersion::V4 {
                self.left_out.push(format!("{name:X}: clients support only signatures of version 4 keys"));
            } else if candidates(&key).is_empty() {
                self.left_out.push(format!("{name:X} has a passphrase, or lacks the secret part that signs"));
            } else {
                // A key that was extended may have been appended to its earlier export.
                self.keys.retain(|earlier| earlier.fingerprint() != name);
                self.keys.push(key);
            }
        }
        Ok(())
    }

    /// The fingerprint and the end of each key or subkey that signs, unless it never ends.
    pub(crate) fn ends(&self) -> Vec<(String, OffsetDateTime)> {
        let ends =
            self.signers().into_iter().map(|signer| OffsetDateTime::from_unix_timestamp(signer.until).ok());
        self.fingerprints().into_iter().zip(ends).filter_map(|(name, end)| Some((name, end?))).collect()
    }

    /// Those of the keys and subkeys that sign.
    pub fn fingerprints(&self) -> Vec<String> {
        self.signers().iter().map(|signer| format!("{:X}", signer.key.fingerprint())).collect()
    }

    /// Whether anything but the first subkey of the first key signs.
    pub fn has_rotated(&self) -> bool {
        let first = self.keys.iter().flat_map(candidates).take(1);
        first
            .map(|first| first.key.fingerprint())
            .ne(self.signers().iter().map(|signer| signer.key.fingerprint()))
    }

    pub fn sign(&self, document: &[u8], dated: OffsetDateTime) -> Result<Signed, Error> {
        let signatures = self.signatures(SignatureType::Binary, document, dated)?;
        let signatures: Vec<_> = signatures.into_iter().map(DetachedSignature::new).collect();
        let public: Vec<_> = self.keys.iter().map(SignedSecretKey::to_public_key).collect();
        Ok(Signed {
            signature: armoured(&signatures, BlockType::Signature)?,
            public_key: armoured(&public, BlockType::PublicKey)?,
        })
    }

    /// The signature covers neither blanks at the ends of lines nor the last line break.
    pub fn sign_cleartext(&self, text: &str, dated: OffsetDateTime) -> Result<String, Error> {
        let lines: Vec<_> = text.lines().map(|line| line.trim_end_matches([' ', '\t'])).collect();
        let signer = |text: &str| self.signatures(SignatureType::Text, text.as_bytes(), dated);
        CleartextSignedMessage::new_many(&lines.join("\n"), signer)?
            .to_armored_string(ArmorOptions::default())
    }

    /// Of each key, the first subkey that is valid: clients have known it longest, and some read only one signature. If
    /// none is valid, the one that ended last signs, for the clients that ignore expiry.
    fn signers(&self) -> Vec<Candidate<'_>> {
        let first_valid = |key| candidates(key).into_iter().find(|candidate| candidate.until > self.now);
        let mut signers: Vec<_> = self.keys.iter().filter_map(first_valid).collect();
        if signers.is_empty() {
            signers.extend(self.keys.iter().flat_map(candidates).max_by_key(|candidate| candidate.until));
        }
        signers
    }

    /// Creates version 4 signatures, which every rpm and dnf supports.
    fn signatures(
        &self,
        kind: SignatureType,
        document: &[u8],
        dated: OffsetDateTime,
    ) -> Result<Vec<Signature>, Error> {
        let signers = self.signers();
        let mut signatures = Vec::new();
        for Candidate { key, since, .. } in signers.iter().copied() {
            // GnuPG checks only the first of several signatures whose hashes differ.
            let hash = if signers.len() > 1 { HashAlgorithm::Sha512 } else { key.hash_alg() };
            let seconds =
                dated.unix_timestamp().max(since).min(self.now).try_into().map_err(io::Error::other)?;
            let mut config = SignatureConfig::v4(kind, key.algorithm(), hash);
            config.hashed_subpackets = vec![
                Subpacket::regular(SubpacketData::SignatureCreationTime(Timestamp::from_secs(seconds)))?,
                Subpacket::regular(SubpacketData::IssuerFingerprint(key.fingerprint()))?,
                Subpacket::regular(SubpacketData::IssuerKeyId(key.legacy_key_id()))?,
            ];
            signatures.push(config.sign(&Box::new(key), &Password::empty(), document)?);
        }
        Ok(signatures)
    }
}

/// The subkeys in their order, and then the primary key. The file is the operator's, so nothing is verified.
fn candidates(key: &SignedSecretKey) -> Vec<Candidate<'_>> {
    let details = &key.details;
    let own = details.users.iter().flat_map(|user| &user.signatures).chain(&details.direct_signatures);
    let own = own.filter(|signature| names(signature, &key.primary_key));
    let (primary, may_primary_sign) = candidate(&key.primary_key, own.chain(&details.revocation_signatures));
    let mut found = Vec::new();
    let mut has_signing_subkey = false;
    for subkey in &key.secret_subkeys {
        let (Candidate { key, since, until }, may_sign) = candidate(&subkey.key, &subkey.signatures);
        has_signing_subkey |= may_sign;
        if may_sign && !subkey.key.secret_params().is_encrypted() {
            found.push(Candidate { key, since: since.max(primary.since), until: until.min(primary.until) });
        }
    }
    // Old keys state no purpose.
    if (may_primary_sign || !has_signing_subkey) && !key.primary_key.secret_params().is_encrypted() {
        found.push(primary);
    }
    found
}

/// A key as its self-signatures describe it, and whether they let it sign.
fn candidate<'a>(
    key: &'a dyn SigningKey,
    own: impl IntoIterator<Item = &'a Signature>,
) -> (Candidate<'a>, bool) {
    use SignatureType::{CertRevocation, Key, KeyRevocation, SubkeyRevocation};
    let made = |signature: &Signature| i64::from(signature.created().unwrap_or(key.created_at()).as_secs());
    let is_revocation =
        |signature: &&Signature| matches!(signature.typ(), Some(KeyRevocation | SubkeyRevocation));
    let own = own.into_iter().filter(|signature| signature.typ() != Some(CertRevocation));
    let (revocations, bindings): (Vec<_>, Vec<_>) = own.partition(is_revocation);
    // A direct signature often only names who may revoke the key.
    let newest = bindings.into_iter().max_by_key(|signature| (signature.typ() != Some(Key), made(signature)));
    let created = i64::from(key.created_at().as_secs());
    let lifetime = newest.and_then(Signature::key_expiration_time).and_then(|lifetime| lifetime.as_secs());
    let expiry = lifetime.map(|seconds| created + i64::from(seconds));
    let until = revocations.into_iter().map(made).chain(expiry).min().unwrap_or(i64::MAX);
    let may_sign = newest.is_some_and(|signature| signature.key_flags().sign());
    (Candidate { key, since: newest.map_or(created, made), until }, may_sign)
}

fn armoured(packets: &impl Serialize, kind: BlockType) -> Result<String, Error> {
    let mut text = Vec::new();
    armor::write(packets, kind, &mut text, None, true)?;
    Ok(String::from_utf8(text).map_err(io::Error::other)?)
}
