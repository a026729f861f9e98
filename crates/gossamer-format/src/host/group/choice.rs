//! Finds out who has published a name and whom the caller may read, and explains the result.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_sdk::Digest;
use gossamer_sdk::files::calls::{Package, Survey, Surveyed};

use super::member::{self, Member, Publication};
use super::source::{Mark, Record, Recorded};
use super::stored::{AllRecords, Records, Stored};
use super::{Group, as_plugin, short};
use crate::host::notes;
use crate::host::store::Repository;
use crate::{Error, Result};

/// Of a nested name.
const SEGMENTS_MAX: usize = 32;

/// Where one name may come from.
pub(super) struct Choice<'a> {
    pub(super) package: String,
    pub(super) publications: Vec<Publication<'a>>,
    /// The publishers whose files count. Only an assignment makes them several.
    pub(super) owners: Vec<&'a Member>,
    /// In the order in which they are asked.
    pub(super) upstreams: Vec<&'a Member>,
    /// The last of `upstreams`, which are no source of the package. They supply only a version that a client names.
    pub(super) fallbacks: Vec<&'a Member>,
    pub(super) recorded: Recorded<'a>,
    /// The upstreams that are recorded beside the first source.
    pub(super) further_sources: Vec<&'a Member>,
    /// Whether a purge has freed the name since it was recorded.
    pub(super) is_freed: bool,
    /// What the group that is asked has recorded itself.
    pub(super) record: Option<Stored>,
    members: &'a [Member],
    readable: Vec<&'a Member>,
    /// What the members that were asked have said.
    outcomes: BTreeMap<&'a str, String>,
}

/// All names that the members have or had, for work that is about many.
pub(super) struct Names<'a> {
    pub(super) published: BTreeMap<String, Vec<&'a Member>>,
    surveyed: Vec<Surveyed>,
    records: AllRecords,
}

impl Group {
    /// What each member has of a package and of the names that contain it. With `has_all`, a last revision is that of
    /// the whole member.
    pub(super) async fn survey(&self, package: &str, has_all: bool) -> Result<Vec<Surveyed>> {
        let repositories = self
            .members
            .iter()
            .map(|member| self.host.own_part(&member.repository, package))
            .collect::<Result<_>>()?;
        let survey = Survey { repositories, packages: self.surveyed_packages(package, has_all)? };
        Ok(self.caller.clone().scope(self.host.context.registry.survey(&survey)).await?)
    }

    pub(super) fn surveyed_packages(&self, package: &str, has_all: bool) -> Result<Vec<Option<Package>>> {
        let names = self.containing(package)?.into_iter().chain(has_all.then_some(""));
        names.map(|name| Ok(self.host.own_query(name)?.package)).collect()
    }

