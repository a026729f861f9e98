//! The conditions of the certificates that this core has in the mesh.

use std::time::Duration;

use gossamer_identity::{Identity, Validity, renewal};
use gossamer_node::readiness::{certificate, in_time};
use gossamer_server_issuer::issuer::Issuer;
use time::OffsetDateTime;

use super::{Check, Condition};

/// A healthy intermediate is renewed 45 days before its end.
const AUTHORITY_NOTICE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

pub(super) fn conditions(identity: &Identity, issuer: &Issuer) -> Vec<Condition> {
    let own = identity.validity();
    let now = OffsetDateTime::now_utc();
    let mut all = vec![certificate(own, now).into(), in_time(own, now).into()];
    all.extend(of_issuer(issuer));
    all
}

pub(super) fn of_issuer(issuer: &Issuer) -> Vec<Condition> {
    let now = OffsetDateTime::now_utc();
    let mut all = Vec::new();
    for (name, validity) in issuer.authorities() {
        let check = authority(name, validity, issuer.lifetimes().certificate, now);
        all.push(match validity.filter(|validity| validity.not_after - now < AUTHORITY_NOTICE) {
            Some(validity) => expiring(issuer, check, validity.not_after),
            None => check.into(),
        });
    }
    all.extend(rotation(issuer));
    all
}

fn expiring(issuer: &Issuer, check: Check, end: OffsetDateTime) -> Condition {
    let advice = match (check.name, issuer.has_supplied_root()) {
        (_, true) => {
            "Supply a renewed `ca.certificate` with the same key and subject, and restart the cores."
        }
        ("root", false) => "Run `gossamer ca rotate` on the core that holds the root.",
        (_, false) => "Start the core that holds the root, which renews the authorities of the others.",
    };
    let evidence = format!("the {} ends at {end}", check.name);
    // Fault `authority-expiring`: The mesh's root certificate, or the certificate with which this core signs those
    // of nodes, expires within 30 days.
    Condition::with_finding(check, "authority-expiring", evidence, advice)
}

fn rotation(issuer: &Issuer) -> Option<Condition> {
    let detail = "this core has missed one; restart it with a token from `gossamer token create --core`";
    let check = Check { name: "rotation", ok: !issuer.is_left_behind(), detail: detail.to_owned() };
    if check.ok && !issuer.has_met_unknown_root() {
        return None;
    }
    let evidence = "this core does not see the one with the root key, and another shows an unknown root";
    let advice =
        "Restart it with a token from `gossamer token create --core`, and its nodes with new tokens.";
    // Fault `rotation-missed`: This core was off while the mesh's root certificate was replaced.
    Some(Condition::with_finding(check, "rotation-missed", evidence, advice))
}

/// Whether an authority outlives the certificates that it issues. Otherwise it limits their validity, and they expire
/// with it.
pub(super) fn authority(
    name: &'static str,
    validity: Option<Validity>,
    lifetime: Duration,
    now: OffsetDateTime,
) -> Check {
    let Some(validity) = validity else { return Check::failed(name, "cannot be read") };
    if now < validity.not_before {
        return Check { name, ..certificate(validity, now) };
    }
    let left = (validity.not_after - now).whole_seconds();
    if left <= 0 {
        return Check::failed(
            name,
            format!("expired {} s ago; renewal waits for the core that holds the root", -left),
        );
    }
    if validity.not_after - now < lifetime {
        return Check::failed(
            name,
            format!("expires in {left} s, before a certificate that is issued now would"),
        );
    }
    match renewal::overdue(validity, now) {
        Some(overdue) => {
            let overdue = overdue.whole_days();
            Check::ok(name, format!("expires in {left} s; should have been renewed {overdue} days ago"))
        }
        None => Check::ok(name, format!("expires in {left} s")),
    }
}
