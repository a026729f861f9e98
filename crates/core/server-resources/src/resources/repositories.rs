//! The record of a repository, a pattern or a team, and who may change what in it.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::RepositoryName;
use gossamer_registry::clean_up::is_wide;
use gossamer_server_api::api;
use gossamer_settings::images::ImageSettings;
use gossamer_settings::{Form, MirrorKind, Sections, Setting};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::draft::{Caller, Draft};
use super::ending::{ENDED_GUARD, ENDED_SETTINGS};
use super::readers::without_widening;
use super::secrets::Keyring;
use super::state::{Kind, Record};
use super::upstreams::{Upstream, is_only_url, origin};
use super::values::FormatValues;
use super::{Document, Error, checks, images};

/// A bundle of a hundred authorities fits.
const BYTES_MAX: usize = 256 << 10;
/// Each has connections of its own.
const LOGINS_MAX: usize = 16;

/// What those who are no administrators can store for one team, or for all that no team owns.
const TEAM_COUNT_MAX: usize = 1_000;
const TEAM_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Repository {
    pub(super) readers: Vec<String>,
    pub(super) upstream: Option<Upstream>,
    /// For the other servers that the upstream leads to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    logins: Vec<Upstream>,
    /// The clean-up of images, a pattern or a team.
    pub(super) keep: Option<api::KeepRule>,
    /// Those of images.
    pub(super) settings: BTreeMap<String, Value>,
    /// The settings and the clean-up of a format's repository.
    #[serde(skip_serializing_if = "Sections::is_empty")]
    pub(super) sections: Sections,
}

/// What a caller may do in one repository.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rights {
    pub(super) may_configure: bool,
    pub(super) may_delete: bool,
}

pub(super) fn is_of_format(name: &str) -> bool {
    name.starts_with("artifacts/") && !is_wide(name)
}

pub(super) fn parse_name(name: &str) -> Result<RepositoryName, Error> {
    let parsed: RepositoryName = name.parse().map_err(Error::invalid)?;
    if name == "artifacts" || (is_of_format(name) && name.split('/').count() < 3) {
        return Err(Error::invalid("name one repository of the format, such as artifacts/npm/shop"));
    }
    Ok(parsed)
}

/// The resource in a record of a backup's catalog, without its secrets and its sections.
pub fn repository_of_record(name: &str, record: &str) -> serde_json::Result<api::RepositoryResource> {
    Ok(serde_json::from_str::<Repository>(record)?.document(name, None))
}

pub fn sections_of_record(record: &str) -> serde_json::Result<Sections> {
    Ok(serde_json::from_str::<Repository>(record)?.sections)
}

/// Settings that cannot be read have no values to show.
pub(super) fn format_values(form: Form, setting: Option<&Setting>) -> FormatValues {
    let values = setting.and_then(|setting| form.shown(setting).ok()).unwrap_or_else(|| form.defaults());
    FormatValues { values: values.into_iter().collect(), defaults: form.defaults().into_iter().collect() }
}

// === impl Repository ===

impl Repository {
    /// With only what images, patterns and teams have in common.
    pub(super) fn of_rules(wanted: &api::RepositoryResource) -> Self {
        let keep = wanted.keep.clone().filter(|keep| *keep != api::KeepRule::default());
        let mut settings = wanted.settings.clone();
        ImageSettings::tidy(&mut settings);
        Self { keep, settings, ..Self::default() }
    }

    /// They were checked when they were stored.
    pub(super) fn of_images(&self) -> ImageSettings {
        ImageSettings::read(&self.settings).unwrap_or_default()
    }

    /// The upstream, and the other servers for which it has settings.
    pub(super) fn servers(&self) -> impl Iterator<Item = &Upstream> {
        self.upstream.iter().chain(&self.logins)
    }

    fn server(&self, origin: &str) -> Option<&Upstream> {
        self.servers().find(|server| server.origin == origin)
    }

    pub(super) fn opened_logins(&self, name: &str, keys: &Keyring) -> Vec<api::UpstreamSettings> {
        self.logins.iter().map(|login| login.opened(name, keys)).collect()
    }

    fn check_servers(&self) -> Result<(), Error> {
        let origins: BTreeSet<_> = self.servers().map(|server| &server.origin).collect();
        if self.logins.len() > LOGINS_MAX {
            Err(Error::invalid(format!("it can have logins for {LOGINS_MAX} other servers at most")))
        } else if origins.len() < self.servers().count() {
            Err(Error::invalid("it has two logins for one server; that of the upstream needs no --login-for"))
        } else {
            Ok(())
        }
    }

    pub(super) fn unset(name: &str) -> Document {
        Document::Repository(Box::new(Self::default().document(name, None)))
    }

    /// Settings that say nothing are not stored.
    pub(super) fn into_record(self) -> Option<Record> {
        (self != Self::default()).then(|| Record::Repository(Box::new(self)))
    }

