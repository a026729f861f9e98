//! The names of repositories: people write `npm/shop`, the core stores `artifacts/npm/shop`, and rules need
//! `artifacts/npm/shop/**`.
//!
//! Releases read `npm/shop` as the name of an image, and scripts may rely on that. So this file asks the core what is
//! stored, and `meaning` decides.

mod meaning;
mod resolved;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use gossamer_oci::RepositoryName;
use gossamer_oci::refusal::Code;
use gossamer_server::api::{ContentRepositoryQuery, RepositoriesQuery, calls};

use self::meaning::{Meaning, format_of};
pub(crate) use self::meaning::{literal, short, shortened};
pub(crate) use self::resolved::{Resolved, ask, resolve};
use crate::api::Api;
use crate::exit::{Class, Failure};

/// How to ask for the events of a repository.
pub(crate) struct Filter {
    /// For the parameter `repository`, which every core has.
    pub(crate) repository: String,
    /// For the parameter `name`, which is more exact and takes the place of the other if the core has it.
    pub(crate) name: Option<String>,
}

/// Expands patterns of repositories for tokens, rules and teams, and says so on standard error.
pub(crate) async fn patterns(api: &Api, given: &[String]) -> anyhow::Result<Vec<String>> {
    let mut by_format = BTreeMap::new();
    for format in given.iter().filter_map(|pattern| format_of(pattern)) {
        by_format.insert(format, Vec::new());
    }
    for (format, stored) in &mut by_format {
        // One search finds both the images and the format's repositories.
        *stored = visible(api, &format!("{format}/")).await?;
        retain_known(api, stored).await?;
    }
    let mut expanded = Vec::new();
    for pattern in given {
        let stored = format_of(pattern).and_then(|format| by_format.get(format));
        let stored = stored.map(Vec::as_slice).unwrap_or_default();
        expanded.push(tell(meaning::of_pattern(pattern, stored)));
    }
    Ok(expanded)
}

/// For a file, whose meaning must not change when somebody pushes an image. `parts` are those of [`all_parts`].
pub(crate) fn of_file(given: &str, parts: &[RepositoryName]) -> String {
    tell(meaning::of_pattern(given, parts))
}

/// What the formats have stored.
pub(crate) async fn all_parts(api: &Api) -> anyhow::Result<Vec<RepositoryName>> {
    let mut parts = visible(api, "artifacts/").await?;
    parts.retain(|part| part.plugin().is_some());
    retain_known(api, &mut parts).await?;
    Ok(parts)
}

/// Leaves out what was pushed below `artifacts/` where no plugin has that name, so that a push creates no format.
pub(crate) async fn retain_known(api: &Api, stored: &mut Vec<RepositoryName>) -> anyhow::Result<()> {
    let paths: BTreeSet<_> = stored.iter().filter_map(RepositoryName::plugin).collect();
    for path in paths.into_iter().filter(|path| !crate::bundled::reserves(path.as_str())) {
        if resolve(api, &format!("artifacts/{path}/0")).await?.plugin().is_none() {
            stored.retain(|name| name.plugin().as_ref() != Some(&path));
        }
    }
    Ok(())
}

/// Like [`patterns`]. A released script may make a token for images before it pushes the first, so a pattern also stays as
/// it was typed unless the format has such a repository.
pub(crate) async fn of_token(api: &Api, given: &[String]) -> anyhow::Result<Vec<String>> {
    let mut all = patterns(api, given).await?;
    let expanded: Vec<_> =
        given.iter().zip(all.clone()).filter(|(typed, long)| !typed.ends_with(long.as_str())).collect();
    for (typed, long) in expanded {
        let stored = visible(api, long.split('*').next().unwrap_or_default()).await?;
        if stored.is_empty() {
            eprintln!(
                "gossamer: you can see no such repository yet, so the token also covers images called {typed}"
            );
            all.push(typed.clone());
        }
    }
    Ok(all)
}

/// For a command of one plugin, which takes `docs`, `static/docs` and `artifacts/static/docs`. Returns the first or the
/// last of these.
pub(crate) async fn of_plugin(api: &Api, plugin: &str, given: &str) -> anyhow::Result<String> {
    let given = given.trim_matches('/');
    if format_of(given) != Some(plugin) {
        return Ok(given.to_owned());
    }
    let stored = visible(api, given).await?;
    Ok(tell(meaning::of_plugin(plugin, given, &stored)))
}

