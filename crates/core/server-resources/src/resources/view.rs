//! Resources as they are shown. Pure.

use gossamer_server_api::api;
use serde_json::{Value, json};

use super::draft::UNSET;
use super::repositories::Repository;
use super::state::{Kind, Record, State};
use super::{Error, webhooks};

/// The fields that say how a resource stands, and not what it should be.
const ONLY_READ: [&str; 7] =
    ["revision", "warnings", "source", "has_password", "password_is_temporary", "previous", "inherited"];

/// The fields of a plugin that only a rollout changes. They belong in the history, and not in a file.
const OF_ROLLOUT: [&str; 2] = ["next", "next_is_canary"];

/// A resource of any kind, as the API has it.
#[derive(Clone, Debug, PartialEq)]
pub enum Document {
    User(api::UserResource),
    Team(api::TeamResource),
    Rule(api::RuleResource),
    Repository(Box<api::RepositoryResource>),
    Webhook(Box<api::WebhookResource>),
    Guard(Box<api::GuardResource>),
    Plugin(Box<api::PluginResource>),
}

#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) state: &'a State,
}

// === impl Document ===

impl Document {
    /// The name in the body may be left out.
    pub fn parse(kind: Kind, name: &str, mut body: Value) -> Result<Self, Error> {
        let fields = body.as_object_mut().ok_or_else(|| Error::invalid("the body must be a JSON object"))?;
        if fields.insert("name".to_owned(), name.into()).is_some_and(|written| written != name) {
            return Err(Error::invalid(
                "the body has another name than the path; a resource cannot be renamed",
            ));
        }
        let parsed = match kind {
            Kind::User => serde_json::from_value(body).map(Self::User),
            Kind::Team => serde_json::from_value(body).map(Self::Team),
            Kind::Rule => serde_json::from_value(body).map(Self::Rule),
            Kind::Repository => serde_json::from_value(body).map(Self::Repository),
            Kind::Webhook => serde_json::from_value(body).map(Self::Webhook),
            Kind::Guard => serde_json::from_value(body).map(Self::Guard),
            Kind::Plugin => serde_json::from_value(body).map(Self::Plugin),
        };
        parsed.map_err(Error::invalid)
    }

    /// Users come first, since teams name them.
    pub(super) fn all(mut resources: api::Resources) -> Vec<Self> {
        let users = resources.users.into_iter().map(Self::User);
        let teams = resources.teams.into_iter().map(Self::Team);
        let rules = resources.rules.into_iter().map(Self::Rule);
        let repositories = resources.repositories.into_iter().map(Box::new).map(Self::Repository);
        let webhooks = resources.webhooks.into_iter().map(Box::new).map(Self::Webhook);
        // The others take their scanners from the registry's.
        resources.guards.sort_by_key(|guard| guard.name != "**");
        let guards = resources.guards.into_iter().map(Box::new).map(Self::Guard);
        let plugins = resources.plugins.into_iter().map(Box::new).map(Self::Plugin);
        users
            .chain(teams)
            .chain(rules)
            .chain(repositories)
            .chain(webhooks)
            .chain(guards)
            .chain(plugins)
            .collect()
    }

    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::User(_) => Kind::User,
            Self::Team(_) => Kind::Team,
            Self::Rule(_) => Kind::Rule,
            Self::Repository(_) => Kind::Repository,
            Self::Webhook(_) => Kind::Webhook,
            Self::Guard(_) => Kind::Guard,
            Self::Plugin(_) => Kind::Plugin,
        }
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Self::User(user) => &user.name,
            Self::Team(team) => &team.name,
            Self::Rule(rule) => &rule.name,
            Self::Repository(repository) => &repository.name,
            Self::Webhook(webhook) => &webhook.name,
            Self::Guard(guard) => &guard.name,
            Self::Plugin(plugin) => &plugin.name,
        }
    }

    /// The catalog's. That of a plugin which keeps its own settings follows it after a dot.
    pub(super) fn revision(&self) -> Option<&str> {
        match self {
            Self::User(user) => user.revision.as_deref(),
            Self::Team(team) => team.revision.as_deref(),
            Self::Rule(rule) => rule.revision.as_deref(),
            Self::Repository(repository) => repository.revision.as_deref()?.split('.').next(),
            Self::Webhook(webhook) => webhook.revision.as_deref(),
            Self::Guard(guard) => guard.revision.as_deref(),
            Self::Plugin(plugin) => plugin.revision.as_deref(),
        }
    }

    pub(super) fn as_repository(&self) -> Option<&api::RepositoryResource> {
        if let Self::Repository(repository) = self { Some(repository) } else { None }
    }

    pub(super) fn as_guard(&self) -> Option<&api::GuardResource> {
        if let Self::Guard(guard) = self { Some(guard) } else { None }
    }

    pub(super) fn is_only_name(&self) -> bool {
        self.written() == json!({ "name": self.name() })
    }

    pub(super) fn has_secret(&self) -> bool {
        match self {
            Self::User(user) => user.password.is_some(),
            Self::Repository(repository) => {
                let mut servers = repository.upstream.iter().chain(&repository.logins);
                servers.any(|it| it.secret.is_some() || it.client_key.is_some())
            }
            Self::Webhook(webhook) => webhooks::has_secret(webhook),
            Self::Plugin(plugin) => !plugin.settings.secret_values.is_empty(),
            Self::Team(_) | Self::Rule(_) | Self::Guard(_) => false,
        }
    }

    pub fn json(&self) -> Value {
        match self {
            Self::User(user) => json!(user),
            Self::Team(team) => json!(team),
            Self::Rule(rule) => json!(rule),
            Self::Repository(repository) => json!(repository),
            Self::Webhook(webhook) => json!(webhook),
            Self::Guard(guard) => json!(guard),
            Self::Plugin(plugin) => json!(plugin),
        }
    }

    /// What it says, as a file for `apply` has it.
    pub(super) fn written(&self) -> Value {
        let mut json = self.recorded();
        if let Some(fields) = json.as_object_mut() {
            fields.retain(|key, _| !OF_ROLLOUT.contains(&key.as_str()));
        }
        json
    }

    /// What it says, as the history has it.
    pub(super) fn recorded(&self) -> Value {
        let mut json = self.json();
        if let Some(fields) = json.as_object_mut() {
            fields.retain(|key, _| !ONLY_READ.contains(&key.as_str()));
        }
        json
    }
}

