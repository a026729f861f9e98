//! Finds guards that lack their data or can be avoided, and advisories that are out of date.

use gossamer_server_api::api::Finding;
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::admission::guards::{Guards, Selection};

use super::{Admin, finding_of};
use crate::http::admin::detours::Detours;

pub(super) async fn examine(
    admin: &Admin,
    guards: &Guards,
    faults: &mut Vec<Finding>,
    warnings: &mut Vec<Finding>,
) {
    let here = [admin.cluster.node()];
    let in_force = guards.in_force();
    let mut lacking = Vec::from_iter(guards.unjudged());
    let mut stale = Vec::new();
    let mut omitted = Vec::new();
    match guards.omissions(&Selection::ALL).await {
        Ok(omissions) => {
            for omission in omissions {
                let list = if omission.is_enforced { &mut lacking } else { &mut omitted };
                list.push(omission.to_string());
            }
        }
        Err(problem) => lacking.push(problem.detail().to_owned()),
    }
    match guards.sources.refresh().await {
        Ok(edition) => {
            stale = guards.staleness(&edition);
            for active in in_force.all() {
                let list = if active.guard.refuse.is_empty() { &mut omitted } else { &mut lacking };
                list.extend(guards.lacks(&active.guard, &edition));
            }
        }
        Err(problem) if !in_force.is_empty() => lacking.push(problem.detail().to_owned()),
        Err(_) => {}
    }
    if !lacking.is_empty() {
        let advice = "Add a source of advisories, start or upgrade the format's plugin, or change the guard.";
        // Fault `guard-cannot-judge`: A guard lacks advisories, an ecosystem, a scanner's key or a format's verdicts, and so
        // holds downloads back or lets them pass unjudged.
        faults.push(finding_of(&here, "guard-cannot-judge", &lacking, advice));
    }
    let overdue = guards.overdue_scans().await;
    if !overdue.is_empty() {
        let advice = "Scan the images again. For the ready job, `gossamer job runs` shows why it has not.";
        // Fault `scans-overdue`: A guard judges an image by a scan that is more than 15 days old.
        faults.push(finding_of(&here, "scans-overdue", &overdue, advice));
    }
    if !omitted.is_empty() {
        let advice = "Name what is missing with `gossamer repo set`, or narrow the guard.";
        // Warning `guard-incomplete`: A guard that only reports lacks advisories, an ecosystem or a scanner's key.
        warnings.push(finding_of(&here, "guard-incomplete", &omitted, advice));
    }
    if !stale.is_empty() {
        let advice =
            "Check the source and the plugin, and run `gossamer advisories sync`. The last advisories hold.";
        // Warning `advisories-stale`: The sync of advisories fails or is overdue, its plugin is not running, or no
        // source has had news for a week.
        warnings.push(finding_of(&here, "advisories-stale", &stale, advice));
    }
}

pub(super) async fn detours(admin: &Admin, guards: &Guards, caches: Option<Caches>) -> Option<Finding> {
    let detours = Detours { gateway: &admin.gateway, guards, caches, user: None, about: None };
    let evidence = detours.warnings().await.unwrap_or_else(|problem| vec![problem.detail().to_owned()]);
    let advice = "Guard the members too. Set up a mirror's clients without a fallback, and remove `mirror_of` and `at_root`.";
    // Warning `guard-avoidable`: Clients can get what a guard refuses, from a group's member that lacks the guard, or
    // from the upstream of a cache that is their mirror.
    (!evidence.is_empty()).then(|| finding_of(&[admin.cluster.node()], "guard-avoidable", &evidence, advice))
}
