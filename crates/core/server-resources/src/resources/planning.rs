//! Has a format check the sections that a write would change, and tells it once they are stored.

use gossamer_events::Sequence;
use gossamer_oci::{Digest, Manifest};
use gossamer_server_access::access::{Missing, Principal, deferred};
use gossamer_server_api::api;
use gossamer_settings::calls::{Checked, Committed, Step};
use gossamer_settings::{Encoded, Form, Place, Setting};
use serde_json::{Value, json};

use super::draft::{Caller, Draft};
use super::formats::{Client, FormatCall, RETENTION, SETTINGS, checked_keep, takes_none};
use super::mirrors::Knowledge;
use super::repositories::{format_values, parse_name};
use super::sections::Push;
use super::state::State;
use super::writing::PutOptions;
use super::{Error, Kind, Resources};

/// A new section that the format has accepted.
pub(super) struct SectionChange {
    place: Place,
    /// The revision that it was checked against.
    known: Option<Digest>,
    setting: Setting,
    /// They hold only once it is stored.
    pub(super) warnings: Vec<String>,
}

/// The write of one repository.
#[derive(Clone, Copy)]
pub(super) struct Planning<'a> {
    pub(super) client: &'a dyn Client,
    pub(super) state: &'a State,
    pub(super) wanted: &'a api::RepositoryResource,
    pub(super) knowledge: Knowledge,
    /// `create` is set only if the repository does not exist.
    pub(super) options: PutOptions,
    pub(super) is_dry_run: bool,
}

impl Resources {
    /// It asks the format only about what differs. The format stores no settings, and only a group notes its names' sources.
    pub(super) async fn plan_sections(
        &self,
        planning: Planning<'_>,
        notes: &mut Vec<String>,
    ) -> Result<Vec<SectionChange>, Error> {
        let content = self.plan_content(planning, notes).await?;
        let clean_up = self.plan_clean_up(planning, notes).await?;
        // The format has checked the rule against the upstream that it had.
        if let (Some(Setting::Packages(settings)), Some(Setting::Keep(rule))) =
            (content.as_ref().map(|it| &it.setting), clean_up.as_ref().map(|it| &it.setting))
            && settings.upstream.is_some()
            && rule.has_time()
            && rule.only.is_none()
        {
            return Err(Error::invalid(
                "it has an upstream, so a rule with a time must say what it deletes: set `only` to fetched, own or both",
            ));
        }
        let changes: Vec<_> = content.into_iter().chain(clean_up).collect();
        for change in &changes {
            self.require_later_rights(planning.client.principal(), change).await?;
        }
        Ok(changes)
    }

    async fn plan_content(
        &self,
        planning: Planning<'_>,
        notes: &mut Vec<String>,
    ) -> Result<Option<SectionChange>, Error> {
        let Planning { client, state, wanted, knowledge, options, is_dry_run } = planning;
        let name = wanted.name.as_str();
        let form = Form::of_content(name);
        let present = state.sections(name).get(form).map(|section| &section.setting);
        let must_write = options.create || present.is_some_and(|setting| form.shown(setting).is_err());
        let stored = format_values(form, present);
        let login = state.repository(name).and_then(|it| it.upstream.as_ref()).map(|it| it.origin.as_str());
        let mut settings = stored.wanted(wanted, login, knowledge, notes)?;
        self.restore_members(client.principal(), &mut settings, &stored.values).await?;
        if settings == stored.values && !must_write {
            return Ok(None);
        }
        let place = self.writable_place(name, form).await?;
        let allow = wanted.upstream.as_ref().map(|it| it.allow.as_slice()).unwrap_or_default();
        let call = FormatCall {
            method: "PUT",
            repository: &place.repository,
            path: SETTINGS,
            fields: json!({ "settings": settings, "dry_run": true, "allow": allow, "force": options.force }),
            step: Some(if is_dry_run { Step::Check } else { Step::Prepare }),
        };
        let Checked { setting, warnings } =
            serde_json::from_value(client.call(call).await?).map_err(|_| takes_none())?;
        if format_values(form, Some(&setting)) == stored && !must_write {
            return Ok(None);
        }
        Ok(Some(SectionChange { known: state.revision(&place), place, setting, warnings }))
    }

    async fn plan_clean_up(
        &self,
        Planning { client, state, wanted, .. }: Planning<'_>,
        notes: &mut Vec<String>,
    ) -> Result<Option<SectionChange>, Error> {
        let rule = wanted.keep.clone().unwrap_or_default();
        let is_stored = |rule: &api::KeepRule| match &state.sections(&wanted.name).clean_up {
            Some(section) => section.setting.keep() == Ok(rule),
            None => *rule == api::KeepRule::default(),
        };
        if is_stored(&rule) {
            return Ok(None);
        }
        let place = self.writable_place(&wanted.name, Form::CleanUp).await?;
        let rule = checked_keep(client, &place.repository, &rule, notes).await?;
        if is_stored(&rule) {
            return Ok(None);
        }
        let known = state.revision(&place);
        Ok(Some(SectionChange { place, known, setting: Setting::Keep(rule), warnings: Vec::new() }))
    }

