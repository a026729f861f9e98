//! `GET /api/v1/doctor`: the likely causes of problems, with all the data that they are derived from.

pub(in crate::http) mod cores;
mod members;
mod plugins;
mod reach;
mod resources;
mod subscriptions;
mod tokens;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::{Extension, Json};
use gossamer_cluster::diagnosis::diagnose;
use gossamer_node::Chain;
use gossamer_registry::Outage;
use gossamer_server_api::{Fields, api, json, texts};
use gossamer_server_cache::cache::Caches;
use gossamer_server_resources::resources::Resources;
use http::StatusCode;

use super::Admin;
use crate::doctor::consult;
use crate::health::{Configuration, Expiry, ServedCertificate};
use crate::http::problem::Problem;

const AUTHORITY_NOTICE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

pub(super) async fn examine(
    State(admin): State<Arc<Admin>>,
    caches: Option<Extension<Caches>>,
    certificate: Option<Extension<Option<ServedCertificate>>>,
    configuration: Option<Extension<Arc<dyn Configuration>>>,
    resources: Option<Extension<Arc<Resources>>>,
) -> Result<Json<api::Diagnosis>, Problem> {
    let examiner = admin.examiner_slot.examiner().ok_or_else(|| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "this core has not joined the cluster yet")
    })?;
    let configuration = configuration.map(|Extension(configuration)| configuration);
    let (observations, mut findings, of_plugins, providers, mut warnings, of_tokens, of_cores, of_resources) = tokio::join!(
        consult(&admin.cluster, examiner),
        storage(&admin),
        plugins::findings(&admin),
        admin.gateway.access.provider_outages(),
        members::warnings(&admin.cluster, caches.as_deref(), configuration.clone()),
        tokens::warnings(&admin),
        async { cores::finding(&admin.cluster, configuration.clone()?).await },
        resources::faults(&admin),
    );
    findings.extend(warnings.extract_if(.., |warning| plugins::is_fault(warning)));
    findings.extend(of_cores.into_iter().chain(of_resources));
    warnings.extend(resources::warnings(&admin, resources.as_deref().map(Arc::as_ref)));
    warnings.extend(plugins::absent_versions(&admin));
    warnings.extend(plugins::dead_routes(&admin));
    warnings.extend(subscriptions::warnings(&admin).await);
    warnings.extend(of_tokens);
    findings.extend(of_plugins.into_iter().chain(authorities(&admin)));
    for (sink, reason) in super::events::webhooks::outages(&admin).await {
        let advice = "Check that the receiver runs, and its address and credentials. Events wait meanwhile.";
        let list = if admin.events.sinks.is_of_team(&sink) { &mut warnings } else { &mut findings };
        // Fault `sink-unavailable`: The core cannot deliver events to a webhook or to NATS. The events wait. For a
        // team's webhook, this is a warning.
        list.push(finding(&admin, "sink-unavailable", &format!("{sink}: {reason}"), advice));
    }
    findings.extend(providers.iter().map(|outage| {
        let advice = "Check the provider, and `access.sso`. Users who were disabled there keep their access meanwhile.";
        // Fault `provider-unavailable`: The provider of single sign-on does not respond, the core's last recheck of a
        // user has failed, or the provider gave no refresh token for that recheck.
        finding(&admin, "provider-unavailable", outage, advice)
    }));
    // Fault `access-rule`: An access rule cannot work as it is written.
    findings.extend(admin.gateway.access.mistakes().iter().map(|mistake| {
        finding(
            &admin,
            "access-rule",
            mistake,
            "Correct the rule in the configuration, and send the core SIGHUP.",
        )
    }));
    if let Some(Extension(Some(certificate))) = certificate {
        add_expiry(&admin, &certificate, &mut findings, &mut warnings);
    }
    if admin.issuer.has_met_unknown_root() {
        let evidence = "this core does not see the one with the root key, and another shows an unknown root";
        let advice =
            "Restart it with a token from `gossamer token create --core`, and its nodes with new tokens.";
        // Fault `rotation-missed`: This core was off while the mesh's root certificate was replaced.
        findings.push(finding(&admin, "rotation-missed", evidence, advice));
    }
    findings.extend(diagnose(&observations).iter().map(api::Finding::from));
    reach::add_unreachable(&admin, &observations.unheard, &mut findings);
    let heard = observations.reports.len();
    let unheard = texts(&observations.unheard);
    Ok(Json(
        Fields::<api::Diagnosis> { findings, warnings, heard, unheard, observations: json(&observations) }
            .build(),
    ))
}

