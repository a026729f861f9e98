//! What each look must find.

use std::collections::{BTreeMap, BTreeSet};

use super::repository::Artifact;
use super::rights::Right;
use super::{Judgement, Model, exceptions, skip_if};
use crate::names::{Blob, Build, Form, Item, Kind, Package, Place, Repo, Version, Who};
use crate::step::Way;

/// The answer to a look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    Refused,
    Missing,
    Unavailable,
    Content(Build),
    Attachments(BTreeSet<Form>),
    List(List),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// Each with its content, if the list has checksums.
    pub names: BTreeMap<Item, Option<Build>>,
    /// Those that only an exact version leads to. They are not among the names.
    pub yanked: BTreeSet<Item>,
    pub latest: Option<Version>,
}

/// A right answer.
#[derive(Clone, Debug)]
pub enum Expected {
    Exactly(Found),
    /// A list with all of `must`, and perhaps some of `may`. One without names may also be missing.
    List {
        must: List,
        may: BTreeSet<Item>,
    },
}

/// Where the answers for a name come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Supplier {
    Nobody,
    Published(Repo),
    /// The repository that has the upstream.
    Cache(Repo),
    /// Several members of a group have published it, and nobody has asked the group yet.
    Undecided,
    /// The group has got the name from a source that it no longer has.
    Gone,
    /// No member of a group of images has the name, and one that had it has left.
    GoneOrNobody,
}

use Expected::Exactly;

impl Expected {
    pub fn admits(&self, found: &Found) -> bool {
        match (self, found) {
            (Exactly(expected), _) => expected == found,
            (Self::List { must, .. }, Found::Missing) => must.names.is_empty() && must.yanked.is_empty(),
            (Self::List { must, may }, Found::List(List { names, yanked, latest })) => {
                let agrees = |(item, build): (&Item, &Option<Build>)| {
                    names
                        .get(item)
                        .is_some_and(|listed| listed.is_none() || build.is_none() || listed == build)
                };
                let is_known = |item: &Item| must.names.contains_key(item) || may.contains(item);
                let has_latest = must.latest.is_none() || must.latest == *latest;
                let has_yanks = must.yanked.is_subset(yanked)
                    && yanked.difference(&must.yanked).all(|it| may.contains(it));
                has_yanks && must.names.iter().all(agrees) && names.keys().all(is_known) && has_latest
            }
            (Self::List { .. }, _) => false,
        }
    }

    /// One answer that it admits.
    pub fn example(&self) -> Found {
        match self {
            Exactly(found) => found.clone(),
            Self::List { must, .. } => Found::List(must.clone()),
        }
    }

    fn names(must: impl IntoIterator<Item = Item>, may: impl IntoIterator<Item = Item>) -> Self {
        let names = must.into_iter().map(|item| (item, None)).collect();
        Self::List { must: List { names, ..List::default() }, may: may.into_iter().collect() }
    }
}

impl Model {
    pub(super) fn judge_look(&self, who: Who, repo: Repo, way: Way) -> Judgement {
        skip_if(self.expect(who, repo, way).is_empty())?;
        if let Some((cache, item, build)) = self.fetches(who, repo, way) {
            skip_if(self.room_to_fetch(cache, item, build) == Ok(false) || self.is_blocked(repo, item))?;
            skip_if(self.is_blocked(cache, item))?;
            skip_if(self.room_to_fetch(cache, item, build).is_err() && self.may_be_judged(cache))?;
        }
        Ok(true)
    }

    pub(super) fn look(&mut self, who: Who, repo: Repo, way: Way) {
        let now = self.now;
        self.note_use(repo, way);
        self.note_pull(who, repo, way);
        if let Some((cache, item, build)) = self.fetches(who, repo, way) {
            // Above its quota, a cache passes the file on.
            if self.room_to_fetch(cache, item, build) == Ok(true) {
                self.at_mut(cache).put(Artifact { is_fetched: true, ..Artifact::new(item, build, now) }, now);
            }
        }
        if let (Way::File(Item(package, _)) | Way::Index(package), Place::Group) = (way, repo.1)
            && let Supplier::Published(member) = self.supplier(repo, Item(package, Version::V1))
            && [repo, member].iter().all(|repo| self.may(who, Right::Pull, *repo))
            && (repo.0 != Kind::Image || self.serves_image(member, way))
        {
            self.served_from.insert((repo.0, package), member.1);
        }
    }

