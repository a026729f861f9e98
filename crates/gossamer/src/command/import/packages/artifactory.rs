//! Reads Artifactory by its REST API and its query language.

use anyhow::{Context as _, ensure};
use gossamer_oci::escape;
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};

use super::inventory::{Asset, Visit};
use super::plan::{Format, Repository, Role};
use super::source::{Document, Source, time_of};
use crate::command::answer::{items, text};

const PAGE: usize = 1000;

/// Settings that are not brought, with their defaults and with what to do about each.
const LEFT: [(&str, &str, &str); 10] = [
    ("username", "", "the upstream's login: use `gossamer repo set --upstream-user`"),
    ("blackedOut", "false", "that it is switched off: it is served here"),
    ("clientTlsCertificate", "", "its certificate for the upstream"),
    ("maxUniqueTags", "0", "its clean-up: use `gossamer repo keep`"),
    ("unusedArtifactsCleanupPeriodHours", "0", "its clean-up: use `gossamer repo keep`"),
    (
        "retrievalCachePeriodSecs",
        "7200",
        "how long its indexes count as current: use `gossamer repo set --refresh`",
    ),
    ("xrayIndex", "false", "its scans: use `gossamer repo set --refuse`"),
    ("includesPattern", "**/*", "its patterns to include: use patterns in `gossamer repo set --include`"),
    ("excludesPattern", "", "its patterns to exclude: use `gossamer repo set --reserve`"),
    ("maxUniqueSnapshots", "0", "its clean-up: use `gossamer repo keep`"),
];

pub(super) async fn repositories(source: &mut Source) -> anyhow::Result<Vec<Repository>> {
    if source.base.path() == "/"
        && source.get("artifactory/api/repositories", "application/json").await?.status() != 404
    {
        source.base.set_path("/artifactory/");
    }
    let mut all = Vec::new();
    for entry in source.json::<Vec<Value>>("api/repositories").await? {
        let settings =
            source.settings(&format!("api/repositories/{}", escape::component(&text(&entry, "key")))).await?;
        let is_withheld = settings.is_none();
        all.push(Repository { is_withheld, ..repository(source, &entry, &settings.unwrap_or_default()) });
    }
    Ok(all)
}

fn repository(source: &Source, entry: &Value, settings: &Value) -> Repository {
    let setting = |key| Some(text(settings, key)).filter(|value| !value.is_empty());
    let name = text(entry, "key");
    let format = text(entry, "packageType").to_lowercase();
    let role = match text(entry, "type").to_lowercase().as_str() {
        // Its `url` is that of the files.
        "remote" if format == "pypi" => {
            let suffix = setting("pyPIRepositorySuffix").unwrap_or("simple".to_owned());
            let registry = setting("pyPIRegistryUrl").or(setting("url"));
            Role::Proxy {
                upstream: registry
                    .map(|url| format!("{}/{suffix}/", url.trim_end_matches('/')))
                    .unwrap_or_default(),
            }
        }
        "remote" if format == "nuget" => {
            Role::Proxy { upstream: setting("v3FeedUrl").or(setting("url")).unwrap_or_default() }
        }
        "remote" => Role::Proxy { upstream: setting("url").unwrap_or_else(|| text(entry, "url")) },
        "virtual" => Role::Group {
            members: items(settings, "repositories").filter_map(Value::as_str).map(str::to_owned).collect(),
            upload_to: setting("defaultDeploymentRepo"),
        },
        _ => Role::Hosted,
    };
    let mut repository = Repository::new(&name, &format, role);
    let base = source.base.path();
    let key = escape::component(&name);
    let (api, index) = match repository.format {
        Some(Format::Npm) => ("api/npm/", ""),
        Some(Format::Go) => ("api/go/", ""),
        Some(Format::Gems) => ("api/gems/", ""),
        Some(Format::Helm) => ("api/helm/", ""),
        Some(Format::Nuget) => ("api/nuget/v3/", ""),
        Some(Format::Pypi) => ("api/pypi/", "simple/"),
        Some(Format::Cargo) => ("api/cargo/", "index/"),
        Some(Format::Images) => ("api/docker/", ""),
        Some(Format::Apt | Format::Files | Format::Maven | Format::Yum) | None => ("", ""),
    };
    repository.index = format!("{base}{api}{key}/{index}");
    repository.prefixes = vec![format!("{base}{api}{key}"), format!("{base}{key}")];
    repository.prefixes.dedup();
    let left = LEFT.iter().filter(|(key, default, _)| setting(key).is_some_and(|value| value != *default));
    repository.notes.extend(left.map(|(.., note)| (*note).to_owned()));
    repository.is_offline = setting("offline").is_some_and(|offline| offline == "true");
    repository.has_several_indexes = setting("yumRootDepth").is_some_and(|depth| depth != "0");
    repository
}

/// A server may cut a page short, and its `range.total` counts only that page. So only an empty one is the end.
pub(super) async fn list(source: &Source, repository: &Repository, visit: Visit<'_>) -> anyhow::Result<()> {
    let url = source.url("api/search/aql")?;
    let key = format!("{}{}", repository.source_name, if repository.is_proxy() { "-cache" } else { "" });
    let criteria = json!({ "repo": key, "type": "file" });
    let mut order = r#".sort({"$asc":["path","name"]})"#;
    let mut offset = 0;
    let mut last = Value::Null;
    loop {
        let query = format!(
            r#"items.find({criteria}).include("repo","path","name","created","sha256","actual_sha1"){order}.offset({offset}).limit({PAGE})"#
        );
        let finish = |request: reqwest::RequestBuilder| {
            Ok(request.header(CONTENT_TYPE, "text/plain").body(query.clone()))
        };
        let answer = source.server()?.send(Method::POST, url.as_str(), finish).await?;
        // The free editions refuse to sort. The second list would show pages that have shifted.
        if answer.status() == 400 && offset == 0 && !order.is_empty() {
            order = "";
            continue;
        }
        let page: Value = Document::of(answer).await?.parse()?;
        let results =
            page.get("results").and_then(Value::as_array).context("the source's list has no results")?;
        let Some(first) = results.first() else { return Ok(()) };
        ensure!(*first != last, "the source's pages lead in a circle: log in there as an administrator");
        last = first.clone();
        offset += results.len();
        for item in results {
            if !visit(read(&key, item))? {
                return Ok(());
            }
        }
    }
}

fn read(repository: &str, item: &Value) -> Asset {
    let path = format!("{}/{}", text(item, "path"), text(item, "name"));
    let path = path.strip_prefix("./").unwrap_or(&path).to_owned();
    Asset {
        url: format!("{}/{}", escape::component(repository), escape::path(&path)),
        checksums: [("sha256", "sha256"), ("sha1", "actual_sha1")]
            .map(|(algorithm, key)| (algorithm.to_owned(), text(item, key)))
            .into(),
        checksum_file: None,
        published: time_of(&text(item, "created")),
        path,
    }
}

/// The suites and components that list a Debian package.
pub(super) async fn places(source: &Source, asset: &Asset) -> anyhow::Result<Vec<[String; 2]>> {
    let answer: Value =
        source.find_json(&format!("api/storage/{}?properties", asset.url)).await?.unwrap_or_default();
    let values = |key| items(answer.get("properties").unwrap_or(&Value::Null), key).filter_map(Value::as_str);
    let pairs = values("deb.distribution").flat_map(|suite| {
        values("deb.component").map(move |component| [suite, component].map(str::to_owned))
    });
    Ok(pairs.collect())
}
