//! Verifies the signature of a package: its headers are signed with a key, and they contain a digest of the payload.

use std::io::{self, Read};

use rpm::{IndexSignatureTag, IndexTag};
use sha2::{Digest as _, Sha256};

use super::RpmFile;
use gossamer_openpgp::{self as openpgp, Keyring, NotTrusted};

/// Bytes hashed at a time.
const PIECE_BYTES: usize = 64 * 1024;

impl RpmFile {
    /// Verifies the package with one of the keys, and returns the signature as text for people.
    ///
    /// `beginning` is what the headers were parsed from, `rest` what follows it in the file. Both are read only as far
    /// as needed.
    pub(crate) fn verify(
        &self,
        keys: &Keyring,
        beginning: &[u8],
        rest: impl Read,
    ) -> Result<String, NotTrusted> {
        let (start, end) = self.header_range;
        let place = |offset: u64| usize::try_from(offset).unwrap_or(usize::MAX);
        let header = beginning.get(place(start)..place(end)).ok_or(NotTrusted::Wrong)?;
        let payload = beginning.get(place(end)..).unwrap_or_default().chain(rest);
        match self.payload_digest() {
            Some(expected) => {
                let packets = self.metadata.raw_signatures();
                let packets = packets.map_err(|error| NotTrusted::Unreadable(error.to_string()))?;
                let signature =
                    keys.verify_any(packets.iter().map(|packet| openpgp::signature(packet)), header)?;
                if hash(payload).map_err(NotTrusted::Interrupted)? != expected {
                    return Err(NotTrusted::Wrong);
                }
                Ok(openpgp::describe(&signature))
            }
            // Before rpm 4.14 the headers had no digest of the payload, but a second signature covers both.
            None => {
                let signature = self.whole_signature()?;
                keys.verify(&signature, header.chain(payload))?;
                Ok(openpgp::describe(&signature))
            }
        }
    }

    /// The SHA-256 of the payload as stored in the file, in hex.
    fn payload_digest(&self) -> Option<&str> {
        let header = &self.metadata.header;
        let digests = header.get_entry_data_as_string_array(IndexTag::RPMTAG_PAYLOADSHA256).ok()?;
        digests.first().copied()
    }

    fn whole_signature(&self) -> Result<openpgp::Signature, NotTrusted> {
        let header = &self.metadata.signature;
        let found = header
            .get_entry_data_as_binary(IndexSignatureTag::RPMSIGTAG_PGP)
            .or_else(|_| header.get_entry_data_as_binary(IndexSignatureTag::RPMSIGTAG_GPG));
        openpgp::signature(found.map_err(|_| NotTrusted::Unsigned)?)
    }
}

fn hash(mut content: impl Read) -> io::Result<String> {
    let (mut hasher, mut piece) = (Sha256::new(), vec![0; PIECE_BYTES]);
    loop {
        let length = content.read(&mut piece)?;
        match piece.get(..length) {
            Some([]) | None => return Ok(hex::encode(hasher.finalize())),
            Some(read) => hasher.update(read),
        }
    }
}
