//! Groups, hosts and immutable tags of images: what is in force, and who may change which.

use gossamer_guards::{Reach, Scope, names_repository};
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::api;
use gossamer_settings::images::{ImageSettings, Layout, NOTES};
use serde_json::Value;

use super::aspects::Aspect;
use super::draft::{Caller, Draft};
use super::formats::Client;
use super::repositories::parse_name;
use super::state::State;
use super::{Error, Kind, Resources};

/// Each push of a new name looks through all of them.
const GROUPS_MAX: usize = 256;

impl State {
    pub(super) fn image_layout(&self) -> Layout {
        let mut layout = Layout::default();
        for cache in self.caches() {
            layout.add_cache(&cache.name, cache.settings.get("default_namespace").and_then(Value::as_str));
        }
        for (name, repository) in self.repositories_with(Aspect::Prefix) {
            layout.add(name, &repository.of_images());
        }
        layout
    }
}

impl Draft<'_> {
    /// What a change needs besides `configure`.
    pub(super) fn require_image_rights(
        &self,
        caller: &Caller<'_>,
        name: &str,
        [present, wanted]: [&ImageSettings; 2],
    ) -> Result<(), Error> {
        if wanted.hosts != present.hosts {
            caller.require_administrator("change where a host name or a port leads")?;
        }
        if wanted.immutable != present.immutable && !caller.rights_in(name).may_delete {
            let reason =
                format!("{} lacks the right `delete`, needed to set or lift immutable tags", caller.name);
            return Err(Error::Forbidden(reason));
        }
        let of_group =
            |it: &ImageSettings| ImageSettings { hosts: Vec::new(), immutable: Vec::new(), ..it.clone() };
        // A group takes all names below its own, and only a team has those together with it.
        if of_group(wanted) != of_group(present) && self.view().state.shares().owner(name).is_none() {
            caller.require_administrator("change a group of images that no team owns")?;
        }
        Ok(())
    }

    pub(super) fn check_image_layout(&self) -> Result<(), Error> {
        let layout = self.view().state.image_layout();
        if layout == self.before().state.image_layout() {
            return Ok(());
        } else if layout.groups().count() > GROUPS_MAX {
            return Err(Error::invalid(format!("there can be {GROUPS_MAX} groups of images at most")));
        }
        layout.check().map_err(Error::Conflict)
    }
}

/// The settings of one name. A pattern or a team has only `immutable`.
pub(super) fn check(wanted: &api::RepositoryResource) -> Result<ImageSettings, Error> {
    let settings = ImageSettings::read(&wanted.settings).map_err(Error::Invalid)?;
    settings.check().map_err(Error::Invalid)?;
    if settings.immutable.is_empty() {
        return Ok(settings);
    } else if matches!(Scope::of(&wanted.name).reach(), Reach::Format(_) | Reach::Formats) {
        return Err(Error::invalid("only images have immutable tags"));
    } else if wanted.upstream.is_some() || settings.is_group() {
        return Err(Error::invalid("a cache or a group has no tags of its own to make immutable"));
    }
    Ok(settings)
}

/// What the pattern would also cover if one `**` could stand for no part at all.
fn without_a_double_star(pattern: &str) -> Vec<String> {
    let parts: Vec<_> = pattern.split('/').collect();
    let mut all = Vec::new();
    for (position, part) in parts.iter().enumerate() {
        if *part == "**" && parts.len() > 1 {
            let mut rest = parts.clone();
            rest.remove(position);
            all.push(rest.join("/"));
        }
    }
    all
}

