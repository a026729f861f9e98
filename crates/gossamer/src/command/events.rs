//! `gossamer events`: shows repository events and their delivery, and delivers them again.

mod dead;
pub(super) mod subscription;
mod tail;
mod verify;
mod what;

use gossamer_server::api::{
    self, Event, EventDetails, EventsQuery, Lane, Lanes, LanesQuery, ReplayEvents, Subscriber, calls,
};
use serde_json::{Value, json};

use super::answer::{cell, short};
use crate::api::Api;
use crate::cli::{Events, EventsList, EventsReplay, Output};
use crate::{names, print};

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

/// Turns what was typed for `--repository` into the parameter that finds its events: `repository` or `name`.
async fn resolve(
    api: &Api,
    repository: &mut Option<String>,
    name: &mut Option<String>,
) -> anyhow::Result<()> {
    let Some(given) = repository.take() else { return Ok(()) };
    let filter = names::filter(api, &given).await?;
    if let Some(short) = filter.name {
        *name = Some(short);
    } else {
        *repository = Some(filter.repository);
    }
    Ok(())
}

// === list ===

/// Reads pages of events until `limit` is reached.
async fn list(options: EventsList, api: &Api, output: Output) -> anyhow::Result<()> {
    let EventsList { which, after, since, until, newest, limit } = options;
    let mut query = EventsQuery::default();
    query.subscriber = which.plugin;
    query.repository = which.repository;
    query.name = which.name;
    resolve(api, &mut query.repository, &mut query.name).await?;
    query.derived = which.no_derived.then_some(false);
    query.since = since;
    query.until = until;
    query.order = newest.then(|| "newest".to_owned());
    let (mut events, mut next, mut more) = (Vec::new(), after, true);
    while more && events.len() < limit {
        (query.after, query.limit) = (next, Some(limit - events.len()));
        let page = api.ask_with(calls::EVENTS, &query).await?.typed;
        events.extend(page.events);
        (next, more) = (page.next, page.next.is_some());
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

const HEAD: [&str; 7] = ["SEQUENCE", "TIME", "ACTION", "REPOSITORY", "TAG", "DIGEST", "WHAT"];

/// The row of an event in a table. For a damaged event, the action is replaced by the reason.
fn row(event: &Event) -> [String; 7] {
    let action =
        event.damage.as_ref().map_or_else(|| cell(&event.action), |damage| format!("DAMAGED: {damage}"));
    // The digest of that event is the one of an empty manifest.
    let digest = event.digest.clone().filter(|_| event.action.as_deref() != Some("repository-delete"));
    [
        event.sequence.to_string(),
        second(&cell(&event.time)),
        action,
        names::short(&cell(&event.repository)).to_owned(),
        cell(&event.tag),
        short(&cell(&digest)),
        what::describe(event),
    ]
}

// === show ===

async fn show(sequence: u64, api: &Api, output: Output) -> anyhow::Result<()> {
    api.ask(calls::EVENT.of(sequence)).await?.print(output, show_details)
}

fn show_details(EventDetails { log, event, manifest, subscribers, .. }: &EventDetails) {
    let origin = event.origin.clone();
    let by =
        origin.and_then(|origin| origin.plugin.map(|plugin| format!("plugin {plugin}")).or(origin.principal));
    let what = Some(what::describe(event)).filter(|what| !what.is_empty());
    let repository = event.repository.as_deref().map(|stored| names::short(stored).to_owned());
    let sequence = Some(event.sequence.to_string());
    let bytes = Some(event.bytes.to_string());
    let log = Some(log.clone());
    for (key, value) in [
        ("sequence", &sequence),
        ("time", &event.time),
        ("action", &event.action),
        ("what", &what),
        ("kind", &event.kind),
        ("package", &event.package),
        ("version", &event.version),
        ("file", &event.file),
        ("user", &event.user),
        ("repository", &repository),
        ("tag", &event.tag),
        ("digest", &event.digest),
        ("media_type", &event.media_type),
        ("bytes", &bytes),
        ("traceparent", &event.traceparent),
        ("damage", &event.damage),
        ("by", &by),
        ("log", &log),
    ] {
        value.iter().for_each(|value| println!("{key:<12}{}", print::visible(value)));
    }
    let rows: Vec<_> = subscribers.iter().map(|one| delivery(one, event)).collect();
    println!();
    print::table(["FOR", "STATE", "ATTEMPTS", "REASON", "HANDLED"], &rows);
    manifest.iter().for_each(|manifest| println!("\n{manifest:#}"));
}

fn delivery(one: &api::Delivery, event: &Event) -> [String; 5] {
    let handled = match one.handled {
        Some(true) => "yes",
        Some(false) => "no",
        // An event that cannot be read has no kind.
        None if event.kind.is_none() => "-",
        None => "not confirmed",
    };
    [one.subscriber.clone(), one.state.clone(), cell(&one.attempts), cell(&one.reason), handled.to_owned()]
}

// === replay ===

/// The core replays a limited number of events per request, and reports where to continue.
async fn replay(options: EventsReplay, api: &Api, output: Output) -> anyhow::Result<()> {
    let EventsReplay { plugin, repository, name, from, since, through } = options;
    let (mut body, mut replayed) = (ReplayEvents::default(), 0);
    body.subscriber = plugin.clone();
    body.repository = repository;
    body.name = name;
    resolve(api, &mut body.repository, &mut body.name).await?;
    body.since = since;
    body.through = through;
    body.after = from.map(|from| from.saturating_sub(1));
    loop {
        let answer = api.ask_with(calls::REPLAY_EVENTS, &body).await?.typed;
        replayed += answer.replayed;
        (body.after, body.since) = (answer.next, None);
        if answer.next.is_none() {
            break;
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
    let mut query = LanesQuery::default();
    query.subscriber = plugin.map(str::to_owned);
    api.ask_with(calls::LANES, &query).await?.print(output, show_lanes)
}

fn show_lanes(Lanes { log, subscribers, gaps, damaged, unhandled, .. }: &Lanes) {
    let head = [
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
    ];
    print::table(head, &subscribers.iter().map(subscriber).collect::<Vec<_>>());
    for Subscriber { subscriber, held, inboxes, lanes, last_error, .. } in subscribers {
        if let Some(error) = last_error {
            println!("The last attempt to deliver to {subscriber} has failed: {error}");
        }
        for api::HeldLane { repository, sequence, reason, .. } in held {
            let repository = names::short(repository);
            println!("{repository} is held at event {sequence} for {subscriber}: {reason}");
        }
        for api::Inbox { node, stuck, .. } in inboxes {
            for api::StuckEvent { repository, sequence, seconds, reason, .. } in stuck {
                let repository = names::short(repository);
                println!(
                    "{repository} is stuck at event {sequence} in {subscriber} on {node}, for {seconds} s: {reason}"
                );
            }
        }
        let rows: Vec<_> = lanes
            .iter()
            .flatten()
            .map(|lane| [names::short(&lane.repository).to_owned(), lane.cursor.to_string()])
            .collect();
        if !rows.is_empty() {
            println!();
            print::table(["REPOSITORY", "RECEIVED UP TO"], &rows);
        }
    }
    let interests: Vec<_> = subscribers.iter().flat_map(subscription::of_subscriber).collect();
    if !interests.is_empty() {
        println!("\n{}", interests.join("\n"));
    }
    println!("\nThe log ends at event {} and contains {} events.", log.head, log.events);
    gaps.iter().for_each(|gap| {
        println!("Events {} to {} were dropped before {} received them.", gap.first, gap.last, gap.subscriber)
    });
    for api::Unhandled { subscriber, node, first, last, advice, .. } in unhandled {
        println!(
            "{subscriber} on {node} is away, and may not have handled events {first} to {last}. {advice}"
        );
    }
    if !damaged.is_empty() {
        println!("{} events are damaged: list them with `gossamer events verify`.", damaged.len());
    }
}

fn subscriber(one: &Subscriber) -> [String; 10] {
    let state = match one.attached {
        _ if one.inboxes.iter().any(|inbox| !inbox.stuck.is_empty()) => "stuck",
        Some(true) if one.waiting.is_some_and(|lanes| lanes > 0) => "retrying",
        Some(true) => "delivering",
        Some(false) => "offline",
        None => "unknown",
    };
    let oldest = one.oldest_seconds.map(|seconds| format!("{seconds:.0} s"));
    let pending = one.inboxes.iter().map(|inbox| inbox.pending).reduce(u64::saturating_add);
    [
        one.subscriber.clone(),
        state.to_owned(),
        cell(&one.low),
        cell(&one.lag),
        cell(&oldest),
        cell(&one.open_lanes),
        cell(&one.in_flight),
        cell(&one.waiting),
        one.dead.to_string(),
        cell(&pending),
    ]
}

/// Gives up one event in each part of the repository that is held.
async fn give_up(plugin: &str, repository: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    let held = if names::may_have_parts(repository) { held(plugin, api).await? } else { Vec::new() };
    let mut answers = Vec::new();
    for part in names::parts(api, repository, &held).await? {
        let mut lane = Lane::default();
        lane.subscriber = plugin.to_owned();
        lane.repository = part;
        let answer = api.ask_with(calls::GIVE_UP, &lane).await?;
        if output == Output::Text {
            println!("{} continues without event {}", names::short(&lane.repository), answer.typed.sequence);
        }
        answers.push(answer.json);
    }
    if output == Output::Json {
        // Scripts expect the fields of one answer.
        let mut fields = answers.first().and_then(Value::as_object).cloned().unwrap_or_default();
        fields.insert("parts".to_owned(), Value::Array(answers));
        print::json(&fields)?;
    }
    Ok(())
}

/// The OCI repositories whose events wait for `plugin`, at a core or in an inbox.
async fn held(plugin: &str, api: &Api) -> anyhow::Result<Vec<String>> {
    let mut query = LanesQuery::default();
    query.subscriber = Some(plugin.to_owned());
    let lanes = api.ask_with(calls::LANES, &query).await?;
    let mut held = Vec::new();
    for subscriber in lanes.typed.subscribers {
        held.extend(subscriber.held.into_iter().map(|lane| lane.repository));
        let stuck = subscriber.inboxes.into_iter().flat_map(|inbox| inbox.stuck);
        held.extend(stuck.map(|event| event.repository));
    }
    Ok(held)
}

async fn forget(name: &str, api: &Api, output: Output) -> anyhow::Result<()> {
    api.ask(calls::FORGET_SUBSCRIBER.of(name))
        .await?
        .print(output, |_| println!("Forgot {name}: the log no longer keeps events for it"))
}

/// A time without fractions of a second.
fn second(time: &str) -> String {
    match time.split_once('.') {
        Some((whole, _)) => format!("{whole}Z"),
        None => time.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_event_says_nothing_of_what_is_handled() {
        let one: api::Delivery =
            serde_json::from_value(json!({ "subscriber": "scan", "state": "delivered" })).unwrap();
        let newer: Event = serde_json::from_value(json!({ "kind": "published" })).unwrap();
        assert_eq!(delivery(&one, &Event::default()), ["scan", "delivered", "", "", "-"]);
        assert_eq!(delivery(&one, &newer), ["scan", "delivered", "", "", "not confirmed"]);
    }
}
