//! The checks of a format as a proxy. Each has its own upstream and repository.

use std::future::ready;

use anyhow::{Context as _, ensure};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::format::{FILLED, passed, skipped};
use super::repository::Repository;
use super::rig::Rig;
use super::samples::{LargeIndex, Sample, UpstreamFile, UpstreamSamples};
use super::upstream::Upstream;
use super::{Report, Verdict};

const LARGE_ENTRIES: usize = 10_000;
/// So that a sample of any date is too young.
const CENTURY_SECONDS: u32 = 100 * 365 * 86_400;

const FAILURES: [(&str, StatusCode, &str); 4] = [
    ("a web page", StatusCode::OK, "<!DOCTYPE html>\n<html><body>Please log in</body></html>\n"),
    ("nothing", StatusCode::OK, ""),
    ("404", StatusCode::NOT_FOUND, ""),
    ("503", StatusCode::SERVICE_UNAVAILABLE, ""),
];

/// A repository with an upstream.
struct Proxy<'a> {
    repository: Repository<'a>,
    upstream: Upstream,
    samples: &'a UpstreamSamples,
}

pub(super) async fn check_all(rig: &Rig, report: &mut Report, samples: &UpstreamSamples, own: &[Sample]) {
    let start = |name| Proxy::start(rig, name, samples);
    if !report.check("proxy", async { start("proxy").await?.fetches().await }).await {
        for check in ["own names", "outages", "minimum age", "group", "large index"] {
            report.check(check, ready(skipped("the proxy has failed"))).await;
        }
        return;
    }
    report.check("own names", async { start("reserving").await?.hides_reserved_names().await }).await;
    report.check("outages", async { start("outages").await?.outlasts_failures().await }).await;
    report.check("minimum age", async { start("waiting").await?.withholds().await }).await;
    report.check("group", async { start("member").await?.works_in_group(rig, own).await }).await;
    report.check("large index", async { start("large").await?.takes_large_index().await }).await;
}

impl<'a> Proxy<'a> {
    async fn start(rig: &'a Rig, name: &str, samples: &'a UpstreamSamples) -> anyhow::Result<Self> {
        let upstream = Upstream::start(&samples.directory).await?;
        let proxy = Self { repository: Repository::new(rig, name), upstream, samples };
        proxy.set(&[]).await.map(|()| proxy)
    }

    async fn fetches(self) -> anyhow::Result<Verdict> {
        self.ensure_serves(&self.repository).await?;
        for UpstreamFile { index, .. } in &self.samples.files {
            let leads_away = self.repository.get(index).await?.contains(&self.upstream.url);
            ensure!(!leads_away, "{index} leads clients to the upstream: make its links from `index.url`");
        }
        passed("the upstream's samples are listed, and arrive unchanged")
    }

    async fn hides_reserved_names(self) -> anyhow::Result<Verdict> {
        let packages: Vec<_> = self.samples.files.iter().map(|file| file.package.as_str()).collect();
        self.set(&[("reserved", json!(packages))]).await?;
        let advice =
            format!("reserving {packages:?} has failed: the targets of `route` must name that `package`");
        self.ensure_refuses(StatusCode::NOT_FOUND).await.context(advice.clone())?;
        for path in &self.upstream.content().requests {
            ensure!(
                !packages.iter().any(|name| format!("/{path}/").contains(&format!("/{name}/"))),
                "the upstream was asked for {path}, so {advice}"
            );
        }
        passed("a reserved name is neither asked for nor served")
    }

    async fn outlasts_failures(self) -> anyhow::Result<Verdict> {
        self.ensure_serves(&self.repository).await?;
        for (what, status, body) in FAILURES {
            self.upstream.content().failure = Some((status, body));
            self.set(&[]).await?; // so that the host forgets the last failure, and asks
            self.ensure_serves(&self.repository)
                .await
                .with_context(|| format!("while the upstream answers {what}"))?;
        }
        passed("what was fetched is served while the upstream answers a web page, nothing, 404 or 503")
    }

    async fn withholds(self) -> anyhow::Result<Verdict> {
        let age = ("minimum_age_seconds", json!(CENTURY_SECONDS));
        self.set(std::slice::from_ref(&age)).await?;
        self.ensure_refuses(StatusCode::FORBIDDEN)
            .await
            .context("a young version has got through: give each file its `version`")?;
        let exceptions = self.samples.files.iter().map(|file| format!("{}@{}", file.package, file.version));
        self.set(&[age, ("age_exceptions", exceptions.collect())]).await?;
        self.ensure_serves(&self.repository)
            .await
            .context("with an exception for its `package` and `version`")?;
        passed("a young version is withheld, and an exception releases it")
    }

