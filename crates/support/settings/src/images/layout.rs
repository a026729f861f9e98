//! All groups, caches and hosts of images at one moment, and where a name leads through them.

use std::collections::BTreeMap;

use gossamer_oci::RepositoryName;
use gossamer_wildcard::Syntax;

use super::{Candidate, Candidates, Host, ImageSettings, NOTES};
use crate::{HidingUploads, Selection};

/// Of a group, with those of nested ones.
const MEMBERS_MAX: usize = 127;

#[derive(Debug, Default, PartialEq)]
pub struct Layout {
    groups: BTreeMap<String, ImageSettings>,
    hosts: BTreeMap<Host, Vec<String>>,
    /// Each prefix with its default namespace.
    caches: BTreeMap<String, Option<String>>,
}

/// What follows the prefix in a name.
pub fn below<'a>(name: &'a str, prefix: &str) -> Option<&'a str> {
    name.strip_prefix(prefix)?.strip_prefix('/')
}

/// The entry whose key is a prefix of the name, and the rest of the name.
fn above<'a, 'n, T>(all: &'a BTreeMap<String, T>, name: &'n str) -> Option<(&'a str, &'a T, &'n str)> {
    name.match_indices('/').find_map(|(end, _)| {
        let (prefix, value) = all.get_key_value(name.get(..end)?)?;
        Some((prefix.as_str(), value, below(name, prefix)?))
    })
}

fn matches(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| Syntax::Package.matches(pattern, name))
}

fn selects(selection: &Selection, name: &str) -> bool {
    selection.names.is_empty() || matches(&selection.names, name)
}

impl Layout {
    pub fn add(&mut self, prefix: &str, settings: &ImageSettings) {
        for host in &settings.hosts {
            self.hosts.entry(host.clone()).or_default().push(prefix.to_owned());
        }
        if settings.is_group() {
            self.groups.insert(prefix.to_owned(), settings.clone());
        }
    }

    pub fn add_cache(&mut self, prefix: &str, default_namespace: Option<&str>) {
        self.caches.insert(prefix.to_owned(), default_namespace.map(str::to_owned));
    }

    pub fn has_groups(&self) -> bool {
        !self.groups.is_empty()
    }

