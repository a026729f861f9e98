//! `gossamer explain`: explains how a request is routed.

use anyhow::{Context as _, ensure};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::answer::sentence;
use crate::api::Api;
use crate::cli::{Explain, Output};
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn run(options: Explain, api: &Api, output: Output) -> anyhow::Result<()> {
    let record = api.get(&path(&options)?).await?;
    match output {
        Output::Json => print::json(&record),
        Output::Text => {
            print!("{}", describe(&record));
            Ok(())
        }
    }
}

/// The most that fits into the target of a request when every byte is escaped.
const DATA_BYTES_MAX: usize = 8 << 10;

fn path(options: &Explain) -> anyhow::Result<String> {
    let Explain { why_not, headers, user, groups, data, subject, url } = options;
    let is_id = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let lines = |lines: &[String]| (!lines.is_empty()).then(|| lines.join("\n"));
    let parameters = [
        ("method", url.as_ref().map(|_| subject.to_ascii_uppercase())),
        ("url", url.clone()),
        ("principal", user.as_deref().map(principal)),
        ("groups", lines(groups)),
        ("headers", lines(headers)),
        ("body", data.as_deref().map(body).transpose()?),
        ("why_not", why_not.clone()),
    ];
    let given = parameters.into_iter().filter_map(|(name, value)| {
        Some(format!("{name}={}", utf8_percent_encode(&value?, NON_ALPHANUMERIC)))
    });
    let query = given.collect::<Vec<_>>().join("&");
    match url {
        Some(_) => Ok(format!("/api/v1/explain?{query}")),
        None if is_id(subject) => Ok(format!("/api/v1/decisions/{subject}?{query}")),
        None => Err(Failure::new(Class::Failed, format!("{subject:?} is not the id of a decision"))
            .advise("Give the value of a Gossamer-Decision header, or a method and a URL: explain GET /artifacts/static/docs/file/x").into()),
    }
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

/// The status, unless it is a plugin's answer to a request that was never sent.
fn status(record: &Value) -> String {
    let is_open = record.get("handler").is_some() && text(record, "/decision/action") == "forward";
    match text(record, "/status") {
        status if is_open && status == "200" => String::new(),
        status => status,
    }
}

/// The record as text: the request, then the decision, then everything that it is based on.
fn describe(record: &Value) -> String {
    let mut page = Page::default();
    page.head(&format!("{} {}", text(record, "/method"), text(record, "/target")));
    page.why_not(record.get("why_not"));
    page.field("user", &text(record, "/principal"));
    page.field("status", &status(record));
    page.field("handler", &text(record, "/handler").replace("admin_api", "admin API"));
    page.field("denied by", &text(record, "/denied_by/policy"));
    page.field("decision", &sentence(record.get("decision")));
    page.field("replay", &replay(record));
    page.field("message", &text(record, "/detail"));
    page.field("failure", &text(record, "/failure"));
    page.field("plugin", &with(record, "/selected/plugin", "/selected/version"));
    page.field("reason", &text(record, "/selected/because"));
    page.field("policy", &text(record, "/selected/policy"));
    page.field("evaluated", &with(record, "/trail/how", "/trail/micros"));
    page.list("rules that held", items(record, "/rules").map(rule_line));
    page.list("bodies", items(record, "/bodies").map(body_line));
    page.list("lookups", items(record, "/trail/lookups").map(lookup_line));
    page.list("replicas", items(record, "/replicas").map(replica_line));
    page.list("skipped", items(record, "/passed_over").map(|one| with_because(one, "/plugin")));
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
    fn why_not(&mut self, answer: Option<&Value>) {
        let Some(answer) = answer else { return };
        let summary = match answer.get("first_failed") {
            Some(Value::Null) | None => "no condition failed: it receives the request".to_owned(),
            Some(failed) => format!("{}: {}", text(failed, "/condition"), text(failed, "/because")),
        };
        self.head(&format!("  why not {}", text(answer, "/plugin")));
        self.head(&format!("    {summary}"));
        let sign = |one: &Value| if one.get("held") == Some(&Value::Bool(true)) { "ok" } else { "no" };
        let line =
            |one: &Value| format!("{} {}: {}", sign(one), text(one, "/condition"), text(one, "/because"));
        self.list("conditions", items(answer, "/conditions").map(line));
        let version = |one: &Value| with_because(one, "/version");
        self.list("other versions", items(answer, "/versions").map(version));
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
fn replay(record: &Value) -> String {
    let policy = match record.pointer("/replay/policy_is_active").and_then(Value::as_bool) {
        Some(false) => ", with a policy that is no longer active",
        Some(true) | None => "",
    };
    match record.pointer("/replay/equal").and_then(Value::as_bool) {
        Some(true) => format!("the same{policy}"),
        Some(false) => format!("DIFFERENT{policy}: {}", sentence(record.pointer("/replay/decision"))),
        None => match text(record, "/replay/impossible") {
            because if because.is_empty() => because,
            because => format!("impossible: {because}"),
        },
    }
}

fn body_line(body: &Value) -> String {
    let at = format!("{} (line {})", text(body, "/rule"), text(body, "/line"));
    match text(body, "/verdict").as_str() {
        "held" => format!("{at}: held"),
        "failed" => {
            format!("{at}: line {} did not hold: {}", text(body, "/failed_line"), text(body, "/condition"))
        }
        "not_reached" => format!("{at}: not reached, line {} held", text(body, "/held")),
        _ => format!("{at}: unknown: {}", text(body, "/because")),
    }
}

fn rule_line(rule: &Value) -> String {
    rule.as_str().map_or_else(|| with_because(rule, "/rule"), str::to_owned)
}

/// A registry lookup as written in a policy, and its result.
fn lookup_line(pair: &Value) -> String {
    let (question, answer) = (pair.get(0).unwrap_or(&Value::Null), pair.get(1).unwrap_or(&Value::Null));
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

fn replica_line(replica: &Value) -> String {
    let verdict = text(replica, "/verdict/verdict");
    let because = text(replica, "/verdict/because");
    format!("{} at {}: {verdict} ({because})", text(replica, "/node"), text(replica, "/service"))
}

fn with_because(value: &Value, name: &str) -> String {
    match text(value, "/because") {
        because if because.is_empty() => plain(value.pointer(name).unwrap_or(value)),
        because => format!("{}: {because}", text(value, name)),
    }
}

fn with(record: &Value, first: &str, second: &str) -> String {
    let unit = if second.ends_with("micros") { " µs" } else { "" };
    match (text(record, first), text(record, second)) {
        (first, second) if second.is_empty() => first,
        (first, second) => format!("{first} {second}{unit}"),
    }
}

fn items<'a>(record: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> {
    record.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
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
            describe(&record),
            "GET /artifacts/static/d/file/x\n  decision   blob digest=sha256:00\n  plugin     static 0.1.0\n  \
             reason     its name is in the path\n  policy     sha256:11\n  evaluated  memo 3 µs\n  lookups:\n    \
             oci.blob_digest(\"a:b\", \"mediatype\", \"x/y\") → nothing\n    oci.tags(\"a\") → 1 tags\n"
        );
    }
}
