//! Compares a new group with the old one: every imported package, and a sample of what its proxies have stored.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use gossamer_format::rules::is_reserved;
use gossamer_oci::Digest;
use gossamer_server::backup::Progress;
use gossamer_settings::Selection;
use serde::Deserialize as _;
use serde_json::Value;

use super::super::outcome::Tally;
use super::super::paths::Located;
use super::super::plan::{Format, Repository, Role};
use super::super::{Importer, Inventories, caches, settings};
use super::indexes::{Indexes, Listed, Side};
use crate::command::answer::items;
use crate::command::stages;

/// Each costs a few requests on both sides.
const PACKAGES_MAX: usize = 10_000;
/// Of each proxy.
const SAMPLE_FILES: usize = 20;
const VERSIONS_SHOWN_MAX: usize = 5;

pub(super) struct Comparison<'a> {
    pub(super) importer: &'a Importer<'a>,
    pub(super) group: &'a Repository,
    pub(super) members: Vec<&'a Repository>,
    /// The proxies whose upstreams do not work, by their names at the source.
    pub(super) dead: &'a [&'a str],
    pub(super) inventories: &'a Inventories,
}

/// An imported package.
#[derive(Default)]
struct Package<'a> {
    /// Any of its files.
    file: Located,
    versions: BTreeSet<String>,
    publishers: Vec<&'a Repository>,
    /// What the proxies have stored under its name.
    fetched: Vec<Located>,
}

enum Subject<'a> {
    Own(Package<'a>),
    Fetched(&'a Repository, Located),
}

#[derive(Default)]
struct Verdict<'a> {
    differences: Vec<String>,
    warning: Option<String>,
    /// The package, if an upstream has it too.
    public: Option<Package<'a>>,
}

/// One run over the subjects.
struct Asking<'a> {
    comparison: &'a Comparison<'a>,
    indexes: Indexes<'a>,
    /// False in a dry run before the first import.
    is_here: bool,
    /// Whether this is a proxy in no group that fails for what it has not stored.
    is_offline: bool,
    /// As `repo set --include` takes them.
    includes: Vec<String>,
    reserved: Vec<String>,
    assigned: Vec<Selection>,
    /// The source's repositories that have failed, with the reason. They are not asked again.
    failing: RefCell<BTreeMap<String, String>>,
}

impl<'a> Comparison<'a> {
    /// Returns what differs, each with its mend.
    pub(super) async fn run(&'a self, tally: &mut Tally) -> anyhow::Result<Vec<String>> {
        let stored = settings::stored(self.importer.api, self.group).await?;
        let texts =
            |key| items(&stored, key).filter_map(Value::as_str).map(str::to_owned).collect::<Vec<_>>();
        let is_lone_proxy = self.group.is_proxy() && stored.get("upstream").is_some_and(Value::is_string);
        let asking = Asking {
            comparison: self,
            indexes: Indexes::new(self.importer),
            is_here: is_lone_proxy || items(&stored, "includes").next().is_some(),
            is_offline: is_lone_proxy && stored.get("offline") == Some(&Value::Bool(true)),
            includes: texts("includes"),
            reserved: texts("reserved"),
            assigned: items(&stored, "assigned").filter_map(|it| Selection::deserialize(it).ok()).collect(),
            failing: RefCell::default(),
        };
        let subjects = self.subjects(tally)?;
        let show = stages::show();
        let mut progress = Progress { stage: "group", done: 0, total: subjects.len() as u64 };
        let verdicts = stream::iter(subjects).map(|subject| asking.judge(subject));
        let mut verdicts = verdicts.buffered(self.importer.options.jobs.into());
        let mut differences = Vec::new();
        while let Some(verdict) = verdicts.next().await {
            let verdict = match verdict {
                Ok(verdict) => verdict,
                // All others would fail alike, and each might take long.
                Err(error) => {
                    differences.push(format!(
                        "{} fails, so its comparison ends here: {error:#}",
                        self.group.target()
                    ));
                    break;
                }
            };
            differences.extend(verdict.differences);
            tally.warnings.extend(verdict.warning);
            if let Some(Package { file, publishers, .. }) = verdict.public {
                for publisher in publishers {
                    tally.public.entry(publisher.target()).or_default().insert(file.package.clone());
                }
            }
            progress.done += 1;
            show(progress);
        }
        drop(verdicts);
        for (name, reason) in asking.failing.take() {
            differences.push(format!(
                "{} cannot be compared with {name}, which fails at the source: {reason}",
                self.group.target()
            ));
        }
        Ok(differences)
    }

