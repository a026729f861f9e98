//! What a copy of a manifest takes along, and in which order: the manifests that it lists, and its *attachments*.
//!
//! An attachment is a referrer, or has a tag that is named after the manifest, as cosign's `sha256-<hex>.sig` is.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Descriptor, Digest, Manifest, Tag};

/// The digits of a digest that fit into a tag (distribution-spec, "Referrers Tag Schema").
const DIGITS: usize = 64;

/// The manifests that one manifest may lead to. Admission judges no artifact with more than 1 000 of one kind.
pub const RELATED_MAX: usize = 4_000;

/// The tags of attachments in one repository. They are all in memory, with about 400 bytes each.
const TAGS_MAX: usize = 500_000;

/// The tags of one repository that are named after a manifest, by the beginning that names it.
#[derive(Debug, Default)]
pub struct AttachedTags {
    tags: BTreeMap<String, Vec<(Tag, Digest)>>,
    count: usize,
}

/// The way through all that one manifest leads to. The caller reads each [`unread`](Self::unread) manifest in the
/// source, and reports it as [`found`](Self::found) unless it is missing there.
#[derive(Debug)]
pub struct Walk<'a> {
    attached: &'a AttachedTags,
    tasks: Vec<Task>,
    seen: BTreeSet<Digest>,
    /// How many manifests the found ones have named.
    related: usize,
    finished: Vec<Node>,
    tags: BTreeMap<Digest, Vec<Tag>>,
}

#[derive(Debug)]
enum Task {
    Read(Digest),
    /// All that this manifest leads to has been visited.
    Finish(Node),
}

#[derive(Debug)]
struct Node {
    digest: Digest,
    children: Vec<Digest>,
}

/// What a copy does with the tag of an attachment that names another manifest in the target.
///
/// cosign keeps all signatures of an artifact in one manifest, a layer for each, and moves the tag to add one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// The target has all that the source has.
    Keep,
    /// The source has all that the target has, and more.
    Move,
    /// Each has something that the other lacks.
    Conflict,
}

/// Why a copy is refused before it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TooMany {
    #[error(
        "an artifact has more than {RELATED_MAX} platforms and attachments: delete those that it does not need"
    )]
    Related,
    #[error("the source has more than {TAGS_MAX} tags of attachments: delete those that it does not need")]
    Tags,
}

/// The `sha256-<hex>` of an index of referrers, or of cosign's `sha256-<hex>.sig`, which may have a prefix.
pub fn named_after(tag: &Tag) -> Option<&str> {
    ["sha256-", "sha512-"].into_iter().find_map(|algorithm| {
        let (prefix, rest) = tag.as_str().split_at(tag.as_str().rfind(algorithm)?);
        let (named, suffix) = rest.split_at_checked(algorithm.len() + DIGITS)?;
        let is_digest = named.bytes().skip(algorithm.len()).all(|digit| digit.is_ascii_hexdigit());
        (is_digest && (suffix.starts_with('.') || (prefix.is_empty() && suffix.is_empty()))).then_some(named)
    })
}

/// How a tag names this manifest.
pub fn name_of(digest: &Digest) -> String {
    format!("{}-{:.DIGITS$}", digest.algorithm(), digest.hex())
}

/// Whether the tag of this manifest is named after another one. Mirrors name an image after its own digest.
pub fn is_attached(tag: &Tag, manifest: &Digest) -> bool {
    named_after(tag).is_some_and(|named| named != name_of(manifest))
}

// === impl AttachedTags ===

impl AttachedTags {
    /// Keeps the tag if it is that of an attachment.
    pub fn add(&mut self, tag: &Tag, manifest: Digest) -> Result<(), TooMany> {
        let Some(named) = named_after(tag).filter(|_| is_attached(tag, &manifest)) else { return Ok(()) };
        if self.count == TAGS_MAX {
            return Err(TooMany::Tags);
        }
        self.count += 1;
        self.tags.entry(named.to_owned()).or_default().push((tag.clone(), manifest));
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.tags.is_empty()
    }

    /// The tags that are named after `subject`, each with its manifest.
    pub fn of(&self, subject: &Digest) -> &[(Tag, Digest)] {
        self.tags.get(&name_of(subject)).map(Vec::as_slice).unwrap_or_default()
    }
}

// === impl Walk ===

impl<'a> Walk<'a> {
    pub fn new(top: Digest, attached: &'a AttachedTags) -> Self {
        Self {
            attached,
            tasks: vec![Task::Read(top)],
            seen: BTreeSet::new(),
            related: 0,
            finished: Vec::new(),
            tags: BTreeMap::new(),
        }
    }

    /// The manifest to read next; none at the end.
    pub fn unread(&mut self) -> Option<Digest> {
        loop {
            match self.tasks.pop()? {
                Task::Read(digest) if self.seen.insert(digest) => return Some(digest),
                Task::Read(_) => {}
                Task::Finish(node) => self.finished.push(node),
            }
        }
    }

    /// Takes the manifests that the last unread one lists, and its referrers.
    pub fn found(
        &mut self,
        digest: Digest,
        children: &[Descriptor],
        referrers: &[Digest],
    ) -> Result<(), TooMany> {
        let tagged = self.attached.of(&digest);
        self.related += children.len() + referrers.len() + tagged.len();
        if self.related > RELATED_MAX {
            return Err(TooMany::Related);
        }
        let children: Vec<_> = children.iter().map(|child| child.digest).collect();
        self.tasks.push(Task::Finish(Node { digest, children: children.clone() }));
        self.tasks.extend(children.into_iter().map(Task::Read));
        self.tasks.extend(referrers.iter().copied().map(Task::Read));
        for (tag, manifest) in tagged {
            self.tags.entry(*manifest).or_default().push(tag.clone());
            self.tasks.push(Task::Read(*manifest));
        }
        Ok(())
    }

    /// The manifests that were found, each with the tags by which it is attached, in the order in which to push them.
    ///
    /// A manifest follows those that it lists, as a registry demands. It also follows its attachments, so that it is
    /// never there without its signatures. Only an attachment that lists its own subject has to wait for that.
    pub fn order(self) -> Vec<(Digest, Vec<Tag>)> {
        let Self { mut finished, mut tags, .. } = self;
        let mut waiting: BTreeSet<_> = finished.iter().map(|node| node.digest).collect();
        let mut order = Vec::new();
        // Manifests name each other by their hashes, so none lists itself, and each round takes at least one.
        while !finished.is_empty() {
            finished.retain(|node| {
                let must_wait = node.children.iter().any(|child| waiting.contains(child));
                if !must_wait {
                    waiting.remove(&node.digest);
                    order.push((node.digest, tags.remove(&node.digest).unwrap_or_default()));
                }
                must_wait
            });
        }
        order
    }
}

// === impl Update ===

impl Update {
    pub fn between(source: &Manifest, target: &Manifest) -> Self {
        let offered = entries(source);
        let present = entries(target);
        if offered.is_subset(&present) {
            Self::Keep
        } else if present.is_subset(&offered) {
            Self::Move
        } else {
            Self::Conflict
        }
    }
}

/// The signatures of one artifact have the same content. Only the annotations of their layers tell them apart.
fn entries(manifest: &Manifest) -> BTreeSet<(Digest, &BTreeMap<String, String>)> {
    let all = manifest.layers().iter().chain(manifest.children());
    all.map(|entry| (entry.digest, &entry.annotations)).collect()
}

#[cfg(test)]
mod tests;