    pub fn has_hosts(&self) -> bool {
        !self.hosts.is_empty()
    }

    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(String::as_str)
    }

    pub fn group(&self, prefix: &str) -> Option<&ImageSettings> {
        self.groups.get(prefix)
    }

    /// The prefix of the group that has this name.
    pub fn group_of(&self, name: &str) -> Option<&str> {
        above(&self.groups, name).map(|(prefix, ..)| prefix)
    }

    pub fn is_in_cache(&self, name: &str) -> bool {
        above(&self.caches, name).is_some()
    }

    /// The prefix that names lack at this address.
    pub fn prefix_at(&self, used: Host, listener: Option<u16>) -> Option<&str> {
        used.matching(listener).find_map(|host| self.hosts.get(&host)?.first()).map(String::as_str)
    }

    /// The name under which a cache also serves the same images of its upstream.
    pub fn other_spelling(&self, name: &str) -> Option<String> {
        let (prefix, namespace, rest) = above(&self.caches, name)?;
        let namespace = namespace.as_deref()?;
        if !rest.contains('/') {
            return Some(format!("{prefix}/{namespace}/{rest}"));
        }
        below(rest, namespace).filter(|short| !short.contains('/')).map(|short| format!("{prefix}/{short}"))
    }

    /// None if the name is in no group. A group's notes are its own.
    pub fn candidates(&self, name: &str) -> Option<Candidates> {
        let mut budget = MEMBERS_MAX;
        self.candidates_within(name, &mut budget)
    }

    /// The names in the group under which its caches serve the same images of their upstreams.
    pub fn other_spellings(&self, found: &Candidates) -> Vec<Candidates> {
        let in_group = |cache: &Candidate| {
            let other = self.other_spelling(cache.repository.as_str())?;
            self.candidates(&format!("{}/{}", found.group, below(&other, &cache.prefix)?))
        };
        let mut all: Vec<_> = found.all.iter().filter_map(in_group).collect();
        all.dedup();
        all
    }

    fn candidates_within(&self, full: &str, budget: &mut usize) -> Option<Candidates> {
        let (group, settings, name) = above(&self.groups, full).filter(|(.., name)| *name != NOTES)?;
        let is_assigned_to =
            |member: &str| settings.assigned.iter().any(|it| it.repository == member && selects(it, name));
        let mut found =
            Candidates { group: group.to_owned(), name: name.to_owned(), ..Candidates::default() };
        found.is_reserved = matches(&settings.reserved, name);
        found.allows_hiding = settings.hiding_uploads == Some(HidingUploads::Warn);
        let mut assigned = Vec::new();
        for member in settings.includes.iter().filter(|member| selects(member, name)) {
            let Some(rest) = budget.checked_sub(1) else {
                // A member that was not reached may have the name.
                found.is_reserved = true;
                break;
            };
            *budget = rest;
            let of_member = self.of_member(&member.repository, name, budget);
            found.is_reserved |= of_member.is_reserved;
            found.is_assigned |= of_member.is_assigned;
            if is_assigned_to(&member.repository) {
                assigned.extend(of_member.all.iter().map(|it| it.repository.clone()));
            }
            // A member for all names has no more claim to them than one without patterns.
            let has_patterns = !member.names.is_empty() && member.names.iter().all(|pattern| pattern != "*");
            for mut candidate in of_member.all {
                candidate.is_named |= has_patterns;
                match found.all.iter_mut().find(|known| known.repository == candidate.repository) {
                    Some(known) => {
                        known.is_named |= candidate.is_named;
                        known.is_assigned |= candidate.is_assigned;
                    }
                    None => found.all.push(candidate),
                }
            }
        }
        if !assigned.is_empty() {
            // What another member has published still comes before an upstream.
            let is_for_cache = found.all.iter().any(|it| it.is_cache && assigned.contains(&it.repository));
            found.all.retain(|it| assigned.contains(&it.repository) || (is_for_cache && !it.is_cache));
            for candidate in &mut found.all {
                candidate.is_assigned |= assigned.contains(&candidate.repository);
            }
            found.is_reserved |= !is_for_cache;
            found.is_assigned = true;
        } else if found.all.iter().any(|it| it.is_named) {
            // A name in a member's pattern is that member's, so it does not fall through to another upstream.
            found.all.retain(|it| it.is_named || !it.is_cache);
            found.is_reserved |= found.all.iter().all(|it| !it.is_cache);
        }
        Some(found)
    }

    fn of_member(&self, member: &str, name: &str, budget: &mut usize) -> Candidates {
        let full = format!("{member}/{name}");
        let Ok(repository) = full.parse::<RepositoryName>() else { return Candidates::default() };
        if let Some(mut nested) = self.candidates_within(&full, budget) {
            nested.all.iter_mut().for_each(|candidate| candidate.through.push(repository.clone()));
            return nested;
        }
        let is_cache = self.is_in_cache(&full);
        let candidate = Candidate {
            repository,
            prefix: member.to_owned(),
            is_cache,
            is_named: false,
            is_assigned: false,
            through: Vec::new(),
        };
        Candidates { all: vec![candidate], ..Candidates::default() }
    }

    /// The repository that gets what is pushed under a name in a group.
    pub fn upload_target(&self, name: &str) -> Option<RepositoryName> {
        let mut name = name.to_owned();
        for _ in 0..MEMBERS_MAX {
            let Some((_, settings, rest)) = above(&self.groups, &name) else { return name.parse().ok() };
            name = format!("{}/{rest}", settings.upload_to.as_ref().filter(|_| rest != NOTES)?);
        }
        None
    }

    /// The prefixes below which images are stored that appear below this one, in order.
    pub fn stored_below(&self, prefix: &str) -> Vec<String> {
        self.flattened(prefix).unwrap_or_default()
    }

    /// None if there are too many, as in a circle.
    fn flattened(&self, prefix: &str) -> Option<Vec<String>> {
        let mut stored = Vec::new();
        let mut open = vec![prefix.to_owned()];
        for _ in 0..=MEMBERS_MAX {
            let Some(next) = open.pop() else { return Some(stored) };
            let within = format!("{next}/");
            match above(&self.groups, &within) {
                Some((_, settings, rest)) => {
                    let inner =
                        |it: &Selection| format!("{}/{rest}", it.repository).trim_end_matches('/').to_owned();
                    open.extend(settings.includes.iter().rev().map(inner));
                }
                None if stored.contains(&next) => {}
                None => stored.push(next),
            }
        }
        open.is_empty().then_some(stored)
    }

    /// For each group that can serve this repository, what it knows of the name.
    pub fn in_groups(&self, repository: &RepositoryName) -> Vec<Candidates> {
        let mut all = Vec::new();
        for group in self.groups() {
            let members = self.stored_below(group);
            let names = members.iter().filter_map(|member| below(repository.as_str(), member));
            all.extend(names.filter_map(|name| self.candidates(&format!("{group}/{name}"))));
        }
        all.retain(|found| found.all.iter().any(|it| it.repository == *repository));
        all
    }

    /// Refuses settings that contradict those of another name.
    pub fn check(&self) -> Result<(), String> {
        if let Some((host, prefixes)) = self.hosts.iter().find(|(_, prefixes)| prefixes.len() > 1) {
            return Err(format!(
                "the host {host} can lead to one name only, not to {}",
                prefixes.join(" and ")
            ));
        }
        for (group, settings) in &self.groups {
            let overlaps = |other: &&String| below(group, other).or(below(other, group)).is_some();
            if self.caches.contains_key(group) {
                return Err(format!(
                    "{group} cannot be both a cache and a group: include the cache in another name"
                ));
            } else if let Some(other) = self.caches.keys().chain(self.groups.keys()).find(overlaps) {
                return Err(format!(
                    "the group {group} and {other} cannot be below each other: choose another name"
                ));
            } else if self.flattened(group).is_none() {
                return Err(format!(
                    "the group {group} would include itself, or more than {MEMBERS_MAX} members"
                ));
            }
            let Some(member) = &settings.upload_to else { continue };
            if self.upload_target(&format!("{group}/0")).is_none_or(|it| self.is_in_cache(it.as_str())) {
                return Err(format!("the group {group} passes uploads to {member}, which takes none"));
            }
        }
        Ok(())
    }
}
