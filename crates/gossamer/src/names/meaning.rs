//! Decides what a typed name means, given the OCI repositories that are `stored`. Pure.

use gossamer_events::owner_key;
use gossamer_oci::{PluginName, RepositoryName};
use gossamer_wildcard::Syntax;

use crate::bundled;

/// Begins the long name of every repository of a format.
const PREFIX: &str = "artifacts/";

/// The name to send, and what the user should know about it.
pub(super) struct Meaning {
    pub(super) name: String,
    pub(super) remark: Option<String>,
}

/// `artifacts/npm/shop` and `artifacts/npm/shop/**` as people write them: `npm/shop`. Anything else stays.
pub(crate) fn short(name: &str) -> &str {
    let repository = name.strip_suffix("/**").unwrap_or(name);
    let Some(rest) = repository.strip_prefix(PREFIX) else { return name };
    let is_of_format = format_of(rest).is_some() && rest.parse::<RepositoryName>().is_ok();
    if is_of_format { rest } else { name }
}

/// Like [`short`], for a name that a tag, a digest or a colon and a message may follow.
pub(crate) fn shortened(text: &str) -> &str {
    let name = text.split([':', '@']).next().unwrap_or(text);
    text.strip_prefix(PREFIX).filter(|_| short(name) != name).unwrap_or(text)
}

/// The first component, if `given` can be a short name or a pattern of such. No such format need exist.
pub(super) fn format_of(given: &str) -> Option<&str> {
    let (first, rest) = given.split_once('/')?;
    let is_possible = !given.starts_with(PREFIX) && !rest.is_empty() && first.parse::<PluginName>().is_ok();
    is_possible.then_some(first)
}

/// A stored pattern, written so that [`of_pattern`] leaves it as it is.
pub(crate) fn literal(pattern: &str, stored: &[RepositoryName]) -> String {
    if is_of_known_format(pattern, stored) { format!("/{pattern}") } else { pattern.to_owned() }
}

/// A pattern in the syntax of access rules. With a slash before it, it is not expanded.
pub(super) fn of_pattern(given: &str, stored: &[RepositoryName]) -> Meaning {
    if let Some(literal) = given.strip_prefix('/').filter(|rest| format_of(rest).is_some()) {
        return Meaning::plain(literal);
    } else if given.strip_prefix("*/").is_some_and(|name| !name.starts_with('*')) {
        let long = with_parts(&format!("{PREFIX}{given}"));
        let warning =
            format!("Warning: {given} means images here. For that repository in every format, write {long}");
        return Meaning { name: given.to_owned(), remark: Some(warning) };
    } else if !is_of_known_format(given, stored) {
        return Meaning::plain(given);
    }
    let long = with_parts(&long(given));
    let for_anybody = given.replace("${user}", "*");
    if stored.iter().any(|name| Syntax::Rule.matches(&for_anybody, name.as_str())) {
        return Meaning::of_images(given, &long);
    }
    Meaning::expanded(given, long)
}

/// `given` begins with the name of `plugin`. Releases took that as a part of the repository's own name.
pub(super) fn of_plugin(plugin: &str, given: &str, stored: &[RepositoryName]) -> Meaning {
    let long = long(given);
    let doubled = format!("{PREFIX}{plugin}/{given}");
    if has_repository(stored, &doubled) {
        let warning = format!(
            "Warning: {given} means {doubled} here, because that exists. For the other, write {long}"
        );
        return Meaning { name: doubled, remark: Some(warning) };
    }
    if has_repository(stored, &long) {
        return Meaning::plain(&long);
    }
    // A user who may only push sees neither, and may have meant the other.
    Meaning::expanded(given, long)
}

/// What does not exist stays as it is, so that the command's error names what was typed.
pub(super) fn of_existing(given: &str, exists: impl Fn(&str) -> bool) -> Meaning {
    let long = long(given);
    if long == given || !exists(&long) {
        Meaning::plain(given)
    } else if exists(given) {
        Meaning::of_images(given, &long)
    } else {
        Meaning::plain(&long)
    }
}

/// The values for the parameters `repository` and `name` of the events.
pub(super) fn of_filter(given: &str, stored: &[RepositoryName]) -> (Meaning, Option<String>) {
    let has = |pattern: &str| stored.iter().any(|name| Syntax::Components.matches(pattern, name.as_str()));
    let long = long(given);
    let everything = with_parts(&long);
    let is_short = long != given;
    if has(given) {
        let hides_format = is_short && has(&everything);
        let meaning = if hides_format { Meaning::of_images(given, &long) } else { Meaning::plain(given) };
        return (meaning, None);
    }
    let is_repository = has_repository(stored, &long);
    if has(&long) && !is_repository && !given.ends_with("/**") {
        // It names one part, as the tables of events do.
        return (Meaning::plain(&long), None);
    }
    if !is_short {
        let name = Some(short(given)).filter(|name| is_repository && !has(name));
        return (Meaning::plain(&everything), name.map(str::to_owned));
    }
    // The parameter `name` also finds an image that was deleted, or is not pushed yet.
    let repository = if is_of_known_format(given, stored) { everything.as_str() } else { given };
    (Meaning::plain(repository), Some(given.to_owned()))
}

/// The parts of the repository `given`, each once, or else the one part of that name.
pub(super) fn parts(given: &str, stored: &[RepositoryName]) -> Vec<String> {
    let long = long(given);
    let is_repository = has_repository(stored, &long);
    let is_meant = |part: &&RepositoryName| {
        let name = if is_repository { owner_key(part) } else { part.as_str() };
        name == long
    };
    let mut parts: Vec<String> = stored.iter().filter(is_meant).map(|part| part.to_string()).collect();
    parts.sort();
    parts.dedup();
    parts
}

/// What cannot be a short name stays.
fn long(given: &str) -> String {
    match format_of(given) {
        Some(_) => format!("{PREFIX}{given}"),
        None => given.to_owned(),
    }
}

/// A pattern that also matches the parts of the repositories that `long` matches.
fn with_parts(long: &str) -> String {
    let long = long.trim_end_matches('/');
    if long.ends_with("**") {
        return long.to_owned();
    }
    format!("{}/**", long.strip_suffix("/*").unwrap_or(long))
}

/// Until a plugin that is not bundled has stored something, releases read a pattern with its name as one of images.
fn is_of_known_format(given: &str, stored: &[RepositoryName]) -> bool {
    let Some(format) = format_of(given) else { return false };
    let prefix = format!("{PREFIX}{format}/");
    bundled::reserves(format) || stored.iter().any(|name| name.as_str().starts_with(&prefix))
}

fn has_repository(stored: &[RepositoryName], long: &str) -> bool {
    stored.iter().any(|part| owner_key(part) == long)
}

// === impl Meaning ===

impl Meaning {
    fn plain(name: &str) -> Self {
        Self { name: name.to_owned(), remark: None }
    }

    fn expanded(given: &str, long: String) -> Self {
        let remark = format!("{given} means {long}");
        Self { name: long, remark: Some(remark) }
    }

    fn of_images(given: &str, long: &str) -> Self {
        let warning = format!(
            "Warning: {given} means images here, because one has such a name. For packages and files, write {long}"
        );
        Self { name: given.to_owned(), remark: Some(warning) }
    }
}
