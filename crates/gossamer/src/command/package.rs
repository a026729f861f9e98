//! `gossamer package`: searches, reinspects and deletes the packages of any format, and purges what was fetched.

mod deletion;
mod files;

use anyhow::{Context as _, bail, ensure};
use gossamer_format::rules::split_version;
use gossamer_policy::Verb;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::deletion::Deletion;
use super::answer::{items, text};
use super::content::Content;
use super::managed::Managed;
use super::repo;
use crate::api::Api;
use crate::cli::{Output, Package};
use crate::exit::Failure;
use crate::names::{self, Resolved};
use crate::print;

/// The most that a format gives at once.
const PAGE: &str = "1000";
const CELL_CHARS_MAX: usize = 100;

#[derive(Default, Serialize, Deserialize)]
struct Reinspected {
    read: usize,
    changed: Vec<String>,
    failed: Vec<String>,
    #[serde(skip_serializing)]
    next: Option<String>,
}

pub(super) async fn run(command: Package, api: &Api, output: Output) -> anyhow::Result<()> {
    let (Package::Search { repository, .. }
    | Package::Delete { repository, .. }
    | Package::Reinspect { repository, .. }
    | Package::Purge { repository, .. }) = &command;
    let resolved = names::resolve(api, repository).await?;
    if let Package::Delete { package, forget, forever, yes, .. } = command {
        let deletion = Deletion {
            content: Content { api, repository: resolved, with_members: false },
            package,
            forget,
            forever,
        };
        let (answer, sentence) = deletion.run(yes).await?;
        return repo::show(&answer, &sentence, output);
    }
    let is_purge_of_cache = matches!(command, Package::Purge { .. })
        && resolved.plugin().is_some()
        && resolved.may_have(Verb::Offline);
    if !has_calls_for_packages(&resolved) && !is_purge_of_cache {
        bail!(refusal(&command, &resolved));
    }
    let repository = Managed::parse(api, resolved.name())?;
    let (fields, what) = match &command {
        Package::Search { words, .. } => return search(&repository, &words.join(" "), output).await,
        Package::Reinspect { package, dry_run, .. } => {
            return reinspect(&repository, package.as_deref(), *dry_run, output).await;
        }
        Package::Purge { package: Some(given), .. } => {
            let (package, version) = parse(given)?;
            ensure!(version.is_none(), "a package is purged with all its versions: name only {package}");
            (json!({ "package": package }), format!("fetched files of {package}"))
        }
        Package::Purge { package: None, .. } => (json!({}), "fetched files".to_owned()),
        Package::Delete { .. } => return Ok(()), // it is done above
    };
    // To a plugin that is no format, the DELETE could mean something else.
    repository.settings().await?;
    let answer = repository.call(Method::DELETE, "/fetched", fields).await;
    let answer = answer.with_context(|| format!("cannot delete the {what} from {repository}"))?;
    repo::show(&answer, &format!("Deleted {} {what} from {repository}.", text(&answer, "deleted")), output)
}

/// A kind that deletes whole versions has them, and one that declares nothing may.
fn has_calls_for_packages(repository: &Resolved) -> bool {
    let deletes_versions = repository.may_have(Verb::Delete) && repository.answer.delete_file.is_none();
    repository.plugin().is_some() && (deletes_versions || repository.answer.verbs.is_none())
}

/// For a kind without the calls for packages.
fn refusal(command: &Package, repository: &Resolved) -> Failure {
    let (lack, advice) = match command {
        Package::Search { .. } => ("has no search of its own", format!("use `gossamer ls {repository}`")),
        Package::Reinspect { .. } => ("has nothing to reinspect", "upload a file again".to_owned()),
        Package::Purge { .. } | Package::Delete { .. } => {
            let advice = format!("delete what `gossamer ls {repository}` shows with `gossamer repo delete`");
            ("has no fetched packages", advice)
        }
    };
    repository.refusal(lack, &advice)
}

/// Refuses an empty part, such as a script's unset variable, which would otherwise mean everything.
fn parse(given: &str) -> anyhow::Result<(&str, Option<&str>)> {
    let (package, version) = split_version(given.trim());
    ensure!(!package.is_empty() && version != Some(""), "{given:?} is neither NAME nor NAME@VERSION");
    Ok((package, version))
}

async fn reinspect(
    repository: &Managed<'_>,
    package: Option<&str>,
    dry_run: bool,
    output: Output,
) -> anyhow::Result<()> {
    if let Some((package, Some(_))) = package.map(parse).transpose()? {
        bail!("a package is reinspected with all its versions: name only {package}");
    }
    let mut all = Reinspected::default();
    loop {
        let fields = json!({ "package": package, "after": all.next, "dry_run": dry_run });
        let page = repository.call(Method::POST, "/reinspect", fields).await;
        let page: Reinspected =
            serde_json::from_value(page.with_context(|| format!("cannot reinspect {repository}"))?)?;
        all.read += page.read;
        all.changed.extend(page.changed);
        all.failed.extend(page.failed);
        all.next = page.next;
        if all.next.is_none() {
            break;
        }
        eprintln!("Read {} files so far.", all.read);
    }
    if output == Output::Json {
        print::json(&json!(all))?;
    } else {
        let verb = if dry_run { "Would update" } else { "Updated" };
        all.changed.iter().for_each(|name| println!("{verb} {}", print::visible(name)));
        all.failed.iter().for_each(|reason| eprintln!("Failed: {}", print::visible(reason)));
        println!("{verb} {} of {} files.", all.changed.len(), all.read);
    }
    ensure!(all.failed.is_empty(), "what has failed stays as it was; failures: {}", all.failed.len());
    Ok(())
}

async fn search(repository: &Managed<'_>, words: &str, output: Output) -> anyhow::Result<()> {
    let mut packages: Vec<Value> = Vec::new();
    loop {
        let offset = packages.len();
        let query = [("words", words), ("offset", &offset.to_string()), ("limit", PAGE)];
        let page = repository.read_of_format("packages", &query).await?;
        packages.extend(items(&page, "packages").cloned());
        let total = page.get("total").and_then(Value::as_u64).context("the plugin's answer has no total")?;
        if packages.len() as u64 >= total {
            break;
        }
        ensure!(
            packages.len() > offset,
            "the plugin has listed only {offset} of {total} packages: try again"
        );
    }
    if packages.is_empty() && output == Output::Text {
        eprintln!("Only own packages were searched. `gossamer ls {repository}` also lists fetched ones.");
    }
    match output {
        Output::Json => print::json(&json!({ "total": packages.len(), "packages": packages }))?,
        Output::Text => print::table(
            ["NAME", "HIGHEST", "VERSIONS", "DESCRIPTION"],
            &packages.iter().map(row).collect::<Vec<_>>(),
        ),
    }
    Ok(())
}

/// Publishers choose these texts, which must not steer the terminal.
fn row(package: &Value) -> [String; 4] {
    let versions: Vec<_> = items(package, "versions").filter_map(Value::as_str).collect();
    let highest = versions.last().copied().unwrap_or_default().to_owned();
    let description = text(package, "description").chars().take(CELL_CHARS_MAX).collect();
    [text(package, "name"), highest, versions.len().to_string(), description]
        .map(|cell| cell.replace(char::is_control, " "))
}