    /// Only an image that was served keeps a name with its member.
    fn serves_image(&self, member: Repo, way: Way) -> bool {
        let Way::File(tag) = way else { return false };
        let on_the_way = [member.beside(Place::Group), member];
        let passes =
            |image: &Artifact| on_the_way.iter().all(|repo| !self.is_build_blocked(*repo, image.build));
        self.at(member).own(tag).is_some_and(passes)
    }

    pub fn check_look(&self, who: Who, repo: Repo, way: Way, found: &Found) -> Result<(), String> {
        let expected = self.expect(who, repo, way);
        if expected.is_empty() || expected.iter().any(|expected| expected.admits(found)) {
            return Ok(());
        }
        Err(format!("{way:?} of {repo} finds {found:?}\n  expected: {expected:?}"))
    }

    /// The right answers. Without any, the manual does not say.
    pub fn expect(&self, who: Who, repo: Repo, way: Way) -> Vec<Expected> {
        if repo.1 == Place::Follower {
            return self.in_follower(who, repo.0, way);
        }
        let right = if way == Way::Deletions { Right::Delete } else { Right::Pull };
        let repository = self.at(repo);
        let stored = || repository.live.iter().flat_map(|artifact| artifact.names.keys().copied());
        match way {
            Way::Search if !self.may(who, right, repo) => {
                vec![Exactly(Found::Refused), Expected::names([], [])]
            }
            _ if !self.may(who, right, repo) => vec![Exactly(Found::Refused)],
            Way::File(Item(package, _)) | Way::Index(package)
                if self.is_claimed_by_earlier_snapshot(repo, package) =>
            {
                Vec::new()
            }
            Way::File(Item(package, _)) | Way::Index(package) if self.may_be_frozen(repo, package) => {
                self.frozen(repo, way)
            }
            Way::File(item) => self.through(who, repo, item, |supplier| self.file(repo, supplier, item)),
            Way::Index(package) if repo.0 == Kind::Static => vec![self.own_index(repo, package)],
            Way::Index(package) => self.through(who, repo, Item(package, Version::V1), |supplier| {
                self.index(repo, supplier, package)
            }),
            Way::Manifest(item) => self.file(repo, Supplier::Published(repo), item),
            Way::Digest { item, build, .. } => self.blob(who, repo, item, build),
            Way::Image(build) => vec![Exactly(match repository.image(build) {
                Some(_) if self.is_build_blocked(repo, build) => Found::Refused,
                Some(_) => Found::Content(build),
                None => Found::Missing,
            })],
            Way::Attachments(item) => {
                let subject = repository.own(item).filter(|_| !self.is_blocked(repo, item));
                subject
                    .map(|subject| Exactly(Found::Attachments(subject.attachments.clone())))
                    .into_iter()
                    .collect()
            }
            Way::Console(_) if self.may_mean_parent(repo) => Vec::new(),
            Way::Console(package) => vec![Expected::names(stored().filter(|item| item.0 == package), [])],
            Way::Search => vec![Expected::names(stored(), [])],
            Way::Deletions => {
                let [must, may] = self.undoable(repo);
                vec![Expected::names(must, may)]
            }
        }
    }

    /// Whether the snapshot of a cache may answer for the package, by itself or in the group.
    fn may_be_frozen(&self, repo: Repo, package: Package) -> bool {
        let snapshot = repo.beside(Place::Snapshot);
        let is_asked =
            repo == snapshot || (repo.1 == Place::Group && self.settings.members.contains(&snapshot));
        let is_published = repo.0 != Kind::Static
            && matches!(self.supplier(repo, Item(package, Version::V1)), Supplier::Published(_));
        is_asked && self.at(snapshot).is_frozen_cache && !is_published
    }

