//! Finds the member of a group of images that answers for a name, and records it.
//!
//! A record is a tag in the group's notes. One says from which member a name was served, and another that a member has
//! published a name that nobody gave it. Tags and manifests have only hashes of names, since everybody who may pull
//! from the group can read them.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_events::{CACHE_PRINCIPAL, Origin};
use gossamer_oci::{Digest, Reference, RepositoryName, Tag, media_type};
use gossamer_registry::{Author, Condition, Error, Page, PutManifest, Registry};
use gossamer_server_base::debug;
use gossamer_server_cache::cache::{Caches, Miss};
use gossamer_settings::images::{Candidate, Candidates, Choice, Holding, Layout, NOTES, Source, below};
use serde_json::json;
use time::OffsetDateTime;

const MEMBER_ANNOTATION: &str = "dev.gossamer.group.v1.member";

/// The notes of a group, and a tag in them.
type Place = (RepositoryName, Tag);

/// What the members have of one name in a group.
pub(crate) struct Holders<'a> {
    registry: &'a Registry,
    candidates: &'a Candidates,
    stored: Vec<&'a Candidate>,
    unconfirmed: Vec<&'a Candidate>,
    source: Source<'a>,
}

impl<'a> Holders<'a> {
    pub(crate) async fn read(registry: &'a Registry, candidates: &'a Candidates) -> Result<Self, Error> {
        let mut stored = Vec::new();
        for candidate in &candidates.all {
            if exists(registry, &candidate.repository).await? {
                stored.push(candidate);
            }
        }
        let source = match read_record(registry, place_of_source(candidates)).await? {
            Some(record) => {
                let is_its = |it: &&Candidate| Digest::sha256(record_of(it).as_bytes()) == record;
                candidates.all.iter().find(is_its).map_or(Source::Gone, Source::Member)
            }
            None => Source::Unused,
        };
        let mut unconfirmed = Vec::new();
        for member in stored.iter().copied().filter(|it| !it.is_cache && source != Source::Member(it)) {
            if read_record(registry, place_of_unconfirmed(candidates, member)).await?.is_some() {
                unconfirmed.push(member);
            }
        }
        Ok(Self { registry, candidates, stored, unconfirmed, source })
    }