/// For a command that takes both images and the repositories of formats, and only those that exist.
pub(crate) fn existing(given: &str, exists: impl Fn(&str) -> bool) -> String {
    tell(meaning::of_existing(given, exists))
}

/// For the events of a repository, or with `/**` of all below it. It need not exist.
pub(crate) async fn filter(api: &Api, given: &str) -> anyhow::Result<Filter> {
    if !may_have_parts(given) {
        return Ok(Filter { repository: given.to_owned(), name: None });
    }
    let stored = visible(api, short(given).trim_end_matches("/**")).await?;
    let (repository, name) = meaning::of_filter(given, &stored);
    Ok(Filter { repository: tell(repository), name })
}

/// Any name has settings, which are the defaults, so a typing error would pass unnoticed. `name` is in full.
pub(crate) async fn warn_if_absent(api: &Api, name: &str) {
    let described = api.ask_with(calls::CONTENT_REPOSITORY, &ContentRepositoryQuery::of(name)).await;
    if described.is_err_and(|error| Failure::code_of(&error) == Some(Code::UnknownRepository)) {
        eprintln!("Warning: {} does not exist yet. `gossamer ls` shows the names.", short(name));
    }
}

/// Whether the settings of `given` are those of images. Settings that are older than a plugin of that name stay theirs.
pub(crate) async fn is_image(api: &Api, given: &str) -> anyhow::Result<bool> {
    if resolved::is_reserved(given.trim_matches('/')) {
        return Ok(false);
    }
    let resolved = resolve(api, given).await?;
    Ok(resolved.plugin().is_none() || resolved.answer.has_image_settings)
}

/// A stored pattern as people would type it.
pub(crate) fn shown_pattern(pattern: &str) -> String {
    let is_whole_repository = pattern.ends_with("/**") && short(pattern) != pattern;
    if is_whole_repository { short(pattern).to_owned() } else { literal(pattern, &[]) }
}

/// Whether `given` can be a spelling of a format's repository.
pub(crate) fn may_have_parts(given: &str) -> bool {
    format_of(short(given)).is_some()
}

/// For a call that takes one part: those of the `candidates` that `given` means, or else `given` itself.
pub(crate) async fn parts(api: &Api, given: &str, candidates: &[String]) -> anyhow::Result<Vec<String>> {
    let mut stored: Vec<RepositoryName> = candidates.iter().filter_map(|name| name.parse().ok()).collect();
    let parts = meaning::parts(given, &stored);
    if parts.iter().all(|part| part == given) {
        return Ok(vec![given.to_owned()]);
    }
    stored.extend(visible(api, given).await?);
    if stored.iter().any(|name| name.as_str() == given) {
        // Both meanings exist, which deserves the warning.
        return Ok(vec![existing(given, |_| true)]);
    }
    Ok(parts)
}

/// The OCI repositories that the user may pull and whose names contain the words.
pub(crate) async fn search(api: &Api, words: &str) -> anyhow::Result<Vec<RepositoryName>> {
    let mut query = RepositoriesQuery::default();
    query.search = Some(words.to_owned());
    let mut found: Vec<RepositoryName> = Vec::new();
    loop {
        let page = api.ask_with(calls::BROWSE, &query).await?.typed;
        for name in page.repositories {
            found.push(name.parse().context("the core has listed an invalid name")?);
        }
        query.offset = page.next;
        if query.offset.is_none() {
            return Ok(found);
        }
    }
}

/// Like [`search`], but a user who may not list sees nothing, and can still use the command.
async fn visible(api: &Api, word: &str) -> anyhow::Result<Vec<RepositoryName>> {
    match search(api, word).await {
        Err(error) if is_withheld(&error) => Ok(Vec::new()),
        found => found,
    }
}

fn is_withheld(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<Failure>()
        .is_some_and(|failure| matches!(failure.class, Class::NotFound | Class::Refused))
}

/// Prints the remark, and returns the name.
fn tell(Meaning { name, remark }: Meaning) -> String {
    if let Some(remark) = remark {
        eprintln!("{remark}");
    }
    name
}