    /// The package, and the names that hide it.
    pub(super) fn containing<'a>(&self, package: &'a str) -> Result<Vec<&'a str>> {
        let ends = package.match_indices('/').filter(|_| self.host.description.nests_names);
        let names = ends.filter_map(|(end, _)| package.get(..end)).chain([package]);
        let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
        if names.len() > SEGMENTS_MAX { Err(Error::not_found(package)) } else { Ok(names) }
    }

    pub(super) async fn choose(&self, package: &str) -> Result<Choice<'_>> {
        Ok(self.survey_and_choose(package, false).await?.1)
    }

    /// `has_all` is as for [`survey`](Self::survey).
    pub(super) async fn survey_and_choose(
        &self,
        package: &str,
        has_all: bool,
    ) -> Result<(Vec<Surveyed>, Choice<'_>)> {
        let (surveyed, records) =
            futures::try_join!(self.survey(package, has_all), self.records(package, None))?;
        let of_nothing = Digest::sha256(b"");
        let names = self.containing(package)?;
        let mut publications = Vec::new();
        for (member, Surveyed { revisions, .. }) in self.members.iter().zip(&surveyed) {
            let present = names.iter().zip(revisions).filter(|(_, revision)| **revision != of_nothing);
            publications.extend(present.map(|(name, _)| Publication { member, name: (*name).to_owned() }));
        }
        let choice = self.decide(package, publications, records, &surveyed).await?;
        self.remember_owner(&choice).await;
        Ok((surveyed, choice))
    }

    pub(super) async fn names(&self) -> Result<Names<'_>> {
        let mut published = BTreeMap::<_, Vec<_>>::new();
        for member in &self.members {
            for name in self.host.own_names(&member.repository).await? {
                published.entry(name).or_default().push(member);
            }
        }
        Ok(Names { published, surveyed: self.survey("", false).await?, records: self.all_records().await? })
    }

    /// Like [`choose`](Self::choose), but mostly without a request.
    pub(super) async fn choose_among<'a>(&'a self, package: &str, names: &Names<'a>) -> Result<Choice<'a>> {
        let mut publications = Vec::new();
        for name in self.containing(package)? {
            let members = names.published.get(name).into_iter().flatten();
            publications.extend(members.map(|member| Publication { member, name: name.to_owned() }));
        }
        let records = self.records(package, Some(&names.records)).await?;
        let is_unlisted = |Record { name, mark, .. }: &Record<'_>| {
            let source = mark.find(&self.members, name);
            matches!(mark, Mark::Publisher(_))
                && source.is_some_and(|source| publications.iter().all(|it| it.member != source))
        };
        // A member that was deleted lists no names, but may still hold those that it has released.
        if records.all.iter().any(is_unlisted) {
            return self.choose(package).await;
        }
        self.decide(package, publications, records, &names.surveyed).await
    }

    async fn decide<'a>(
        &'a self,
        package: &str,
        mut publications: Vec<Publication<'a>>,
        records: Records<'a>,
        surveyed: &[Surveyed],
    ) -> Result<Choice<'a>> {
        publications.retain(|publication| publication.member.admits(package));
        let recorded = Recorded::decide(&self.members, package, &publications, &records.all);
        let owners = self.owners(package, &publications, &recorded, records.own.as_ref()).await?;
        let mut upstreams = member::upstreams(&self.members, package, &publications, recorded.upstream());
        upstreams.retain(|member| recorded.allows(member));
        let record = records.all.iter().find(|record| record.name == package);
        let mut further_sources = upstreams.clone();
        further_sources.retain(|member| record.is_some_and(|it| it.mark.has_further(member, package)));
        Ok(Choice {
            further_sources,
            is_freed: false,
            package: package.to_owned(),
            owners,
            upstreams,
            fallbacks: Vec::new(),
            publications,
            recorded,
            record: records.own,
            members: &self.members,
            readable: self.readable(surveyed),
            outcomes: BTreeMap::new(),
        })
    }

    /// The members that the caller may pull from, with all groups on the way. The core has checked this group.
    pub(super) fn readable(&self, surveyed: &[Surveyed]) -> Vec<&Member> {
        let allowed = self.members.iter().zip(surveyed).filter(|(_, answer)| answer.may_pull);
        let allowed: BTreeSet<_> = allowed.map(|(member, _)| &member.repository).collect();
        self.members
            .iter()
            .filter(|member| member.path().skip(1).all(|step| allowed.contains(&step.repository)))
            .collect()
    }

    /// The published names that the caller gets, each with the members that supply it.
    pub(in crate::host) async fn visible(&self) -> Result<BTreeMap<String, Vec<Repository>>> {
        as_plugin(async {
            let names = self.names().await?;
            let mut visible = BTreeMap::new();
            for (name, publishers) in &names.published {
                let suppliers = self.choose_among(name, &names).await?.readable_owners();
                for supplier in suppliers.into_iter().filter(|owner| publishers.contains(owner)) {
                    visible.entry(name.clone()).or_insert_with(Vec::new).push(supplier.repository.clone());
                }
            }
            Ok(visible)
        })
        .await
    }

    /// Tells the client, and with that `explain`, what became of each member that it may read.
    pub(super) fn explain(&self, choice: &Choice<'_>) {
        let members =
            member::concerned(&self.members, "").into_iter().filter(|member| choice.may_read(member));
        let concerned = member::concerned(&self.members, &choice.package);
        let lines = members.map(|member| {
            let outcome = if concerned.contains(&member) {
                choice.outcome(member)
            } else {
                "is not included for this name"
            };
            format!("{} {}", member.name(), outcome.replace(';', ","))
        });
        notes::set("gossamer-members", &lines.collect::<Vec<_>>().join("; "));
    }
}

impl<'a> Choice<'a> {
    pub(super) fn may_read(&self, member: &Member) -> bool {
        self.readable.contains(&member)
    }

