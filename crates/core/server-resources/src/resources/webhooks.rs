//! Webhooks, for all repositories or for those of a team. Pure.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use gossamer_events::delivery::GivenUp;
use gossamer_events::{Sequence, SubscriberName};
use gossamer_server_api::api;
use gossamer_sinks::{SinkName, StoredWebhook, WebhookConfig, without_path};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::draft::{Caller, Draft};
use super::secrets::{Keyring, Sealed};
use super::state::{Kind, Record, State};
use super::upgrading::CARRIED;
use super::upstreams::origin;
use super::{Error, InForce};

const PER_TEAM_MAX: usize = 10;

/// The one task that delivers matches every event against all of them.
const PATTERNS_MAX: usize = 64;
const BYTES_MAX: usize = 64 << 10;

/// A team's webhook neither keeps a core busy with attempts, nor waits for so long that its events are never given up.
const TEAM_TIMEOUT_MS: RangeInclusive<u64> = 1..=30_000;
const TEAM_BACKOFF_MIN_MS: RangeInclusive<u64> = 500..=3_600_000;
const TEAM_BACKOFF_MAX_MS: RangeInclusive<u64> = 60_000..=3_600_000;

/// The name of a sink is `STEM--ID`. Like that of a plugin, it has at most 40 bytes and no slash.
const STEM_BYTES_MAX: usize = 26;
const ID_DIGITS: usize = 12;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Webhook {
    /// Without the secret, and without what is only read.
    settings: api::WebhookResource,
    secret: Option<Sealed>,
    /// The whole URL, if that is a secret. `settings` then have only its origin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    url: Option<Sealed>,
    creation: Creation,
}

/// What stays through all changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    /// The name of its cursors and letters, which a later namesake does not get.
    sink: String,
    seconds: u64,
    log_head: u64,
}

pub(super) fn has_secret(webhook: &api::WebhookResource) -> bool {
    webhook.secret.is_some()
}

/// Without a signature, the URL is all that tells a receiver who sends.
pub(super) fn has_secret_url(webhook: &api::WebhookResource) -> bool {
    webhook.secret_url || webhook.unsigned
}

fn is_without_path(url: &str) -> bool {
    url == without_path(url)
}

/// A change goes to the audit log, and to all members of the team.
pub(super) fn hide_paths(before: &mut Option<Value>, after: &mut Option<Value>) {
    let [before, after] = [before, after].map(|side| side.as_mut()?.get_mut("url"));
    let remark = if before.is_some() && before != after { " (changed)" } else { "" };
    for (url, remark) in [(before, ""), (after, remark)] {
        if let Some(Value::String(url)) = url {
            *url = without_path(url) + remark;
        }
    }
}

fn team_of(name: &str) -> Option<&str> {
    name.split_once('/').map(|(team, _)| team)
}

fn stem(name: &str) -> String {
    name.chars().take(STEM_BYTES_MAX).map(|it| if it.is_ascii_alphanumeric() { it } else { '-' }).collect()
}

fn purpose(name: &str, url: &str) -> Result<String, Error> {
    Ok(format!("webhook {name} {}", origin(url)?))
}

fn purpose_of_url(name: &str, url: &str) -> Result<String, Error> {
    Ok(format!("url of {}", purpose(name, url)?))
}

// === impl Webhook ===

impl Webhook {
    pub(super) fn document(&self, name: &str, revision: Option<String>) -> api::WebhookResource {
        let mut webhook = self.settings.clone();
        webhook.name = name.to_owned();
        if has_secret_url(&webhook) {
            webhook.url = without_path(&webhook.url);
        }
        webhook.revision = revision;
        webhook.source = Some("catalog".to_owned());
        webhook
    }

    /// Whether `latest` is still this webhook, with the same URL.
    pub(super) fn has_receiver_of(&self, latest: &Self) -> bool {
        (&self.creation, &self.settings.url, &self.url)
            == (&latest.creation, &latest.settings.url, &latest.url)
    }

    pub(super) fn secrets(&self) -> Vec<&Sealed> {
        self.secret.iter().chain(&self.url).collect()
    }

    /// A sentence, if requests cannot be sent for lack of a secret.
    pub(super) fn lacks(&self, name: &str, keys: &Keyring) -> Option<String> {
        if self.open_url(name, keys).is_none() {
            return Some(format!(
                "the webhook {name} lacks the path of its URL, so its events wait: run `gossamer webhook set {name} --url-file FILE`"
            ));
        }
        (!self.settings.unsigned && self.open_secret(name, keys).is_none()).then(|| {
            format!("the webhook {name} has no secret, so its events wait: run `gossamer webhook set {name} --secret-file FILE`")
        })
    }

