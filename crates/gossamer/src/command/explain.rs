//! `gossamer explain`: explains how a request is routed.

use anyhow::{Context as _, ensure};
use gossamer_server::api::{
    DecisionQuery, ExplainQuery, Explanation, Replay, Replica, RuleBody, WhyNot, calls,
};
use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::answer::cell;
use crate::api::{Answer, Api};
use crate::cli::{Explain, Output};
use crate::exit::{Class, Failure};

pub(super) async fn run(options: Explain, api: &Api, output: Output) -> anyhow::Result<()> {
    ask(options, api).await?.print(output, |record| print!("{}", describe(record)))
}

/// The most that fits into the target of a request when every byte is escaped.
const DATA_BYTES_MAX: usize = 8 << 10;

async fn ask(options: Explain, api: &Api) -> anyhow::Result<Answer<Explanation>> {
    let Explain { why_not, headers, user, groups, data, subject, url } = options;
    let lines = |lines: Vec<String>| (!lines.is_empty()).then(|| lines.join("\n"));
    let Some(url) = url else {
        if subject.is_empty() || !subject.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            let advice = "Give the value of a Gossamer-Decision header, or a method and a URL: explain GET /artifacts/static/docs/file/x";
            return Err(Failure::new(Class::Failed, format!("{subject:?} is not the id of a decision"))
                .advise(advice)
                .into());
        }
        ensure!(
            headers.is_empty() && groups.is_empty() && user.is_none() && data.is_none(),
            "a past decision has its own user, headers and body"
        );
        let mut query = DecisionQuery::default();
        query.why_not = why_not;
        return api.ask_with(calls::DECISION.of(&subject), &query).await;
    };
    let mut query = ExplainQuery::default();
    (query.method, query.url, query.principal) =
        (Some(subject.to_ascii_uppercase()), url, user.as_deref().map(principal));
    (query.groups, query.headers, query.why_not) = (lines(groups), lines(headers), why_not);
    query.body = data.as_deref().map(body).transpose()?;
    api.ask_with(calls::EXPLAIN, &query).await
}

/// A plain name is that of an account.
fn principal(user: &str) -> String {
    let is_whole = user.contains('/') || ["anonymous", "admin", "core"].contains(&user);
    // People write NAME:PASSWORD for curl. The password must not end up in a URL.
    if is_whole { user.to_owned() } else { format!("user/{}", user.split(':').next().unwrap_or_default()) }
}

fn body(data: &str) -> anyhow::Result<String> {
    let read = |path| gossamer_disk::text::read(path).with_context(|| format!("cannot read {path} as text"));
    let body = data.strip_prefix('@').map_or_else(|| Ok(data.to_owned()), read)?;
    ensure!(
        body.len() <= DATA_BYTES_MAX,
        "the body has more than {DATA_BYTES_MAX} bytes: send the request, and explain its id"
    );
    Ok(body)
}

/// The record as text: the request, then the decision, then everything that it is based on.
fn describe(record: &Explanation) -> String {
    let mut page = Page::default();
    page.head(&format!("{} {}", record.method, record.target));
    record.why_not.iter().for_each(|why_not| page.why_not(why_not));
    page.field("user", &record.principal);
    page.field("team", &cell(&record.team));
    page.field("role", record.team.as_ref().map_or("", |_| record.role.as_deref().unwrap_or("none")));
    // A plugin's answer to a request that was never sent is not known.
    let is_open = record.handler.is_some()
        && record.status == 200
        && record.decision.as_ref().is_some_and(|decision| decision.action == "forward");
    page.field("status", &cell(&Some(record.status).filter(|status| *status != 0 && !is_open)));
    page.field("handler", &cell(&record.handler).replace("admin_api", "admin API"));
    page.field("denied by", &cell(&record.denied_by.as_ref().map(|by| &by.policy)));
    page.field("decision", &cell(&record.decision));
    page.field("replay", &cell(&record.replay.as_ref().and_then(replay)));
    page.field("message", &cell(&record.detail));
    page.field("failure", &cell(&record.failure));
    if let Some(selected) = &record.selected {
        page.field("plugin", &format!("{} {}", selected.plugin, selected.version));
        page.field("reason", &selected.because);
        page.field("policy", &selected.policy);
    }
    page.field(
        "evaluated",
        &cell(&record.trail.as_ref().map(|trail| format!("{} {} µs", trail.how, trail.micros))),
    );
    let route = record.rules.iter().flatten().find(|rule| rule.rule.starts_with("gossamer_routes["));
    page.field("route", &cell(&route.map(|route| serde_json::json!(route.value))));
    page.list("rules that held", record.rules.iter().flatten().map(|rule| rule.rule.clone()));
    page.list("bodies", record.bodies.iter().flatten().map(body_line));
    let input =
        record.trail.as_ref().map(|trail| &trail.input).or_else(|| record.attempt.as_ref()?.get("input"));
    let observed = input.and_then(|input| input.get("observed")).into_iter().flat_map(observed_lines);
    page.list(
        "lookups",
        record.trail.iter().flat_map(|trail| &trail.lookups).map(lookup_line).chain(observed),
    );
    page.list(
        "replicas",
        record.replicas.iter().map(|Replica { node, service, verdict, .. }| {
            format!("{node} at {service}: {} ({})", verdict.verdict, verdict.because)
        }),
    );
    page.list(
        "skipped",
        record.passed_over.iter().flatten().map(|one| format!("{}: {}", one.plugin, one.because)),
    );
    page.text
}

#[derive(Default)]
struct Page {
    text: String,
}

impl Page {
    fn head(&mut self, line: &str) {
        self.text.push_str(&format!("{line}\n"));
    }

