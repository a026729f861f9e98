//! Finds what a guard covers and can never judge. The change that adds such an omission is refused, and `doctor`
//! reports those that are stored.

use std::fmt;

use crate::{ActiveGuard, Guard, Reach, Scope, Severity};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Omission {
    /// The name of the guard.
    pub guard: String,
    pub unjudged: Unjudged,
    /// False if the guard would only report what it found.
    pub is_enforced: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unjudged {
    /// The guard has no scanner.
    Images,
    /// No guard names the ecosystem of the cache or mirror with this full name.
    Cache(String),
}

/// A guard that is only for images omits none: without a scanner, it refuses them all.
pub fn of_images(active: &ActiveGuard) -> Option<Omission> {
    let guard = &active.guard;
    let covers_images = guard.scope().reach() == Reach::Everything && !guard.only_packages;
    if !covers_images || !guard.judges_vulnerabilities() || !guard.scanners.is_empty() {
        return None;
    }
    let is_enforced = guard.refuse.iter().any(|severity| *severity != Severity::Malware);
    Some(Omission { guard: guard.name.clone(), unjudged: Unjudged::Images, is_enforced })
}

/// For a cache whose ecosystem [must be named](crate::ecosystems::must_be_named), with all guards that cover it.
pub fn of_cache(cache: &str, guards: &[&Guard]) -> Vec<Omission> {
    if guards.iter().any(|guard| !guard.ecosystems.is_empty()) {
        return Vec::new();
    }
    let mut omissions = Vec::new();
    for guard in guards.iter().filter(|guard| guard.judges_flaws()) {
        omissions.push(Omission {
            guard: guard.name.clone(),
            unjudged: Unjudged::Cache(cache.to_owned()),
            is_enforced: !guard.refuse.is_empty(),
        });
    }
    omissions
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scope = Scope::of(&self.guard);
        match &self.unjudged {
            Unjudged::Images => {
                let command = match scope {
                    Scope::Team(team) => format!("team set {team}"),
                    Scope::Pattern(name) | Scope::Repository(name) => format!("repo set '{name}'"),
                };
                write!(
                    f,
                    "the guard of {scope} cannot judge images without a scanner: name its key with --scanner, or leave \
                     images out with `gossamer {command} --only-packages`"
                )
            }
            Unjudged::Cache(name) => {
                let cache = Scope::of(name);
                write!(
                    f,
                    "the guard of {scope} cannot judge {cache} without its ecosystem: run `gossamer repo set {cache} \
                     --ecosystem NAME`, with one of OSV's such as Debian:12, or with none if it has no advisories"
                )
            }
        }
    }
}