    fn open_secret(&self, name: &str, keys: &Keyring) -> Option<String> {
        let purpose = purpose(name, &self.settings.url).ok()?;
        keys.open(&purpose, self.secret.as_ref()?).map(|secret| secret.0)
    }

    fn open_url(&self, name: &str, keys: &Keyring) -> Option<String> {
        if !is_without_path(&self.settings.url) {
            return Some(self.settings.url.clone());
        }
        keys.open(&purpose_of_url(name, &self.settings.url).ok()?, self.url.as_ref()?).map(|url| url.0)
    }

    /// Takes a secret URL out of the settings. Its origin alone stands for that of the `present` webhook.
    fn seal_url(&mut self, name: &str, present: Option<&Self>, keys: &Keyring) -> Result<(), Error> {
        let stored = present.and_then(|present| present.open_url(name, keys));
        if is_without_path(&self.settings.url) {
            let Some(stored) = stored.clone() else {
                self.url = present.and_then(|present| present.url.clone());
                return Ok(());
            };
            // Signing a webhook later must not reveal its URL.
            self.settings.secret_url |= !self.settings.unsigned;
            self.settings.url = stored;
        } else if present.is_some_and(|it| it.url.is_some()) && stored.as_ref() == Some(&self.settings.url) {
            // Nor must an older file that has the whole URL.
            self.settings.secret_url |= !self.settings.unsigned;
        }
        if has_secret_url(&self.settings) {
            let url = std::mem::take(&mut self.settings.url);
            self.settings.url = without_path(&url);
            self.url = match present.and_then(|present| present.url.as_ref()) {
                Some(sealed) if stored.as_ref() == Some(&url) => Some(sealed.clone()),
                Some(_) | None => Some(keys.seal(&purpose_of_url(name, &url)?, &api::Secret(url.clone()))?),
            };
        }
        Ok(())
    }

    fn config(&self, url: Option<String>) -> Result<WebhookConfig, Error> {
        let mut settings = self.settings.clone();
        settings.url = url.unwrap_or(settings.url);
        settings.name.clone_from(&self.creation.sink);
        // Events name the parts of a format's repository. A slash before a pattern says that it names them itself.
        for pattern in &mut settings.repositories {
            if let Some(literal) = pattern.strip_prefix('/') {
                *pattern = literal.to_owned();
            } else if pattern.starts_with("artifacts/") && !pattern.ends_with("**") {
                pattern.push_str("/**");
            }
        }
        let mut table = json!(settings);
        if let Some(table) = table.as_object_mut() {
            table
                .retain(|key, _| !["unsigned", "secret_url", "derived", "authority"].contains(&key.as_str()));
        }
        serde_json::from_value(table).map_err(Error::invalid)
    }

    fn for_delivery(&self, name: &str, state: &State) -> Result<StoredWebhook, Error> {
        let owned = |team: &str| state.team(team).map(|it| it.document(team, None).repositories);
        let team = team_of(name);
        let with_owned = |team: &str| {
            let owned = owned(team).ok_or_else(|| Error::unknown(Kind::Team, team))?;
            Ok::<_, Error>((team.to_owned(), owned))
        };
        Ok(StoredWebhook {
            team: team.map(with_owned).transpose()?,
            config: self.config(self.open_url(name, &state.keys))?,
            secret: self.open_secret(name, &state.keys),
            authority: self.settings.authority.clone(),
            takes_derived: self.settings.derived.unwrap_or(true),
            created: OffsetDateTime::UNIX_EPOCH + Duration::from_secs(self.creation.seconds),
            begins_after: Sequence::new(self.creation.log_head),
            obstacle: self.lacks(name, &state.keys),
        })
    }
}

// === impl State ===

impl State {
    fn webhook(&self, name: &str) -> Option<&Webhook> {
        if let Record::Webhook(it) = &*self.entry(Kind::Webhook, name)?.record { Some(it) } else { None }
    }
}

// === impl InForce ===

impl InForce {
    /// Those of the catalog. One is left out while it or its team cannot be read, and its events wait.
    pub fn webhooks(&self) -> Vec<StoredWebhook> {
        self.0.of_kind(Kind::Webhook).filter_map(|(name, _)| self.webhook(name)).collect()
    }