    /// Leaves only the readers that `latest` still has. The same goes for what reaches its upstream.
    pub(super) fn narrow_to(&mut self, latest: Option<&Self>) {
        for server in self.upstream.iter_mut().chain(&mut self.logins) {
            server.narrow_to(latest.and_then(|latest| latest.server(&server.origin)));
        }
        self.logins.retain(Upstream::is_needed);
        self.readers.retain(|reader| latest.is_some_and(|latest| latest.readers.contains(reader)));
    }

    /// Whether it is a cache or a group of images, whose settings are for the names below its own.
    pub(super) fn serves_others(&self, name: &str) -> bool {
        !is_of_format(name) && (self.upstream.is_some() || self.of_images().is_group())
    }

    /// With nothing but its sections, which change and end by other means than the rest.
    pub(super) fn only_sections(&self) -> Self {
        Self { sections: self.sections.clone(), ..Self::default() }
    }

    pub(super) fn without_sections(&self) -> Self {
        let Self { readers, upstream, logins, keep, settings, sections: _ } = self;
        Self {
            readers: readers.clone(),
            upstream: upstream.clone(),
            logins: logins.clone(),
            keep: keep.clone(),
            settings: settings.clone(),
            sections: Sections::default(),
        }
    }

    /// Whether it says more than its sections do.
    pub(super) fn has_more_than_sections(&self) -> bool {
        self.without_sections() != Self::default()
    }

    /// The resource. None if it only says that a format's repository has the defaults.
    pub(super) fn whole_document(
        &self,
        name: &str,
        revision: Option<String>,
    ) -> Option<api::RepositoryResource> {
        let mut document = self.document(name, revision);
        if let Some(section) = &self.sections.content {
            format_values(Form::of_content(name), Some(&section.setting)).add_to(&mut document);
        }
        if let Some(section) = &self.sections.clean_up {
            document.keep =
                section.setting.keep().ok().filter(|rule| **rule != api::KeepRule::default()).cloned();
        }
        let says_something =
            document.upstream.is_some() || document.keep.is_some() || !document.settings.is_empty();
        (says_something || self.has_more_than_sections()).then_some(document)
    }

    /// Without its sections.
    pub(super) fn document(&self, name: &str, revision: Option<String>) -> api::RepositoryResource {
        let mut document = api::RepositoryResource::default();
        document.name = name.to_owned();
        document.readers.clone_from(&self.readers);
        document.upstream = self.upstream.as_ref().map(Upstream::document);
        document.logins = self.logins.iter().map(Upstream::document).collect();
        document.keep.clone_from(&self.keep);
        document.settings.clone_from(&self.settings);
        document.revision = revision;
        document.source = Some("catalog".to_owned());
        document
    }
}

// === impl Draft ===

