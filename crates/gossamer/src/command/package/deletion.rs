//! `gossamer package delete`, for every kind.

use std::io::IsTerminal as _;

use anyhow::{Context as _, ensure};
use gossamer_guards::ecosystems;
use gossamer_policy::Verb;
use gossamer_wildcard::split_version;
use reqwest::Method;
use serde_json::{Value, json};

use super::{files, has_calls_for_packages, parse};
use crate::command::answer::text;
use crate::command::content::{Content, only_own};
use crate::command::managed::Managed;
use crate::command::repo::catalog::confirm;
use crate::command::repo::{tags, undo};

pub(super) struct Deletion<'a> {
    pub(super) content: Content<'a>,
    /// As it was typed: a package, a version, a file or a tag.
    pub(super) package: String,
    pub(super) forget: bool,
    pub(super) forever: bool,
}

/// Some formats accept several spellings of a package's name, and list its deletion under one.
fn as_stored(kind: &str, name: &str) -> String {
    let Some(ecosystem) = ecosystems::of_format(kind) else { return name.to_owned() };
    let (package, version) = split_version(name);
    let package = ecosystems::normalised(ecosystem, package);
    version.map_or(package.clone(), |version| format!("{package}@{version}"))
}

impl Deletion<'_> {
    /// Returns the result as JSON, and in words.
    pub(super) async fn run(&self, is_confirmed: bool) -> anyhow::Result<(Value, String)> {
        let Content { api, repository, .. } = &self.content;
        let name = self.package.trim();
        if !has_calls_for_packages(repository) {
            repository.require(Verb::Delete)?;
            ensure!(
                !self.forget || repository.kind() == "yum",
                repository.refusal("keeps no deleted name taken", "leave out --forget")
            );
        }
        if !has_calls_for_packages(repository) && repository.answer.delete_file.is_none() {
            let advice = format!("name one that `gossamer ls {repository}` shows");
            ensure!(name.parse::<gossamer_oci::Tag>().is_ok(), repository.refusal("has tags", &advice));
            return tags::delete(api, &format!("{repository}:{name}"), true, self.forever).await;
        }
        // Released scripts delete without being asked.
        if !is_confirmed && std::io::stdin().is_terminal() && self.is_whole_package().await? {
            confirm(name, &format!("Delete all versions of {name} from {repository}?"))?;
        }
        if self.forever {
            // The list of deletions would take it for a pattern, and drop more than is deleted here.
            ensure!(!name.contains(['*', '?']), "--forever takes one name, without wildcards");
            let name = as_stored(repository.kind(), name);
            // A whole package needs one look, and not one for each version.
            let is_stored = async |versions: &[&str]| match split_version(&name) {
                (package, None) => files::has_own(&self.content, &[package]).await,
                (_, Some(_)) => files::has_own(&self.content, versions).await,
            };
            undo::forever(api, repository.name(), &name, self.delete(), is_stored).await
        } else {
            self.delete().await
        }
    }

    async fn is_whole_package(&self) -> anyhow::Result<bool> {
        let has_no_version = parse(&self.package).is_ok_and(|(_, version)| version.is_none());
        Ok(has_no_version
            && (has_calls_for_packages(&self.content.repository)
                || (self.content.has_packages() && self.content.file(&self.package).await?.is_empty())))
    }

    async fn delete(&self) -> anyhow::Result<(Value, String)> {
        let Content { api, repository: resolved, .. } = &self.content;
        let given = &self.package;
        if let Some(template) =
            resolved.answer.delete_file.as_ref().filter(|_| !has_calls_for_packages(resolved))
        {
            if self.forget {
                return files::forget(&self.content, template, given).await;
            }
            return files::delete(&self.content, template, given).await;
        }
        let repository = Managed::parse(api, resolved.name())?;
        let fields = match parse(given)? {
            (package, None) => json!({ "package": package, "forget": self.forget }),
            (package, version) => json!({ "package": package, "version": version, "forget": self.forget }),
        };
        // To a plugin that is no format, the DELETE could mean something else.
        repository.settings().await?;
        let answer = repository.call(Method::DELETE, "/packages", fields).await;
        let answer = answer.map_err(only_own);
        let answer =
            answer.with_context(|| format!("cannot delete the files of {given} from {repository}"))?;
        let sentence = format!("Deleted {} files of {given} from {repository}.", text(&answer, "deleted"));
        Ok((answer, sentence))
    }
}
