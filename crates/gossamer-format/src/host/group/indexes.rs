//! Renders a group's index from the files that its downloads would lead to.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use futures::FutureExt as _;
use gossamer_sdk::Digest;
use gossamer_sdk::files::calls::Surveyed;

use super::choice::Choice;
use super::member::{self, Member};
use super::{Group, as_plugin};
use crate::host::additions::Additions;
use crate::host::answer::Rendered;
use crate::host::index::Rendering;
use crate::host::proxy::{Offer, Remote, Supply};
use crate::host::store::{Rows, hashed};
use crate::host::{notes, reusable};
use crate::{Error, File, Kind, Lookup, Result};

/// An upstream that has something for a lookup.
struct Supplier<'a> {
    member: &'a Member,
    remote: Remote,
    supply: Supply,
    own: Arc<Rows>,
}

/// What one upstream has of one package.
#[derive(Default)]
struct Share {
    listed: Vec<File>,
    /// The names of files that no later upstream may supply, although they may not be listed: those that its minimum
    /// age withholds, and those that it has served.
    withheld: Vec<String>,
}

impl Group {
    pub(in crate::host) async fn index(
        &self,
        lookup: &Lookup,
        url: &str,
        additions: Additions,
    ) -> Result<Arc<Rendered>> {
        as_plugin(async {
            let has_all = lookup.package.is_empty() || lookup.also.is_some();
            let (surveyed, mut choice) = self.survey_and_choose(&lookup.package, has_all).await?;
            let members = self.members.iter().zip(&surveyed);
            reusable::note_members(
                members.map(|(it, answer)| (&it.repository, &*it.settings, answer.may_pull)),
            );
            // Who had a name first is in a record of no package.
            if choice.publications.len() > 1 && !lookup.package.is_empty() {
                reusable::forbid();
            }
            let rendered = self.render((lookup, additions), url, &surveyed, &mut choice).await;
            self.explain(&choice);
            rendered
        })
        .await
    }