    /// A snapshot serves the files that its source had fetched, and no others of the upstream.
    fn frozen(&self, repo: Repo, way: Way) -> Vec<Expected> {
        let snapshot = self.at(repo);
        match way {
            // The model has only one upstream in a group.
            _ if repo.1 == Place::Group => Vec::new(),
            Way::File(item) => {
                let file = snapshot.own(item).or(snapshot.find(item, true));
                match (file, self.is_blocked(repo, item)) {
                    (Some(file), false) => vec![Exactly(Found::Content(file.build))],
                    (Some(_), true) => vec![Exactly(Found::Refused)],
                    (None, false) => vec![Exactly(Found::Missing)],
                    (None, true) => vec![Exactly(Found::Missing), Exactly(Found::Refused)],
                }
            }
            Way::Index(package) if repo.0 == Kind::Static => vec![self.own_index(repo, package)],
            // What it lists depends on the index that the source had last stored, which the model does not know.
            Way::Index(package) => {
                let fetched = package.items().filter(|item| snapshot.find(*item, true).is_some());
                let is_refused = package.items().any(|item| self.is_blocked(repo, item));
                [Expected::names([], fetched)]
                    .into_iter()
                    .chain(is_refused.then_some(Exactly(Found::Refused)))
                    .collect()
            }
            Way::Manifest(_)
            | Way::Digest { .. }
            | Way::Image(_)
            | Way::Attachments(_)
            | Way::Console(_)
            | Way::Search
            | Way::Deletions => Vec::new(),
        }
    }

    /// Where a look would store which file of the upstream.
    pub fn fetches(&self, who: Who, repo: Repo, way: Way) -> Option<(Repo, Item, Build)> {
        let Way::File(item) = way else { return None };
        if repo.1 == Place::Follower {
            return self.fetched_image(who, repo.0, item).map(|build| (repo, item, build));
        }
        let Supplier::Cache(cache) = self.supplier(repo, item) else { return None };
        let build = self.upstream.offers.get(&(repo.0, item)).filter(|_| !self.upstream.is_down)?;
        let may_pull = [repo, cache].iter().all(|repo| self.may(who, Right::Pull, *repo));
        let is_blocked = self.is_blocked(repo, item) || self.is_blocked(cache, item);
        let is_refused = is_blocked && !exceptions::is_judged_once_stored(repo.0);
        let is_refused =
            is_refused || self.at(cache).contradicts(item, *build, true) || self.is_too_young(cache, item);
        (may_pull && !is_refused && self.at(cache).find(item, true).is_none())
            .then_some((cache, item, *build))
    }

    fn room_to_fetch(&self, cache: Repo, item: Item, build: Build) -> Judgement {
        self.room(cache, &BTreeSet::from([Blob::of(cache.0, item, build)]), 0)
    }

    /// A name stays with a member only while the group includes it, and while it has that name.
    pub(super) fn forget_lapsed_suppliers(&mut self) {
        let (members, repositories) = (&self.settings.members, &self.repositories);
        self.served_from.retain(|(kind, package), place| {
            let member = Repo(*kind, *place);
            members.contains(&member) && repositories[&member].claims(*package)
        });
    }

    /// A published name comes before any upstream.
    fn supplier(&self, repo: Repo, item: Item) -> Supplier {
        if repo == Repo(Kind::Image, Place::Group) {
            return match self.member_with_images(repo) {
                // `reference/formats/images.md`: if the name's source has left the group, a member that publishes it later
                // waits for the owner. The model does not record which came first.
                Ok(Some(member))
                    if self.has_lost_image_member
                        && self.served_from.get(&(repo.0, item.0)) != Some(&member.1) =>
                {
                    Supplier::Undecided
                }
                Ok(Some(member)) => Supplier::Published(member),
                Ok(None) if self.has_lost_image_member => Supplier::GoneOrNobody,
                Ok(None) => Supplier::Nobody,
                Err(()) => Supplier::Undecided,
            };
        }
        if repo.1 == Place::Group {
            match self.is_source_gone(repo.0, item.0) {
                Some(true) => return Supplier::Gone,
                Some(false) => {}
                None => return Supplier::Undecided,
            }
        }
        let is_member = |member: &Repo| repo.1 == Place::Group && self.settings.members.contains(member);
        let members: Vec<_> = repo.0.repos().into_iter().filter(|it| *it == repo || is_member(it)).collect();
        let has_published = |member: &&Repo| {
            let repository = self.at(**member);
            if repo.0 == Kind::Static { repository.own(item).is_some() } else { repository.claims(item.0) }
        };
        match members.iter().filter(has_published).collect::<Vec<_>>()[..] {
            [] => members
                .iter()
                .find(|it| self.has_upstream(**it) && !self.is_reserved(**it, item.0))
                .map_or(Supplier::Nobody, |it| Supplier::Cache(*it)),
            [member] => Supplier::Published(*member),
            _ => {
                let first = self.served_from.get(&(repo.0, item.0));
                first.map_or(Supplier::Undecided, |place| Supplier::Published(repo.beside(*place)))
            }
        }
    }

