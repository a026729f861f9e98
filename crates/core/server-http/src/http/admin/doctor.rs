//! `GET /api/v1/doctor`: the likely causes of problems, with all the data that they are derived from.

pub(in crate::http) mod cores;
mod guards;
pub(super) mod members;
mod plugins;
mod reach;
mod resources;
mod subscriptions;
mod tokens;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use gossamer_cluster::diagnosis::diagnose;
use gossamer_server_api::{Fields, api, json, texts};
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::admission::Admission;
use gossamer_server_resources::resources::Resources;
use gossamer_wire::Role;
use http::{Extensions, StatusCode};

use super::Admin;
use crate::doctor::consult;
use crate::health::Health;
use crate::http::problem::Problem;

pub(super) async fn examine(
    State(admin): State<Arc<Admin>>,
    extensions: Extensions,
) -> Result<Json<api::Diagnosis>, Problem> {
    diagnosis(admin, extensions).await.map(Json)
}

/// The causes of all faults and warnings, for the metrics. A finding about another core alone is in that core's metrics.
pub(in crate::http) async fn causes(admin: Arc<Admin>, extensions: Extensions) -> BTreeSet<String> {
    let cluster = admin.cluster.clone();
    let Ok(diagnosis) = diagnosis(admin, extensions).await else { return BTreeSet::new() };
    let view = cluster.view();
    let other_cores = view.members().filter(|it| it.role() == Some(&Role::Core) && it.node != cluster.node());
    let other_cores: Vec<_> = other_cores.map(|core| core.node.to_string()).collect();
    let is_of_others =
        |it: &api::Finding| !it.nodes.is_empty() && it.nodes.iter().all(|node| other_cores.contains(node));
    let all = diagnosis.findings.into_iter().chain(diagnosis.warnings);
    all.filter(|finding| !is_of_others(finding)).map(|finding| finding.cause).collect()
}

/// A router that an embedding program has put together lacks some of the extensions.
async fn diagnosis(admin: Arc<Admin>, extensions: Extensions) -> Result<api::Diagnosis, Problem> {
    let caches = extensions.get::<Caches>();
    let resources = extensions.get::<Arc<Resources>>().map(Arc::as_ref);
    let examiner = admin.examiner_slot.examiner().ok_or_else(|| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "this core has not joined the cluster yet")
    })?;
    let health = extensions.get::<Arc<Health>>().map(Arc::as_ref);
    let (observations, of_plugins, providers, directories, of_members, of_tokens, of_cores) = tokio::join!(
        consult(&admin.cluster, examiner),
        plugins::findings(&admin),
        admin.gateway.access.provider_outages(),
        admin.gateway.access.directory_outages(),
        members::reports(&admin, caches, health),
        tokens::warnings(&admin),
        async { cores::finding(&admin.cluster, Arc::clone(&health?.configuration)).await },
    );
    let starved = observations.starved();
    let mut warnings = members::warnings(of_members, &starved);
    let mut findings: Vec<_> = warnings.extract_if(.., |warning| members::is_fault(warning)).collect();
    findings.extend(of_cores.into_iter().chain(resources::faults(&admin)));
    warnings.extend(resources::warnings(&admin, resources));
    warnings.extend(resources::idle_plugins(&admin, resources).await);
    warnings.extend(resources::contested_images(&admin, resources).await);
    warnings.extend(plugins::absent_versions(&admin));
    warnings.extend(plugins::dead_routes(&admin));
    warnings.extend(subscriptions::warnings(&admin).await);
    warnings.extend(of_tokens);
    warnings.extend(tokens::of_robots(&admin).await);
    findings.extend(of_plugins);
    if let Some(admission) = extensions.get::<Admission>() {
        guards::examine(&admin, admission.guards(), &mut findings, &mut warnings).await;
        warnings.extend(guards::detours(&admin, admission.guards(), caches.cloned()).await);
    }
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
    for outage in directories {
        let advice = "Check the server, and `access.ldap`. `gossamer user lookup NAME` shows which step of a login fails.";
        let list = if outage.is_total { &mut findings } else { &mut warnings };
        // Fault `directory-unavailable`: No server of an LDAP directory can be used, or the core's last recheck of a
        // user has failed. While another server answers, this is a warning.
        list.extend(
            outage.reasons.iter().map(|reason| finding(&admin, "directory-unavailable", reason, advice)),
        );
    }
    findings.extend(protocol_mismatches(&admin));
    // Fault `access-rule`: An access rule cannot work as it is written.
    findings.extend(admin.gateway.access.mistakes().iter().map(|mistake| {
        finding(
            &admin,
            "access-rule",
            mistake,
            "Correct the rule in the configuration, and send the core SIGHUP.",
        )
    }));
    findings.extend(diagnose(&observations).iter().map(api::Finding::from));
    plugins::leave_out_starved(&admin, &starved, &mut findings);
    let explained: Vec<_> = observations.unheard.iter().copied().chain(starved).collect();
    reach::add_unreachable(&admin, &explained, &mut findings);
    let heard = observations.reports.len();
    let unheard = texts(&observations.unheard);
    let observations = json(&observations);
    Ok(Fields::<api::Diagnosis> { findings, warnings, heard, unheard, observations }.build())
}

/// A fault of this core, in the form of the cluster's findings.
fn finding(admin: &Admin, cause: &str, evidence: &str, advice: &str) -> api::Finding {
    finding_of(&[admin.cluster.node()], cause, &[evidence.to_owned()], advice)
}

fn protocol_mismatches(admin: &Admin) -> Vec<api::Finding> {
    let advice =
        "Put the new program into `command` of the plugin's manifest, and run `gossamer agent upgrade`.";
    let refused = gossamer_cluster::mismatches::recent();
    // Fault `protocol-mismatch`: Within the last minute, the core has refused a node of a release with another protocol
    // number.
    refused.iter().map(|refused| finding(admin, "protocol-mismatch", refused, advice)).collect()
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
