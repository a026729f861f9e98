//! What one repository stores, and what it remembers of deletions.

use std::collections::{BTreeMap, BTreeSet};

use super::Time;
use crate::names::{Blob, Build, Form, Item, Kind, Package, Place, Version};

#[derive(Clone, Debug)]
pub struct Repository {
    pub(super) kind: Kind,
    pub(super) live: Vec<Artifact>,
    /// The oldest first.
    pub(super) deleted: Vec<Deletion>,
    /// The released names, own and fetched, with the only content that each may ever have.
    pub(super) released: BTreeMap<Item, Build>,
    pub(super) served: BTreeMap<Item, Build>,
    /// The deleted versions that have a tombstone. Copies carry these, and npm does not take them again.
    pub(super) taken: BTreeMap<Item, Build>,
    /// The names that have ever had a tombstone, and the packages that were published here and not forgotten.
    pub(super) ever_taken: BTreeSet<Item>,
    pub(super) packages: BTreeSet<Package>,
    /// Whether anything was ever sent to it.
    pub(super) was_used: bool,
    /// When something was last brought back.
    pub(super) undone: Option<Time>,
    /// The blocks that have ended with the repository, and when the last of them did.
    pub(super) ended_blocks: BTreeSet<Item>,
    pub(super) ended: Time,
    /// When each image may last have been pulled, and when the core knows that it was.
    pub(super) used: BTreeMap<Build, Time>,
    pub(super) surely_used: BTreeMap<Build, Time>,
    /// npm's tag `latest`.
    pub(super) latest: BTreeMap<Package, Version>,
    pub(super) snapshot_of: Option<Place>,
    /// Whether it is a snapshot whose source had an upstream.
    pub(super) is_frozen_cache: bool,
    /// Blobs of refused uploads, which may still count.
    pub(super) leftovers: BTreeSet<Blob>,
    /// Blobs that are not live, but may still be readable by their digests.
    pub(super) remains: BTreeSet<Blob>,
}

/// An image or a file.
#[derive(Clone, Debug)]
pub(super) struct Artifact {
    pub build: Build,
    /// Each with the time at which it was set. A file has one name, and an image any number of tags.
    pub names: BTreeMap<Item, Time>,
    pub is_fetched: bool,
    /// The step that has uploaded a package. Attachments are about one upload, and not about its bytes.
    pub upload: u64,
    pub attachments: BTreeSet<Form>,
    /// When an image was last pushed, got a tag of cosign, and lost a tag.
    pub pushed: Time,
    pub attached: Time,
    pub lost_tag: Time,
    /// Somebody has brought it back since its rule was set.
    pub is_restored: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Deletion {
    /// With the names that have not come back.
    pub artifact: Artifact,
    pub is_only_tag: bool,
    /// An upload or a copy has given the file other content.
    pub is_overwritten: bool,
    pub was_latest: bool,
    pub time: Time,
    /// Whether the registry must still have it.
    pub is_kept: bool,
}

impl Artifact {
    pub fn new(item: Item, build: Build, now: Time) -> Self {
        Self {
            build,
            names: BTreeMap::from([(item, now)]),
            is_fetched: false,
            upload: now.step,
            attachments: BTreeSet::new(),
            pushed: now,
            attached: Time::default(),
            lost_tag: Time::default(),
            is_restored: false,
        }
    }

    pub fn untagged(build: Build, now: Time) -> Self {
        Self { names: BTreeMap::new(), ..Self::new(Item::ANY, build, now) }
    }

    pub fn has(&self, item: Item) -> bool {
        self.names.contains_key(&item)
    }

    /// The name of a file. The blobs of an image do not depend on it.
    pub fn item(&self) -> Item {
        self.names.keys().next().copied().unwrap_or(Item::ANY)
    }

