//! Determines whom a client's certificate names. TLS has already verified it; this module only reads it.

use serde::Deserialize;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// Maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 256;

/// Maximum number of groups.
const GROUPS_MAX: usize = 64;

/// The part of a certificate that names its holder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NameFrom {
    /// The only URI among the subject alternative names, such as a SPIFFE ID.
    Uri,
    /// The only e-mail address among the subject alternative names.
    Email,
    /// The only DNS name among the subject alternative names.
    Dns,
    /// The only common name of the subject.
    #[default]
    CommonName,
}

/// The holder of a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CertificateHolder {
    pub name: String,
    /// The organizational units of the subject.
    pub groups: Vec<String>,
}

/// The certificate names no holder in the configured place, or more than one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the certificate does not name exactly one holder in the configured place")]
pub struct Nameless;

/// Reads the holder from the DER-encoded leaf of a verified chain.
pub fn holder(leaf: &[u8], from: NameFrom) -> Result<CertificateHolder, Nameless> {
    let Ok(([], certificate)) = X509Certificate::from_der(leaf) else { return Err(Nameless) };
    let names: Vec<&str> = match from {
        NameFrom::CommonName => {
            certificate.subject().iter_common_name().map(|name| name.as_str().unwrap_or_default()).collect()
        }
        NameFrom::Uri | NameFrom::Email | NameFrom::Dns => {
            let extension = certificate.subject_alternative_name().map_err(|_| Nameless)?;
            let all = extension.map_or(&[][..], |extension| &extension.value.general_names);
            all.iter().filter_map(|name| alternative(name, from)).collect()
        }
    };
    let [name] = names.as_slice() else { return Err(Nameless) };
    let units = certificate.subject().iter_organizational_unit();
    let groups: Vec<String> =
        units.map(|unit| unit.as_str().unwrap_or_default().to_owned()).take(GROUPS_MAX).collect();
    if is_plain(name) && groups.iter().all(|group| is_plain(group)) {
        Ok(CertificateHolder { name: (*name).to_owned(), groups })
    } else {
        Err(Nameless)
    }
}

/// When a DER-encoded certificate expires, in seconds since 1970.
pub fn expiry(der: &[u8]) -> Option<u64> {
    X509Certificate::from_der(der).ok()?.1.validity().not_after.timestamp().try_into().ok()
}

fn alternative<'a>(name: &'a GeneralName<'_>, from: NameFrom) -> Option<&'a str> {
    match (name, from) {
        (GeneralName::URI(text), NameFrom::Uri)
        | (GeneralName::RFC822Name(text), NameFrom::Email)
        | (GeneralName::DNSName(text), NameFrom::Dns) => Some(text),
        _ => None,
    }
}

fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.len() <= NAME_BYTES_MAX && !text.chars().any(char::is_control)
}

#[cfg(test)]
mod tests;