    pub fn webhook(&self, name: &str) -> Option<StoredWebhook> {
        self.0.webhook(name)?.for_delivery(name, &self.0).ok()
    }

    /// Whether this subscriber was a webhook of the catalog, and is none now.
    pub fn is_deleted_webhook(&self, subscriber: &SubscriberName) -> bool {
        let sink = subscriber.as_str().strip_prefix("sink:").unwrap_or_default();
        let (start, id) = sink.rsplit_once("--").unwrap_or((sink, ""));
        let may_be = |(name, record): (&str, &Record)| {
            if let Record::Webhook(it) = record {
                it.creation.sink == sink
            } else {
                stem(name) == stem(start)
            }
        };
        let has_id = id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        (has_id || self.0.mark(CARRIED, &format!("webhook {sink}")).is_some())
            && !self.0.defined.other_sinks.iter().any(|other| other == sink)
            && !self.0.of_kind(Kind::Webhook).any(may_be)
    }
}

// === impl Draft ===

impl Draft<'_> {
    pub(super) fn put_webhook(
        &mut self,
        caller: &Caller<'_>,
        wanted: &api::WebhookResource,
    ) -> Result<(), Error> {
        let present = self.view().state.webhook(&wanted.name).map(|it| it.creation.clone());
        let creation = present.map_or_else(|| self.create_webhook(&wanted.name), Ok)?;
        self.store_webhook(caller, wanted, creation)
    }

    /// Stores a webhook that goes on with the cursors and dead letters of `sink`.
    pub(super) fn continue_webhook(
        &mut self,
        caller: &Caller<'_>,
        wanted: &api::WebhookResource,
        sink: &str,
    ) -> Result<(), Error> {
        let creation = Creation { sink: sink.to_owned(), seconds: self.now.seconds, log_head: 0 };
        self.store_webhook(caller, wanted, creation)
    }

    fn store_webhook(
        &mut self,
        caller: &Caller<'_>,
        wanted: &api::WebhookResource,
        creation: Creation,
    ) -> Result<(), Error> {
        let name = wanted.name.as_str();
        let state = self.view().state;
        let present = state.webhook(name);
        check_settings(wanted)?;
        if wanted.backfill && present.is_some_and(|it| !it.settings.backfill) {
            return Err(Error::invalid("only a new webhook gets a backfill: delete this one first"));
        }
        let wanted_origin = origin(&wanted.url)?;
        let at_same_origin =
            present.filter(|it| origin(&it.settings.url).is_ok_and(|it| it == wanted_origin));
        let is_allowed =
            |network: &String| at_same_origin.is_some_and(|it| it.settings.allow.contains(network));
        if !wanted.allow.iter().all(is_allowed) {
            caller.require_administrator("set `allow`, or to keep it for another host or port")?;
        }
        let mut settings = wanted.clone();
        settings.revision = None;
        settings.source = None;
        let secret = match settings.secret.take() {
            Some(secret) => Some(state.keys.seal(&purpose(name, &wanted.url)?, &secret)?),
            None => at_same_origin.filter(|_| !wanted.unsigned).and_then(|it| it.secret.clone()),
        };
        let mut webhook = Webhook { settings, secret, url: None, creation };
        webhook.seal_url(name, at_same_origin, &state.keys)?;
        let for_delivery = webhook.for_delivery(name, state)?;
        for_delivery.check().map_err(Error::Invalid)?;
        if let Some((team, owned)) = &for_delivery.team {
            check_limits_of_team(&for_delivery.config)?;
            let is_new =
                |pattern: &&String| present.is_none_or(|it| !it.settings.repositories.contains(pattern));
            let is_foreign = |pattern: &&String| !owned.iter().any(|owned| may_overlap(pattern, owned));
            if let Some(pattern) = wanted.repositories.iter().filter(is_new).find(is_foreign) {
                return Err(Error::invalid(format!(
                    "{pattern:.200} matches nothing that the team {team} owns: {}",
                    owned.join(", ")
                )));
            }
        }
        self.notes.extend(for_delivery.obstacle);
        self.set(Kind::Webhook, name, Some(Record::Webhook(Box::new(webhook))));
        Ok(())
    }

    fn create_webhook(&self, name: &str) -> Result<Creation, Error> {
        let own_name = name.split_once('/').map_or(name, |(_, own)| own);
        if own_name.parse::<SinkName>().is_err() {
            return Err(Error::invalid(
                "write NAME or TEAM/NAME, where NAME has 1 to 40 lower-case letters, digits and inner hyphens",
            ));
        } else if self.view().state.defined.other_sinks.iter().any(|other| other == name) {
            return Err(Error::Conflict(
                "the configuration has a sink with this name: choose another".to_owned(),
            ));
        }
        let id = hex::encode(digest(&SHA256, format!("{name} {}", self.now.stamp).as_bytes()));
        let sink = format!("{}--{id:.ID_DIGITS$}", stem(name));
        Ok(Creation { sink, seconds: self.now.seconds, log_head: self.log_head })
    }

    pub(super) fn remove_webhooks_of(&mut self, team: &str) {
        let all = self.view().state.of_kind(Kind::Webhook).map(|(name, _)| name);
        let names: Vec<_> = all.filter(|name| team_of(name) == Some(team)).map(str::to_owned).collect();
        for name in names {
            self.set(Kind::Webhook, &name, None);
        }
    }

    /// A webhook without its team would get the events of a later team with that name.
    pub(super) fn check_webhooks(&self) -> Result<(), Error> {
        let state = self.view().state;
        let mut by_team: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, _) in state.of_kind(Kind::Webhook) {
            if let Some(team) = team_of(name) {
                by_team.entry(team).or_default().push(name);
            }
        }
        for (team, names) in by_team {
            let is_new = |name: &&str| self.before().state.entry(Kind::Webhook, name).is_none();
            if self.is_edited(Kind::Team, team) && state.entry(Kind::Team, team).is_none() {
                return Err(Error::Conflict(format!(
                    "the team {team} would be gone, but not its webhooks: delete {}",
                    names.join(", ")
                )));
            } else if names.len() > PER_TEAM_MAX && names.iter().any(is_new) {
                return Err(Error::Conflict(format!(
                    "the team {team} can have {PER_TEAM_MAX} webhooks at most"
                )));
            }
        }
        Ok(())
    }
}