    fn choice(&self) -> Choice<'a> {
        self.candidates.choose(|candidate| self.holding(candidate), self.source)
    }

    fn holding(&self, candidate: &Candidate) -> Holding {
        if self.unconfirmed.contains(&candidate) {
            Holding::Unconfirmed
        } else if self.stored.contains(&candidate) {
            Holding::Stored
        } else {
            Holding::Nothing
        }
    }

    /// The member that has published the name first, and still has it.
    pub(crate) async fn publisher(&self) -> Result<Option<&'a Candidate>, Error> {
        match self.choice() {
            Choice::Member(member) => Ok(Some(member).filter(|it| !it.is_cache && self.stored.contains(it))),
            Choice::Oldest(all) => self.oldest(all).await,
            Choice::FirstUpstream(_) | Choice::Unconfirmed(_) | Choice::Gone => Ok(None),
        }
    }

    pub(crate) fn is_stored(&self, candidate: &Candidate) -> bool {
        self.stored.contains(&candidate)
    }

    /// Whether the group has recorded that the name comes from this member.
    pub(crate) fn is_source(&self, member: &Candidate) -> bool {
        self.source == Source::Member(member)
    }

    /// Whether no upstream may be asked for the name.
    pub(crate) fn is_private(&self) -> bool {
        match self.choice() {
            Choice::Member(member) => !member.is_cache,
            Choice::Oldest(_) | Choice::Unconfirmed(_) | Choice::Gone => true,
            Choice::FirstUpstream(_) => self.candidates.is_reserved,
        }
    }

    /// Why no member may answer until the group's owner has decided. It names no member, which the client may not know.
    pub(crate) fn refusal(&self) -> Option<String> {
        let Candidates { group, name, .. } = self.candidates;
        match self.choice() {
            Choice::Unconfirmed(_) => Some(format!(
                "a member of the group has published {name}, and nobody has given it that name: serve it with \
                 `gossamer repo set {group} --reserve {name}`, or delete it in the member"
            )),
            Choice::Gone => self.refusal_of_lost_source(),
            Choice::Member(_) | Choice::Oldest(_) | Choice::FirstUpstream(_) => None,
        }
    }

    /// Not even a push through the group takes a name whose source has left.
    pub(crate) fn refusal_of_lost_source(&self) -> Option<String> {
        let Candidates { group, name, is_assigned, .. } = self.candidates;
        let is_open = matches!(self.choice(), Choice::Gone | Choice::Unconfirmed(_));
        (self.source == Source::Gone && is_open && !is_assigned).then(|| {
            format!(
                "{group}/{name} came from a repository that the group no longer includes for it: include that again, or \
                 name the new source with `gossamer repo set {group} --assign MEMBER={name}`"
            )
        })
    }

    /// Whether the name belongs to a member other than this repository, which has published it.
    pub(crate) fn is_taken_from(&self, repository: &RepositoryName) -> bool {
        match self.choice() {
            Choice::Member(member) | Choice::Unconfirmed(member) => {
                !member.is_cache && member.repository != *repository
            }
            Choice::Oldest(_) => true,
            Choice::FirstUpstream(_) | Choice::Gone => false,
        }
    }

    /// Whether a cache has the name, or has served it to the group before a clean-up.
    pub(crate) fn is_cached(&self) -> bool {
        matches!(self.source, Source::Member(member) if member.is_cache)
            || self.stored.iter().any(|it| it.is_cache)
    }

    /// Before a member gets its first content under the name. If this fails, so must the push.
    pub(crate) async fn note_new(&self, repository: &RepositoryName) -> Result<(), Error> {
        let member = self.candidates.all.iter().find(|it| it.repository == *repository);
        let Some(member) = member else { return Ok(()) };
        if self.source == Source::Member(member) || !self.candidates.needs_confirmation(self.source) {
            return Ok(());
        }
        self.write_record(place_of_unconfirmed(self.candidates, member), member).await
    }

    /// `asked` is the manifest that the client wants. An upstream that fails is never passed over.
    pub(crate) async fn member(
        &self,
        caches: Option<&Caches>,
        asked: Option<&Reference>,
    ) -> Result<Option<&'a Candidate>, Miss> {
        let upstreams = match self.choice() {
            Choice::Member(member) if member.is_cache => vec![member],
            Choice::Member(member) => return Ok(Some(member)),
            Choice::Oldest(all) => return Ok(self.oldest(all).await?),
            Choice::FirstUpstream(all) => all,
            Choice::Unconfirmed(_) | Choice::Gone => return Ok(None),
        };
        for (position, candidate) in upstreams.iter().enumerate() {
            let name = &candidate.repository;
            let Some(cache) = caches.and_then(|caches| caches.of(name)) else {
                return Err(Miss::Unavailable(
                    "this core cannot run a cache of the group: see `gossamer doctor`".into(),
                ));
            };
            let Some(proxied) = cache.proxied(name) else { continue };
            // The last one has only to answer the request itself.
            let is_last = position + 1 == upstreams.len();
            if is_last
                || self.stored.contains(candidate)
                || proxied.without_use().is_at_upstream(asked).await?
            {
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }

    async fn oldest(&self, all: Vec<&'a Candidate>) -> Result<Option<&'a Candidate>, Error> {
        let mut dated = Vec::new();
        for candidate in all {
            let first = first_push(self.registry, &candidate.repository).await?;
            dated.push((first.unwrap_or_else(OffsetDateTime::now_utc), candidate));
        }
        Ok(dated.into_iter().min_by_key(|(first, _)| *first).map(|(_, candidate)| candidate))
    }

    /// Without the record the choice is made again, so a full disk still serves.
    pub(crate) async fn record(&self, member: &Candidate) {
        if let Err(error) = self.try_to_record(member).await {
            debug!(group = self.candidates.group, %error, "Cannot record which member has a name");
        }
    }

    async fn try_to_record(&self, member: &Candidate) -> Result<(), Error> {
        if self.is_source(member) {
            return Ok(());
        }
        self.write_record(place_of_source(self.candidates), member).await
    }

    async fn write_record(&self, place: Option<Place>, member: &Candidate) -> Result<(), Error> {
        let Some((repository, tag)) = place else { return Ok(()) };
        let group = &self.candidates.group;
        let origin = Origin::External { principal: format!("{CACHE_PRINCIPAL}{group}") };
        let put = PutManifest {
            repository,
            reference: tag.into(),
            tags: Vec::new(),
            content_type: media_type::IMAGE_INDEX.parse().ok(),
            condition: Condition::default(),
            kept: Vec::new(),
            content: record_of(member).into(),
            author: Author { origin, traceparent: None, fence: None },
        };
        self.registry.put_manifest(put).await.map(drop)
    }
}

/// Whether a name would reach an upstream under another spelling of a private one.
pub(crate) async fn is_private_elsewhere(
    registry: &Registry,
    layout: &Layout,
    holders: &Holders<'_>,
) -> Result<bool, Error> {
    if holders.is_private() {
        return Ok(false);
    }
    for other in layout.other_spellings(holders.candidates) {
        if Holders::read(registry, &other).await?.is_private() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The stored repository from which a group serves a name. No upstream is asked, and nothing is recorded.
pub(crate) async fn stored_member(
    registry: &Registry,
    layout: &Layout,
    name: &RepositoryName,
) -> Result<Option<RepositoryName>, Error> {
    let Some(candidates) = layout.candidates(name.as_str()) else { return Ok(None) };
    let holders = Holders::read(registry, &candidates).await?;
    if is_private_elsewhere(registry, layout, &holders).await? {
        return Ok(None);
    }
    let chosen = match holders.choice() {
        Choice::Member(member) => vec![member],
        Choice::Oldest(all) => Vec::from_iter(holders.oldest(all).await?),
        Choice::FirstUpstream(all) => all,
        Choice::Unconfirmed(_) | Choice::Gone => Vec::new(),
    };
    Ok(chosen.into_iter().find(|it| holders.stored.contains(it)).map(|it| it.repository.clone()))
}

/// Gives a name to the member that has got a push through the group, also in the groups between them.
pub(crate) async fn record_upload(
    registry: &Registry,
    layout: &Layout,
    candidates: &Candidates,
    target: &RepositoryName,
) -> Result<(), Error> {
    let mut on_the_way = Some(candidates.clone());
    while let Some(candidates) = on_the_way {
        if let Some(member) = candidates.all.iter().find(|it| it.repository == *target) {
            Holders::read(registry, &candidates).await?.try_to_record(member).await?;
        }
        let next = layout.group(&candidates.group).and_then(|settings| settings.upload_to.as_ref());
        on_the_way = next.and_then(|member| layout.candidates(&format!("{member}/{}", candidates.name)));
    }
    Ok(())
}

/// Before a repository is deleted, since a stranger may have its name at an upstream.
pub(crate) async fn record_publisher(
    registry: &Registry,
    layout: &Layout,
    repository: &RepositoryName,
) -> Result<(), Error> {
    for candidates in layout.in_groups(repository) {
        let holders = Holders::read(registry, &candidates).await?;
        if let Some(publisher) = holders.publisher().await? {
            holders.try_to_record(publisher).await?;
        }
    }
    Ok(())
}

/// Before a member leaves a group or gets other patterns, for those of its names that nobody has pulled yet.
pub(crate) async fn record_names_of(registry: &Registry, layout: &Layout, member: &str) -> Result<(), Error> {
    for prefix in layout.stored_below(member) {
        for name in names_below(registry, &prefix).await? {
            let Ok(repository) = format!("{prefix}/{name}").parse::<RepositoryName>() else { continue };
            if layout.is_in_cache(repository.as_str()) {
                break;
            }
            for candidates in layout.in_groups(&repository) {
                let holders = Holders::read(registry, &candidates).await?;
                if holders.source == Source::Unused
                    && let Some(publisher) = holders.publisher().await?
                {
                    holders.try_to_record(publisher).await?;
                }
            }
        }
    }
    Ok(())
}

/// Also while a first push is under way, and after the last tag was deleted.
pub(crate) async fn exists(registry: &Registry, repository: &RepositoryName) -> Result<bool, Error> {
    match registry.tags(repository, &Page { after: None, limit: Some(1) }).await {
        Err(Error::NameUnknown(_)) => Ok(false),
        found => found.map(|_| true),
    }
}

async fn first_push(
    registry: &Registry,
    repository: &RepositoryName,
) -> Result<Option<OffsetDateTime>, Error> {
    let mut first = None;
    let mut after = String::new();
    loop {
        let rows = registry.digest_rows(repository.clone(), after).await?;
        let Some(last) = rows.last() else { return Ok(first) };
        after = last.digest.to_string();
        first = rows.iter().map(|row| row.pushed).chain(first).min();
    }
}

fn place_of_source(Candidates { group, name, .. }: &Candidates) -> Option<Place> {
    place(group, "member", name)
}

fn place_of_unconfirmed(candidates: &Candidates, member: &Candidate) -> Option<Place> {
    place(&candidates.group, "unconfirmed", member.repository.as_str())
}

fn place(group: &str, kind: &str, name: &str) -> Option<Place> {
    let tag = format!("{kind}.{}", Digest::sha256(name.as_bytes()).hex());
    Some((format!("{group}/{NOTES}").parse().ok()?, tag.parse().ok()?))
}

async fn read_record(registry: &Registry, place: Option<Place>) -> Result<Option<Digest>, Error> {
    let Some((notes, tag)) = place else { return Ok(None) };
    match registry.manifest(&notes, &tag.into()).await {
        Err(Error::ManifestUnknown(_)) => Ok(None),
        found => Ok(Some(found?.digest)),
    }
}

fn record_of(member: &Candidate) -> String {
    let annotations = json!({ MEMBER_ANNOTATION: Digest::sha256(member.prefix.as_bytes()) });
    json!({ "annotations": annotations, "manifests": [], "mediaType": media_type::IMAGE_INDEX, "schemaVersion": 2 })
        .to_string()
}

/// For `doctor`: a sentence for each name that several members of a group have published.
pub(crate) async fn contested(registry: &Registry, layout: &Layout) -> Result<Vec<String>, Error> {
    let mut sentences = Vec::new();
    for group in layout.groups() {
        let mut counts = BTreeMap::<String, usize>::new();
        let mut members = layout.stored_below(group);
        members.retain(|member| !layout.is_in_cache(&format!("{member}/0")));
        for member in members.iter().filter(|_| members.len() > 1) {
            for name in names_below(registry, member).await? {
                *counts.entry(name).or_default() += 1;
            }
        }
        let shared = counts.into_iter().filter(|(_, count)| *count > 1);
        for candidates in shared.filter_map(|(name, _)| layout.candidates(&format!("{group}/{name}"))) {
            let holders = Holders::read(registry, &candidates).await?;
            let Some(first) = holders.publisher().await? else { continue };
            let others = holders.stored.iter().filter(|it| !it.is_cache && **it != first);
            let name = &candidates.name;
            sentences.extend(
                others.map(|it| format!("{group}/{name} is {}, and not {}", first.repository, it.repository)),
            );
        }
    }
    Ok(sentences)
}

async fn names_below(registry: &Registry, prefix: &str) -> Result<BTreeSet<String>, Error> {
    let mut names = BTreeSet::new();
    let mut after = String::new();
    loop {
        let rows = registry.repository_rows(format!("{prefix}/"), after).await?;
        let Some(last) = rows.last() else { return Ok(names) };
        after = last.name.to_string();
        names.extend(rows.iter().filter_map(|row| below(row.name.as_str(), prefix)).map(str::to_owned));
    }
}
