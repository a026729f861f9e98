//! `gossamer upgrade`: carries what 0.4.0 read from files into the catalog, and then rewrites those files.

mod edit;
mod variables;

use std::path::Path;

use anyhow::Context as _;
use gossamer_server::Settings;
use gossamer_server::api::ResourceChanges;
use gossamer_server::upgrade::UpgradeError;
use serde_json::json;

use self::edit::Edit;
use self::variables::Variables;
pub(super) use self::variables::refuse_removed as refuse_removed_variables;
use super::resource;
use crate::api::Answer;
use crate::cli::{Output, Upgrade};
use crate::exit::{Class, Failure};
use crate::{bundled, logging, print};

pub(super) async fn run(Upgrade { path, dry_run }: Upgrade, output: Output) -> anyhow::Result<()> {
    logging::start("warn");
    let file = if path.is_dir() { path.join("core.toml") } else { path };
    let mut settings = Settings::read(&file)?;
    bundled::introduce(&mut settings);
    let Variables { environments, mut edits, notes } = Variables::beside(&file)?;
    edits.push(edit_of_core(&file, &settings)?);
    edits.retain(|edit| !edit.removed.is_empty());
    let mut refused: Vec<_> = settings
        .refused_keys()
        .iter()
        .map(|it| format!("{} stays in {}: {}", it.key, file.display(), it.reason))
        .collect();
    let stored =
        if dry_run { settings.plan_upgrade(&environments) } else { settings.upgrade(&environments).await };
    let mut report = stored.map_err(|error| with_advice(error, dry_run))?;
    report.notes.extend(notes);
    if dry_run && environments.values().any(|it| it.netrc.is_some() || it.certificates.is_some()) {
        report
            .notes
            .push("each repository also gets the logins and client certificates that it has used".to_owned());
    }
    // The catalog comes first: after a kill, the files still say all that it may lack.
    let mut rewritten = Vec::new();
    for edit in edits {
        match if dry_run { Ok(edit.file.clone()) } else { edit.make() } {
            Ok(copy) => rewritten.push((edit, copy)),
            Err(error) => refused.push(format!(
                "cannot write {} ({error}): remove {} from it",
                edit.file.display(),
                edit.removed.join(", ")
            )),
        }
    }
    show(report, &rewritten, &refused, dry_run, output)?;
    if refused.is_empty() {
        return Ok(());
    }
    let outcome = if dry_run {
        "not all of it can be carried"
    } else {
        "all else is carried, and the registry starts once that is done"
    };
    Err(Failure::new(Class::Ailing, outcome).into())
}

fn edit_of_core(file: &Path, settings: &Settings) -> anyhow::Result<Edit> {
    let text = gossamer_disk::text::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    Ok(Edit {
        file: file.to_owned(),
        text: settings.without_carried_keys(&text),
        removed: settings.carried_keys(),
    })
}

fn with_advice(error: UpgradeError, is_dry_run: bool) -> anyhow::Error {
    let advice = if is_dry_run {
        "Nothing was changed."
    } else {
        "No file was changed, but the catalog may be migrated. Stop the registry, mend the cause, and run the command again as root or as the core's user."
    };
    anyhow::Error::new(error).context(Failure::new(Class::Failed, "cannot upgrade").advise(advice))
}

fn show(
    report: ResourceChanges,
    rewritten: &[(Edit, std::path::PathBuf)],
    refused: &[String],
    is_dry_run: bool,
    output: Output,
) -> anyhow::Result<()> {
    if output == Output::Json {
        let described = |(edit, copy): &(Edit, _)| json!({ "file": edit.file, "removed": edit.removed, "copy": (!is_dry_run).then_some(copy) });
        let rewritten: Vec<_> = rewritten.iter().map(described).collect();
        return print::json(
            &json!({ "changes": report.changes, "notes": report.notes, "refused": refused, "rewritten": rewritten }),
        );
    }
    let has_changes = !report.changes.is_empty();
    resource::print_changes(&Answer { json: json!(report), typed: report }, is_dry_run, output)?;
    for (Edit { file, removed, .. }, copy) in rewritten {
        let (file, removed) = (file.display(), removed.join(", "));
        if is_dry_run {
            println!("Would remove {removed} from {file}.");
        } else {
            println!("Removed {removed} from {file}. The earlier file is {}.", copy.display());
        }
    }
    if has_changes && !is_dry_run {
        println!(
            "If you keep the resources in a file, export it again: `apply` of the earlier one would undo these."
        );
    }
    refused.iter().for_each(|sentence| eprintln!("gossamer: {sentence}"));
    Ok(())
}