    async fn render<'a>(
        &'a self,
        (lookup, additions): (&Lookup, Additions),
        url: &str,
        surveyed: &[Surveyed],
        choice: &mut Choice<'a>,
    ) -> Result<Arc<Rendered>> {
        let suppliers =
            if lookup.package.is_empty() { self.readable(surveyed) } else { choice.suppliers()? };
        for owner in suppliers {
            choice.note(owner, "answers with what it has published");
        }
        match &lookup.upstream {
            Some(index) if lookup.is_of_one_version => self.keep_with_source(choice, index).boxed().await?,
            Some(index) => self.settle_source(choice, index).boxed().await?,
            None => {}
        }
        let (suppliers, failure) = self.upstreams_with(lookup, choice).await?;
        if let Some(failure) = failure {
            let has_files =
                |answer: &Surveyed| answer.may_pull && answer.revisions.last() != Some(&Digest::sha256(b""));
            if suppliers.is_empty() && !surveyed.iter().any(has_files) {
                return Err(failure);
            }
            reusable::forbid();
            notes::warn(&format!("the packages of a member are left out: {failure}"));
        }
        let mut state = Vec::new();
        for (member, answer) in self.members.iter().zip(surveyed) {
            state.extend(
                answer.revisions.iter().chain(&member.settings.revision).flat_map(|digest| digest.as_bytes()),
            );
            state.push(u8::from(choice.owners.contains(&member)));
        }
        let supplies: Vec<_> = suppliers
            .iter()
            .map(|it| {
                (
                    it.member.name(),
                    it.supply.state(),
                    it.remote.purge_state(),
                    it.remote.has_vanished(&lookup.package),
                )
            })
            .collect();
        let rendering = Rendering {
            repository: &self.repository,
            settings: &self.settings,
            lookup,
            url,
            audience: surveyed.iter().map(|answer| if answer.may_pull { '1' } else { '0' }).collect(),
            state: hashed(&format!("{} {supplies:?}", hex::encode(state))),
            additions,
        };
        let choice = &*choice;
        let content = async {
            let own = self.own_files(lookup, choice).await?;
            let mut offer = self.offer(lookup, choice, suppliers).await?;
            // That a later upstream withholds the version does not matter then.
            if own
                .iter()
                .chain(&offer.files)
                .any(|file| file.kind != Kind::Pointer && Some(&file.version) == lookup.version.as_ref())
            {
                offer.of_version = None;
            }
            Ok((own, offer))
        };
        self.host.render_once(rendering, content.boxed()).await
    }

    /// The first upstream that has the package, and those that are merged with it. An index of all packages goes without
    /// those that fail, and the first failure is returned beside: a download still asks them first.
    async fn upstreams_with<'a>(
        &self,
        lookup: &Lookup,
        choice: &mut Choice<'a>,
    ) -> Result<(Vec<Supplier<'a>>, Option<Error>)> {
        let mut failure = None;
        let package = lookup.package.as_str();
        let mut suppliers = Vec::<Supplier<'a>>::new();
        let upstreams = if lookup.upstream.is_some() { choice.upstreams.clone() } else { Vec::new() };
        for &member in &upstreams {
            if suppliers.first().is_some_and(|first| !self.unites(first.member, member, package)) {
                continue;
            }
            if choice.fallbacks.contains(&member) && !(lookup.is_of_one_version && suppliers.is_empty()) {
                continue;
            }
            let may_hide = !choice.may_read(member)
                || (upstreams.last() != Some(&member) && !self.host.description.merges_upstreams);
            match self.supplier(member, lookup, choice, may_hide).await {
                Err(error) if error.is_miss() => drop(choice.note_error(member, error)),
                Err(error) if package.is_empty() => {
                    failure = failure.or(Some(choice.note_error(member, error)))
                }
                Err(error) => return Err(choice.note_error(member, error)),
                Ok(_) if !package.is_empty() && !choice.may_read(member) => {
                    let is_all = suppliers.is_empty() && choice.owners.is_empty();
                    return if is_all { Err(choice.hidden()) } else { Ok((suppliers, None)) };
                }
                Ok(supplier) => {
                    choice.note(member, "answers from its upstream");
                    suppliers.push(supplier);
                }
            }
        }
        Ok((suppliers, failure))
    }

    /// 404 if the upstream lacks the package. One that `may_hide` others must list some of it, or have served it.
    async fn supplier<'a>(
        &self,
        member: &'a Member,
        lookup: &Lookup,
        choice: &Choice<'_>,
        may_hide: bool,
    ) -> Result<Supplier<'a>> {
        let package = lookup.package.as_str();
        let remote = self.remote_for(member, choice).await?;
        let own = if package.is_empty() || choice.has_published(member) {
            self.host.own_rows(&member.repository, package).await?
        } else {
            Arc::new(Rows::none())
        };
        let supply = remote.supply(lookup, &own).boxed().await?;
        let lack = match &supply {
            Supply::Nothing(reason) => Some(reason.clone().unwrap_or_else(|| Error::not_found(package))),
            Supply::Index(digest) if may_hide && !package.is_empty() => {
                let is_listed = remote.lists(*digest, package).await?;
                (!is_listed).then(|| Error::new(404, "its index lists no file"))
            }
            Supply::Index(_) | Supply::Fetched(_) => None,
        };
        let index = lookup.upstream.as_deref().unwrap_or_default();
        if let Some(lack) = lack
            && !(may_hide && remote.keeps(package, index).await?)
        {
            return Err(lack);
        }
        Ok(Supplier { member, remote, supply, own })
    }

    /// Of two files with one name, the first counts.
    async fn own_files(&self, lookup: &Lookup, choice: &Choice<'_>) -> Result<Vec<File>> {
        let mut files = Vec::new();
        let superseded = self.superseded(&choice.owners, &lookup.package).await?;
        for owner in choice.suppliers()? {
            let counts =
                |file: &&File| !superseded.iter().any(|(of, it)| *of == owner && it.name == file.name);
            files.extend(
                self.host.own_rows(&owner.repository, &lookup.package).await?.files().filter(counts).cloned(),
            );
        }
        let prefix = if lookup.package.is_empty() { Some("") } else { lookup.also.as_deref() };
        let Some(prefix) = prefix else { return Ok(files) };
        let names = if lookup.package.is_empty() { Some(self.names().await?) } else { None };
        for member in member::concerned(&self.members, "") {
            let rows = self.host.rows(member.repository.content(), "", prefix).await?;
            let packages: BTreeSet<_> = rows.files().map(|file| file.package.as_str()).collect();
            let mut supplied = BTreeSet::new();
            for package in packages {
                let choice = match &names {
                    Some(names) => self.choose_among(package, names).await?,
                    None => self.choose(package).await?,
                };
                supplied.extend(choice.readable_owners().contains(&member).then_some(package));
            }
            files.extend(rows.files().filter(|file| supplied.contains(file.package.as_str())).cloned());
        }
        Ok(files)
    }

    async fn offer(
        &self,
        lookup: &Lookup,
        choice: &Choice<'_>,
        suppliers: Vec<Supplier<'_>>,
    ) -> Result<Offer> {
        if suppliers.is_empty() {
            // As in the member itself, a Python project without files has an empty page.
            let has_page = self.host.is_embedded() && !choice.owners.is_empty();
            return Ok(if has_page {
                Offer::default()
            } else {
                Offer::nothing(choice.missing(&lookup.package))
            });
        }
        let mut sum = Offer::default();
        let mut packages = BTreeMap::<String, Vec<(&Member, Share)>>::new();
        let last = suppliers.last().map(|supplier| supplier.member);
        let index = lookup.upstream.as_deref().unwrap_or_default();
        for Supplier { member, remote, supply, own } in suppliers {
            sum.release_memory();
            let mut offer = remote.offer(supply, lookup, &own).boxed().await?;
            // A download leads to what this member has stored, so no later one may describe it.
            if last != Some(member) {
                offer.withheld.extend(remote.kept(&lookup.package, index).await?);
            }
            for (package, share) in shares(&mut offer, &lookup.package) {
                packages.entry(package).or_insert_with(|| Vec::with_capacity(1)).push((member, share));
            }
            if choice.may_read(member) {
                sum.add_conditions(offer);
            }
        }
        let names = if lookup.package.is_empty() { Some(self.names().await?) } else { None };
        for (package, shares) in packages {
            sum.files.extend(match &names {
                Some(names) => {
                    let mut choice = self.choose_among(&package, names).await?;
                    if shares.iter().any(|(member, _)| Some(*member) != choice.recorded.upstream()) {
                        self.keep_with_source(&mut choice, index).await?;
                        choice.upstreams.retain(|member| !choice.fallbacks.contains(member));
                    }
                    self.unite(&choice, shares).await?
                }
                None => self.unite(choice, shares).await?,
            });
        }
        Ok(sum)
    }

    /// Each file is that of the first upstream that has it, even if it is withheld or no longer listed there.
    async fn unite(&self, choice: &Choice<'_>, mut shares: Vec<(&Member, Share)>) -> Result<Vec<File>> {
        let is_hidden = !choice.owners.is_empty() && choice.readable_owners().is_empty();
        shares.retain(|(member, _)| !is_hidden && choice.upstreams.contains(member));
        let Some(&(first, _)) = shares.first() else { return Ok(Vec::new()) };
        shares.retain(|(member, _)| *member == first || self.unites(first, member, &choice.package));
        let published = self.published_versions(choice).await?;
        let mut seen = HashSet::new();
        let mut files = Vec::new();
        for (_, mut share) in shares.into_iter().take_while(|(member, _)| choice.may_read(member)) {
            share.listed.retain(|file| !seen.contains(&file.name));
            seen.extend(share.listed.iter().map(|file| file.name.clone()).chain(share.withheld));
            files.append(&mut share.listed);
        }
        files.retain(|file| !published.iter().any(|own| self.host.is_same_version(own, &file.version)));
        Ok(files)
    }
}

/// Takes the files of an offer, by package. In the index of one package, all count as its own.
fn shares(offer: &mut Offer, asked: &str) -> BTreeMap<String, Share> {
    let key = |package: &str| if asked.is_empty() { package } else { asked }.to_owned();
    let mut shares = BTreeMap::<_, Share>::new();
    // In an index of hundreds of thousands, most packages have one entry, and a list would begin with room for four.
    let new = || Share { listed: Vec::with_capacity(1), ..Share::default() };
    for file in std::mem::take(&mut offer.files) {
        shares.entry(key(&file.package)).or_insert_with(new).listed.push(file);
    }
    for (package, name) in offer.withheld.drain(..) {
        shares.entry(key(&package)).or_default().withheld.push(name);
    }
    shares
}
