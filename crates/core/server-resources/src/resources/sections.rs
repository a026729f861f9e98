//! The sections of a record, which have the settings of a repository's format: how a draft changes them. Pure.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use gossamer_events::Origin;
use gossamer_oci::{Digest, Tag};
use gossamer_registry::management::{HistoryEntry, TeamShares};
use gossamer_registry::records::{PutStub, Records};
use gossamer_registry::{Author, Condition, Past, PutManifest, Replaced};
use gossamer_server_access::access::Principal;
use gossamer_server_api::api;
use gossamer_settings::{Encoded, Form, MEMBERS_MAX, Place, Section, Sections, Setting};
use serde_json::json;
use time::OffsetDateTime;

use super::Error;
use super::draft::Draft;
use super::state::{Kind, Record, State};

/// The kind of the marks that have the setting of a deleted stub, for as long as that can be brought back.
pub(super) const ENDED_SECTION: &str = "ended-section";
/// A thousand reserved names and as many exceptions fit many times.
const BYTES_MAX: usize = 2 << 20;
/// What those who are no administrators can store for one team, or for all that no team owns.
const TEAM_COUNT_MAX: usize = 20_000;
const TEAM_BYTES_MAX: usize = 64 << 20;

static NONE: Sections = Sections { content: None, clean_up: None };
/// Those of a record that a later release has stored.
static UNREADABLE: LazyLock<Sections> = LazyLock::new(|| {
    let section =
        Section { revision: Digest::sha256(&[]), setting: Setting::lost("a later release has stored them") };
    Sections { content: Some(section.clone()), clean_up: Some(section) }
});

/// How a stub is stored.
#[derive(Clone, Debug)]
pub struct Push {
    pub author: Author,
    /// On the stub that it replaces.
    pub condition: Condition,
    /// Has the tag if its author may only create it.
    pub kept: Vec<Tag>,
    pub past: Past,
}

impl Push {
    pub(super) fn by(principal: &str) -> Self {
        let origin = Origin::External { principal: principal.to_owned() };
        let author = Author { origin, traceparent: None, fence: None };
        Self { author, condition: Condition::default(), kept: Vec::new(), past: Past::default() }
    }
}

/// The name of the mark that has what this stub has stood for.
pub(super) fn mark_of_stub(place: &Place, stub: &Digest) -> String {
    format!("{}@{stub}", place.part)
}

pub(super) fn place_of_mark(name: &str) -> Option<Place> {
    Place::in_part(name.split_once('@')?.0)
}

// === impl Draft ===

impl Draft<'_> {
    /// Replaces a section together with its stub.
    pub(super) fn put_section(&mut self, place: &Place, setting: &Setting, push: Push) -> Result<(), Error> {
        let Push { author, condition, kept, past } = push;
        let stub = place.stub(setting);
        self.set_section(place, Some(Section { revision: stub.digest, setting: setting.clone() }))?;
        let put = PutManifest {
            repository: place.part.clone(),
            reference: place.tag.clone().into(),
            tags: Vec::new(),
            content_type: Encoded::MEDIA_TYPE.parse().ok(),
            condition,
            kept,
            content: stub.content.into(),
            author,
        };
        let replaced =
            if self.view().state.defined.forbids_deletes { Replaced::Stays } else { Replaced::Goes };
        self.stubs.push(PutStub { place: place.clone(), put, past, replaced });
        Ok(())
    }

    /// For a stub that is deleted.
    pub(super) fn end_section(&mut self, place: &Place) -> Result<(), Error> {
        let Some(Section { revision, setting }) = self.view().state.section(place).cloned() else {
            return Ok(());
        };
        self.set_mark(ENDED_SECTION, &mark_of_stub(place, &revision), Some(json!(setting).to_string()));
        self.set_section(place, None)
    }

    /// For a stub that has come back.
    pub(super) fn revive_section(&mut self, place: &Place, section: Section) -> Result<(), Error> {
        self.set_mark(ENDED_SECTION, &mark_of_stub(place, &section.revision), None);
        self.set_section(place, Some(section))
    }

    fn set_section(&mut self, place: &Place, section: Option<Section>) -> Result<(), Error> {
        let name = place.repository.as_str();
        let state = self.view().state;
        if state.is_unreadable(name) {
            return Err(Error::Conflict(
                "a later release has stored its settings: upgrade the core".to_owned(),
            ));
        }
        let mut repository = state.repository(name).cloned().unwrap_or_default();
        if section.is_some() && section.as_ref() != repository.sections.get(place.form) {
            self.configured.push(place.clone());
        }
        repository.sections.set(place.form, section);
        self.set(Kind::Repository, name, repository.into_record());
        Ok(())
    }

    /// Call this after [`put_section`](Self::put_section). What an earlier release has stored may be larger, so only
    /// growth is refused.
    pub(super) fn check_room_for(&mut self, place: &Place, is_administrator: bool) -> Result<(), Error> {
        let [before, after] =
            [self.before(), self.view()].map(|view| view.state.section(place).map_or(0, size));
        if after > before && after > BYTES_MAX {
            return Err(Error::invalid(format!("its settings can have {BYTES_MAX} bytes at most")));
        } else if after > before && !is_administrator {
            self.grown_sections.push(place.repository.to_string());
        }
        Ok(())
    }

    /// One team must not use up what all can store.
    pub(super) fn check_room_for_sections(&self) -> Result<(), Error> {
        let state = self.view().state;
        for team in state.teams_of(&self.grown_sections) {
            let shares = state.shares();
            let records = state.of_team_or_none(Kind::Repository, team.as_deref(), self.formats);
            let sections =
                records.values().filter_map(|record| record.as_repository()).map(|it| &it.sections);
            let sizes: Vec<_> = sections.filter(|it| !it.is_empty()).map(size).collect();
            // Deleted settings take room until they can no longer be brought back.
            let mut bytes: usize = sizes.iter().sum();
            for name in state.marked(ENDED_SECTION) {
                if place_of_mark(&name)
                    .is_some_and(|it| Kind::Guard.team(it.repository.as_str(), &shares) == team)
                {
                    bytes += state.mark(ENDED_SECTION, &name).map_or(0, str::len);
                }
            }
            if sizes.len() > TEAM_COUNT_MAX || bytes > TEAM_BYTES_MAX {
                return Err(Error::Conflict(format!(
                    "only an administrator can store more settings of formats than {TEAM_BYTES_MAX} bytes, or than those of \
                     {TEAM_COUNT_MAX} repositories, for one team"
                )));
            }
        }
        Ok(())
    }
}

