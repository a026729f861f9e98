//! `gossamer events`: shows repository events and their delivery, and delivers them again.

mod dead;
mod tail;
mod verify;

use reqwest::Method;
use serde_json::{Value, json};

use super::answer::{items, text};
use super::policy::encoded;
use crate::api::Api;
use crate::cli::{Events, EventsList, EventsReplay, Output, Which};
use crate::print;

pub(super) async fn run(command: Events, api: &Api, output: Output) -> anyhow::Result<()> {
    match command {
        Events::List(options) => list(options, api, output).await,
        Events::Show { sequence } => show(sequence, api, output).await,
        Events::Tail(options) => tail::run(options, api, output).await,
        Events::Replay(options) => replay(options, api, output).await,
        Events::Lanes { plugin } => lanes(plugin.as_deref(), api, output).await,
        Events::GiveUp { plugin, repository } => give_up(&plugin, &repository, api, output).await,
        Events::Forget { name } => forget(&name, api, output).await,
        Events::Verify { after } => verify::run(after, api, output).await,
        Events::Dead(command) => dead::run(command, api, output).await,
    }
}

// === list ===

/// Reads pages of events until `limit` is reached.
async fn list(options: EventsList, api: &Api, output: Output) -> anyhow::Result<()> {
    let EventsList { which, after, since, until, newest, limit } = options;
    let mut fixed = which_query(&which);
    fixed.extend(
        [("since", since), ("until", until)].into_iter().filter_map(|(key, value)| Some((key, value?))),
    );
    if newest {
        fixed.push(("order", "newest".to_owned()));
    }
    let mut events: Vec<Value> = Vec::new();
    let mut next = after.map(Value::from);
    let mut more = true;
    while more && events.len() < limit {
        let mut query = fixed.clone();
        query.push(("limit", (limit - events.len()).to_string()));
        query.extend(next.as_ref().map(|next| ("after", next.to_string())));
        let request = api.request(Method::GET, "/api/v1/events").query(&query);
        let mut answer: Value = api.send(request).await?.json().await?;
        if let Some(Value::Array(page)) = answer.get_mut("events").map(Value::take) {
            events.extend(page);
        }
        next = answer.get("next").filter(|next| !next.is_null()).cloned();
        more = next.is_some();
    }
    if output == Output::Json {
        return print::json(&json!({ "events": events, "next": next }));
    }
    let rows: Vec<_> = events.iter().map(row).collect();
    print::table(HEAD, &rows);
    if let Some(next) = next {
        println!("There are more events: continue with --after {next}");
    }
    Ok(())
}

const HEAD: [&str; 6] = ["SEQUENCE", "TIME", "ACTION", "REPOSITORY", "TAG", "DIGEST"];

/// The row of an event in a table. For a damaged event, the action is replaced by the reason.
fn row(event: &Value) -> [String; 6] {
    let cell = |key: &str| text(event, key);
    let damage = cell("damage");
    let action = if damage.is_empty() { cell("action") } else { format!("DAMAGED: {damage}") };
    [cell("sequence"), second(&cell("time")), action, cell("repository"), cell("tag"), short(&cell("digest"))]
}

// === show ===

async fn show(sequence: u64, api: &Api, output: Output) -> anyhow::Result<()> {
    let answer = api.get(&format!("/api/v1/events/{sequence}")).await?;
    if output == Output::Json {
        return print::json(&answer);
    }
    let event = answer.get("event").unwrap_or(&Value::Null);
    for key in [
        "sequence",
        "time",
        "action",
        "repository",
        "tag",
        "digest",
        "media_type",
        "bytes",
        "traceparent",
        "damage",
    ] {
        let value = text(event, key);
        if !value.is_empty() {
            println!("{key:<12}{value}");
        }
    }
    println!("{:<12}{}", "by", origin(event));
    println!("{:<12}{}", "log", text(&answer, "log"));
    let rows: Vec<_> = items(&answer, "subscribers")
        .map(|one| ["subscriber", "state", "attempts", "reason"].map(|key| text(one, key)))
        .collect();
    println!();
    print::table(["FOR", "STATE", "ATTEMPTS", "REASON"], &rows);
    match answer.get("manifest") {
        None | Some(Value::Null) => {}
        Some(manifest) => println!("\n{}", serde_json::to_string_pretty(manifest)?),
    }
    Ok(())
}

/// The plugin or principal that made the change.
fn origin(event: &Value) -> String {
    let origin = event.get("origin").unwrap_or(&Value::Null);
    match text(origin, "plugin") {
        plugin if plugin.is_empty() => text(origin, "principal"),
        plugin => format!("plugin {plugin}"),
    }
}

// === replay ===

/// The core replays a limited number of events per request, and reports where to continue.
async fn replay(options: EventsReplay, api: &Api, output: Output) -> anyhow::Result<()> {
    let EventsReplay { plugin, repository, from, since, through } = options;
    let mut after = from.map(|from| from.saturating_sub(1));
    let mut since = since;
    let mut replayed = 0;
    loop {
        let body = json!({
            "subscriber": plugin, "repository": repository, "after": after, "since": since, "through": through,
        });
        let request = api.request(Method::POST, "/api/v1/events/replay").json(&body);
        let answer: Value = api.send(request).await?.json().await?;
        replayed += answer.get("replayed").and_then(Value::as_u64).unwrap_or_default();
        match answer.get("next").and_then(Value::as_u64) {
            Some(next) => (after, since) = (Some(next), None),
            None => break,
        }
    }
    match output {
        Output::Json => print::json(&json!({ "subscriber": plugin, "replayed": replayed })),
        Output::Text => {
            println!("{replayed} events will be delivered to {plugin} again");
            Ok(())
        }
    }
}