    fn subjects(&self, tally: &mut Tally) -> anyhow::Result<Vec<Subject<'a>>> {
        let mut packages = BTreeMap::<String, Package<'a>>::new();
        let mut is_cut = false;
        for member in self.members.iter().copied().filter(|it| !it.is_proxy()) {
            for file in self.files(member)? {
                if packages.len() >= PACKAGES_MAX && !packages.contains_key(&file.package) {
                    is_cut = true;
                    continue;
                }
                packages.entry(file.package.clone()).or_default().add(member, file);
            }
        }
        let cut = || format!("only {PACKAGES_MAX} packages of {} are compared", self.group.target());
        tally.warnings.extend(is_cut.then(cut));
        let mut samples = Vec::new();
        for proxy in self.members.iter().copied().filter(|it| it.is_proxy()) {
            // By the hash of the package, so that each run takes the same ones, from all over the list.
            let mut sample = BTreeMap::new();
            for file in self.files(proxy)? {
                match packages.get_mut(&file.package) {
                    Some(package) => package.fetched.push(file),
                    None => drop(sample.insert(Digest::sha256(file.package.as_bytes()), file)),
                }
                if sample.len() > SAMPLE_FILES {
                    sample.pop_last();
                }
            }
            samples.extend(sample.into_values().map(|file| Subject::Fetched(proxy, file)));
        }
        Ok(packages.into_values().map(Subject::Own).chain(samples).collect())
    }

    /// Those that an index lists. Maven lists only the last build of a snapshot, so snapshots are left out.
    fn files(&self, member: &'a Repository) -> anyhow::Result<impl Iterator<Item = Located>> {
        let assets = self.inventories.get(&member.source_name).map(|it| it.read()).transpose()?;
        let files = assets.into_iter().flatten().filter_map(|asset| member.format?.locate(&asset.ok()?.path));
        Ok(files.filter(|file| file.index.as_ref().is_some_and(|index| !index.contains("SNAPSHOT/"))))
    }
}

impl<'a> Package<'a> {
    fn add(&mut self, publisher: &'a Repository, file: Located) {
        self.versions.insert(file.version.clone());
        self.file = file;
        if self.publishers.last().is_none_or(|last| last.source_name != publisher.source_name) {
            self.publishers.push(publisher);
        }
    }
}