impl Draft<'_> {
    pub(super) fn put_repository(
        &mut self,
        caller: &Caller<'_>,
        wanted: &api::RepositoryResource,
    ) -> Result<(), Error> {
        let name = wanted.name.as_str();
        parse_name(name)?;
        let state = self.view().state;
        let present = state.repository(name).map(Repository::without_sections).unwrap_or_default();
        let upstream = |wanted: &api::UpstreamSettings| {
            Upstream::of(name, wanted, present.server(&origin(&wanted.url)?), &state.keys)
        };
        // A mirror checks its URL itself, which may be one of rsync or have variables.
        let reached =
            wanted.upstream.as_ref().filter(|it| MirrorKind::of(name).is_none() || !is_only_url(it));
        let mut repository = Repository {
            readers: without_widening(&wanted.readers, &present.readers),
            upstream: reached.map(upstream).transpose()?,
            logins: wanted.logins.iter().map(upstream).collect::<Result<_, _>>()?,
            ..Repository::default()
        };
        repository.logins.retain(Upstream::is_needed);
        if is_of_format(name) {
            repository.upstream = repository.upstream.filter(Upstream::is_needed);
        } else {
            let Repository { keep, settings, .. } = Repository::of_rules(wanted);
            repository = Repository { keep, settings, ..repository };
            let mut tidied = wanted.clone();
            tidied.settings.clone_from(&repository.settings);
            check_for_images(&tidied)?;
        }
        repository.check_servers()?;
        self.require_rights(caller, name, &present, &repository)?;
        self.check_readers(name, &repository.readers, &present.readers)?;
        let keys = state.keys.clone();
        for server in repository.servers() {
            checks::upstream(&server.opened(name, &keys))?;
            self.notes.extend(server.lacks(name, &keys));
        }
        self.store_repository(caller, name, repository)
    }

    /// Replaces all but its sections.
    pub(super) fn store_repository(
        &mut self,
        caller: &Caller<'_>,
        name: &str,
        repository: Repository,
    ) -> Result<(), Error> {
        let bytes = size(&repository);
        if bytes > BYTES_MAX {
            return Err(Error::invalid(format!("its settings can have {BYTES_MAX} bytes at most")));
        }
        let stored = self.view().state.repository(name);
        let grows = bytes > stored.map_or(0, size);
        let sections = stored.map(|stored| stored.sections.clone()).unwrap_or_default();
        self.set(Kind::Repository, name, Repository { sections, ..repository }.into_record());
        if grows && !caller.is_administrator {
            self.grown.push(name.to_owned());
        }
        Ok(())
    }

    /// One team must not use up what all can store.
    pub(super) fn check_room_of_teams(&self) -> Result<(), Error> {
        if self.grown.is_empty() {
            return Ok(());
        }
        let state = self.view().state;
        let shares = state.shares();
        let team_of = |name: &str| Kind::Guard.team(name, &shares);
        for team in state.teams_of(&self.grown) {
            let records = |kind| state.of_team_or_none(kind, team.as_deref(), self.formats).into_values();
            let mut sizes: Vec<_> =
                records(Kind::Repository).filter_map(Record::as_repository).map(size).collect();
            sizes.retain(|size| *size > 0);
            sizes.extend(records(Kind::Guard).map(|record| record.text().len()));
            // The settings of deleted repositories take room until they can no longer be brought back.
            let mut bytes: usize = sizes.iter().sum();
            for kind in [ENDED_GUARD, ENDED_SETTINGS] {
                let ended = state.marked(kind).into_iter().filter(|name| team_of(name) == team);
                bytes += ended.filter_map(|name| state.mark(kind, &name)).map(str::len).sum::<usize>();
            }
            if sizes.len() > TEAM_COUNT_MAX || bytes > TEAM_BYTES_MAX {
                return Err(Error::Conflict(format!(
                    "only an administrator can store more settings than {TEAM_BYTES_MAX} bytes, or than those of \
                     {TEAM_COUNT_MAX} repositories, for one team"
                )));
            }
        }
        Ok(())
    }

    /// What a change needs besides `configure`.
    fn require_rights(
        &self,
        caller: &Caller<'_>,
        name: &str,
        present: &Repository,
        wanted: &Repository,
    ) -> Result<(), Error> {
        if caller.is_administrator || present == wanted {
            return Ok(());
        }
        if !is_of_format(name) && (present.upstream.is_some() || wanted.upstream.is_some()) {
            caller.require_administrator("change a cache of images")?;
        }
        self.require_image_rights(caller, name, [&present.of_images(), &wanted.of_images()])?;
        for Upstream { origin, allow, .. } in wanted.servers() {
            let same = present.server(origin);
            if !allow.iter().all(|network| same.is_some_and(|same| same.allow.contains(network))) {
                caller.require_administrator("let an upstream be in a private network")?;
            }
        }
        if wanted.keep != present.keep && !caller.rights_in(name).may_delete {
            let reason = format!("{} lacks the right `delete`, needed to set its clean-up", caller.name);
            return Err(Error::Forbidden(reason));
        }
        // Whoever may delete the repository can end its readers' access anyway.
        let only_removes = wanted.readers.iter().all(|reader| present.readers.contains(reader));
        if !only_removes {
            self.require_right_to_open_caches(caller, name)?;
        }
        if wanted.readers != present.readers && !(only_removes && caller.rights_in(name).may_delete) {
            match self.view().state.shares().owner(name) {
                Some(share) => caller.require_owner(share.team.as_str())?,
                None => caller.require_administrator("say who may read what no team owns")?,
            }
        }
        Ok(())
    }
}

/// In bytes. Sections have limits of their own.
fn size(repository: &Repository) -> usize {
    repository.without_sections().into_record().map_or(0, |record| record.text().len())
}

fn check_for_images(wanted: &api::RepositoryResource) -> Result<(), Error> {
    let is_group = images::check(wanted)?.is_group();
    if wanted.upstream.is_some() {
        checks::cache(wanted)?;
    } else if !wanted.logins.is_empty() {
        return Err(Error::invalid("images without an upstream have no logins"));
    } else if let Some(key) = wanted.settings.keys().find(|key| !ImageSettings::KEYS.contains(&key.as_str()))
    {
        let advice = if is_group { ": give it to the cache that the group includes" } else { "" };
        return Err(Error::invalid(format!("images without an upstream have no setting {key:.80}{advice}")));
    }
    if is_group && wanted.keep.as_ref().is_some_and(|keep| *keep != api::KeepRule::default()) {
        return Err(Error::invalid("a group stores no images: give its members a clean-up"));
    }
    wanted.keep.as_ref().map_or(Ok(()), |rule| rule.check(wanted.upstream.is_some()).map_err(Error::Invalid))
}