fn add_expiry(
    admin: &Admin,
    certificate: &ServedCertificate,
    findings: &mut Vec<api::Finding>,
    warnings: &mut Vec<api::Finding>,
) {
    // Fault `tls-expired`: The core's certificate for clients is not valid at this time, so clients refuse it.
    // Warning `tls-expiring`: The certificate for clients, or a certificate in its chain, expires within 21 days.
    match certificate.expiry() {
        Some(Expiry { is_refused: true, text }) => {
            findings.push(finding(admin, "tls-expired", &text, ServedCertificate::ADVICE))
        }
        Some(Expiry { is_refused: false, text }) => {
            warnings.push(finding(admin, "tls-expiring", &text, ServedCertificate::ADVICE))
        }
        None => {}
    }
}

/// The authorities that end soon. A healthy intermediate is renewed 45 days before its end.
fn authorities(admin: &Admin) -> Vec<api::Finding> {
    let ending = admin.issuer.authorities().into_iter().filter_map(|(name, validity)| {
        let end = validity?.not_after;
        (end - time::OffsetDateTime::now_utc() < AUTHORITY_NOTICE).then_some((name, end))
    });
    let advice = |name| match (name, admin.issuer.has_supplied_root()) {
        (_, true) => {
            "Supply a renewed `ca.certificate` with the same key and subject, and restart the cores."
        }
        ("root", false) => "Run `gossamer ca rotate` on the core that holds the root.",
        (_, false) => "Start the core that holds the root, which renews the authorities of the others.",
    };
    let found = |(name, end)| {
        // Fault `authority-expiring`: The mesh's root certificate, or the certificate with which this core signs those
        // of nodes, expires within 30 days.
        finding(admin, "authority-expiring", &format!("the {name} ends at {end}"), advice(name))
    };
    ending.map(found).collect()
}

/// What is wrong with this core's catalog and bucket.
async fn storage(admin: &Admin) -> Vec<api::Finding> {
    let registry = &admin.gateway.registry;
    let (catalog, bucket) = tokio::join!(registry.probe_catalog(), registry.probe_bucket(Duration::ZERO));
    // Fault `catalog-unavailable`: The core cannot use the database of the registry.
    // Fault `bucket-unavailable`: The core cannot use the bucket that holds the blobs.
    let errors =
        [("catalog-unavailable", catalog.err()), ("bucket-unavailable", bucket.and_then(Result::err))];
    let findings = errors.into_iter().filter_map(|(cause, error)| {
        let error = error?;
        let evidence = error.outage().map_or(Chain(&error), |outage| Chain(outage)).to_string();
        let advice = error.outage().map_or("Look at the log of this core.", Outage::advice);
        Some(finding(admin, cause, &evidence, advice))
    });
    findings.collect()
}

/// A fault of this core, in the form of the cluster's findings.
fn finding(admin: &Admin, cause: &str, evidence: &str, advice: &str) -> api::Finding {
    finding_of(&[admin.cluster.node()], cause, &[evidence.to_owned()], advice)
}

fn finding_of(
    nodes: &[gossamer_wire::NodeId],
    cause: &str,
    evidence: &[String],
    advice: &str,
) -> api::Finding {
    Fields::<api::Finding> {
        cause: cause.to_owned(),
        confidence: 100,
        nodes: texts(nodes),
        evidence: evidence.to_vec(),
        advice: advice.to_owned(),
    }
    .build()
}
