//! `behavior.notify` and `behavior.webhook`: who is told of a job's runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use gossamer_drivers::manifest::document::{Fields, Node, Place};
use serde::{Deserialize, Serialize};

use crate::document::{lenient, list, pairs, warn};
use crate::template;
use crate::window::Span;

/// Of one job, for each event. The record of a run lists those that have been told.
const CHANNELS_MAX: usize = 20;

/// Of a channel's name, which messages repeat.
const NAME_BYTES_MAX: usize = 200;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notify {
    /// `config.duration` of `sla_miss`.
    pub sla: Option<Duration>,
    pub channels: BTreeSet<(Event, Channel)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Failure,
    SlaMiss,
    Success,
}

/// A receiver as the job names it. Its `Display` leaves out the parts of a URL that may be secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Channel {
    address: Address,
    /// The values are templates.
    headers: Vec<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Address {
    /// A template.
    Url(String),
    /// Such as `slack://#data`. The secret of this name has the URL.
    Named(String),
}

/// A channel with its secrets filled in.
#[non_exhaustive]
pub struct Endpoint {
    pub url: String,
    pub headers: Vec<(String, String)>,
}

/// One item of either list.
struct Entry {
    event: Event,
    duration: Option<Duration>,
    channels: Vec<Channel>,
}

// === impl Notify ===

impl Notify {
    /// Takes its keys out of `behavior`. Mistakes are warnings, since deployed projects may have them.
    pub(super) fn read(behavior: &mut Fields<'_>) -> Self {
        let notifiers = behavior.optional("notify", |place, node| usable(place, node, notifier));
        let webhooks = behavior.optional("webhook", |place, node| usable(place, node, webhook));
        let entries: Vec<_> = notifiers.into_iter().chain(webhooks).flatten().collect();
        let sla = entries.iter().find_map(|entry| entry.duration);
        let mut notify = Self { sla, channels: BTreeSet::new() };
        let mut warnings = BTreeSet::new();
        for Entry { event, duration, channels } in entries {
            if event == Event::SlaMiss && sla.is_none() {
                warnings.insert("sla_miss has no effect without `config.duration`, such as 2h45m".to_owned());
                continue;
            }
            if duration.is_some() && duration != sla {
                warnings.insert("only the first `config.duration` of sla_miss counts".to_owned());
            }
            for channel in channels {
                if notify.on(event).count() < CHANNELS_MAX {
                    notify.channels.insert((event, channel));
                } else {
                    warnings.insert(format!("only the first {CHANNELS_MAX} channels are told of {event}"));
                }
            }
            if notify.on(event).next().is_none() && event != Event::SlaMiss {
                warnings.insert(format!("an entry for {event} has no channel, so it tells nobody"));
            }
        }
        if sla.is_some() && notify.on(Event::SlaMiss).next().is_none() {
            warnings.insert("sla_miss has no channel: late runs are overdue, but nobody is told".to_owned());
        }
        warnings.iter().for_each(|warning| warn(&mut behavior.place("notify"), warning));
        notify
    }

    pub fn on(&self, event: Event) -> impl Iterator<Item = &Channel> {
        self.channels.iter().filter(move |(wanted, _)| *wanted == event).map(|(_, channel)| channel)
    }
}

/// The items of a list that can be read. A wrong one does not silence the others.
fn usable<T>(place: Place<'_>, node: Node, read: fn(Place<'_>, Node) -> Option<T>) -> Option<Vec<T>> {
    lenient(|place, node| list(place, node, |place, node| lenient(read)(place, node)))(place, node)
}

fn notifier(place: Place<'_>, node: Node) -> Option<Entry> {
    let mut fields = place.fields(node)?;
    let event = fields.required("on", event);
    let duration = fields.optional("config", lenient(|place, node| config(place, node, event)));
    let addresses = fields.optional("channels", |place, node| usable(place, node, address));
    fields.end();
    let channels = addresses.into_iter().flatten().map(|address| Channel { address, headers: Vec::new() });
    Some(Entry { event: event?, duration, channels: channels.collect() })
}

fn webhook(place: Place<'_>, node: Node) -> Option<Entry> {
    let mut fields = place.fields(node)?;
    let event = fields.required("on", event);
    let channels = fields.required("endpoints", |place, node| usable(place, node, endpoint));
    fields.end();
    Some(Entry { event: event?, duration: None, channels: channels? })
}

fn event(mut place: Place<'_>, node: Node) -> Option<Event> {
    let text = place.hear(node.scalar())?;
    place.hear(match text.to_ascii_lowercase().as_str() {
        "failure" => Ok(Event::Failure),
        "sla_miss" => Ok(Event::SlaMiss),
        // goto's manual has the first, its code the second.
        "success" | "job_success" => Ok(Event::Success),
        _ => Err(format!("{text:?} is none of failure, sla_miss and success")),
    })
}

fn config(place: Place<'_>, node: Node, event: Option<Event>) -> Option<Duration> {
    let mut fields = place.fields(node)?;
    let duration = if event == Some(Event::SlaMiss) { fields.optional("duration", duration) } else { None };
    fields.end();
    duration
}

fn duration(mut place: Place<'_>, node: Node) -> Option<Duration> {
    let text = place.hear(node.scalar())?;
    let span: Span = place.hear(text.parse())?;
    let positive = Duration::try_from(span.duration()).ok().filter(|duration| !duration.is_zero());
    place.hear(positive.ok_or("must be more than 0"))
}

fn endpoint(place: Place<'_>, node: Node) -> Option<Channel> {
    let mut fields = place.fields(node)?;
    let address = fields.required("url", address);
    let headers = fields.optional("headers", pairs).unwrap_or_default();
    let checked = headers.iter().try_for_each(|(_, value)| check_template(value));
    let checked = fields.place("headers").hear(checked);
    fields.end();
    checked.and(address).map(|address| Channel { address, headers })
}