    async fn works_in_group(self, rig: &Rig, own: &[Sample]) -> anyhow::Result<Verdict> {
        if self.samples.unchanged_indexes {
            return skipped("indexes that pass unchanged cannot be merged");
        }
        let hosted = Repository::new(rig, FILLED);
        for package in hosted.packages().await? {
            let is_shared = self.samples.files.iter().any(|file| file.package == package.name);
            ensure!(
                !is_shared,
                "an upload would hide the upstream's {}: give the samples different names",
                package.name
            );
        }
        let group = Repository::new(rig, "group");
        let members = [&self.repository, &hosted].map(|member| member.name.trim_start_matches("artifacts/"));
        group.call(Method::PUT, "settings", &[("settings", json!({ "includes": members }))]).await?;
        group.ensure_has(own).await?;
        self.ensure_serves(&group).await?;
        self.upstream.content().failure = Some((StatusCode::SERVICE_UNAVAILABLE, ""));
        group
            .ensure_has(own)
            .await
            .and(self.ensure_serves(&group).await)
            .context("while the upstream is down")?;
        passed("one URL has the uploads and the upstream's samples, also in an outage")
    }

    async fn takes_large_index(self) -> anyhow::Result<Verdict> {
        let Some(LargeIndex { file, begin, entry, separator, end, index, shows }) = &self.samples.large
        else {
            return skipped("upstream.json has no `large`");
        };
        let numbered = |text: &str, number: usize| text.replace("{n}", &number.to_string());
        let entries: Vec<_> = (1..=LARGE_ENTRIES).map(|number| numbered(entry, number)).collect();
        self.upstream.content().replaced =
            Some((file.clone(), format!("{begin}{}{end}", entries.join(separator))));
        self.set(&[("refresh_seconds", json!(3600))]).await?;
        let timed = async || {
            let began = Instant::now();
            let answer = self.repository.get(index).await?.successful()?;
            let time = began.elapsed();
            for text in [1, LARGE_ENTRIES].map(|number| numbered(shows, number)) {
                ensure!(answer.contains(&text), "{index} does not show {text:?}");
            }
            Ok(time)
        };
        let first = timed().await?;
        let requests = self.upstream.content().requests.len();
        ensure!(requests < LARGE_ENTRIES / 100, "{index} has cost the upstream {requests} requests");
        let second = timed().await?;
        ensure!(
            self.upstream.content().requests.len() == requests,
            "the second request for {index} has reached the upstream"
        );
        passed(&format!("{LARGE_ENTRIES} entries take {first:.1?} at first, and then {second:.1?}"))
    }

    /// Replaces the settings. Unless these say otherwise, each request asks the upstream.
    async fn set(&self, more: &[(&str, Value)]) -> anyhow::Result<()> {
        let usual = [("upstream", json!(self.upstream.url)), ("refresh_seconds", json!(0))];
        let settings = usual.iter().chain(more).cloned().collect();
        self.repository.call(Method::PUT, "settings", &[("settings", settings)]).await.map(drop)
    }

    async fn ensure_serves(&self, repository: &Repository<'_>) -> anyhow::Result<()> {
        for UpstreamFile { file, download, index, shows, .. } in &self.samples.files {
            ensure!(
                repository.get(index).await?.successful()?.contains(shows),
                "{index} does not show {shows:?}"
            );
            let content = repository.get(download).await?.successful()?.body;
            ensure!(
                self.upstream.content().file(file).as_deref() == Some(&*content),
                "{download} has other content than {file}"
            );
        }
        Ok(())
    }

    async fn ensure_refuses(&self, status: StatusCode) -> anyhow::Result<()> {
        for UpstreamFile { download, index, shows, .. } in &self.samples.files {
            let list = self.repository.get(index).await?;
            ensure!(!list.status.is_server_error(), "{list}");
            let is_listed = list.status.is_success() && list.contains(shows);
            ensure!(!is_listed || self.samples.unchanged_indexes, "{index} shows {shows:?}");
            let answered = self.repository.get(download).await?.status;
            ensure!(answered == status, "GET {download} returned {answered}, and not {status}");
        }
        Ok(())
    }
}