    /// Each member of a group keeps its own rights.
    fn through(
        &self,
        who: Who,
        repo: Repo,
        item: Item,
        answer: impl Fn(Supplier) -> Vec<Expected>,
    ) -> Vec<Expected> {
        let supplier = self.supplier(repo, item);
        match supplier {
            Supplier::Undecided => Vec::new(),
            Supplier::Gone => vec![Exactly(Found::Refused)],
            Supplier::GoneOrNobody => [vec![Exactly(Found::Refused)], answer(Supplier::Nobody)].concat(),
            Supplier::Published(member) if !self.may(who, Right::Pull, member) => {
                vec![Exactly(Found::Refused)]
            }
            // The upstream is still asked whether it has the package.
            Supplier::Cache(cache) if !self.may(who, Right::Pull, cache) => {
                let failure = self.upstream.is_down.then_some(Found::Unavailable);
                [Found::Refused, Found::Missing].into_iter().chain(failure).map(Exactly).collect()
            }
            Supplier::Nobody | Supplier::Published(_) | Supplier::Cache(_) => answer(supplier),
        }
    }

    fn file(&self, asked: Repo, supplier: Supplier, item: Item) -> Vec<Expected> {
        let (source, build) = match supplier {
            Supplier::Nobody | Supplier::Undecided | Supplier::Gone | Supplier::GoneOrNobody => (asked, None),
            Supplier::Published(member) => (member, self.at(member).own(item).map(|file| file.build)),
            Supplier::Cache(cache) => {
                let offered = self.upstream.offers.get(&(asked.0, item)).filter(|_| !self.upstream.is_down);
                (cache, self.at(cache).find(item, true).map(|file| file.build).or(offered.copied()))
            }
        };
        let is_blocked = self.is_blocked(asked, item)
            || self.is_blocked(source, item)
            || build.is_some_and(|build| self.is_build_blocked(asked, build))
            || matches!(supplier, Supplier::Cache(cache) if self.is_too_young(cache, item));
        let is_unknown = matches!(supplier, Supplier::Cache(cache) if self.is_as_in_outage(cache, item.0));
        let is_changed = |build| matches!(supplier, Supplier::Cache(cache) if self.at(cache).contradicts(item, build, true));
        let found = match build {
            // A released name keeps its digest, although its file was deleted and the upstream has changed it.
            Some(build) if is_changed(build) && is_blocked => vec![Found::Unavailable, Found::Refused],
            Some(build) if is_changed(build) => vec![Found::Unavailable],
            Some(_) if is_blocked => vec![Found::Refused],
            Some(build) => vec![Found::Content(build)],
            // The stored index may still have it.
            None if is_blocked && matches!(supplier, Supplier::Cache(_)) => [Found::Missing, Found::Refused]
                .into_iter()
                .chain(is_unknown.then_some(Found::Unavailable))
                .collect(),
            None if is_unknown => vec![Found::Missing, Found::Unavailable],
            None => vec![Found::Missing],
        };
        found.into_iter().map(Exactly).collect()
    }

