//! The commands that steps stand for. They are run as they are printed.

use serde_json::Value;

use super::formats::{self, item_name, package_name};
use super::{Answer, Product, looking};
use crate::model::{Model, exceptions, quota};
use crate::names::{Item, Kind, Place, Repo, Scope, Who};
use crate::step::{Change, Deleting, Interruption, Keep, Operation, Setting, Step};

/// A line that a person can follow.
pub fn describe(step: Step) -> String {
    if let Some((who, command)) = of(step) {
        return format!("{who}: gossamer {command}");
    }
    match step {
        Step::Change(who, repo, Change::Publish(item, build)) => {
            format!("{who}: publish build {build} as {} in {repo}", item_name(repo.0, item))
        }
        Step::Change(who, repo, Change::MoveLatest(item)) => {
            format!("{who}: npm dist-tag add {} latest, in {repo}", item_name(repo.0, item))
        }
        Step::Change(who, repo, Change::Attach(item, form)) => {
            format!("{who}: attach a {form} to {} in {repo}", item_name(repo.0, item))
        }
        Step::Change(who, repo, Change::Delete(item, _)) => {
            format!(
                "{who}: DELETE {}, which is {}",
                formats::manifest_path(repo, item),
                item_name(repo.0, item)
            )
        }
        Step::Look(who, repo, way) => format!("{who}: GET {}, for {way:?}", looking::path(repo, way)),
        Step::Operate(Operation::Offer(kind, item, Some(build))) => {
            format!("the upstream of {kind} offers build {build} as {}", item_name(kind, item))
        }
        Step::Operate(Operation::Offer(kind, item, None)) => {
            format!("the upstream of {kind} withdraws {}", item_name(kind, item))
        }
        Step::Operate(operation) => format!("{operation:?}"),
        Step::Change(who, repo, Change::Push(build)) => {
            format!("{who}: push build {build} by its digest to {repo}")
        }
        Step::Overlap(overlap) => {
            let held = overlap
                .held()
                .map(|held| format!("at point {}: {}", held.point, describe(held.action.step())));
            format!(
                "{}\n    meanwhile {}",
                Vec::from_iter(held).join("\n    "),
                describe(overlap.last.step())
            )
        }
        Step::Interrupt(Interruption { held, is_plugin }) => {
            let victim = if is_plugin { "plugin" } else { "core" };
            format!("kill the {victim} at point {}, and repeat: {}", held.point, describe(held.action.step()))
        }
        Step::Change(..) | Step::Set(..) => format!("{step:?}"),
    }
}

/// None for what a client or the machine does. `UPSTREAM` stands for the address of the upstream.
pub(super) fn of(step: Step) -> Option<(Who, String)> {
    match step {
        Step::Change(who, repo, change) => Some((who, of_change(repo, change)?)),
        Step::Set(who, Setting::Block(Scope::Repo(repo), .., is_set)) if step.is_against_malware() => {
            let guard = if is_set { "--refuse malware --also-published" } else { "--no-guard" };
            Some((who, format!("repo set {repo} {guard}")))
        }
        Step::Set(who, setting) => Some((who, of_setting(setting))),
        Step::Operate(Operation::Collect { has_grace }) => {
            Some((Who::Admin, format!("gc --force{}", flag(!has_grace, " --grace-seconds 0"))))
        }
        Step::Operate(Operation::Apply) => {
            Some((Who::Admin, "apply -f registry.toml --prune --yes".to_owned()))
        }
        Step::Operate(Operation::Backup) => {
            Some((Who::Admin, "backup backups --config core.toml".to_owned()))
        }
        Step::Operate(_) | Step::Look(..) | Step::Overlap(_) | Step::Interrupt(_) => None,
    }
}

fn of_change(repo: Repo, change: Change) -> Option<String> {
    let name = |item| item_name(repo.0, item);
    Some(match change {
        Change::Publish(..)
        | Change::Push(_)
        | Change::MoveLatest(_)
        | Change::Attach(..)
        | Change::Delete(_, Deleting::ThroughV2) => {
            return None;
        }
        Change::Delete(item, _) if repo.0 == Kind::Image => format!("repo delete {repo}:{} --yes", item.1),
        Change::Delete(item, Deleting::Plain) => format!("package delete {repo} {}", name(item)),
        Change::Delete(item, Deleting::Forget) => format!("package delete {repo} {} --forget", name(item)),
        Change::Delete(item, Deleting::Forever) => format!("package delete {repo} {} --forever", name(item)),
        Change::Forget(package) => {
            format!("package delete {repo} {} --forget", package_name(repo.0, package))
        }
        Change::DeleteImage { build, is_forever } => {
            let digest = formats::image_digest(build);
            format!("repo delete {repo}@{digest} --yes{}", flag(is_forever, " --forever"))
        }
        Change::DeleteRepository => format!("repo delete {repo} --yes"),
        Change::Purge(package) => format!("package purge {repo} {}", package_name(repo.0, package)),
        Change::Undo(item) => format!("repo undo {repo} {}", name(item)),
        Change::Promote { from, item, is_forced } => {
            format!("repo promote {} {repo} {}{}", repo.beside(from), name(item), flag(is_forced, " --force"))
        }
        Change::Snapshot { from } => format!("repo snapshot {} {repo}", repo.beside(from)),
        Change::Sync => format!("yum sync {}", repo.1),
        Change::DeleteSnapshot => format!("repo delete-snapshot {repo}"),
        Change::Restore { overwrites } => {
            format!(
                "restore backups --repository {repo} {}",
                if overwrites { "--overwrite" } else { "--only-missing" }
            )
        }
    })
}

