//! The headers of RPM files, read from an untrusted stream.

mod headers;
mod inspection;
mod latin1;
mod signed;

use std::panic::catch_unwind;

use rpm::{IndexSignatureTag, IndexTag, PackageMetadata};

pub(crate) use inspection::Inspection;

/// The paths of a package's files, as XML, may have this many times the size of its headers, and at most that many bytes.
/// Headers name each directory once, and have about a hundred bytes for each file.
const PATHS_FACTOR: usize = 8;
const PATHS_BYTES_MAX: usize = 64 << 20;

/// Of all kinds together. A kernel provides some thirty thousand symbols.
const DEPENDENCIES_MAX: usize = 250_000;
const DEPENDENCY_NAMES: [IndexTag; 10] = [
    IndexTag::RPMTAG_CONFLICTNAME,
    IndexTag::RPMTAG_ENHANCENAME,
    IndexTag::RPMTAG_OBSOLETENAME,
    IndexTag::RPMTAG_OLDENHANCESNAME,
    IndexTag::RPMTAG_OLDSUGGESTSNAME,
    IndexTag::RPMTAG_PROVIDENAME,
    IndexTag::RPMTAG_RECOMMENDNAME,
    IndexTag::RPMTAG_REQUIRENAME,
    IndexTag::RPMTAG_SUGGESTNAME,
    IndexTag::RPMTAG_SUPPLEMENTNAME,
];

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
    #[error("it has {0}")]
    Excessive(&'static str),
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
        headers::check_texts(beginning, headers::LEAD_BYTES)?;
        headers::check_texts(beginning, start)?;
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
        file.check_lists(beginning.len())?;
        Ok(file)
    }

    /// Refuses a package whose description would be far larger than its headers. Lists that cannot be read are refused
    /// where they are used.
    fn check_lists(&self, header_bytes: usize) -> Result<(), NotAnRpm> {
        let names =
            DEPENDENCY_NAMES.iter().map(|tag| self.metadata.header.get_entry_data_as_string_array(*tag));
        if names.flatten().map(|names| names.len()).sum::<usize>() > DEPENDENCIES_MAX {
            return Err(NotAnRpm::Excessive("more than 250 000 dependencies"));
        }
        let mut bytes_left = (PATHS_FACTOR * header_bytes).min(PATHS_BYTES_MAX);
        for (directory, name) in self.metadata.get_file_paths_split().unwrap_or_default() {
            let left = bytes_left.checked_sub(escaped_length(directory) + escaped_length(name));
            bytes_left =
                left.ok_or(NotAnRpm::Excessive("paths of more than 64 MiB, or 8 times its headers"))?;
        }
        Ok(())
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
            .or_else(|| self.number(IndexTag::RPMTAG_PAYLOADSIZEALT)) // format 6
            .unwrap_or_default()
    }
}

/// The most that a text can take in XML.
fn escaped_length(text: &str) -> usize {
    let escapes = text.bytes().filter(|byte| matches!(byte, b'&' | b'<' | b'>' | b'"' | ..b' ')).count();
    text.len() + escapes * "quot;".len()
}

#[cfg(test)]
pub(crate) mod tests;