impl<'a> Asking<'a> {
    /// Fails if a repository here does.
    async fn judge(&self, subject: Subject<'a>) -> anyhow::Result<Verdict<'a>> {
        match subject {
            Subject::Own(package) => self.judge_own(package).await,
            Subject::Fetched(proxy, file) => self.judge_fetched(proxy, &file).await,
        }
    }

    async fn judge_own(&self, package: Package<'a>) -> anyhow::Result<Verdict<'a>> {
        let Comparison { group, members, .. } = self.comparison;
        let (file, target) = (&package.file, group.target());
        let name = &file.package;
        let served = self.here(group, file).await?;
        let mut verdict = Verdict::default();
        let mut own = Listed::default();
        for publisher in &package.publishers {
            let listed = self.here(publisher, file).await?;
            if let Some(lacking) = shown(listed.versions.difference(&served.versions)) {
                verdict.differences.extend(self.of_unlisted(publisher, name, &lacking));
            }
            own.extend(listed);
        }
        if is_reserved(&self.reserved, name) || !members.iter().any(|it| it.is_proxy()) {
            return Ok(verdict);
        }
        for publisher in &package.publishers {
            own.extend(self.there(publisher, file).await);
        }
        let mut public = Listed::default();
        for proxy in members.iter().filter(|it| it.is_proxy()) {
            public.extend(self.there(proxy, file).await);
        }
        let is_public = !public.versions.is_empty() || !package.fetched.is_empty();
        let before = self.there(group, file).await;
        if let Some(versions) = shown(served.changed_from(&before).intersection(&package.versions)) {
            verdict.differences.push(format!(
                "{target} serves your {name} {versions}, where the source's group served other content. To serve that again, run `gossamer package delete --forget` on yours, and --exclude it from the import. To keep yours, confirm with `gossamer repo set {target} --reserve {name}`"
            ));
        }
        let mut hidden = before.versions;
        hidden.extend(public.versions);
        let used = package.fetched.iter().filter(|it| !served.has(it) && !own.has(it));
        hidden.extend(used.map(|it| it.version.clone()));
        hidden.retain(|it| {
            ![&package.versions, &own.versions, &served.versions].iter().any(|all| all.contains(it))
        });
        let is_of_images = group.format == Some(Format::Images);
        if let Some(versions) = shown(hidden.iter()) {
            let keep = if is_of_images {
                "To serve those instead, delete your image, and --exclude it from the import".to_owned()
            } else {
                format!("`gossamer repo set {target} --merge {name}` serves them too")
            };
            verdict.differences.push(format!(
                "{name} is published in {target}, which hides its public versions {versions}. {keep}. If they are a stranger's, confirm with `--reserve {name}`"
            ));
        }
        verdict.public = (!is_of_images && (is_public || !hidden.is_empty())).then_some(package);
        Ok(verdict)
    }

    /// An image has all its tags from one member, so whoever has chosen that has given up the others.
    fn of_unlisted(&self, publisher: &Repository, name: &str, versions: &str) -> Option<String> {
        let group = self.comparison.group;
        let (target, member) = (group.target(), publisher.target());
        let lacks = format!("{target} does not list {name} {versions} of {member}");
        if group.format != Some(Format::Images) {
            return Some(format!(
                "{lacks}: `gossamer repo set {target} --assign {member}={name}` takes it from there"
            ));
        }
        let is_chosen = self.assigned.iter().any(|it| is_reserved(&it.names, name));
        (!is_chosen).then(|| format!(
            "{lacks}, since an image comes from one member: copy them there with `gossamer repo promote`, or choose \
             with `gossamer repo set {target} --assign MEMBER={name}`"
        ))
    }

    async fn judge_fetched(&self, proxy: &Repository, file: &Located) -> anyhow::Result<Verdict<'a>> {
        let Comparison { importer, group, .. } = self.comparison;
        let mut verdict = Verdict::default();
        if !self.is_here || is_reserved(&self.reserved, &file.package) {
            return Ok(verdict);
        }
        let served = self.here(group, file).await;
        let served = if self.is_offline { served.unwrap_or_default() } else { served? };
        if served.has(file) {
            return Ok(verdict);
        }
        let (Located { package, version, .. }, target, member) = (file, group.target(), proxy.target());
        let lacks = format!(
            "{target} does not list {package} {version}, which builds have got from {}",
            proxy.source_name
        );
        if self.has_left_out(proxy) {
            let mend = format!("gossamer repo set {target} --include {member}");
            verdict.differences.push(format!("{lacks}. It does not include that: run `{mend}`"));
        } else if self.here(proxy, file).await.is_ok_and(|listed| listed.has(file)) {
            let mend = match group.format {
                Some(Format::Images) => format!("--assign {member}={package}"),
                _ => format!("--merge {package}"),
            };
            let mend = format!("gossamer repo set {target} {mend}");
            verdict.differences.push(format!("{lacks}. Another member has the name: run `{mend}`"));
        } else if caches::is_fetched(importer.api, proxy, file).await? {
            let needs_index = !file.is_found_by_path && group.format != Some(Format::Images);
            verdict.warning = needs_index.then(|| format!(
                "{lacks}. It is stored, but only a lock file with its URL finds it. If the upstream has not withdrawn it for a reason, run `gossamer repo set {member} --relist {package}@{version}`"
            ));
        // Old artifacts are often in no index.
        } else if !file.is_found_by_path || self.there(proxy, file).await.has(file) {
            verdict
                .differences
                .push(format!("{lacks}. Its upstream does not offer it: import again with --with-caches"));
        }
        Ok(verdict)
    }

    /// Whether the group here lacks a member that it has at the source, as after an import that has excluded it.
    fn has_left_out(&self, proxy: &Repository) -> bool {
        let Role::Group { members, .. } = &self.comparison.group.role else { return false };
        let is_proxy = |inclusion: &String| inclusion.split('=').next() == Some(&proxy.target());
        members.contains(&proxy.source_name) && !self.includes.iter().any(is_proxy)
    }

    async fn here(&self, repository: &Repository, file: &Located) -> anyhow::Result<Listed> {
        if !self.is_here {
            return Ok(Listed::default());
        }
        self.indexes
            .read(Side::Here, repository, file)
            .await
            .map_err(|error| error.context(file.package.clone()))
    }

    async fn there(&self, repository: &Repository, file: &Located) -> Listed {
        let name = &repository.source_name;
        if self.comparison.dead.contains(&name.as_str()) || self.failing.borrow().contains_key(name) {
            return Listed::default();
        }
        self.indexes.read(Side::Source, repository, file).await.unwrap_or_else(|error| {
            // A blocked proxy fails for what it has not stored.
            if !repository.is_offline {
                self.failing.borrow_mut().insert(name.clone(), format!("{error:#}"));
            }
            Listed::default()
        })
    }
}

/// None for none.
fn shown<'a>(versions: impl Iterator<Item = &'a String>) -> Option<String> {
    let all: Vec<_> = versions.map(String::as_str).collect();
    let (first, rest) = all.split_at(all.len().min(VERSIONS_SHOWN_MAX));
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    (!first.is_empty()).then(|| first.join(", ") + &more)
}
