//! Uploads an OSTree repository, in an order in which clients never see a ref without its objects.

use std::path::Path;

use anyhow::Context as _;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use serde_json::json;

use super::{JOBS, below, put, walk};
use crate::api::Api;
use crate::cli::Output;
use crate::command::managed::Managed;
use crate::print;

pub(super) async fn push(
    api: &Api,
    repository: &str,
    directory: &Path,
    output: Output,
) -> anyhow::Result<()> {
    let config = gossamer_disk::text::read(directory.join("config"));
    let config = core(&config.with_context(|| {
        format!("{} is not an OSTree repository: cannot read its config", directory.display())
    })?);
    anyhow::ensure!(
        config.lines().any(|line| line
            .split_once('=')
            .is_some_and(|(key, mode)| key.trim() == "mode" && mode.trim().starts_with("archive"))),
        "only a repository in archive mode can be served: make one with `ostree init --mode=archive`, and fill it with `ostree pull-local`"
    );
    let repository = Managed::new(api, "ostree", repository);
    let (place, mut uploaded) = (format!("/{repository}/repo"), 0);
    let signature = below(&place, "summary.sig");
    anyhow::ensure!(
        directory.join("summary.sig").is_file()
            || api.find(api.request(Method::HEAD, &signature)).await?.is_none(),
        "nothing was pushed, because {repository} has a signed summary and {} has none. Sign it with `ostree summary -u \
         --gpg-sign=KEY`, or, to stop signing, DELETE {signature}",
        directory.display()
    );
    api.send(api.request(Method::PUT, &below(&place, "config")).body(config)).await?;
    for part in ["objects", "deltas", "delta-indexes", "refs/heads", "refs/mirrors"]
        .into_iter()
        .filter(|part| directory.join(part).is_dir())
    {
        let upload = |(file, name): (_, String)| {
            let upload = (file, below(&place, &format!("{part}/{name}")));
            // The name of an object is its checksum. Signatures are added to a commit later.
            let is_immutable = part == "objects" && !name.ends_with(".commitmeta");
            async move {
                let is_present =
                    is_immutable && api.find(api.request(Method::HEAD, &upload.1)).await?.is_some();
                if is_present { Ok(0) } else { put(api, &upload).await.map(|()| 1) }
            }
        };
        let counts = stream::iter(walk::files(&directory.join(part))?).map(upload).buffer_unordered(JOBS);
        uploaded += counts.try_fold(0u64, async |sum, count| Ok(sum + count)).await?;
    }
    if directory.join("summary").is_file() {
        api.find(api.request(Method::DELETE, &signature)).await?;
        for name in ["summary", "summary.sig"].into_iter().filter(|name| directory.join(name).is_file()) {
            put(api, &(directory.join(name), below(&place, name))).await?;
        }
    }
    repository.call(Method::POST, "/summary", json!({})).await?;
    match output {
        Output::Text => {
            println!("Uploaded {uploaded} files. The URL for clients is {}{place}", api.address())
        }
        Output::Json => print::json(&json!({ "path": place, "uploaded": uploaded }))?,
    }
    Ok(())
}

/// The section `core` of a `config`. The others have the remotes, whose URLs may be secret.
fn core(config: &str) -> String {
    let lines = config
        .lines()
        .skip_while(|line| line.trim() != "[core]")
        .skip(1)
        .take_while(|line| !line.trim_start().starts_with('['));
    lines.fold("[core]\n".to_owned(), |section, line| section + line + "\n")
}
