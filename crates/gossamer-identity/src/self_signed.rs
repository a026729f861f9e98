//! A self-signed certificate with which a core serves clients, for a first set-up.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use time::OffsetDateTime;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

use crate::files::{self, Readers};
use crate::{Validity, key};

/// Just below the longest that Apple's systems accept, 825 days.
const LIFETIME: Duration = Duration::from_secs(820 * 24 * 60 * 60);

/// Writes a certificate for these host names and IP addresses, and its new key with mode 0600.
pub fn write_self_signed(hosts: &[String], certificate: &Path, key: &Path) -> io::Result<()> {
    let pair = key::generate_pair().map_err(io::Error::other)?;
    let signed = sign(hosts, &pair)?;
    files::replace(key, pair.serialize_pem().as_bytes(), Readers::Owner)?;
    files::replace(certificate, signed.as_bytes(), Readers::Everybody)
}

/// Issues a certificate of [`write_self_signed`] again, for its hosts and `more`, and returns all of them. The key stays,
/// so that a core never finds two files that do not match.
#[doc(hidden)]
pub fn renew_self_signed(more: &[String], certificate: &Path, key: &Path) -> io::Result<Vec<String>> {
    let (pair, mut hosts, _) = read(certificate, key)?;
    hosts.extend_from_slice(more);
    hosts.sort();
    hosts.dedup();
    files::replace(certificate, sign(&hosts, &pair)?.as_bytes(), Readers::Everybody)?;
    Ok(hosts)
}

/// The hosts in a certificate of [`write_self_signed`], and when it expires. Fails for any other.
#[doc(hidden)]
pub fn read_self_signed(certificate: &Path, key: &Path) -> io::Result<(Vec<String>, OffsetDateTime)> {
    read(certificate, key).map(|(_, hosts, end)| (hosts, end))
}

fn read(certificate: &Path, key: &Path) -> io::Result<(KeyPair, Vec<String>, OffsetDateTime)> {
    let foreign = || io::Error::other("`gossamer init` has not made it; ask its issuer for the next one");
    let pair = KeyPair::from_pem(&gossamer_disk::text::read(key)?).map_err(|_| foreign())?;
    let text = gossamer_disk::text::read(certificate)?;
    let (_, pem) = parse_x509_pem(text.as_bytes()).map_err(|_| foreign())?;
    let old = pem.parse_x509().map_err(|_| foreign())?;
    if !old.issuer().iter_common_name().any(|name| name.as_str().is_ok_and(|name| name == subject(&pair))) {
        return Err(foreign());
    }
    let names = old.subject_alternative_name().ok().flatten().ok_or_else(foreign)?;
    let hosts = names.value.general_names.iter().filter_map(host).collect();
    Ok((pair, hosts, old.validity().not_after.to_datetime()))
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    if let GeneralName::DNSName(name) = name {
        return Some((*name).to_owned());
    }
    let GeneralName::IPAddress(bytes) = *name else { return None };
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let v6 = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
    v4.or(v6).ok().map(|address| address.to_string())
}

fn subject(pair: &KeyPair) -> String {
    format!("gossamer {}", key::node_of(pair.public_key_raw()))
}

/// Returns the certificate in PEM.
fn sign(hosts: &[String], pair: &KeyPair) -> io::Result<String> {
    let mut params = CertificateParams::new(hosts).map_err(io::Error::other)?;
    let validity = Validity::starting(OffsetDateTime::now_utc(), LIFETIME);
    (params.not_before, params.not_after) = (validity.not_before, validity.not_after);
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject(pair));
    // By default the number follows from the key, and Firefox refuses a second certificate with a number that it knows.
    params.serial_number = Some(validity.not_before.unix_timestamp().unsigned_abs().into());
    params.is_ca = IsCa::ExplicitNoCa;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params.self_signed(pair).map_err(io::Error::other)?.pem())
}