    pub(super) fn readable_owners(&self) -> Vec<&'a Member> {
        self.owners.iter().copied().filter(|owner| self.may_read(owner)).collect()
    }

    /// The owners whose files the caller gets. Refuses a caller who may read none.
    pub(super) fn suppliers(&self) -> Result<Vec<&'a Member>> {
        self.require_source()?;
        let readable = self.readable_owners();
        if readable.is_empty() && !self.owners.is_empty() { Err(self.hidden()) } else { Ok(readable) }
    }

    /// Refuses a name whose source is gone. That is not 404, after which clients would look elsewhere.
    pub(super) fn require_source(&self) -> Result<()> {
        let has_supplier = !self.owners.is_empty() || !self.upstreams.is_empty();
        if has_supplier || !matches!(self.recorded, Recorded::Gone { .. }) {
            return Ok(());
        }
        let reason = format!(
            "{} belongs to a source that this group no longer has, and another may be a stranger's; `{}` names a new one",
            self.package,
            self.assignment()
        );
        notes::set("gossamer-refusal", &reason);
        Err(Error::new(403, reason))
    }

    /// The command that gives the name another source.
    fn assignment(&self) -> String {
        let group = self.members.last().map_or("GROUP", Member::name);
        format!("gossamer repo set {group} --assign MEMBER={}", self.package)
    }

    /// Whether only the patterns of another member keep the name from this one's upstream.
    fn is_claimed_from(&self, member: &Member) -> bool {
        member.settings.upstream.is_some()
            && self.publications.is_empty()
            && member.admits(&self.package)
            && !self.upstreams.contains(&member)
            && member::is_claimed_from(self.members, member, &self.package, false)
    }

    pub(super) fn has_published(&self, member: &Member) -> bool {
        self.publications.iter().any(|publication| publication.member == member)
    }

    pub(super) fn note(&mut self, member: &'a Member, outcome: impl Into<String>) {
        self.outcomes.insert(member.name(), outcome.into());
    }

    /// Notes why a member's upstream has not supplied something, and returns what the caller may hear of that.
    pub(super) fn note_error(&mut self, member: &'a Member, error: Error) -> Error {
        let verb = match error.status() {
            404 => "lacks it",
            403 => "withholds it",
            _ => "fails",
        };
        self.note(member, format!("{verb}: {:.160}", error.to_string()));
        match error {
            _ if !self.may_read(member) => {
                Error::new(503, "a member of this group that you may not read is failing")
            }
            Error::Refused { status: 403, reason }
                if member.groups().iter().any(|it| it.settings.minimum_age_seconds > 0) =>
            {
                let strict: Vec<_> = member
                    .path()
                    .filter(|it| it.settings.minimum_age_seconds > 0)
                    .map(|it| short(&it.repository))
                    .collect();
                Error::new(403, format!("{}: {reason}", strict.join(" or ")))
            }
            Error::Refused { status, reason } => Error::new(status, format!("{}: {reason}", member.name())),
            Error::Coded { status, code, reason } => {
                Error::Coded { status, code, reason: format!("{}: {reason}", member.name()) }
            }
            Error::Limited { .. } | Error::Needs(_) => error,
        }
    }

    /// Not 404, after which clients would look elsewhere. The core asks a visitor to log in.
    pub(super) fn hidden(&self) -> Error {
        let reason = format!(
            "{} belongs to a member of this group that you, or your token, may not read",
            self.package
        );
        notes::set("gossamer-refusal", &reason);
        Error::new(403, reason)
    }

    pub(super) fn missing(&self, what: &str) -> Error {
        let reserving =
            self.readable.iter().find(|it| it.admits(&self.package) && it.reserves(&self.package));
        if let Some(member) = reserving.filter(|_| self.publications.is_empty()) {
            let name = member.name();
            let reason = format!(
                "{what} is not published, and {name} reserves its name; `gossamer repo set {name} --remove --reserve PATTERN` frees it"
            );
            return Error::new(404, reason);
        }
        if self.members.iter().any(|member| self.is_claimed_from(member)) {
            let reason = format!(
                "{what} is missing in the member whose patterns it matches; `{}` takes it from another",
                self.assignment()
            );
            return Error::new(404, reason);
        }
        Error::new(404, format!("no member of this group supplies {what}; `gossamer explain` tells why"))
    }

    fn outcome(&self, member: &Member) -> &str {
        match self.outcomes.get(member.name()) {
            Some(outcome) => outcome,
            None if self.owners.contains(&member) => "has published the name, but does not supply this",
            None if self.has_published(member) => "has published the name, but it belongs to another member",
            None if member.reserves(&self.package) => "reserves the name",
            None if member.settings.upstream.is_none() => "has not published the name",
            None if self.upstreams.contains(&member) => "is not asked, since an earlier member has decided",
            None if !self.recorded.allows(member) => {
                "is not asked, since the name's source has left the group"
            }
            None if self.is_claimed_from(member) => {
                "is not asked, since the name matches another member's patterns"
            }
            None => "is not asked, since a member has published or reserved the name, or has it assigned",
        }
    }
}
