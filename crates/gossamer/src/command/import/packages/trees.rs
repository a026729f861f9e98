//! Lists a directory, a web server's directories, or the tags of a registry.

use std::collections::{BTreeSet, HashMap};

use anyhow::{Context as _, anyhow, ensure};
use gossamer_egress::MANIFEST_TYPES;
use gossamer_oci::escape;
use gossamer_plugin_pypi::import::targets;
use percent_encoding::percent_decode_str;
use reqwest::Method;
use reqwest::header::ACCEPT;
use time::OffsetDateTime;

use super::inventory::{Asset, Inventory};
use super::plan::Repository;
use super::source::{Document, Source};
use crate::command::transfer::digest;

/// A link may lead to its own directory.
const DEPTH_MAX: usize = 32;
const POMS_TRIED: usize = 5;

/// All below these directories, or below the source.
pub(super) async fn list(
    source: &Source,
    directories: &[String],
    inventory: &mut Inventory,
) -> anyhow::Result<()> {
    let mut open: Vec<_> =
        directories.iter().map(|directory| format!("{}/", directory.trim_matches('/'))).collect();
    open.extend(directories.is_empty().then(String::new));
    while let Some(directory) = open.pop() {
        ensure!(
            directory.matches('/').count() < DEPTH_MAX,
            "{directory} is too deep: a link may lead in a circle"
        );
        let url = format!("./{}", escape::path(&directory));
        let names = if source.is_directory() { stored(source, &url) } else { linked(source, &url).await };
        let names = names.with_context(|| format!("cannot list {url}"))?;
        for name in names.iter().filter(|name| !name.starts_with('.')) {
            let path = format!("{directory}{name}");
            if name.ends_with('/') {
                open.push(path);
                continue;
            }
            let checksum_file = ["sha512", "sha256", "sha1", "md5"]
                .into_iter()
                .find(|it| names.contains(&format!("{name}.{it}")));
            let url = format!("./{}", escape::path(&path));
            inventory.add(&Asset {
                path,
                url,
                checksum_file: checksum_file.map(str::to_owned),
                ..Asset::default()
            })?;
        }
    }
    Ok(())
}

/// From a directory above or below the root, the POMs would be refused, but the jars would get wrong coordinates.
pub(super) async fn check_maven_root(source: &Source, inventory: &Inventory) -> anyhow::Result<()> {
    let poms = inventory.read()?.flatten().filter(|asset| asset.path.ends_with(".pom"));
    let mut misplaced = None;
    for pom in poms.take(POMS_TRIED) {
        // The copy reports what cannot be read.
        let Ok(Some(document)) = source.find(&pom.url, "*/*").await else { return Ok(()) };
        let text = String::from_utf8_lossy(&document.content);
        let by_path = pom.path.rsplitn(4, '/').nth(3).unwrap_or_default().replace('/', ".");
        let named: Vec<_> =
            text.split("<groupId>").skip(1).filter_map(|rest| rest.split('<').next()).collect();
        if named.first().is_none_or(|first| first.contains('$'))
            || named.iter().any(|name| name.trim() == by_path)
        {
            return Ok(());
        }
        misplaced = Some(pom.path);
    }
    misplaced.map_or(Ok(()), |path| {
        Err(anyhow!("{path} is not where its groupId belongs: name the repository's root, which has directories such as com and org"))
    })
}

/// The names in a directory. Those of directories end with a slash.
fn stored(source: &Source, url: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for entry in source.path(url)?.read_dir()? {
        let entry = entry?;
        let name =
            entry.file_name().into_string().map_err(|name| anyhow!("{} is not UTF-8", name.display()))?;
        names.insert(if entry.path().is_dir() { name + "/" } else { name });
    }
    Ok(names)
}

/// The same from a web page.
async fn linked(source: &Source, url: &str) -> anyhow::Result<BTreeSet<String>> {
    Ok(children(&Document::of(source.get(url, "text/html").await?).await?))
}

pub(super) fn children(Document { url, content }: &Document) -> BTreeSet<String> {
    let decoded = |path| percent_decode_str(path).decode_utf8_lossy().into_owned();
    let own = decoded(url.path());
    let targets = targets(content, url);
    let names =
        targets.iter().filter_map(|target| Some(decoded(target.path()).strip_prefix(&own)?.to_owned()));
    names.filter(|name| name.trim_end_matches('/').split('/').map(str::is_empty).eq([false])).collect()
}

/// Each as `IMAGE:TAG`, by which `dates` also has them.
pub(super) async fn list_images(
    source: &Source,
    repository: &Repository,
    dates: &HashMap<String, OffsetDateTime>,
    inventory: &mut Inventory,
) -> anyhow::Result<()> {
    let list = async |path: String, key| {
        let path = format!("{}v2/{path}", repository.index);
        let listed = source.server()?.list::<String>(&path, key).await?;
        listed.map_err(|status| anyhow!("the source answers {status} for {path}"))
    };
    for image in list("_catalog".to_owned(), "repositories").await? {
        for tag in list(format!("{image}/tags/list"), "tags").await? {
            // So that a second list shows a tag that has moved.
            let path = format!("{}v2/{image}/manifests/{tag}", repository.index);
            let answer = source
                .server()?
                .fetch(Method::HEAD, &path, |request| request.header(ACCEPT, MANIFEST_TYPES))
                .await?;
            let checksums = digest(&answer).iter().map(|it| (it.algorithm().to_string(), it.hex())).collect();
            let path = format!("{image}:{tag}");
            let published = dates.get(&path).copied();
            inventory.add(&Asset { path, checksums, published, ..Asset::default() })?;
        }
    }
    Ok(())
}
