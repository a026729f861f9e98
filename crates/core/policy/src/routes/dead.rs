//! Finds the routes that never match. Pure.
//!
//! The search gives examples of each route's paths to the real matcher. A route is dead if earlier routes take every
//! example, for every method. No example has a value that is too long, or that has control characters, so a route that
//! is left with such requests alone counts as dead.

use std::collections::BTreeSet;

use serde_json::Value;

use super::template::{RequestPath, TextTemplate};
use super::{Action, RULE, Route, Routes, is_web_login};

/// Bounds the search, which runs in the core for untrusted policies too. A step is about one byte that is compared.
/// A route that the search does not finish is not reported.
const STEPS_MAX: usize = 10_000_000;

/// The cost of a match besides its bytes.
const STEPS_PER_MATCH: usize = 100;

/// What a repository and a part can begin and end with.
const LETTERS: &str = "0123456789abcdefghijklmnopqrstuvwxyz";

/// The shortest name of a plugin, which leaves the most room in the name of a repository.
const PLUGIN: &str = "a";

/// A message shows this much of a path.
const SHOWN_CHARACTERS_MAX: usize = 120;

/// A route that never matches.
#[derive(Debug, PartialEq, Eq)]
struct Dead {
    position: usize,
    /// The positions of the earlier routes that take its requests. Empty if there are no such requests.
    takers: BTreeSet<usize>,
}

struct Search {
    has_login: bool,
    /// The examples are made once with each of them.
    letters: Vec<char>,
    steps_left: usize,
}

/// A route with its position, and with each of its methods once.
struct Listed<'r> {
    position: usize,
    route: &'r Route,
    methods: BTreeSet<&'r str>,
}

// === impl Routes ===

impl Routes {
    /// A sentence for each route that never matches, with the cause.
    pub(crate) fn dead_routes(&self) -> Vec<String> {
        self.dead().iter().map(|dead| self.sentence(dead)).collect()
    }

    fn dead(&self) -> Vec<Dead> {
        let mut search =
            Search { has_login: self.has_login(), letters: self.letters(), steps_left: STEPS_MAX };
        let mut earlier: Vec<Listed<'_>> = Vec::new();
        let mut dead = Vec::new();
        for (position, route) in self.routes.iter().enumerate() {
            let methods = route.methods.iter().map(String::as_str).collect();
            let listed = Listed { position, route, methods };
            if let Some(takers) = search.takers(&listed, &earlier) {
                dead.push(Dead { position, takers });
            }
            earlier.push(listed);
        }
        dead
    }

    /// A letter that no path has, so that no fixed text matches an example by chance. Without one, all letters.
    fn letters(&self) -> Vec<char> {
        let is_unused =
            |letter: &char| !self.routes.iter().any(|route| written_path(route).contains(*letter));
        match LETTERS.chars().find(is_unused) {
            Some(letter) => vec![letter],
            None => LETTERS.chars().collect(),
        }
    }

    fn sentence(&self, Dead { position, takers }: &Dead) -> String {
        let takers: Vec<_> = takers.iter().map(|taker| self.name(*taker)).collect();
        let cause = match takers.as_slice() {
            [] => "no valid request with this path reaches the routes".to_owned(),
            [only] => format!("the earlier {only} takes its requests"),
            several => format!("the earlier {} take its requests", several.join(" and ")),
        };
        format!("{} never matches, because {cause}", self.name(*position))
    }

    /// Such as `gossamer_routes[0] (GET, HEAD /{repository}/{name+})`.
    fn name(&self, position: usize) -> String {
        let Some(route) = self.routes.get(position) else { return String::new() };
        let methods: BTreeSet<_> = route.methods.iter().map(String::as_str).collect();
        let methods = Vec::from_iter(methods).join(", ");
        let path: String = written_path(route).escape_debug().take(SHOWN_CHARACTERS_MAX).collect();
        format!("{RULE}[{position}] ({methods} {path})")
    }
}

// === impl Search ===

impl Search {
    /// The earlier routes that take all requests of `own`. `None` if it gets a request, or if the steps are used up.
    fn takers(&mut self, own: &Listed<'_>, earlier: &[Listed<'_>]) -> Option<BTreeSet<usize>> {
        let rivals = earlier.iter().filter(|rival| !rival.methods.is_disjoint(&own.methods));
        // No rival tells apart two values that both have more segments than its path.
        let longest = rivals.map(|rival| rival.route.path.length()).max().unwrap_or(0);
        let mut takers = BTreeSet::new();
        for letter in self.letters.clone() {
            for path in own.route.path.examples(part(own.route), letter, longest + 1) {
                takers.extend(self.takers_of_path(own, earlier, &path)?);
            }
        }
        if takers.is_empty() {
            // The examples may be too long for the route, while the shortest path is not.
            let shortest = own.route.path.sample();
            return self.takers_of_path(own, earlier, &shortest).filter(BTreeSet::is_empty);
        }
        Some(takers)
    }

    /// The same for the requests with one path. Empty if `own` would not get them even as the first route.
    fn takers_of_path(
        &mut self,
        own: &Listed<'_>,
        earlier: &[Listed<'_>],
        path: &str,
    ) -> Option<BTreeSet<usize>> {
        let mut takers = BTreeSet::new();
        // The gateway refuses a path with a NUL character.
        if !self.is_match(own, path)? || path.contains('\0') {
            return Some(takers);
        }
        let mut methods = own.methods.clone();
        if self.has_login {
            methods.retain(|method| !is_web_login(method, path));
        }
        for rival in earlier {
            if !rival.methods.is_disjoint(&methods) && self.is_match(rival, path)? {
                methods.retain(|method| !rival.methods.contains(method));
                takers.insert(rival.position);
            }
        }
        methods.is_empty().then_some(takers)
    }

    /// `None` if the steps are used up.
    fn is_match(&mut self, Listed { position, route, .. }: &Listed<'_>, path: &str) -> Option<bool> {
        let request = RequestPath::new(path.strip_prefix('/'));
        let steps = STEPS_PER_MATCH + path.len() * route.path.tries(&request);
        self.steps_left = self.steps_left.checked_sub(steps)?;
        let values = route.path.values(&request);
        Some(values.is_some_and(|values| route.fill(*position, PLUGIN, &values).is_some()))
    }
}

fn written_path(route: &Route) -> &str {
    route.written.get("path").and_then(Value::as_str).unwrap_or_default()
}

fn part(route: &Route) -> Option<&TextTemplate> {
    match &route.action {
        Action::File { file, .. } | Action::Store { file, .. } => Some(&file.part),
        Action::Forward | Action::Output | Action::Login | Action::Logout => None,
    }
}

#[cfg(test)]
mod tests;
