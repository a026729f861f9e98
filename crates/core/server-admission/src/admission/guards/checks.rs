//! Checks a guard when it is saved, and tells where guards and advisories do less than they seem to.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_guards::calls::VerdictQuery;
use gossamer_guards::omissions::{self, Omission};
use gossamer_guards::source::{PLUGIN, Source};
use gossamer_guards::{Guard, IMAGE, Reach, Severity, ecosystems};
use gossamer_oci::PluginName;
use http::StatusCode;
use time::OffsetDateTime;

use super::sources::Edition;
use super::{Guards, Selection};
use crate::admission::keys::Keys;
use crate::problem::Problem;

/// OSV has news every day, so after this a mirror or a copy of it has stopped.
const QUIET_SECONDS_MAX: u64 = 7 * 86_400;
/// Beyond two intervals, for the time that a sync takes.
const LATE_SECONDS: u64 = 600;

impl Guards {
    pub async fn check_new(&self, guard: &Guard) -> Result<(), Problem> {
        let invalid = |reason| Problem::new(StatusCode::BAD_REQUEST, reason);
        for key in guard.signers.iter().chain(&guard.scanners) {
            Keys::default().add("", key).map_err(|why| invalid(format!("cannot use a key: {why}")))?;
        }
        let present = self.in_force().get(&guard.name).cloned();
        let mut new = BTreeMap::<_, Vec<_>>::new();
        for block in guard.blocks.iter().filter(|block| block.format != IMAGE) {
            let versions = block.parse_versions().map_err(invalid)?;
            let mut known = present.iter().flat_map(|present| present.blocks(&block.format, &block.package));
            // A block of all versions needs no order, and so can be set while its format is down.
            let is_plain = versions.bounds().count() == 0;
            if !is_plain && !known.any(|(_, known)| *known == versions) {
                new.entry(&block.format).or_default().push(versions);
            }
        }
        for (format, sets) in new {
            let plugin: PluginName = format.parse().map_err(|_| invalid(format!("{format} is no format")))?;
            let answer = self.verdicts.ask(&plugin, &VerdictQuery { version: None, sets }).await;
            let unchecked = |why| {
                Problem::new(
                    StatusCode::SERVICE_UNAVAILABLE,
                    format!("cannot check the block: {why}; a block of all versions needs no plugin"),
                )
            };
            if let Some(mistake) = answer.map_err(unchecked)?.mistake {
                return Err(invalid(format!("a block for {format}: {mistake}")));
            }
        }
        Ok(())
    }

    /// For whoever sets or reads it.
    pub async fn warnings(&self, guard: &Guard) -> Vec<String> {
        let mut warnings = match self.sources.refresh().await {
            Ok(edition) => [self.lacks(guard, &edition), self.unrated(guard, &edition)].concat(),
            Err(problem) => vec![problem.detail().to_owned()],
        };
        let layout = self.layout();
        for block in guard.blocks.iter().filter(|block| block.format == IMAGE && !block.is_for_one_image()) {
            warnings.extend(layout.group_of(&block.package).map(|group| {
                format!(
                    "the block {block} holds only through the group {group}: block the member's name instead"
                )
            }));
        }
        let in_force = self.in_force();
        if guard.name == "**" && guard.scanners.is_empty() {
            warnings.extend(in_force.all().filter_map(|active| self.without_scanner(&active.guard)));
        }
        // The owners of a team do not see what `doctor` finds.
        let stored = in_force.all().filter(|active| active.guard.name == guard.name);
        warnings.extend(stored.filter_map(|active| omissions::of_images(active)).map(|it| it.to_string()));
        warnings
    }

    /// Where a wide guard seems to judge what is stored, and does not.
    pub async fn omissions(&self, selection: &Selection<'_>) -> Result<BTreeSet<Omission>, Problem> {
        let in_force = self.in_force();
        let mut all = BTreeSet::new();
        if !in_force.all().any(|active| active.guard.judges_flaws()) {
            return Ok(all);
        }
        let caches = self.caches_without_fixed_ecosystem().await?;
        for (name, parts) in self.parts().await? {
            let Some(part) = parts.first().filter(|_| (selection.includes)(&name)) else { continue };
            let guards = self.of_names(&in_force, std::slice::from_ref(&name));
            let mut found = BTreeSet::new();
            if part.plugin().is_none() {
                found.extend(guards.iter().filter_map(|active| omissions::of_images(active)));
            } else if caches.contains(&name) {
                let guards: Vec<_> = guards.iter().map(|active| &active.guard).collect();
                found.extend(omissions::of_cache(&name, &guards));
            }
            if !found.is_subset(&all) && self.may_pull(selection, part).await {
                all.extend(found);
            }
        }
        Ok(all)
    }

