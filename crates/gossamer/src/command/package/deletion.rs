//! `gossamer package delete`, for every kind.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;

use anyhow::{Context as _, ensure};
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
            let is_stored = async |names: &[&str]| {
                if split_version(name).1.is_some() {
                    return files::has_own(&self.content, names).await;
                }
                // A whole package needs one look for each spelling, and not one for each version.
                let mut packages = BTreeSet::from([name]);
                if has_calls_for_packages(repository) {
                    packages.extend(names.iter().map(|name| split_version(name).0));
                }
                files::has_own(&self.content, &Vec::from_iter(packages)).await
            };
            undo::forever(api, repository.name(), name, self.delete(), is_stored).await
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
