//! The headers of RPM files, read from an untrusted stream.

mod headers;
mod inspection;
mod latin1;
mod signed;

use std::panic::catch_unwind;

use rpm::{IndexSignatureTag, IndexTag, PackageMetadata};

pub(crate) use inspection::Inspection;

/// The headers of an RPM, and the position of the main one in the file.
#[derive(Clone, Debug)]
pub(crate) struct RpmFile {
    pub(crate) metadata: PackageMetadata,
    /// The offsets of the main header's first byte and of the first byte after it.
    pub(crate) header_range: (u64, u64),
}

/// Why a file is not an RPM.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotAnRpm {
    #[error("not an RPM: it does not begin like one")]
    Magic,
    #[error("not an RPM: it ends within its headers")]
    Truncated,
    #[error("it is truncated: it has {found} of {expected} bytes")]
    Incomplete { found: u64, expected: u64 },
    #[error("its headers have more than {} bytes", headers::BYTES_MAX)]
    TooLarge,
    #[error("its headers are inconsistent")]
    Malformed,
    #[error("its headers cannot be parsed: {0}")]
    Unreadable(#[from] rpm::Error),
    #[error("it has no {0}")]
    Missing(&'static str),
}

// === impl RpmFile ===

impl RpmFile {
    /// Parses the beginning of a file that contains the complete headers, according to [`headers::end`].
    fn read(beginning: &[u8]) -> Result<Self, NotAnRpm> {
        // The parser should not panic on checked headers; if it does, an untrusted file must not crash the plugin.
        let start = headers::main_start(beginning)?.ok_or(NotAnRpm::Truncated)?;
        let recoded = latin1::recode(beginning, start);
        let parsed = catch_unwind(|| PackageMetadata::parse(&mut recoded.as_deref().unwrap_or(beginning)));
        let metadata = parsed.map_err(|_| NotAnRpm::Malformed)??;
        let file = Self { metadata, header_range: (start as u64, beginning.len() as u64) };
        for (tag, what) in [
            (IndexTag::RPMTAG_NAME, "name"),
            (IndexTag::RPMTAG_VERSION, "version"),
            (IndexTag::RPMTAG_RELEASE, "release"),
        ] {
            if file.text(tag).is_empty() {
                return Err(NotAnRpm::Missing(what));
            }
        }
        Ok(file)
    }

    /// Refuses a file of this size if its headers say that it is longer.
    pub(crate) fn check_length(&self, found: u64) -> Result<(), NotAnRpm> {
        let (signature, (start, end)) = (&self.metadata.signature, self.header_range);
        let short = || signature.get_entry_data_as_u32(IndexSignatureTag::RPMSIGTAG_SIZE).map(u64::from);
        let stated =
            signature.get_entry_data_as_u64(IndexSignatureTag::RPMSIGTAG_LONGSIZE).or_else(|_| short());
        // Version 6 of the format has only the size of the payload. Even an empty payload has some bytes.
        let by_payload = || end.saturating_add(self.number(IndexTag::RPMTAG_PAYLOADSIZE).unwrap_or(1));
        let expected = stated.map_or_else(|_| by_payload(), |rest| start.saturating_add(rest));
        if found < expected { Err(NotAnRpm::Incomplete { found, expected }) } else { Ok(()) }
    }

    /// The text of a tag; empty if it is missing.
    pub(crate) fn text(&self, tag: IndexTag) -> &str {
        let header = &self.metadata.header;
        let text =
            header.get_entry_data_as_string(tag).or_else(|_| header.get_entry_data_as_i18n_string(tag));
        text.unwrap_or_default()
    }

    pub(crate) fn number(&self, tag: IndexTag) -> Option<u64> {
        let header = &self.metadata.header;
        header.get_entry_data_as_u32(tag).map(u64::from).or_else(|_| header.get_entry_data_as_u64(tag)).ok()
    }

    /// `src` for source packages, whatever machine they were built on.
    pub(crate) fn architecture(&self) -> &str {
        if self.metadata.is_source_package() { "src" } else { self.text(IndexTag::RPMTAG_ARCH) }
    }

    /// Total size of the installed files, in bytes.
    pub(crate) fn installed_size(&self) -> u64 {
        self.number(IndexTag::RPMTAG_LONGSIZE)
            .or_else(|| self.number(IndexTag::RPMTAG_SIZE))
            .unwrap_or_default()
    }

    /// Size of the uncompressed payload, in bytes.
    pub(crate) fn archive_size(&self) -> u64 {
        let signature = &self.metadata.signature;
        let long = signature.get_entry_data_as_u64(IndexSignatureTag::RPMSIGTAG_LONGARCHIVESIZE);
        let short =
            || signature.get_entry_data_as_u32(IndexSignatureTag::RPMSIGTAG_PAYLOADSIZE).map(u64::from);
        long.or_else(|_| short())
            .ok()
            .or_else(|| self.number(IndexTag::RPMTAG_ARCHIVESIZE))
            .unwrap_or_default()
    }
}

#[cfg(test)]
pub(crate) mod tests;
