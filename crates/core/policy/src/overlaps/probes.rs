//! Makes requests from the texts in a policy: its paths, and paths that its patterns match.

use std::collections::BTreeSet;

use gossamer_oci::PluginName;
use regex_syntax::hir::{Class, Hir, HirKind};

use super::Party;
use crate::Input;

/// The prefix below which the media type determines the plugin.
const SHARED: &str = "/artifacts/-/";

/// The methods that routers distinguish: a read, a write and a removal.
const METHODS: [&str; 3] = ["GET", "PUT", "DELETE"];

/// The requests made from routes must leave room for the others.
const ROUTED_MAX: usize = 64;

/// A pattern that is nested more deeply has no sample.
const DEPTH_MAX: u32 = 64;

/// Maximum length of a sample, in bytes.
const SAMPLE_BYTES_MAX: usize = 512;

/// Requests below `/artifacts/<plugin>/`: those of the routes, then those of the policy's texts.
pub(super) fn of(party: &Party) -> Vec<Input> {
    let mut requests = party.policy.routes().samples(&party.plugin);
    requests.truncate(ROUTED_MAX);
    requests.extend(own(&party.policy.facts().literals, &party.plugin));
    requests
}

fn own(literals: &[String], plugin: &PluginName) -> Vec<Input> {
    let home = format!("/artifacts/{plugin}/");
    requests(paths(literals).into_iter().filter(|path| path.starts_with(&home)).chain([home.clone()]))
}

/// Requests below `/artifacts/-/`, made from those that the policy names below its plugin's own path and from recorded
/// ones.
pub(super) fn shared(party: &Party) -> Vec<Input> {
    let home = format!("/artifacts/{}/", party.plugin);
    let own = of(party).into_iter();
    let moved = own.chain(party.recorded.iter().cloned()).filter_map(|mut input| {
        input.path = format!("{SHARED}{}", input.path.strip_prefix(&home)?);
        Some(input)
    });
    moved.collect()
}

/// Rewrites a request below `/artifacts/-/` to the path with which the plugin's policy is asked.
pub(super) fn respelt(input: &Input, plugin: &PluginName) -> Input {
    let mut respelt = input.clone();
    if let Some(rest) = input.path.strip_prefix(SHARED) {
        respelt.path = format!("/artifacts/{plugin}/{rest}");
    }
    respelt
}

fn requests(paths: impl Iterator<Item = String>) -> Vec<Input> {
    let paths: BTreeSet<String> = paths.collect();
    paths.into_iter().flat_map(|path| METHODS.map(|method| Input::new(method, path.clone()))).collect()
}

/// All paths that a text names, is a prefix of, or matches as a pattern.
fn paths(literals: &[String]) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    for literal in literals {
        if literal.starts_with('/') {
            paths.insert(literal.clone());
            paths.insert(format!("{}/probe", literal.trim_end_matches('/')));
        }
        paths.extend(sample(literal).filter(|path| path.starts_with('/')));
    }
    paths
}

/// Returns a text that the regular expression matches: it takes first alternatives and one repetition. A wrong sample
/// costs an evaluation and finds nothing.
fn sample(pattern: &str) -> Option<String> {
    let hir = regex_syntax::ParserBuilder::new().nest_limit(DEPTH_MAX).build().parse(pattern).ok()?;
    matched(&hir)
}

fn matched(hir: &Hir) -> Option<String> {
    let text = match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => String::new(),
        HirKind::Literal(literal) => String::from_utf8(literal.0.to_vec()).ok()?,
        HirKind::Class(Class::Bytes(_)) => return None,
        HirKind::Class(Class::Unicode(class)) => {
            let has =
                |letter: &char| class.iter().any(|range| (range.start()..=range.end()).contains(letter));
            // What may stand in any path and in the name of a repository comes first.
            ('a'..='z')
                .chain('1'..='9')
                .chain(['/'])
                .find(has)
                .or(class.iter().next().map(|range| range.start()))?
                .into()
        }
        HirKind::Repetition(repetition) => {
            let times = usize::try_from(repetition.min).ok()?.max(repetition.max.is_none().into());
            matched(&repetition.sub)?.repeat(times.min(SAMPLE_BYTES_MAX + 1))
        }
        HirKind::Capture(capture) => matched(&capture.sub)?,
        HirKind::Concat(parts) => parts.iter().map(matched).collect::<Option<_>>()?,
        HirKind::Alternation(alternatives) => matched(alternatives.first()?)?,
    };
    (text.len() <= SAMPLE_BYTES_MAX).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_of_routers_are_sampled() {
        let cases = [
            (
                "^/(artifacts/static/[a-z0-9]+(?:[/._-][a-z0-9]+)*)/file/([^/]+)$",
                "/artifacts/static/a/a/file/a",
            ),
            (r"^/artifacts/yum/(.+)/repo/repodata/repomd\.xml$", "/artifacts/yum/a/repo/repodata/repomd.xml"),
            ("^/a/(b|c)/d?e{2}$", "/a/b/ee"),
            (r"^/x/\d{3}/(?P<name>\w+)$", "/x/111/a"),
        ];
        for (pattern, path) in cases {
            assert_eq!(sample(pattern).as_deref(), Some(path), "{pattern}");
        }
        for hostile in ["(".repeat(10_000), "a{99999999}".repeat(99), "[".to_owned(), "\\".to_owned()] {
            assert!(sample(&hostile).is_none_or(|text| text.len() <= SAMPLE_BYTES_MAX));
        }
    }

    #[test]
    fn requests_stay_in_their_place() {
        let literals =
            vec!["/artifacts/yum/api/".to_owned(), "^/artifacts/deb/(x)$".to_owned(), "GET".to_owned()];
        let plugin = "yum".parse().unwrap();
        let paths: BTreeSet<_> = own(&literals, &plugin).into_iter().map(|input| input.path).collect();
        let expected = ["/artifacts/yum/", "/artifacts/yum/api/", "/artifacts/yum/api/probe"];
        assert_eq!(paths.iter().map(String::as_str).collect::<Vec<_>>(), expected);
        let input = Input::new("GET", "/artifacts/-/a/b");
        assert_eq!(respelt(&input, &plugin).path, "/artifacts/yum/a/b");
    }
}
