//! Tests of reading the holder of a certificate.

use rcgen::{CertificateParams, DnType, KeyPair, SanType};

use super::*;

fn certificate(common_names: &[&str], units: &[&str], alternatives: Vec<SanType>) -> Vec<u8> {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    for name in common_names {
        params.distinguished_name.push(DnType::CommonName, *name);
    }
    for unit in units {
        params.distinguished_name.push(DnType::OrganizationalUnitName, *unit);
    }
    params.subject_alt_names = alternatives;
    params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
}

#[test]
fn a_certificate_names_its_holder_where_the_configuration_says() {
    let uri = SanType::URI("spiffe://corp/ci".try_into().unwrap());
    let email = SanType::Rfc822Name("ci@example.org".try_into().unwrap());
    let dns = SanType::DnsName("ci.example.org".try_into().unwrap());
    let der = certificate(&["ci"], &["build"], vec![uri, email, dns]);
    for (from, name) in [
        (NameFrom::CommonName, "ci"),
        (NameFrom::Uri, "spiffe://corp/ci"),
        (NameFrom::Email, "ci@example.org"),
        (NameFrom::Dns, "ci.example.org"),
    ] {
        assert_eq!(
            holder(&der, from),
            Ok(CertificateHolder { name: name.into(), groups: vec!["build".into()] })
        );
    }
}

#[test]
fn a_certificate_that_names_nobody_or_two_is_nobodys() {
    let none = certificate(&[], &[], vec![]);
    assert_eq!(holder(&none, NameFrom::CommonName), Err(Nameless));
    assert_eq!(holder(&none, NameFrom::Uri), Err(Nameless));
    let two = ["a.test", "b.test"].map(|name| SanType::DnsName(name.try_into().unwrap()));
    assert_eq!(holder(&certificate(&["x"], &[], two.into()), NameFrom::Dns), Err(Nameless));
    assert_eq!(holder(&certificate(&["a\nb"], &[], vec![]), NameFrom::CommonName), Err(Nameless));
    assert_eq!(holder(b"no certificate", NameFrom::CommonName), Err(Nameless));
}
