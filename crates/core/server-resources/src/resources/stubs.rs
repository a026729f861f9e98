//! Keeps each section of a record in step with the tag of its place.
//!
//! That tag names the section's stub. If it names anything else, the record follows it: a document of an earlier release
//! is moved into the record, a deleted stub ends its section, and one that is brought back revives it.

use std::collections::BTreeSet;

use gossamer_events::Sequence;
use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_registry::{Condition, DigestMatch};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_base::tracing::info;
use gossamer_settings::stub::is_stub;
use gossamer_settings::{Form, Place, Section, Setting};

use super::draft::{Caller, Draft};
use super::sections::{ENDED_SECTION, Push, mark_of_stub, place_of_mark};
use super::state::State;
use super::{ATTEMPTS_MAX, Error, Request, Resources};

/// The documents that one transaction moves.
const BATCH: usize = 256;

/// What a record needs to agree with a tag.
enum Correction {
    End,
    Revive(Section),
    /// The tag names this manifest, which a stub replaces.
    Replace(Digest, Setting),
}

impl Resources {
    /// Whether the repository's plugin goes by the record. Other plugins keep their own settings.
    pub fn has_settings_in_record(&self, repository: &str) -> bool {
        let state = self.in_force().0;
        let is_declared = || {
            let part = self.access.part(&Place::of_content(repository)?.part)?;
            Some(part.settings()?.1.record)
        };
        Form::of_content(repository) != Form::Packages
            || state.sections(repository).content.is_some()
            || is_declared().unwrap_or(false)
    }

    /// Whether the record takes what a manifest in this place says.
    pub fn belongs_in_record(&self, place: &Place, manifest: &Manifest) -> bool {
        place.is_meant_by(manifest) || self.has_settings_in_record(place.repository.as_str())
    }