fn of_setting(setting: Setting) -> String {
    let removal = |is_set: bool| flag(!is_set, " --remove");
    match setting {
        Setting::Role(team, user, Some(role)) => format!("team add {team} user/{user} --role {role}"),
        Setting::Role(team, user, None) => format!("team remove {team} user/{user}"),
        Setting::Quota(team, Some(blobs)) => {
            format!("team set {team} --quota {}KiB", quota::bytes(blobs) >> 10)
        }
        Setting::Quota(team, None) => format!("team set {team} --quota none"),
        Setting::Rule(user, Some((repo, grant))) => {
            format!("rule set for-{user} --principals user/{user} --repositories {repo} --rights {grant}")
        }
        Setting::Rule(user, None) => format!("rule delete for-{user}"),
        Setting::Reader(repo, reader, is_set) => {
            format!("repo set {repo} --readers {}{}", reader.principal(), removal(is_set))
        }
        Setting::PatternReader(kind, pattern, reader, is_set) => {
            format!("repo set {} --readers {}{}", pattern.text(kind), reader.principal(), removal(is_set))
        }
        Setting::PatternImmutable(pattern, tag, is_set) => {
            format!("repo set {} --immutable {}{}", pattern.text(Kind::Image), tag.1, removal(is_set))
        }
        Setting::Upstream(kind, true) => format!("repo set {kind}/shop {} --refresh 0s", upstream(kind)),
        Setting::Upstream(kind, false) => format!("repo set {kind}/shop --no-upstream"),
        Setting::Follow(Kind::Image, true) => {
            "repo set hub --upstream UPSTREAM/ --option tag_seconds=0 --option keep_days=0".to_owned()
        }
        Setting::Follow(Kind::Image, false) => "repo set hub --no-upstream".to_owned(),
        Setting::Follow(kind, _) => format!("repo set {} {}", Repo(kind, Place::Follower), upstream(kind)),
        Setting::MinimumAge(kind, is_set) => {
            format!("repo set {kind}/shop --minimum-age {}h", u64::from(is_set) * Setting::AGE_HOURS)
        }
        Setting::Reserve(kind, package, is_set) => {
            format!("repo set {kind}/shop --reserve {}{}", package_name(kind, package), removal(is_set))
        }
        Setting::Relist(kind, item, is_set) => {
            format!("repo set {kind}/shop --relist {}{}", item_name(kind, item), removal(is_set))
        }
        Setting::Immutable(place, tag, is_set) => {
            format!("repo set {} --immutable {}{}", Repo(Kind::Image, place), tag.1, removal(is_set))
        }
        Setting::Include(kind, place, is_set) => {
            let [group, member] = [Place::Group, place].map(|place| in_group(kind, place));
            format!("repo set {group} --include {member}{}", removal(is_set))
        }
        Setting::UploadTo(kind, place) => {
            let member = place.map(|place| format!("--upload-to {}", in_group(kind, place)));
            format!(
                "repo set {} {}",
                in_group(kind, Place::Group),
                member.as_deref().unwrap_or("--no-upload-to")
            )
        }
        Setting::Keep(scope, rule) => of_keep(scope, rule),
        Setting::Block(scope, kind, item, is_set) => of_block(scope, kind, item, is_set),
    }
}

fn upstream(kind: Kind) -> String {
    format!("--upstream UPSTREAM/{kind}/ --upstream-allow 127.0.0.1/32")
}

/// A group of images and its members are prefixes.
fn in_group(kind: Kind, place: Place) -> String {
    if kind == Kind::Image { place.to_string() } else { Repo(kind, place).to_string() }
}

