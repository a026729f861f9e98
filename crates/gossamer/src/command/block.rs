//! `gossamer block`: refuses versions of a package, or images, by hand.

use anyhow::ensure;
use gossamer_guards::{Block, Guard, IMAGE, ecosystems};
use gossamer_wildcard::split_version;
use serde_json::json;

use super::{advisories, guard, transfer};
use crate::api::Api;
use crate::cli::{self, BlockTarget, Output};
use crate::print;

pub(super) async fn run(command: cli::Block, api: &Api, output: Output) -> anyhow::Result<()> {
    let (target, reason) = match command {
        cli::Block::List => return list(&guard::all(api).await?, output),
        cli::Block::Add { target, reason } => (target, Some(reason)),
        cli::Block::Remove(target) => (target, None),
    };
    let BlockTarget { format, package, scope } = target;
    let (package, versions) = match split_version(package.trim()) {
        (name, digest) if format == IMAGE => match name.split_once(':') {
            Some((name, tag)) => (name, digest.or(Some(tag))),
            None => (name, digest),
        },
        of_package => of_package,
    };
    let is_added = reason.is_some();
    let block = Block {
        format,
        package: package.to_owned(),
        versions: versions.unwrap_or("*").trim().to_owned(),
        reason: reason.unwrap_or_default(),
        digests: [].into(),
    };
    let edit = |guard: &mut Guard| {
        let replaced = guard.blocks.extract_if(.., |other| is_same(other, &block)).count();
        ensure!(is_added || replaced > 0, guard::absent("block", "block list"));
        guard.blocks.extend(is_added.then(|| block.clone()));
        Ok(())
    };
    let guard = guard::change(api, &guard::name_in(api, &scope).await?, edit).await?;
    if scope.repo.is_some() || scope.team.is_some() {
        guard::warn_of_detours(api, &guard.name).await;
    }
    if is_added && block.format == IMAGE && !block.to_string().contains('*') {
        // A cache learns by this which image has the tag. The answer is a refusal.
        drop(transfer::resolve(api, package, &block.versions).await);
    }
    let done =
        format!("{} {block} in {}.", if is_added { "Blocked" } else { "Lifted the block of" }, guard.scope());
    advisories::print_effect(api, &guard, (&block.format, package), &done, output).await.map(drop)
}

fn is_same(one: &Block, other: &Block) -> bool {
    let meaning = |it: &Block| (ecosystems::normalised_in(&it.format, &it.package), it.parse_versions());
    one.format == other.format && meaning(one) == meaning(other)
}

fn list(guards: &[Guard], output: Output) -> anyhow::Result<()> {
    let all = guards.iter().flat_map(|guard| guard.blocks.iter().map(move |block| (guard, block)));
    if output == Output::Json {
        return print::json(
            &json!({ "blocks": Vec::from_iter(all.map(|(guard, it)| json!({ "guard": guard.name, "block": it }))) }),
        );
    }
    let rows = all
        .map(|(guard, it)| [guard.scope().to_string(), it.format.clone(), it.to_string(), it.reason.clone()]);
    print::table(["GUARD OF", "FORMAT", "BLOCKED", "REASON"], &rows.collect::<Vec<_>>());
    Ok(())
}