    /// Replaces a section with what `user` has pushed, whose rights the caller has checked. Returns the event.
    pub async fn push_setting(
        &self,
        user: &Principal,
        place: &Place,
        setting: &Setting,
        push: &Push,
    ) -> Result<Option<Sequence>, Error> {
        // A plugin that acts for nobody only copies settings to a snapshot, or reserves a name.
        let is_administrator = place.part.plugin().is_some_and(|plugin| *user == Principal::Plugin(plugin))
            || self.access.may_everywhere(user, Action::Administer).await;
        let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
            draft.put_section(place, setting, push.clone())?;
            draft.check_room_for(place, is_administrator)
        };
        let committed =
            self.commit(Request { author: Some(user), ..Request::of(&Principal::Core) }, &edit).await?;
        if place.form == Form::CleanUp && !push.past.is_restored {
            self.registry.after_saving_rule(&place.part).await;
        }
        self.until_followed().await;
        Ok(committed.sections.first().and_then(|(_, event)| *event))
    }

    /// Has the record follow what `changing` deletes in an OCI repository for `user`, or brings back there.
    pub async fn with_stubs<T>(
        &self,
        user: &Principal,
        part: &RepositoryName,
        changing: impl Future<Output = Result<T, gossamer_registry::Error>>,
    ) -> Result<T, Error> {
        let Some(place) = Place::in_part(part.as_str()) else { return Ok(changing.await?) };
        let before = self.in_force().0.revision(&place);
        let changed = changing.await?;
        self.reconcile(std::slice::from_ref(&place), Some(user)).await?;
        if self.in_force().0.revision(&place) != before {
            self.until_followed().await;
        }
        Ok(changed)
    }

    /// A plugin hears of a deletion at once, and a core may have stopped before it has changed the record.
    pub async fn reconcile_repository(&self, repository: &str) -> Result<(), Error> {
        let places = [Place::of_content(repository), Place::of_clean_up(repository)];
        self.reconcile(&Vec::from_iter(places.into_iter().flatten()), Some(&Principal::Core)).await
    }

    /// The migration of earlier releases' settings. It needs no plugin, and continues after an interruption.
    pub(super) async fn reconcile_all(&self) -> Result<(), Error> {
        let state = self.refresh().await?;
        let tagged = self.registry.tagged_places().await?;
        let parts: BTreeSet<_> = tagged.iter().map(|(place, _)| place.part.clone()).collect();
        let differing = tagged.into_iter().filter(|(place, digest)| state.revision(place) != Some(*digest));
        let mut places: Vec<_> = differing.map(|(place, _)| place).collect();
        places.extend(state.places().filter(|place| !parts.contains(&place.part)));
        for (number, batch) in places.chunks(BATCH).enumerate() {
            if places.len() > BATCH {
                info!(
                    done = number * BATCH,
                    total = places.len(),
                    "Moving the settings of formats into the catalog"
                );
            }
            self.reconcile(batch, None).await?;
        }
        Ok(())
    }

    async fn reconcile(&self, places: &[Place], author: Option<&Principal>) -> Result<(), Error> {
        for _ in 0..ATTEMPTS_MAX {
            let state = self.refresh().await?;
            let mut corrections = Vec::new();
            for place in places {
                corrections
                    .extend(self.correction(&state, place).await?.map(|correction| (place, correction)));
            }
            if corrections.is_empty() {
                return Ok(());
            }
            let edit = |draft: &mut Draft<'_>, _: &Caller<'_>| {
                draft.is_unlimited = true;
                for (place, correction) in &corrections {
                    // Otherwise the tag was read after a change that has made both agree.
                    if draft.before().state.revision(place) == state.revision(place) {
                        draft.correct(place, correction)?;
                    }
                }
                Ok(())
            };
            match self.change(Request { author, ..Request::of(&Principal::Core) }, &edit).await {
                Err(Error::Registry(gossamer_registry::Error::Conflict(_))) => {}
                changed => return changed.map(drop),
            }
        }
        Err(Error::contended())
    }

    async fn correction(&self, state: &State, place: &Place) -> Result<Option<Correction>, Error> {
        if state.is_unreadable(place.repository.as_str()) {
            return Ok(None);
        }
        let known = state.revision(place);
        let Some(found) = self.find_manifest(&place.part, &place.tag.clone().into()).await? else {
            return Ok(known.map(|_| Correction::End));
        };
        let revision = found.digest;
        if known == Some(revision) {
            return Ok(None);
        }
        if is_stub(&found.manifest) {
            let ended = state.mark(ENDED_SECTION, &mark_of_stub(place, &revision));
            return Ok(Some(match ended.and_then(|text| serde_json::from_str(text).ok()) {
                Some(setting) => Correction::Revive(Section { revision, setting }),
                None => Correction::Replace(revision, Setting::lost("the catalog has only their stub")),
            }));
        }
        // While the core starts, no plugin has said yet what it is.
        let is_bundled =
            place.part.plugin().is_some_and(|plugin| state.defined.bundled.contains(plugin.as_str()));
        if !is_bundled && !self.belongs_in_record(place, &found.manifest) {
            return Ok(None);
        }
        let setting = self.registry.read_document(place, &found.manifest, &found.content).await?;
        Ok(Some(Correction::Replace(revision, setting)))
    }

    /// The marks whose stubs can no longer be brought back.
    pub(super) async fn obsolete_sections(&self, state: &State) -> Result<Vec<String>, Error> {
        let mut obsolete = Vec::new();
        for name in state.marked(ENDED_SECTION) {
            let Some(place) = place_of_mark(&name) else {
                continue;
            };
            let (deleted, is_partial) = self.registry.deletions(place.part.clone()).await?;
            if !is_partial && deleted.iter().all(|row| mark_of_stub(&place, &row.digest) != name) {
                obsolete.push(name);
            }
        }
        Ok(obsolete)
    }
}

impl Draft<'_> {
    fn correct(&mut self, place: &Place, correction: &Correction) -> Result<(), Error> {
        match correction {
            Correction::End => self.end_section(place),
            Correction::Revive(section) => self.revive_section(place, section.clone()),
            Correction::Replace(found, setting) => {
                let condition =
                    Condition { if_match: Some(DigestMatch::OneOf(vec![*found])), if_none_match: None };
                self.put_section(place, setting, Push { condition, ..Push::by(&Principal::Core.name()) })
            }
        }
    }
}
