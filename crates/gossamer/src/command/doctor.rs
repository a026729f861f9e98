//! `gossamer doctor`: finds likely causes of problems in the mesh, with advice.

use gossamer_server::api::{Diagnosis, Finding, calls};

use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};

/// Succeeds if there are no findings; otherwise fails with an exit code of its own. Warnings are about meshes that
/// work, so they must not fail the scripts that check those.
pub(super) async fn run(api: &Api, output: Output) -> anyhow::Result<()> {
    let answer = api.ask(calls::DOCTOR).await?;
    answer.print(output, |diagnosis| print!("{}", describe(diagnosis)))?;
    match answer.typed.findings.len() {
        0 => Ok(()),
        1 => Err(Failure::new(Class::Ailing, "found 1 likely problem").into()),
        count => Err(Failure::new(Class::Ailing, format!("found {count} likely problems")).into()),
    }
}

fn describe(Diagnosis { findings, warnings, heard, unheard, .. }: &Diagnosis) -> String {
    let mut page = format!("Asked {heard} nodes.\n");
    if !unheard.is_empty() {
        page.push_str(&format!("No answer from {}.\n", unheard.join(", ")));
    }
    if findings.is_empty() {
        page.push_str(if warnings.is_empty() { "No problems found.\n" } else { "There are warnings.\n" });
    }
    page.extend(findings.iter().map(|finding| paragraph(finding, &format!("{} %", finding.confidence))));
    page.extend(warnings.iter().map(|warning| paragraph(warning, "warning")));
    page
}

fn paragraph(Finding { cause, nodes, evidence, advice, .. }: &Finding, weight: &str) -> String {
    let mut paragraph = format!("\n{cause} ({weight}): {}\n", nodes.join(", "));
    paragraph.extend(evidence.iter().map(|evidence| format!("  - {evidence}\n")));
    paragraph + &format!("  {advice}\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    fn describe(answer: &serde_json::Value) -> String {
        super::describe(&serde_json::from_value(answer.clone()).unwrap())
    }

    #[test]
    fn a_finding_is_shown_with_what_it_rests_on() {
        let finding = json!({ "cause": "mtu", "confidence": 95, "nodes": ["01", "02"],
            "evidence": ["short"], "advice": "Raise it." });
        let page = describe(&json!({ "heard": 2, "unheard": ["03"], "findings": [finding] }));
        assert_eq!(
            page,
            "Asked 2 nodes.\nNo answer from 03.\n\nmtu (95 %): 01, 02\n  - short\n  Raise it.\n"
        );
        let warned = describe(&json!({ "heard": 1, "warnings": [finding] }));
        assert!(warned.contains("nodes.\nThere are warnings.\n\nmtu (warning): 01, 02\n"), "{warned}");
        let well = describe(&json!({ "heard": 1, "unheard": [], "findings": [] }));
        assert!(well.ends_with("No problems found.\n"), "{well}");
    }
}