    /// Such a guard refuses every image.
    fn without_scanner(&self, guard: &Guard) -> Option<String> {
        let scope = guard.scope();
        let demands_scans = scope.reach() == Reach::Images && guard.judges_vulnerabilities();
        (demands_scans && !self.has_scanners(guard))
            .then(|| format!("the guard of {scope} demands scans, and has no --scanner"))
    }

    fn unrated(&self, guard: &Guard, edition: &Edition) -> Vec<String> {
        let mut severities = guard.refuse.union(&guard.report);
        if !guard.judges_vulnerabilities() || severities.any(|it| it.includes(Severity::Unrated)) {
            return Vec::new();
        }
        let mut warnings = Vec::new();
        for ecosystem in self.ecosystems(guard).filter(|ecosystem| edition.covers(ecosystem)) {
            let count = edition.unrated(&ecosystem);
            if count > 0 {
                warnings.push(format!(
                    "advisories for {ecosystem} that have no severity, and pass without `--refuse unrated`: {count}"
                ));
            }
        }
        warnings
    }

    /// Those whose advisories it needs.
    fn ecosystems(&self, guard: &Guard) -> impl Iterator<Item = String> {
        let usual = self.formats(guard).into_iter().filter_map(|format| ecosystems::of_format(&format));
        usual.filter(|_| guard.judges_flaws()).map(str::to_owned).chain(guard.named_ecosystems().cloned())
    }

    /// What the guard needs in order to let anything pass, and does not have.
    pub fn lacks(&self, guard: &Guard, edition: &Edition) -> Vec<String> {
        let scope = guard.scope();
        let missing: Vec<_> = self.ecosystems(guard).filter(|ecosystem| !edition.covers(ecosystem)).collect();
        let mut lacks = Vec::new();
        if !missing.is_empty() {
            let is_enforced = !guard.refuse.is_empty();
            let effect = if is_enforced { "an upstream's packages get 503" } else { "it finds nothing" };
            lacks.push(format!(
                "the guard of {scope} has no advisories for {}, so {effect} until `gossamer advisories add` has read some",
                missing.join(", ")
            ));
        }
        for ecosystem in self.ecosystems(guard) {
            let Some(synced) = edition.stale_since(&ecosystem) else { continue };
            lacks.push(format!(
                "the guard of {scope} cannot judge versions in {ecosystem} that are newer than the last sync on {}: run \
                 `gossamer advisories sync`",
                synced.date()
            ));
        }
        lacks.extend(self.without_scanner(guard));
        lacks
    }

    /// Why the advisories may be out of date, with their age.
    pub fn staleness(&self, edition: &Edition) -> Vec<String> {
        let snapshot = self.directory.snapshot();
        let is_running = PLUGIN.parse().is_ok_and(|plugin| !snapshot.instances(&plugin).is_empty());
        let now = OffsetDateTime::now_utc().unix_timestamp().unsigned_abs();
        let mut reasons = Vec::new();
        for (name, Source { settings, synced, failures, .. }) in edition.sources() {
            let age = now.saturating_sub(*synced);
            let cause = match failures.first() {
                _ if !is_running => format!("the plugin {PLUGIN} is not running"),
                Some(failure) => format!("its last sync has failed at {failure}"),
                None if age.saturating_sub(LATE_SECONDS) / 2 > settings.every_seconds => {
                    "see the plugin's log".to_owned()
                }
                None => continue,
            };
            reasons.push(format!("the advisories of {name} are {} old: {cause}", rounded(age)));
        }
        let quiet = edition.sources().map(|(_, source)| now.saturating_sub(source.changed)).min();
        let quiet = quiet.filter(|quiet| *quiet > QUIET_SECONDS_MAX);
        reasons.extend(
            quiet.map(|quiet| format!("no source of advisories has had news for {}", rounded(quiet))),
        );
        reasons
    }

    /// The plugins that it reaches.
    fn formats(&self, guard: &Guard) -> BTreeSet<String> {
        match guard.scope().reach() {
            Reach::Images => BTreeSet::new(),
            Reach::Format(format) => [format.to_owned()].into(),
            Reach::Formats | Reach::Everything => {
                self.directory.snapshot().plugins().keys().map(ToString::to_string).collect()
            }
        }
    }

    fn has_scanners(&self, guard: &Guard) -> bool {
        !guard.scanners.is_empty()
            || self.in_force().get("**").is_some_and(|it| !it.guard.scanners.is_empty())
    }
}

fn rounded(seconds: u64) -> String {
    let mut units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")].into_iter();
    let (length, unit) = units.find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds / length)
}
