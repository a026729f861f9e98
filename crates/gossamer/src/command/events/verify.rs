//! `gossamer events verify`: verifies the checksum of every event in the log.

use gossamer_server::api::{Damage, Gap, VerifyEvents, calls};
use serde_json::json;

use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::print;

/// What was found so far. The core checks a part of the log per request.
#[derive(Default)]
struct Findings {
    checked: usize,
    damaged: Vec<Damage>,
    gaps: Vec<Gap>,
}

pub(super) async fn run(after: Option<u64>, api: &Api, output: Output) -> anyhow::Result<()> {
    let (mut next, mut body, mut findings) =
        (Some(after.unwrap_or_default()), VerifyEvents::default(), Findings::default());
    while let Some(after) = next {
        body.after = after;
        let answer = api.ask_with(calls::VERIFY_EVENTS, &body).await?.typed;
        findings.checked += answer.checked;
        findings.damaged.extend(answer.damaged);
        (findings.gaps, next) = (answer.gaps, answer.next);
    }
    report(&findings, output)
}

fn report(findings: &Findings, output: Output) -> anyhow::Result<()> {
    let Findings { checked, damaged, gaps } = findings;
    match output {
        Output::Json => print::json(&json!({ "checked": checked, "damaged": damaged, "gaps": gaps }))?,
        Output::Text => {
            println!("{checked} events checked, {} damaged", damaged.len());
            for one in damaged {
                println!("event {}: {}", one.sequence, one.reason);
            }
            for Gap { first, last, subscriber: whose, .. } in gaps {
                println!("events {first} to {last} were dropped before {whose} received them");
            }
        }
    }
    if damaged.is_empty() && gaps.is_empty() {
        return Ok(());
    }
    let message =
        format!("{} events are damaged, {} ranges were dropped before delivery", damaged.len(), gaps.len());
    Err(Failure::new(Class::Ailing, message)
        .advise(
            "Damaged events become dead letters: see `gossamer events dead list`. Push their artifacts again.",
        )
        .into())
}