    fn blob(&self, who: Who, repo: Repo, item: Item, build: Build) -> Vec<Expected> {
        let blob = Blob::of(repo.0, item, build);
        let repository = self.at(repo);
        let found = if repository.blobs().contains(&blob) && repo.0 == Kind::Image {
            // `reference/guards.md`: a layer is refused only once it is known to belong to refused images alone.
            [Found::Content(build)]
                .into_iter()
                .chain(self.has_image_blocks(repo).then_some(Found::Refused))
                .collect()
        } else if repository.blobs().contains(&blob) {
            let is_fetched = repository.find(item, true).is_some_and(|file| file.build == build);
            let is_withheld =
                is_fetched && self.is_too_young(repo, item) && !self.may(who, Right::Configure, repo);
            vec![if is_withheld || self.is_blocked(repo, item) {
                Found::Refused
            } else {
                Found::Content(build)
            }]
        } else if repository.remains.contains(&blob) {
            vec![Found::Missing, Found::Refused, Found::Content(build)]
        } else {
            // `reference/formats.md`, "Rights on /v2": nobody learns so which files a minimum age withholds.
            let is_hidden = self.has_minimum_age(repo) && !self.may(who, Right::Configure, repo);
            [Found::Missing].into_iter().chain(is_hidden.then_some(Found::Refused)).collect()
        };
        found.into_iter().map(Exactly).collect()
    }

    fn index(&self, asked: Repo, supplier: Supplier, package: Package) -> Vec<Expected> {
        match supplier {
            Supplier::Nobody | Supplier::Undecided | Supplier::Gone | Supplier::GoneOrNobody => {
                vec![Expected::names([], [])]
            }
            Supplier::Published(member) => vec![self.own_index(member, package)],
            Supplier::Cache(cache) => self.upstreams_index([asked, cache], package),
        }
    }

    fn own_index(&self, repo: Repo, package: Package) -> Expected {
        let published = self.at(repo).published().into_iter().filter(|(item, _)| item.0 == package);
        let names: BTreeMap<_, _> = published.map(|(item, build)| (item, Some(build))).collect();
        let highest = names.keys().next_back().map(|item| item.1);
        let latest = self.at(repo).latest.get(&package).copied().or(highest).filter(|_| repo.0 == Kind::Npm);
        Expected::List { must: List { names, latest, yanked: BTreeSet::new() }, may: BTreeSet::new() }
    }

    /// A blocked version is left out, and so is a withdrawn one unless it is relisted. Python lists both as yanked.
    fn upstreams_index(&self, [asked, cache]: [Repo; 2], package: Package) -> Vec<Expected> {
        let kind = cache.0;
        let offered = |item| self.upstream.offers.get(&(kind, item)).copied();
        let is_blocked = |item| self.is_blocked(asked, item) || self.is_blocked(cache, item);
        // If all versions are left out, the client gets the reason.
        let is_young = |item| self.is_too_young(cache, item);
        let has_reason =
            (kind != Kind::Pypi && package.items().any(is_blocked)) || package.items().any(is_young);
        let refusal = has_reason.then_some(Exactly(Found::Refused));
        if let Some(stale) =
            self.stale_index(cache, package, package.items().all(|item| offered(item).is_none()))
        {
            return stale.into_iter().chain(refusal).collect();
        }
        let (mut must, mut may) = (List::default(), BTreeSet::new());
        for item in package.items() {
            let stored = self.at(cache).find(item, true).map(|file| file.build);
            let Some(build) = stored.or(offered(item)) else { continue };
            let is_withdrawn = offered(item).is_none() && !self.settings.relisted.contains(&(kind, item));
            let is_hidden = is_withdrawn || is_blocked(item);
            if is_young(item) || (is_hidden && kind != Kind::Pypi) {
                continue;
            } else if self.may_be_left_out(cache, item) {
                may.insert(item);
            } else if is_hidden {
                must.yanked.insert(item);
            } else {
                must.names.insert(item, Some(build));
            }
        }
        let refusal = refusal.filter(|_| must.names.is_empty());
        [Expected::List { must, may }].into_iter().chain(refusal).collect()
    }

    /// In an outage, and once the upstream has lost a package that was fetched, clients get the stored index.
    fn stale_index(&self, cache: Repo, package: Package, is_lost: bool) -> Option<Vec<Expected>> {
        let was_offered = |item: &Item| self.upstream.ever_offered.contains_key(&(cache.0, *item));
        let stored = Expected::names([], package.items().filter(was_offered));
        if self.upstream.is_down {
            return Some(vec![stored, Exactly(Found::Unavailable)]);
        }
        (is_lost && self.at(cache).has_fetched(package)).then(|| vec![stored])
    }
}
