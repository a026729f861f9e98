//! The repositories and webhooks of one moment, with their secrets, for the parts of a core that act on them. Pure.

use std::sync::Arc;

use gossamer_registry::clean_up::KeepRules;
use gossamer_registry::clean_up::calls::Inherited;
use gossamer_server_api::api;
use gossamer_settings::Sections;
use gossamer_settings::calls::Record as PluginRecord;
use gossamer_settings::images::Layout;

use super::aspects::Aspect;
use super::state::{Kind, Record, State};

/// Cheap to clone. A secret is missing if none was given, or if this core lacks its key.
#[derive(Clone, Debug, Default)]
pub struct InForce(pub(super) Arc<State>);

impl InForce {
    /// For a registry that no core serves. It has no secrets.
    pub async fn read(registry: &gossamer_registry::Registry) -> Result<Self, super::Error> {
        Ok(Self(Arc::new(State::read(registry.resources().await?))))
    }

    pub fn is_of_team(&self, repository: &str) -> bool {
        self.0.shares().owner(repository).is_some()
    }

    /// How to reach the upstream of a format's repository. Its `url` is the one origin for which that holds.
    pub fn upstream(&self, repository: &str) -> Option<api::UpstreamSettings> {
        Some(self.0.repository(repository)?.upstream.as_ref()?.opened(repository, &self.0.keys))
    }

    /// The same for the other servers that its upstream leads to.
    pub fn logins(&self, repository: &str) -> Vec<api::UpstreamSettings> {
        self.0.repository(repository).map(|it| it.opened_logins(repository, &self.0.keys)).unwrap_or_default()
    }

    pub fn sections(&self, repository: &str) -> &Sections {
        self.0.sections(repository)
    }

    /// What the repository's plugin goes by.
    pub fn for_plugin(&self, repository: &str) -> PluginRecord {
        let rules = self.0.wide_keep_rules();
        let inherited = if rules.forbids_deletes { None } else { rules.inherited(repository) };
        PluginRecord {
            sections: self.sections(repository).clone(),
            inherited: inherited.map(|(from, keep)| Inherited { from: from.to_owned(), keep: keep.clone() }),
        }
    }

    /// The long names of the groups of all formats.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.0.repositories_with(Aspect::Group).map(|(name, _)| name)
    }

    /// One sentence for each repository whose format's settings cannot be read.
    pub fn damaged_settings(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for (name, repository) in self.0.repositories_with(Aspect::Damaged) {
            let name = name.trim_start_matches("artifacts/");
            sentences.extend(repository.sections.damage().map(|damage| format!("{name}: {damage}")));
        }
        sentences
    }

    pub fn guards(&self) -> Arc<gossamer_guards::GuardSet> {
        Arc::clone(&self.0.guards)
    }

    /// The groups, caches and hosts of images.
    pub fn layout(&self) -> Arc<Layout> {
        Arc::clone(&self.0.layout)
    }

    /// The catalog's caches of images.
    pub fn caches(&self) -> Vec<api::RepositoryResource> {
        self.0.caches()
    }

    /// The clean-up of repositories of images, of caches by their prefixes, and of patterns and teams.
    pub fn keep_rules(&self) -> KeepRules {
        let mut rules = self.0.wide_keep_rules();
        for (name, repository) in self.0.repositories() {
            repository.keep.iter().for_each(|keep| rules.set(name, keep.clone()));
        }
        rules
    }

    /// One sentence for each login, signature or plugin that lacks its secret.
    pub fn missing_secrets(&self) -> Vec<String> {
        let keys = &self.0.keys;
        let of_upstreams = self
            .0
            .repositories()
            .flat_map(|(name, it)| it.servers().filter_map(move |server| server.lacks(name, keys)));
        let of_webhooks = self.0.of_kind(Kind::Webhook).filter_map(|(name, record)| {
            if let Record::Webhook(webhook) = record { webhook.lacks(name, keys) } else { None }
        });
        let of_plugins = self.0.plugins().flat_map(|(name, plugin)| plugin.lacks(name, keys));
        of_upstreams.chain(of_webhooks).chain(of_plugins).collect()
    }
}

impl State {
    /// Without the rules of single repositories and of caches.
    pub(super) fn wide_keep_rules(&self) -> KeepRules {
        let mut rules = KeepRules {
            caches: self.caches().into_iter().map(|cache| cache.name).collect(),
            forbids_deletes: self.defined.forbids_deletes,
            immutable: Arc::clone(&self.immutable),
            ..KeepRules::default()
        };
        for (name, repository) in self.repositories_with(Aspect::Wide) {
            repository.keep.iter().for_each(|keep| rules.set(name, keep.clone()));
        }
        if !rules.wide.is_empty() || !rules.immutable.is_empty() {
            rules.teams = Arc::new(self.shares());
        }
        rules
    }

    pub(super) fn caches(&self) -> Vec<api::RepositoryResource> {
        let caches = self.repositories_with(Aspect::Prefix).filter_map(|(name, repository)| {
            let upstream = repository.upstream.as_ref()?.opened(name, &self.keys);
            let mut cache = repository.document(name, None);
            cache.upstream = Some(upstream);
            cache.logins = repository.opened_logins(name, &self.keys);
            Some(cache)
        });
        caches.collect()
    }
}
