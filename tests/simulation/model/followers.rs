//! The repositories that only follow the upstream: a cache of images, and a mirror of RPMs. No team owns them.

use std::collections::BTreeMap;

use super::reading::{Expected, Found, List};
use super::{Judgement, Model, Rule, Verdict, refuse_if, skip_if};
use crate::names::{Build, Item, Kind, Who};
use crate::step::{Change, Step, Way};

/// What each of them has stored.
pub(super) type Copies = BTreeMap<(Kind, Item), Build>;

impl Model {
    pub(super) fn judge_follow(&self, who: Who, kind: Kind, is_set: bool) -> Judgement {
        skip_if(self.settings.followers.contains(&kind) == is_set)?;
        // Without its upstream, a mirror would be an ordinary repository.
        skip_if(kind == Kind::Yum && !is_set)?;
        refuse_if(who != Who::Admin, Rule::Administrator)?;
        Ok(true)
    }

    pub(super) fn judge_in_follower(&self, kind: Kind, step: Step) -> Judgement {
        let is_following = self.settings.followers.contains(&kind);
        let change = match step {
            Step::Look(who, _, way) => {
                return skip_if(self.in_follower(who, kind, way).is_empty()).map(|()| true);
            }
            Step::Change(Who::Admin, _, change) => change,
            Step::Change(..) => return Err(Verdict::Refuse(Rule::Right)),
            Step::Set(..) | Step::Operate(_) | Step::Overlap(_) | Step::Interrupt(_) => {
                return Err(Verdict::Skip);
            }
        };
        if change == Change::Sync {
            refuse_if(!is_following, Rule::NoMirror)?;
            // A sync tries again for minutes.
            skip_if(self.upstream.is_down)?;
            refuse_if(self.offers(kind).is_empty(), Rule::EmptyUpstream)?;
            return Ok(true);
        }
        if change == Change::DeleteRepository {
            return Ok(self.copies.keys().any(|(its, _)| *its == kind));
        }
        let is_new = |item, build| self.copies.get(&(kind, item)) != Some(&build);
        refuse_if(
            is_following && matches!(change, Change::Publish(item, build) if is_new(item, build)),
            Rule::Follower,
        )?;
        Err(Verdict::Skip)
    }

    pub(super) fn apply_in_follower(&mut self, kind: Kind, step: Step) {
        if let Step::Look(who, _, Way::File(tag)) = step
            && self.asks_upstream(who, kind)
        {
            let offered = self.upstream.offers.get(&(kind, tag)).copied();
            super::settings::assign(&mut self.copies, (kind, tag), offered);
        }
        let Step::Change(_, _, change) = step else { return };
        self.copies.retain(|(its, _), _| *its != kind);
        if change == Change::Sync {
            self.copies.extend(self.offers(kind).into_iter().map(|(item, build)| ((kind, item), build)));
        } else if kind == Kind::Yum {
            // The settings of a cache are those of its prefix, and stay.
            self.settings.followers.remove(&kind);
        }
    }

    /// The image that a pull would store.
    pub(super) fn fetched_image(&self, who: Who, kind: Kind, tag: Item) -> Option<Build> {
        let offered = self.upstream.offers.get(&(kind, tag)).filter(|_| self.asks_upstream(who, kind))?;
        (self.copies.get(&(kind, tag)) != Some(offered)).then_some(*offered)
    }

    pub(super) fn in_follower(&self, who: Who, kind: Kind, way: Way) -> Vec<Expected> {
        let found = match way {
            Way::File(_) | Way::Index(_) if who != Who::Admin => Found::Refused,
            Way::File(item) => {
                let source = if self.asks_upstream(who, kind) { &self.upstream.offers } else { &self.copies };
                let is_unknown = self.is_cache(kind) && self.upstream.is_down;
                match source.get(&(kind, item)) {
                    Some(build) => Found::Content(*build),
                    None if is_unknown => {
                        return [Found::Unavailable, Found::Missing].map(Expected::Exactly).into();
                    }
                    // A cache keeps a tag that the upstream has deleted from its clients, but only while it is a cache.
                    None if self.may_have_deleted_tag(kind, item) => return Vec::new(),
                    None => Found::Missing,
                }
            }
            Way::Index(package) if kind == Kind::Yum => {
                let stored = |item| Some((item, Some(*self.copies.get(&(kind, item))?)));
                let must = List { names: package.items().filter_map(stored).collect(), ..List::default() };
                return vec![Expected::List { must, may: Default::default() }];
            }
            Way::Index(_)
            | Way::Manifest(_)
            | Way::Digest { .. }
            | Way::Image(_)
            | Way::Attachments(_)
            | Way::Console(_)
            | Way::Search
            | Way::Deletions => return Vec::new(),
        };
        vec![Expected::Exactly(found)]
    }

    pub fn is_following(&self, kind: Kind) -> bool {
        self.settings.followers.contains(&kind)
    }

    pub fn has_reachable_cache(&self) -> bool {
        self.asks_upstream(Who::Admin, Kind::Image)
    }

    fn may_have_deleted_tag(&self, kind: Kind, tag: Item) -> bool {
        kind == Kind::Image && !self.is_following(kind) && self.upstream.ever_withdrawn.contains(&(kind, tag))
    }

    fn is_cache(&self, kind: Kind) -> bool {
        kind == Kind::Image && self.is_following(kind)
    }

    fn asks_upstream(&self, who: Who, kind: Kind) -> bool {
        who == Who::Admin && self.is_cache(kind) && !self.upstream.is_down
    }
}