    async fn writable_place(&self, name: &str, form: Form) -> Result<Place, Error> {
        let place =
            Place::new(name, form).ok_or_else(|| Error::invalid("its name is too long to have settings"))?;
        if self.is_snapshot(place.part.as_str()).await? {
            return Err(Error::Conflict(format!(
                "{name} is a snapshot, and does not change; `gossamer repo delete-snapshot` deletes it as a whole"
            )));
        }
        Ok(place)
    }

    /// The same rights that a push of the section's document needs for what the plugin will do later.
    async fn require_later_rights(&self, principal: &Principal, change: &SectionChange) -> Result<(), Error> {
        let SectionChange { place, setting, .. } = change;
        let document =
            Manifest::parse(&place.document(setting).content, Encoded::MEDIA_TYPE.parse().ok().as_ref())
                .map_err(Error::invalid)?;
        let required = deferred::required(&place.part, std::slice::from_ref(&place.tag), &document);
        for (affected, actions) in required.map_err(Error::invalid)? {
            let mut lacking = Vec::new();
            for action in actions {
                let has_it = if affected == place.repository {
                    self.access.may_on_whole(principal, action, &affected).await
                } else {
                    self.access.may(principal, action, &affected).await
                };
                if !has_it {
                    lacking.push(action);
                }
            }
            Missing::unless_none(principal, &lacking, &affected).map_err(|missing| {
                let purpose = "store settings by which a plugin changes it later, such as those of a mirror";
                Error::Forbidden(missing.needed_to(purpose).to_string())
            })?;
        }
        Ok(())
    }

    /// Returns what the caller should know. The change is made, so a failure is only a warning.
    pub(super) async fn settle(
        &self,
        client: &dyn Client,
        sections: &[(Place, Option<Sequence>)],
    ) -> Vec<String> {
        if !sections.is_empty() {
            self.until_followed().await;
        }
        let mut notes = Vec::new();
        for (Place { repository, form, part, .. }, event) in sections {
            if *form == Form::CleanUp {
                self.registry.after_saving_rule(part).await;
            }
            let event = event.map(|sequence| (self.catalog(), sequence.get()));
            let call = FormatCall {
                method: "POST",
                repository,
                path: if *form == Form::CleanUp { RETENTION } else { SETTINGS },
                fields: json!(Committed { repository: repository.to_string(), event }),
                step: Some(Step::Settle),
            };
            match client.call(call).await {
                Ok(answer) => notes.extend(warnings_in(&answer)),
                Err(error) => {
                    let name = repository.as_str().trim_start_matches("artifacts/");
                    notes.push(format!(
                        "the settings of {name} are saved, and its plugin will apply them later: {error}"
                    ));
                }
            }
        }
        notes
    }

    /// The pattern or the team whose clean-up the format applies. Only the format knows which rules it can apply.
    pub(super) async fn keeps_by(&self, client: &dyn Client, name: &str) -> Result<Option<String>, Error> {
        let state = self.in_force().0;
        let rules = state.wide_keep_rules();
        let Some((from, _)) = rules.inherited(name) else { return Ok(None) };
        if state.sections(name).has_own_rule() {
            return Ok(None);
        }
        let repository = &parse_name(name)?;
        let call = FormatCall { method: "GET", repository, path: RETENTION, fields: json!({}), step: None };
        Ok(match client.call(call).await {
            Ok(answer) => answer.get("inherited_from").and_then(Value::as_str).map(str::to_owned),
            Err(_) => Some(from.to_owned()),
        })
    }
}

fn warnings_in(answer: &Value) -> Vec<String> {
    answer
        .get("warnings")
        .and_then(|warnings| serde_json::from_value(warnings.clone()).ok())
        .unwrap_or_default()
}

impl Draft<'_> {
    pub(super) fn put_checked(
        &mut self,
        caller: &Caller<'_>,
        changes: &[SectionChange],
    ) -> Result<(), Error> {
        for SectionChange { place, known, setting, .. } in changes {
            let name = place.repository.as_str();
            if self.before().state.revision(place) != *known {
                return Err(Error::outdated(Kind::Repository, name));
            }
            self.put_section(place, setting, Push::by(caller.name))
                .and_then(|()| self.check_room_for(place, caller.is_administrator))
                .map_err(|error| error.about(Kind::Repository, name))?;
        }
        // The format has checked each group against the stored ones, and not against the others of this change.
        for SectionChange { place, .. } in changes.iter().filter(|change| change.place.form != Form::CleanUp)
        {
            let name = place.repository.as_str();
            self.view().state.check_members(name).map_err(|error| error.about(Kind::Repository, name))?;
        }
        Ok(())
    }
}