    /// The conditions in the order in which they were checked, up to the first that failed.
    fn why_not(&mut self, answer: &WhyNot) {
        let failed =
            answer.first_failed.as_ref().map(|failed| format!("{}: {}", failed.condition, failed.because));
        self.head(&format!("  why not {}", answer.plugin));
        self.head(&format!(
            "    {}",
            failed.as_deref().unwrap_or("no condition failed: it receives the request")
        ));
        self.list(
            "conditions",
            answer.conditions.iter().map(|one| {
                format!("{} {}: {}", if one.held { "ok" } else { "no" }, one.condition, one.because)
            }),
        );
        self.list(
            "other versions",
            answer.versions.iter().map(|one| format!("{}: {}", one.version, one.because)),
        );
    }

    fn field(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.text.push_str(&format!("  {name:<10} {value}\n"));
        }
    }

    fn list(&mut self, name: &str, lines: impl Iterator<Item = String>) {
        let mut lines = lines.peekable();
        if lines.peek().is_some() {
            self.text.push_str(&format!("  {name}:\n"));
        }
        for line in lines {
            self.text.push_str(&format!("    {line}\n"));
        }
    }
}

/// Whether replaying the decision from its record gives the same result.
fn replay(replay: &Replay) -> Option<String> {
    let policy =
        if replay.policy_is_active == Some(false) { ", with a policy that is no longer active" } else { "" };
    Some(match replay.equal {
        Some(true) => format!("the same{policy}"),
        Some(false) => format!("DIFFERENT{policy}: {}", cell(&replay.decision)),
        None => format!("impossible: {}", replay.impossible.as_ref()?),
    })
}

fn body_line(body: &RuleBody) -> String {
    let at = format!("{} (line {})", body.rule, body.line);
    match body.verdict.as_str() {
        "held" => format!("{at}: held"),
        "failed" => format!("{at}: line {} did not hold: {}", cell(&body.failed_line), cell(&body.condition)),
        "not_reached" => format!("{at}: not reached, line {} held", cell(&body.held)),
        _ => format!("{at}: unknown: {}", cell(&body.because)),
    }
}

/// A registry lookup as written in a policy, and its result.
fn lookup_line((question, answer): &(Value, Value)) -> String {
    let arguments = match question.pointer("/BlobDigest/selector") {
        Some(selector) if selector.get("MediaType").is_some() => {
            vec!["mediatype".to_owned(), text(selector, "/MediaType")]
        }
        Some(selector) => {
            vec![
                "annotation".to_owned(),
                text(selector, "/Annotation/key"),
                text(selector, "/Annotation/value"),
            ]
        }
        None => Vec::new(),
    };
    let (function, of) = match question.as_object().and_then(|one| one.keys().next()).map(String::as_str) {
        Some("BlobDigest") => ("oci.blob_digest", text(question, "/BlobDigest/reference")),
        Some("Manifest") => ("oci.manifest", text(question, "/Manifest/reference")),
        Some("Tags") => ("oci.tags", text(question, "/Tags/repository")),
        Some(_) | None => return format!("{} → {}", plain(question), plain(answer)),
    };
    let arguments: Vec<_> = std::iter::once(of).chain(arguments).map(|text| format!("{text:?}")).collect();
    let found = match answer.pointer("/Tags").and_then(Value::as_array) {
        Some(tags) => format!("{} tags", tags.len()),
        None => ["/BlobDigest/digest", "/Manifest/digest"].map(|digest| text(answer, digest)).concat(),
    };
    let found = if found.is_empty() { "nothing" } else { &found };
    format!("{function}({}) → {found}", arguments.join(", "))
}

/// The same for the blobs and the time that a policy has read.
pub(super) fn observed_lines(observed: &Value) -> impl Iterator<Item = String> {
    let blobs = observed.get("blobs").and_then(Value::as_array).into_iter().flatten().map(|blob| {
        let size = blob.get("size").and_then(Value::as_u64).map(|size| format!("{size} bytes"));
        let found = size.as_deref().unwrap_or(if blob.get("error").is_some() { "failed" } else { "nothing" });
        format!("oci.blob(\"{}@{}\") → {found}", text(blob, "/repository"), text(blob, "/digest"))
    });
    blobs.chain(observed.get("now_ns").and_then(Value::as_i64).map(|now| {
        let time = OffsetDateTime::UNIX_EPOCH + time::Duration::nanoseconds(now);
        format!("time.now_ns() → {now} ({})", time.format(&Rfc3339).unwrap_or_default())
    }))
}

fn text(value: &Value, pointer: &str) -> String {
    value.pointer(pointer).map(plain).unwrap_or_default()
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::describe;

    #[test]
    fn a_record_reads_from_the_decision_to_its_grounds() {
        let record = json!({
            "method": "GET", "target": "/artifacts/static/d/file/x",
            "decision": { "action": "blob", "digest": "sha256:00", "media_type": null },
            "selected": { "plugin": "static", "version": "0.1.0", "policy": "sha256:11", "because": "its name is in the path" },
            "trail": { "how": "memo", "micros": 3, "lookups": [
                [{ "BlobDigest": { "reference": "a:b", "selector": { "MediaType": "x/y" } } }, { "BlobDigest": null }],
                [{ "Tags": { "repository": "a" } }, { "Tags": ["b"] }],
            ] },
            "replicas": [], "passed_over": [],
        });
        assert_eq!(
            describe(&serde_json::from_value(record).unwrap()),
            "GET /artifacts/static/d/file/x\n  decision   blob digest=sha256:00\n  plugin     static 0.1.0\n  \
             reason     its name is in the path\n  policy     sha256:11\n  evaluated  memo 3 µs\n  lookups:\n    \
             oci.blob_digest(\"a:b\", \"mediatype\", \"x/y\") → nothing\n    oci.tags(\"a\") → 1 tags\n"
        );
    }
}