/// What the sinks' own code does not check.
fn check_settings(wanted: &api::WebhookResource) -> Result<(), Error> {
    let lists = [&wanted.repositories, &wanted.media_types, &wanted.allow];
    if lists.iter().any(|list| list.len() > PATTERNS_MAX) || json!(wanted).to_string().len() > BYTES_MAX {
        return Err(Error::invalid(format!(
            "a webhook has at most {PATTERNS_MAX} entries in a list, and {BYTES_MAX} bytes in all"
        )));
    } else if wanted.authority.is_some() && !origin(&wanted.url)?.starts_with("https://") {
        return Err(Error::invalid("an authority needs a URL with https://"));
    } else if wanted.unsigned && wanted.secret.is_some() {
        return Err(Error::invalid("give a secret or unsigned, not both"));
    } else if wanted.authority.as_ref().is_some_and(|pem| pem.contains("PRIVATE KEY")) {
        return Err(Error::invalid(
            "the authority has a private key, which others could read: give only certificates",
        ));
    }
    Ok(())
}

/// False only if two components at the same place differ before the first wildcard of either.
fn may_overlap(one: &str, other: &str) -> bool {
    let pairs = one.split('/').zip(other.split('/'));
    let mut aligned = pairs.take_while(|(one, other)| !one.contains("**") && !other.contains("**"));
    let may_match = |pattern: &str, other: &str| {
        let other = other.split('*').next().unwrap_or_default();
        pattern.split_once('*').is_some_and(|(start, _)| other.starts_with(start))
    };
    aligned.all(|(one, other)| one == other || may_match(one, other) || may_match(other, one))
}

fn check_limits_of_team(WebhookConfig { timeout_ms, retry, .. }: &WebhookConfig) -> Result<(), Error> {
    for (key, value, range) in [
        ("timeout_ms", *timeout_ms, TEAM_TIMEOUT_MS),
        ("retry.backoff_min_ms", retry.backoff_min_ms, TEAM_BACKOFF_MIN_MS),
        ("retry.backoff_max_ms", retry.backoff_max_ms, TEAM_BACKOFF_MAX_MS),
    ] {
        if !range.contains(&value) {
            return Err(Error::invalid(format!(
                "for a team, {key} is between {} and {}",
                range.start(),
                range.end()
            )));
        }
    }
    if retry.then == GivenUp::Hold {
        return Err(Error::invalid(
            "for a team, retry.then must be park, since a held event keeps all later ones in the log",
        ));
    }
    Ok(())
}