    pub fn blobs(&self, kind: Kind) -> BTreeSet<Blob> {
        let attached =
            self.attachments.iter().map(|form| Blob::attached(kind, self.item(), self.build, *form));
        attached.chain(Blob::unless_index(kind, self.item(), self.build)).collect()
    }
}

impl Repository {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            live: Vec::new(),
            deleted: Vec::new(),
            released: BTreeMap::new(),
            served: BTreeMap::new(),
            taken: BTreeMap::new(),
            ever_taken: BTreeSet::new(),
            packages: BTreeSet::new(),
            was_used: false,
            undone: None,
            ended_blocks: BTreeSet::new(),
            ended: Time::default(),
            used: BTreeMap::new(),
            surely_used: BTreeMap::new(),
            latest: BTreeMap::new(),
            snapshot_of: None,
            is_frozen_cache: false,
            leftovers: BTreeSet::new(),
            remains: BTreeSet::new(),
        }
    }

    /// The names that were published here, with their content.
    pub fn published(&self) -> BTreeMap<Item, Build> {
        let own = self.live.iter().filter(|artifact| !artifact.is_fetched);
        own.flat_map(|artifact| artifact.names.keys().map(|item| (*item, artifact.build))).collect()
    }

    pub(super) fn find(&self, item: Item, is_fetched: bool) -> Option<&Artifact> {
        self.live.iter().find(|artifact| artifact.has(item) && artifact.is_fetched == is_fetched)
    }

    pub(super) fn own(&self, item: Item) -> Option<&Artifact> {
        self.find(item, false)
    }

    pub(super) fn own_mut(&mut self, item: Item) -> &mut Artifact {
        self.live.iter_mut().find(|artifact| artifact.has(item) && !artifact.is_fetched).unwrap()
    }

    pub(super) fn image(&self, build: Build) -> Option<&Artifact> {
        self.live.iter().find(|artifact| artifact.build == build)
    }

    /// Those that a copy of the artifact brings.
    pub(super) fn blobs_of(&self, artifact: &Artifact) -> BTreeSet<Blob> {
        self.platforms_of(artifact.build).chain([artifact]).flat_map(|it| it.blobs(self.kind)).collect()
    }

    pub fn blobs(&self) -> BTreeSet<Blob> {
        self.live.iter().flat_map(|artifact| artifact.blobs(self.kind)).collect()
    }

    pub(super) fn has_fetched(&self, package: Package) -> bool {
        package.items().any(|item| self.find(item, true).is_some())
    }

    pub(super) fn has_served(&self, package: Package) -> bool {
        package.items().any(|item| self.served.contains_key(&item))
    }

    /// Whether the name was released with other content.
    pub(super) fn contradicts(&self, item: Item, build: Build, is_fetched: bool) -> bool {
        let names = if is_fetched { &self.served } else { &self.released };
        names.get(&item).is_some_and(|first| *first != build)
    }

    /// Whether a copy of the repository has anything of the package.
    pub(super) fn stores(&self, package: Package) -> bool {
        package.items().any(|item| self.own(item).is_some() || self.taken.contains_key(&item))
    }

    /// Whether the name of the package is this repository's, so that no upstream answers for it.
    pub(super) fn claims(&self, package: Package) -> bool {
        self.stores(package) || (self.kind.has_groups() && self.packages.contains(&package))
    }

    pub(super) fn record(&mut self, artifact: &Artifact) {
        let item = artifact.item();
        if artifact.is_fetched && self.kind.has_groups() {
            self.served.insert(item, artifact.build);
        } else if !artifact.is_fetched && self.kind.has_released_names() {
            self.released.insert(item, artifact.build);
            self.packages.insert(item.0);
        }
    }

    /// The tombstone of a copy never replaces a record.
    pub(super) fn record_tombstone(&mut self, item: Item, build: Build) {
        self.taken.insert(item, build);
        self.released.entry(item).or_insert(build);
        self.packages.insert(item.0);
    }

    /// Stores the artifact. A file that had one of its names is replaced, and an image loses that tag.
    pub(super) fn put(&mut self, mut artifact: Artifact, now: Time) {
        let kind = self.kind;
        self.was_used = true;
        if kind == Kind::Image {
            return self.put_image(artifact, now);
        }
        let item = artifact.item();
        let is_replaced = |other: &mut Artifact| other.has(item) && other.is_fetched == artifact.is_fetched;
        let replaced: Vec<_> = self.live.extract_if(.., is_replaced).collect();
        artifact.is_restored |=
            replaced.iter().any(|other| other.is_restored && other.build == artifact.build);
        self.remains.extend(replaced.iter().flat_map(|other| other.blobs(kind)));
        for other in replaced.into_iter().filter(|other| other.build != artifact.build && !other.is_fetched) {
            self.deleted.push(Deletion {
                artifact: other,
                is_only_tag: false,
                is_overwritten: true,
                was_latest: false,
                time: now,
                is_kept: true,
            });
        }
        if !artifact.is_fetched {
            self.taken.remove(&item);
        }
        self.record(&artifact);
        self.live.push(artifact);
    }

    fn put_image(&mut self, image: Artifact, now: Time) {
        for other in self.live.iter_mut().filter(|other| other.build != image.build) {
            for tag in image.names.keys() {
                if other.names.remove(tag).is_some() {
                    other.lost_tag = now;
                }
            }
        }
        match self.live.iter_mut().find(|present| present.build == image.build) {
            Some(present) => {
                present.names.extend(image.names);
                present.attachments.extend(image.attachments);
                present.is_restored |= image.is_restored;
                present.pushed = present.pushed.max(image.pushed);
                present.attached = present.attached.max(image.attached);
            }
            None => self.live.push(image),
        }
    }

    /// Deletes artifacts with their attachments, so that they can be brought back. Returns them.
    pub(super) fn delete(&mut self, now: Time, is_meant: impl Fn(&Artifact) -> bool) -> Vec<Artifact> {
        let deleted: Vec<_> = self.live.extract_if(.., |artifact| is_meant(artifact)).collect();
        for artifact in deleted.clone() {
            self.surely_used.remove(&artifact.build);
            let Item(package, version) = artifact.item();
            let was_latest = !artifact.is_fetched && self.latest.get(&package) == Some(&version);
            if was_latest {
                self.latest.remove(&package);
            }
            self.deleted.push(Deletion {
                artifact,
                is_only_tag: false,
                is_overwritten: false,
                was_latest,
                time: now,
                is_kept: true,
            });
        }
        deleted
    }

    /// Like [`Self::delete`], and the names of published packages stay taken.
    pub(super) fn delete_versions(&mut self, now: Time, is_meant: impl Fn(&Artifact) -> bool) {
        for artifact in self.delete(now, is_meant) {
            if self.kind.has_groups() && !artifact.is_fetched {
                self.taken.insert(artifact.item(), artifact.build);
                self.ever_taken.insert(artifact.item());
            }
        }
    }

    /// They are of one image, and come back together.
    pub(super) fn delete_tags(&mut self, tags: &[Item], now: Time) {
        let image = self.own_mut(tags[0]);
        let names = image.names.extract_if(.., |tag, _| tags.contains(tag)).collect();
        image.lost_tag = now;
        let artifact = Artifact { names, attachments: BTreeSet::new(), ..image.clone() };
        self.deleted.push(Deletion {
            artifact,
            is_only_tag: true,
            is_overwritten: false,
            was_latest: false,
            time: now,
            is_kept: true,
        });
    }
}