fn size(value: &impl serde::Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |json| json.len())
}

// === impl State ===

impl State {
    pub(super) fn sections(&self, name: &str) -> &Sections {
        match self.entry(Kind::Repository, name).map(|entry| &*entry.record) {
            Some(Record::Repository(repository)) => &repository.sections,
            Some(_) => &UNREADABLE,
            None => &NONE,
        }
    }

    pub(super) fn section(&self, place: &Place) -> Option<&Section> {
        self.sections(place.repository.as_str()).get(place.form)
    }

    pub(super) fn revision(&self, place: &Place) -> Option<Digest> {
        self.section(place).map(|section| section.revision)
    }

    pub(super) fn is_unreadable(&self, name: &str) -> bool {
        self.entry(Kind::Repository, name).is_some_and(|entry| *entry.record == Record::Unreadable)
    }

    /// The history has a format's settings apart from the rest of the record, as it has those of other plugins.
    pub(super) fn entry_of_section(
        &self,
        place: &Place,
        shares: &TeamShares,
        author: &Principal,
        at: OffsetDateTime,
    ) -> Option<HistoryEntry> {
        let Section { revision, setting } = self.section(place)?;
        let team = Kind::Repository.team(place.repository.as_str(), shares);
        let repository = Some(place.repository.to_string());
        let mut entry = api::ActivityEntry::default();
        entry.time = super::seconds(at);
        entry.user = author.name().into_owned();
        "configure".clone_into(&mut entry.action);
        entry.team.clone_from(&team);
        entry.repository.clone_from(&repository);
        entry.after = Some(place.for_activity(setting).unwrap_or_else(|| revision.to_string().into()));
        let item = format!("{}:{}", place.part, place.tag);
        Some(HistoryEntry { team, repository, item, record: json!(entry).to_string() })
    }

    /// Refuses a group that includes itself, or too many others.
    pub(super) fn check_members(&self, group: &str) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        let mut unread = vec![group.to_owned()];
        while let Some(name) = unread.pop() {
            for inclusion in
                self.sections(&name).packages().into_iter().flat_map(|settings| &settings.includes)
            {
                let member = format!("artifacts/{}", inclusion.repository);
                if member == group {
                    return Err(Error::invalid("groups cannot form a circle: a member includes this group"));
                } else if seen.insert(member.clone()) {
                    unread.push(member);
                }
            }
            if seen.len() >= MEMBERS_MAX {
                return Err(Error::invalid(format!(
                    "a group has fewer than {MEMBERS_MAX} members, nested ones included"
                )));
            }
        }
        Ok(())
    }

    /// The places of all sections.
    pub(super) fn places(&self) -> impl Iterator<Item = Place> {
        self.repositories().flat_map(|(name, repository)| {
            let forms = [Form::of_content(name), Form::CleanUp].into_iter();
            forms
                .filter(|form| repository.sections.get(*form).is_some())
                .filter_map(|form| Place::new(name, form))
        })
    }
}

impl Records for State {
    fn sections(&self, repository: &str) -> Option<&Sections> {
        Some(Self::sections(self, repository)).filter(|sections| !sections.is_empty())
    }

    fn version(&self) -> u64 {
        self.version.newest()
    }
}
