//! Decides what an upload, an edit or a deletion commits, so that a published file never changes. Pure.

use gossamer_sdk::files::calls::{Change, Commit, Expected, Name};
use time::OffsetDateTime;

use super::row::{self, DELETED, Row};
use crate::{Content, Error, File, Kind, Result, Upload};

/// With room for the rest of the call.
const COMMIT_BYTES_MAX: usize = Commit::BYTES_MAX - (64 << 10);

/// Changes to one package.
#[derive(Default)]
pub(super) struct Plan {
    /// Each entry must be in one commit.
    pub(super) steps: Vec<Vec<Change>>,
    /// The files whose content must be stored first.
    pub(super) contents: Vec<File>,
}

impl Plan {
    /// One, unless the registry would not take it.
    pub(super) fn into_commits(self) -> Result<Vec<Vec<Change>>> {
        let (mut commits, mut last, mut bytes) = (Vec::new(), Vec::new(), 0);
        for step in self.steps {
            let more = serde_json::to_vec(&step)?.len();
            if last.len() + step.len() > Commit::CHANGES_MAX || bytes + more > COMMIT_BYTES_MAX {
                commits.push(std::mem::take(&mut last));
                bytes = 0;
            }
            bytes += more;
            last.extend(step);
        }
        commits.push(last);
        commits.retain(|changes| !changes.is_empty());
        Ok(commits)
    }
}

/// Completes what a format has found in an upload, and refuses what it must not say.
pub(super) fn prepare(upload: &mut Upload, now: OffsetDateTime) -> Result<()> {
    if upload.package.is_empty() {
        upload.package = upload.files.first().map(|file| file.package.clone()).unwrap_or_default();
    }
    if upload.edit.is_some() && (upload.package.is_empty() || !upload.files.is_empty()) {
        return Err(Error::internal("the format's edit must have a package and no files"));
    }
    upload.files.iter_mut().try_for_each(|file| prepare_file(file, (&upload.package, &upload.prefix), now))
}

fn prepare_file(file: &mut File, (package, prefix): (&str, &str), now: OffsetDateTime) -> Result<()> {
    let File { name, version, .. } = &*file;
    if package.is_empty() || file.package != package || version.is_empty() || !name.starts_with(prefix) {
        return Err(Error::internal(format!(
            "the format must give {name:?} a version, and the upload's package and prefix"
        )));
    }
    if name.ends_with(DELETED) {
        return Err(Error::invalid(format!("no file's name may end with {DELETED}")));
    }
    format!("{name}{DELETED}")
        .parse::<Name>()
        .map_err(|error| Error::invalid(format!("{name:.200}: {error}")))?;
    if file.kind == Kind::Pointer {
        // A promotion tells by the content whether it has moved.
        let content = Content::Bytes(version.clone().into());
        *file = row::of_content(File { content, checksums: [].into(), ..file.clone() }, version.as_bytes());
    }
    file.published = Some(now);
    Ok(())
}

/// Whether a file is not there yet. Refuses one that would change what is or was published.
pub(super) fn is_new(file: &File, rows: &[Row]) -> Result<bool> {
    let Some(known) = rows.iter().filter(|row| row.file.name == file.name).min_by_key(|row| row.is_deleted)
    else {
        return Ok(true);
    };
    let is_same = known.file.checksum("sha256") == file.checksum("sha256");
    let File { name, package, version, .. } = file;
    match (known.file.kind, known.is_deleted, is_same) {
        (_, false, true) => Ok(false),
        (Kind::Mutable | Kind::Pointer, ..) | (Kind::Immutable, true, true) => Ok(true),
        (_, true, _) => Err(Error::conflict(format!(
            "{package} {version} was published and deleted, and cannot be used again; choose a new version"
        ))),
        (_, false, false) => Err(Error::conflict(format!(
            "{name} already exists with other content, and a published file never changes; choose a new version"
        ))),
    }
}

/// Whether an upload's files are all there, with their content.
pub(super) fn is_published(files: &[File], rows: &[Row]) -> bool {
    files.iter().all(|file| file.kind == Kind::Pointer || matches!(is_new(file, rows), Ok(false)))
        && files.iter().any(|file| file.kind == Kind::Once)
}

/// The files are measured.
pub(super) fn of_upload(files: &[File], rows: &[Row]) -> Result<Plan> {
    let mut contents = Vec::new();
    for file in files {
        if is_new(file, rows)? {
            contents.push(file.clone());
        } else if file.kind == Kind::Once {
            let File { package, version, .. } = file;
            return Err(Error::conflict(format!("{package} {version} already exists; choose a new version")));
        }
    }
    // Who may only create must be able to publish a version that becomes `latest`.
    let has_content = contents.iter().any(|file| file.kind != Kind::Pointer);
    let mut changes = Vec::new();
    for file in &contents {
        changes.push(put(file, rows, has_content)?);
        if let Some(tombstone) = rows.iter().find(|row| row.is_deleted && row.file.name == file.name) {
            let mut delete = tombstone.delete()?;
            delete.as_plugin = true;
            changes.push(delete.into());
        }
    }
    Ok(Plan { steps: vec![changes], contents })
}

pub(super) fn of_edit(
    upload: &Upload,
    edit: crate::Changes,
    rows: &[Row],
    now: OffsetDateTime,
) -> Result<Plan> {
    let goes = |row: &Row| {
        edit.delete.contains(&row.file.name) && edit.put.iter().all(|put| put.name != row.file.name)
    };
    let deleted: Vec<_> = rows.iter().filter(|row| !row.is_deleted && goes(row)).collect();
    let has_content = deleted.iter().any(|row| row.file.kind != Kind::Pointer);
    let mut plan = of_deletion(deleted, false)?;
    for mut file in edit.put {
        let known =
            rows.iter().find(|row| !row.is_deleted && row.file.name == file.name).map(|row| &row.file);
        if file.kind == Kind::Pointer {
            prepare_file(&mut file, (&upload.package, &upload.prefix), now)?;
            if is_new(&file, rows)? {
                plan.steps.push(vec![put(&file, rows, has_content)?]);
                plan.contents.push(file);
            }
        } else if let (Some(known), Content::Body) = (known, &file.content) {
            let File { facts, group, description, .. } = file;
            plan.steps.push(vec![put(&File { facts, group, description, ..known.clone() }, rows, false)?]);
        } else {
            return Err(Error::internal(format!(
                "the format's edit cannot create or replace {:?}",
                file.name
            )));
        }
    }
    Ok(plan)
}

pub(super) fn of_deletion(rows: Vec<&Row>, forgets: bool) -> Result<Plan> {
    let step = |row: &Row| {
        let tombstone = (!forgets && row.file.kind != Kind::Pointer).then(|| row.tombstone()).transpose()?;
        Ok([row.delete()?.into()].into_iter().chain(tombstone.map(Change::from)).collect())
    };
    Ok(Plan { steps: rows.into_iter().map(step).collect::<Result<_>>()?, contents: Vec::new() })
}

/// With a precondition, since another package may have a file of that name.
fn put(file: &File, rows: &[Row], is_pointer_derived: bool) -> Result<Change> {
    let known = rows.iter().find(|row| !row.is_deleted && row.file.name == file.name);
    let mut put = row::put(file)?;
    put.expected = Some(known.map_or(Expected::Absent, |known| Expected::Manifest(known.manifest)));
    put.as_plugin = is_pointer_derived && file.kind == Kind::Pointer;
    Ok(put.into())
}

#[cfg(test)]
mod tests;