fn of_keep(scope: Scope, rule: Option<Keep>) -> String {
    let rule = rule.map_or(" 0".to_owned(), arguments_of_rule);
    match scope {
        Scope::Team(team) => format!("repo keep team:{team}{rule} --yes"),
        Scope::Pattern(kind, pattern) => format!("repo keep {}{rule} --yes", pattern.text(kind)),
        Scope::Repo(repo) => format!("repo keep {repo}{rule} --yes"),
    }
}

fn of_block(scope: Scope, kind: Kind, item: Item, is_set: bool) -> String {
    let (verb, reason) = if is_set { ("add", " --reason broken") } else { ("remove", "") };
    let blocked = if kind == Kind::Image {
        format!("image {}:{}", scope.images(), item.1)
    } else {
        format!("{kind} {}@{}", package_name(kind, item.0), item.1)
    };
    match scope {
        Scope::Team(team) => format!("block {verb} {blocked} --team {team}{reason}"),
        Scope::Pattern(_, pattern) => {
            format!("block {verb} {blocked} --repo {}{reason}", pattern.text(kind))
        }
        Scope::Repo(repo) => format!("block {verb} {blocked} --repo {repo}{reason}"),
    }
}

fn arguments_of_rule(rule: Keep) -> String {
    let arguments = [
        rule.versions.map(|versions| format!(" {versions}")),
        rule.has_older_than.then(|| format!(" --older-than {}h", Keep::HOURS)),
        rule.has_untagged_for.then(|| format!(" --untagged-for {}h", Keep::HOURS)),
        rule.has_unused_for.then(|| format!(" --unused-for {}h", Keep::HOURS)),
        rule.protect.map(|version| format!(" --protect *{version}*")),
        rule.is_only_fetched.then(|| " --only fetched".to_owned()),
        ((rule.has_older_than || rule.has_unused_for) && !rule.is_only_fetched)
            .then(|| " --only both".to_owned()),
    ];
    arguments.into_iter().flatten().collect()
}

fn flag(is_given: bool, flag: &str) -> &str {
    if is_given { flag } else { "" }
}

/// The fields in which the command's preview must equal its run. None if it has no preview.
fn previewed_fields(step: Step) -> Option<&'static [&'static str]> {
    match step {
        Step::Set(_, Setting::Keep(_, Some(_))) => Some(&["deleted"]),
        Step::Change(_, _, Change::Promote { .. }) => Some(&["copied", "present", "attachments"]),
        Step::Operate(Operation::Collect { .. }) => Some(&["tags", "manifests", "links", "blobs", "bytes"]),
        Step::Operate(Operation::Apply) => Some(&["changes"]),
        Step::Change(..)
        | Step::Set(..)
        | Step::Operate(_)
        | Step::Look(..)
        | Step::Overlap(_)
        | Step::Interrupt(_) => None,
    }
}

fn is_subset(some: &Value, all: &Value) -> bool {
    some.as_array().unwrap().iter().all(|one| all.as_array().unwrap().contains(one))
}

impl Product {
    pub(super) fn previewed(
        &self,
        model: &Model,
        who: Who,
        command: &str,
        step: Step,
    ) -> Result<Answer, String> {
        let Some(fields) = previewed_fields(step) else { return Ok(self.run(who, command)) };
        let preview = self.run(who, &format!("{command} --dry-run"));
        let answer = self.run(who, command);
        let outcome = |answer: &Answer| -> (bool, Vec<Value>) {
            (answer.is_success(), fields.iter().map(|field| answer.json()[field].take()).collect())
        };
        let (mut foreseen, done) = (outcome(&preview), outcome(&answer));
        if matches!(step, Step::Operate(Operation::Collect { .. })) {
            for ((field, foreseen), done) in fields.iter().zip(&mut foreseen.1).zip(&done.1) {
                let may_differ = if done.as_u64() < foreseen.as_u64() {
                    model.may_free_blobs_meanwhile()
                } else {
                    model.may_replace_indexes_meanwhile()
                };
                if ["blobs", "bytes"].contains(field) && may_differ {
                    *foreseen = done.clone();
                }
            }
        }
        assert!(
            !answer.is_success() || !done.1[0].is_null(),
            "{command} does not state {}: {answer}",
            fields[0]
        );
        let is_part = || foreseen.0 && done.0 && is_subset(&done.1[0], &foreseen.1[0]);
        if foreseen != done && !(exceptions::may_list_less_than_preview(step) && is_part()) {
            return Err(format!("the preview differs from the run\n  preview: {preview}\n  run: {answer}"));
        }
        Ok(answer)
    }

    /// For a step that the simulation adds while a format may be cleaning up by itself.
    pub fn run_without_preview(&self, step: Step) -> Answer {
        let (who, command) = of(step).unwrap();
        self.run(who, &command)
    }
}