// === lanes ===

async fn lanes(plugin: Option<&str>, api: &Api, output: Output) -> anyhow::Result<()> {
    let query: Vec<_> = plugin.map(|plugin| ("subscriber", plugin)).into_iter().collect();
    let request = api.request(Method::GET, "/api/v1/events/lanes").query(&query);
    let answer: Value = api.send(request).await?.json().await?;
    if output == Output::Json {
        return print::json(&answer);
    }
    let rows: Vec<_> = items(&answer, "subscribers").map(subscriber).collect();
    print::table(
        [
            "NAME",
            "STATE",
            "RECEIVED UP TO",
            "LAG",
            "OLDEST",
            "LANES",
            "IN FLIGHT",
            "WAITING",
            "DEAD",
            "INBOX",
        ],
        &rows,
    );
    for one in items(&answer, "subscribers") {
        for held in items(one, "held") {
            let [repository, sequence, reason] =
                ["repository", "sequence", "reason"].map(|key| text(held, key));
            println!("{repository} is held at event {sequence} for {}: {reason}", text(one, "subscriber"));
        }
        for (inbox, stuck) in
            items(one, "inboxes").flat_map(|inbox| items(inbox, "stuck").map(move |stuck| (inbox, stuck)))
        {
            let [repository, sequence, seconds, reason] =
                ["repository", "sequence", "seconds", "reason"].map(|key| text(stuck, key));
            let (plugin, node) = (text(one, "subscriber"), text(inbox, "node"));
            println!(
                "{repository} is stuck at event {sequence} in {plugin} on {node}, for {seconds} s: {reason}"
            );
        }
        let rows: Vec<_> =
            items(one, "lanes").map(|lane| ["repository", "cursor"].map(|key| text(lane, key))).collect();
        if plugin.is_some() && !rows.is_empty() {
            println!();
            print::table(["REPOSITORY", "RECEIVED UP TO"], &rows);
        }
    }
    let log = answer.get("log").unwrap_or(&Value::Null);
    println!("\nThe log ends at event {} and contains {} events.", text(log, "head"), text(log, "events"));
    for gap in items(&answer, "gaps") {
        let [first, last, whose] = ["first", "last", "subscriber"].map(|key| text(gap, key));
        println!("Events {first} to {last} were dropped before {whose} received them.");
    }
    let damaged = items(&answer, "damaged").count();
    if damaged > 0 {
        println!("{damaged} events are damaged: list them with `gossamer events verify`.");
    }
    Ok(())
}

fn subscriber(one: &Value) -> [String; 10] {
    let state = match one.get("attached").and_then(Value::as_bool) {
        _ if items(one, "inboxes").any(|inbox| items(inbox, "stuck").next().is_some()) => "stuck",
        Some(true) => "delivering",
        Some(false) => "offline",
        None => "unknown",
    };
    let oldest = one.get("oldest_seconds").and_then(Value::as_f64);
    let oldest = oldest.map(|seconds| format!("{seconds:.0} s")).unwrap_or_default();
    let pending = items(one, "inboxes").filter_map(|inbox| inbox.get("pending")?.as_u64());
    let cell = |key: &str| text(one, key);
    [
        cell("subscriber"),
        state.to_owned(),
        cell("low"),
        cell("lag"),
        oldest,
        cell("open_lanes"),
        cell("in_flight"),
        cell("waiting"),
        cell("dead"),
        pending.reduce(u64::saturating_add).map(|pending| pending.to_string()).unwrap_or_default(),
    ]
}

async fn give_up(plugin: &str, repository: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    let body = json!({ "subscriber": plugin, "repository": repository });
    let request = api.request(Method::POST, "/api/v1/events/lanes/give-up").json(&body);
    let answer: Value = api.send(request).await?.json().await?;
    match output {
        Output::Json => print::json(&answer),
        Output::Text => {
            println!("{repository} continues without event {}", text(&answer, "sequence"));
            Ok(())
        }
    }
}

async fn forget(name: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    let path = format!("/api/v1/events/subscribers/{}", encoded(name));
    let answer: Value = api.send(api.request(Method::DELETE, &path)).await?.json().await?;
    match output {
        Output::Json => print::json(&answer),
        Output::Text => {
            println!("Forgot {name}: the log no longer keeps events for it");
            Ok(())
        }
    }
}

// === shared ===

fn which_query(which: &Which) -> Vec<(&'static str, String)> {
    let Which { plugin, repository } = which;
    let pairs = [("subscriber", plugin), ("repository", repository)];
    pairs.into_iter().filter_map(|(key, value)| Some((key, value.clone()?))).collect()
}

/// A time without fractions of a second.
fn second(time: &str) -> String {
    match time.split_once('.') {
        Some((whole, _)) => format!("{whole}Z"),
        None => time.to_owned(),
    }
}

/// The beginning of a digest, which is enough to recognise it.
fn short(digest: &str) -> String {
    digest.chars().take(19).collect()
}
