//! `gossamer package delete` for the kinds that delete one file at a time, such as yum and static.

use anyhow::{Context as _, ensure};
use gossamer_oci::escape;
use gossamer_server::api::ContentEntry;
use reqwest::Method;
use serde_json::{Value, json};

use crate::command::content::{self, Content};
use crate::command::managed::Managed;

/// `template` is the plugin's action `delete_file`. Returns the result as JSON, and in words.
pub(super) async fn delete(
    content: &Content<'_>,
    template: &str,
    given: &str,
) -> anyhow::Result<(Value, String)> {
    let Content { api, repository, .. } = content;
    ensure!(content::exists(api, repository.name()).await?, content.lacks(given));
    let mut files = select(content, given).await?;
    ensure!(!files.is_empty(), content.lacks(given));
    files.retain(|file| !file.is_fetched);
    ensure!(
        !files.is_empty(),
        "{given} is an upstream's file: see `gossamer package purge` and `gossamer repo keep`"
    );
    let own_name = repository.name().splitn(3, '/').last().unwrap_or_default();
    let count = files.len();
    for (done, file) in files.iter().enumerate() {
        // A URL would resolve these to another file.
        ensure!(!file.name.split('/').any(|it| matches!(it, "." | "..")), "no URL can name {:?}", file.name);
        let part = file.stored.as_deref().and_then(|stored| stored.rsplit('/').next()).unwrap_or_default();
        let path = template
            .replace("{repository}", own_name)
            .replace("{part}", part)
            .replace("{name}", &escape::path(&file.name).to_string());
        let deletion = api.request(Method::DELETE, &format!("/artifacts/{}{path}", repository.kind()));
        let deleted = api.send(deletion).await;
        deleted.with_context(|| format!("stopped at {:?}, after {done} of {count} files", file.name))?;
    }
    Ok((json!({ "deleted": count }), format!("Deleted {count} files of {given} from {repository}.")))
}

/// Like [`delete`], and frees the names of RPMs. That also works once the files or their repository are gone.
pub(super) async fn forget(
    content: &Content<'_>,
    template: &str,
    given: &str,
) -> anyhow::Result<(Value, String)> {
    let Content { api, repository, .. } = content;
    let mut deleted = None;
    if content::exists(api, repository.name()).await? && !select(content, given).await?.is_empty() {
        deleted = Some(delete(content, template, given).await?);
    }
    let (package, version) = super::parse(given)?;
    let fields = json!({ "package": package, "version": version });
    let managed = Managed::parse(api, repository.name())?;
    let answer = managed.call(Method::DELETE, "/released", fields).await;
    let answer = answer.with_context(|| format!("cannot free the names of {given} in {repository}"))?;
    if let Some(deleted) = deleted {
        return Ok(deleted);
    }
    let count = answer.get("freed").and_then(Value::as_u64).unwrap_or_default();
    ensure!(count > 0, content.lacks(given));
    Ok((json!({ "deleted": count }), format!("Freed {count} names of {given} in {repository}.")))
}

/// Whether the repository has published content under one of these names: packages, versions or files.
pub(super) async fn has_own(content: &Content<'_>, names: &[&str]) -> anyhow::Result<bool> {
    if !content::exists(content.api, content.repository.name()).await? {
        return Ok(false);
    }
    for name in names {
        if select(content, name).await?.iter().any(|file| !file.is_fetched) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Only the exact spelling counts, since another may be another package.
async fn select(content: &Content<'_>, given: &str) -> anyhow::Result<Vec<ContentEntry>> {
    let mut files = content.file(given).await?;
    if !files.is_empty() || !content.has_packages() {
        return Ok(files);
    }
    let (package, wanted) = super::parse(given)?;
    for version in content.versions(package).await? {
        if wanted.is_none_or(|wanted| wanted == version.name) {
            files.extend(content.files_of(package, &version.name).await?);
        }
    }
    Ok(files)
}