fn address(mut place: Place<'_>, node: Node) -> Option<Address> {
    let written = place.hear(node.scalar())?;
    let written = written.trim();
    let scheme = written.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase()).unwrap_or_default();
    if written.starts_with("{{") || scheme == "http" || scheme == "https" {
        return place.hear(check_template(written)).map(|()| Address::Url(written.to_owned()));
    }
    // Any other scheme may be a mistyped URL, which must not appear in messages.
    let is_name = (scheme == "slack" || scheme == "pagerduty")
        && written.len() <= NAME_BYTES_MAX
        && !written.contains(char::is_control)
        && !written.contains("{{");
    let expected = "must be an http or https URL, {{ .secret.NAME }}, slack://NAME or pagerduty://NAME";
    place.hear(is_name.then(|| Address::Named(written.to_owned())).ok_or(expected))
}

fn check_template(text: &str) -> Result<(), String> {
    let values = template::secrets(text).map(|name| (format!("secret.{name}"), String::new())).collect();
    template::render(text, &values)
        .map(drop)
        .map_err(|reason| format!("{reason} (only .secret is known here)"))
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

// === impl Channel ===

impl Channel {
    /// All that was written, which tells it from other channels. It may contain a password.
    pub fn identity(&self) -> String {
        let (Address::Url(address) | Address::Named(address)) = &self.address;
        serde_json::json!([address, self.headers]).to_string()
    }

    /// The names of the secrets that it needs.
    pub fn secrets(&self) -> BTreeSet<&str> {
        let mut names: BTreeSet<_> =
            self.headers.iter().flat_map(|(_, value)| template::secrets(value)).collect();
        match &self.address {
            Address::Url(url) => names.extend(template::secrets(url)),
            Address::Named(name) => names.extend([name.as_str()]),
        }
        names
    }

    /// None if a template fails. Why it does is not told, as that may quote a secret.
    pub fn endpoint(&self, secrets: &BTreeMap<&str, String>) -> Option<Endpoint> {
        let values = secrets.iter().map(|(name, value)| (format!("secret.{name}"), value.clone())).collect();
        let render = |text: &str| template::render(text, &values).ok();
        let url = match &self.address {
            Address::Url(url) => render(url)?,
            Address::Named(name) => secrets.get(name.as_str())?.clone(),
        };
        let headers = self.headers.iter().map(|(name, value)| Some((name.clone(), render(value)?)));
        Some(Endpoint { url, headers: headers.collect::<Option<_>>()? })
    }
}

impl fmt::Display for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = match &self.address {
            Address::Named(name) => return f.write_str(name),
            Address::Url(url) => url,
        };
        if let Some(secret) = template::secrets(url).next() {
            return write!(
                f,
                "the URL with the secret {:.NAME_BYTES_MAX$}",
                secret.escape_debug().to_string()
            );
        }
        let rest = url.split_once("://").map_or("", |(_, rest)| rest);
        let authority = rest.split(['/', '\\', '?', '#']).next().unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        write!(f, "the URL at {:.NAME_BYTES_MAX$}", host.escape_debug().to_string())
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::seq::IndexedRandom as _;

    use super::*;
    use crate::document::{self, Checked};

    fn read(behavior: &str) -> Checked<Notify> {
        document::read(behavior, |place, node| Some(Notify::read(&mut place.fields(node)?))).unwrap()
    }

    #[test]
    fn both_keys_are_read_and_no_name_shows_a_password() {
        let Checked { value, warnings } = read(
            "notify:
              - { on: failure, channels: ['slack://#data', 'https://me:pass@hook.test/key?key', 'slack://#data'] }
              - { 'on': sla_miss, config: { duration: 2h45m }, channels: ['{{ .secret.HOOK }}'] }\nwebhook:
              - { on: job_success, endpoints: [{ url: 'http://b.test', headers: { auth: 'a {{.secret.KEY}}' } }] }",
        );
        assert_eq!(warnings, []);
        assert_eq!(value.sla, Some(Duration::from_secs(9900)));
        let names: Vec<_> =
            value.channels.iter().map(|(event, channel)| format!("{event} {channel}")).collect();
        let expected = [
            "failure the URL at hook.test",
            "failure slack://#data",
            "sla_miss the URL with the secret HOOK",
            "success the URL at b.test",
        ];
        assert_eq!(names, expected);
        let endpoint = value.on(Event::Success).next().unwrap().endpoint(&[("KEY", "{{b".to_owned())].into());
        assert_eq!(endpoint.unwrap().headers, [("auth".to_owned(), "a {{b".to_owned())]);
    }

    #[test]
    fn a_mistake_is_a_warning_and_silences_no_other_channel() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        let values = ["7", "[[]]", "{ a: b }", "''", "'{{ .DEND }}'", "'{{'", "htps://a/key", "-1h", "null"];
        let entries = [
            "X",
            "{ on: X, channels: ['slack://b'] }",
            "{ on: success, channels: X }",
            "{ on: success, channels: [X] }",
            "{ on: sla_miss, config: X, channels: ['slack://b'] }",
            "{ on: sla_miss, config: { duration: X }, channels: ['slack://b'] }",
        ];
        for _ in 0..300 {
            let wrong =
                entries.choose(&mut random).unwrap().replace('X', values.choose(&mut random).unwrap());
            let other = values.choose(&mut random).unwrap();
            let text = format!("notify: [{wrong}, {{ on: failure, channels: [{other}, 'slack://a'] }}]");
            let Checked { value, warnings } = read(&text);
            assert!(value.channels.len() == 1 && warnings.len() >= 2, "{text}: {value:?} {warnings:?}");
        }
    }
}