// === impl State ===

impl State {
    /// Every name has the settings of a repository.
    pub(super) fn shown(&self, name: &str) -> Box<api::RepositoryResource> {
        match (View { state: self }).document(Kind::Repository, name) {
            Some(Document::Repository(stored)) => stored,
            Some(_) | None => Box::new(Repository::default().document(name, Some(UNSET.to_owned()))),
        }
    }
}

// === impl View ===

impl View<'_> {
    pub(super) fn document(&self, kind: Kind, name: &str) -> Option<Document> {
        let entry = self.state.entry(kind, name)?;
        let revision = Some(entry.revision.to_string());
        Some(match &*entry.record {
            Record::Unreadable => return None,
            Record::Plugin(it) => Document::Plugin(Box::new(it.document(name, revision))),
            Record::Repository(it) => Document::Repository(Box::new(it.whole_document(name, revision)?)),
            Record::Webhook(it) => Document::Webhook(Box::new(it.document(name, revision))),
            Record::Guard(it) => Document::Guard(Box::new(api::GuardResource { revision, ..*it.clone() })),
            Record::User(it) => Document::User(it.document(name, revision)?),
            Record::Team(it) => Document::Team(it.document(name, revision)),
            Record::Rule(it) => Document::Rule(it.document(name, revision)),
        })
    }

    pub(super) fn document_without_sections(&self, kind: Kind, name: &str) -> Option<Document> {
        let Some(repository) = self.state.entry(kind, name)?.record.as_repository() else {
            return self.document(kind, name);
        };
        repository
            .has_more_than_sections()
            .then(|| Document::Repository(Box::new(repository.document(name, None))))
    }

    pub(super) fn documents(&self, kind: Kind) -> Vec<Document> {
        self.state.of_kind(kind).filter_map(|(name, _)| self.document(kind, name)).collect()
    }

    /// What `export` writes and `--prune` deletes. Of other users than its own, the catalog says only that they are disabled.
    pub(super) fn catalog_documents(&self, kind: Kind) -> Vec<Document> {
        let says_nothing =
            |it: &Document| matches!(it, Document::User(user) if user.name.contains('/') && !user.disabled);
        let mut documents = self.documents(kind);
        documents.retain(|document| !says_nothing(document));
        documents
    }
}
