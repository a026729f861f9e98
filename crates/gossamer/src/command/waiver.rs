//! `gossamer waiver`: lets a package pass for a while in spite of an advisory.

use anyhow::{Context as _, ensure};
use gossamer_guards::{Guard, Status, Waiver};
use gossamer_wildcard::split_version;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::answer::date;
use super::{advisories, guard};
use crate::api::Api;
use crate::cli::{self, Output, WaiverTarget};
use crate::print;

pub(super) async fn run(command: cli::Waiver, api: &Api, output: Output) -> anyhow::Result<()> {
    let now = OffsetDateTime::now_utc().truncate_to_second();
    let (target, reason, until) = match command {
        cli::Waiver::List => return list(&guard::all(api).await?, now, output),
        cli::Waiver::Add { target, reason, until } => (target, reason, end(&until, now)?),
        cli::Waiver::Remove(target) => (target, String::new(), now),
    };
    let WaiverTarget { format, package, advisory, scope } = target;
    let (package, version) = split_version(package.trim());
    let version = version.filter(|version| *version != "*").map(str::to_owned);
    let waiver =
        Waiver { format, package: package.to_owned(), version, advisory, reason, until, overrides: None };
    let is_added = until > now;
    let edit = |guard: &mut Guard| {
        let replaced = guard.waivers.extract_if(.., |other| subject(other) == subject(&waiver)).count();
        ensure!(is_added || replaced > 0, guard::absent("waiver", "waiver list"));
        guard.waivers.extend(is_added.then(|| waiver.clone()));
        Ok(())
    };
    let guard = guard::change(api, &guard::name_in(api, &scope).await?, edit).await?;
    let [_, named, advisory] = subject(&waiver);
    let done = if is_added {
        format!("Waived {advisory} for {named} in {} until {}.", guard.scope(), date(until.unix_timestamp()))
    } else {
        format!("Ended the waiver of {advisory} for {named} in {}.", guard.scope())
    };
    let versions = advisories::print_effect(api, &guard, (&waiver.format, package), &done, output).await?;
    let having = versions.iter().filter(|it| {
        it.flaws.iter().any(|flaw| flaw.is_called(&advisory)) || it.flaw_count > it.flaws.len() as u64
    });
    if is_added && !having.flat_map(|it| &it.objections).any(|it| it.status == Status::Waived) {
        eprintln!(
            "Warning: it lifts nothing that is stored. Check the version, the advisory, and whose guard refuses."
        );
    }
    Ok(())
}

/// Its format, its package with the version, and its advisory.
fn subject(Waiver { format, package, version, advisory, .. }: &Waiver) -> [String; 3] {
    let named = version.as_ref().map_or(package.clone(), |version| format!("{package}@{version}"));
    [format.clone(), named, advisory.clone()]
}

fn end(text: &str, now: OffsetDateTime) -> anyhow::Result<OffsetDateTime> {
    let time = |text: &str| OffsetDateTime::parse(text, &Rfc3339).ok();
    let after = gossamer_disk::duration::parse(text).and_then(|span| now.checked_add(span.try_into().ok()?));
    let end = after.or_else(|| time(&format!("{text}T23:59:59Z"))).or_else(|| time(text));
    let end = end.with_context(|| {
        format!("{text:?} is no end: write a day such as 2027-03-31, or a duration such as 30d")
    })?;
    ensure!(end > now, "{text} is not in the future");
    Ok(end)
}

fn list(guards: &[Guard], now: OffsetDateTime, output: Output) -> anyhow::Result<()> {
    let all = guards.iter().flat_map(|guard| guard.waivers.iter().map(move |waiver| (guard, waiver)));
    if output == Output::Json {
        return print::json(
            &json!({ "waivers": Vec::from_iter(all.map(|(guard, it)| json!({ "guard": guard.name, "waiver": it }))) }),
        );
    }
    let rows = all.map(|(guard, waiver)| {
        let [format, named, advisory] = subject(waiver);
        let until = date(waiver.until.unix_timestamp()) + if waiver.until > now { "" } else { " (ended)" };
        [guard.scope().to_string(), format, named, advisory, until, waiver.reason.clone()]
    });
    print::table(["GUARD OF", "FORMAT", "PACKAGE", "ADVISORY", "UNTIL", "REASON"], &rows.collect::<Vec<_>>());
    Ok(())
}