impl Resources {
    /// Checks what depends on the stored images and on rights elsewhere. Returns what the caller should know.
    pub(super) async fn plan_images(
        &self,
        by: &Principal,
        wanted: &api::RepositoryResource,
        stored: &api::RepositoryResource,
    ) -> Result<Vec<String>, Error> {
        let name = wanted.name.as_str();
        let [new, old] = [wanted, stored].map(|it| ImageSettings::read(&it.settings).unwrap_or_default());
        let layout = self.in_force().layout();
        if new.is_group()
            && !old.is_group()
            && let Some(image) = self.first_image_below(name).await?
        {
            return Err(Error::Conflict(format!("a group would hide {image}: choose another name")));
        }
        if new.immutable != old.immutable && (layout.is_in_cache(name) || layout.group_of(name).is_some()) {
            return Err(Error::invalid("a cache or a group has no tags of its own to make immutable"));
        }
        let mut notes = Vec::new();
        for member in new.includes.iter().filter(|member| !old.includes.contains(member)) {
            let member = member.repository.as_str();
            self.require_member(by, member).await?;
            let any = format!("{member}/0");
            let is_set_up = layout.is_in_cache(&any) || layout.group_of(&any).is_some();
            if !is_set_up && self.first_image_below(member).await?.is_none() {
                notes.push(format!("the member {member} has no images below {member}/ yet"));
            }
        }
        if new.immutable.len() > old.immutable.len() {
            notes.extend(self.not_immutable(name).await?);
        }
        Ok(notes)
    }

    /// Names the images that the immutable tags of this name seem to cover, and do not.
    async fn not_immutable(&self, name: &str) -> Result<Vec<String>, Error> {
        let mut notes = Vec::new();
        if matches!(Scope::of(name), Scope::Repository(_)) && self.first_image_below(name).await?.is_some() {
            notes.push(format!(
                "--immutable holds for {name} alone: for the images below it, name '{name}/**'"
            ));
        }
        for shorter in without_a_double_star(name) {
            // For a team's `shop/**`, there usually is no image `shop`.
            let is_only_prefix =
                name.strip_suffix("/**") == Some(&shorter) && !self.has_images(&shorter).await?;
            if !is_only_prefix && !names_repository(name, &shorter) {
                notes.push(format!(
                    "in '{name}', ** stands for at least one part of a name: give '{shorter}' its own --immutable"
                ));
            }
        }
        Ok(notes)
    }

    async fn has_images(&self, name: &str) -> Result<bool, Error> {
        let Ok(repository) = name.parse() else { return Ok(false) };
        Ok(!self.registry.digest_rows(repository, String::new()).await?.is_empty())
    }

    /// Comes before these changes, or an upstream would get the names that a group has not served yet.
    pub(super) async fn record_names_of_leaving_members(
        &self,
        client: &dyn Client,
        planned: &api::ResourceChanges,
    ) -> Result<(), Error> {
        let layout = self.in_force().layout();
        for change in planned.changes.iter().filter(|change| change.kind == Kind::Repository.word()) {
            let Some(old) = layout.group(&change.name) else { continue };
            let after = change.after.clone().map(serde_json::from_value::<api::RepositoryResource>);
            let settings = after.and_then(Result::ok).unwrap_or_default().settings;
            let new = ImageSettings::read(&settings).unwrap_or_default();
            for member in old.includes.iter().filter(|member| !new.includes.contains(member)) {
                client.record_names_of(&layout, &member.repository).await?;
            }
        }
        Ok(())
    }

    async fn require_member(&self, by: &Principal, member: &str) -> Result<(), Error> {
        let first = member.split('/').next().unwrap_or_default();
        if self.formats().contains(first) && self.first_image_below(member).await?.is_none() {
            return Err(Error::invalid(format!(
                "{member} is of the format {first}, and this is a group of images"
            )));
        }
        if self.access.may_everywhere(by, Action::Administer).await {
            return Ok(());
        }
        for prefix in self.in_force().layout().stored_below(member).iter().map(String::as_str).chain([member])
        {
            if !self.access.may(by, Action::Pull, &parse_name(&format!("{prefix}/0"))?).await {
                let missing = Missing::new(by, Action::Pull, Some(&parse_name(member)?));
                return Err(Error::Forbidden(missing.needed_to("include all that is below it").to_string()));
            }
        }
        Ok(())
    }

    async fn first_image_below(&self, prefix: &str) -> Result<Option<String>, Error> {
        let rows = self.registry.repository_rows(format!("{prefix}/"), String::new()).await?;
        let notes = format!("{prefix}/{NOTES}");
        Ok(rows.into_iter().map(|row| row.name.to_string()).find(|name| *name != notes))
    }
}
