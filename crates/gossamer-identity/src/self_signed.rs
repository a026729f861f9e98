//! A self-signed certificate with which a core serves clients, for a first set-up.

use std::io;
use std::path::Path;
use std::time::Duration;

use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa};
use time::OffsetDateTime;

use crate::files::{self, Readers};
use crate::{Validity, key};

/// Just below the longest that Apple's systems accept, 825 days.
const LIFETIME: Duration = Duration::from_secs(820 * 24 * 60 * 60);

/// Writes a certificate for these host names and IP addresses, and its new key with mode 0600.
pub fn write_self_signed(hosts: &[String], certificate: &Path, key: &Path) -> io::Result<()> {
    let pair = key::generate_pair().map_err(io::Error::other)?;
    let mut params = CertificateParams::new(hosts).map_err(io::Error::other)?;
    let validity = Validity::starting(OffsetDateTime::now_utc(), LIFETIME);
    (params.not_before, params.not_after) = (validity.not_before, validity.not_after);
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, format!("gossamer {}", key::node_of(pair.public_key_raw())));
    params.is_ca = IsCa::ExplicitNoCa;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let signed = params.self_signed(&pair).map_err(io::Error::other)?;
    files::replace(key, pair.serialize_pem().as_bytes(), Readers::Owner)?;
    files::replace(certificate, signed.pem().as_bytes(), Readers::Everybody)
}
