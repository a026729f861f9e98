//! Lists and counts the stored versions and images that have a flaw, or that a guard refuses.

use std::collections::BTreeMap;

use gossamer_events::owner_key;
use gossamer_guards::{IMAGE, Severity, Status, names_repository};
use gossamer_oci::files::File;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::{Error, Registry};
use gossamer_server_access::access::Principal;
use gossamer_server_api::{Fields, api, texts};
use gossamer_server_browse::content::timestamp;
use gossamer_server_gateway::admission::guards::{Entry, Extent, Guards, Selection, Unchecked};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::responses::problem::Problem;
use http::StatusCode;
use tokio::sync::Semaphore;

const VERSIONS_MAX: usize = 5000;
/// Of each version in a list.
const FLAWS_MAX: usize = 20;

/// Each may list every file of the registry.
static TURNS: Semaphore = Semaphore::const_new(2);

struct Row {
    version: api::AffectedVersion,
    stored: RepositoryName,
    /// The manifests whose downloads count.
    downloaded: Vec<(Digest, Option<File>)>,
}

/// The gravest versions so far, and the worst that is known of each.
#[derive(Default)]
struct Tally {
    rows: Vec<Row>,
    found: u64,
    /// A version that is reached through several groups counts once.
    worst: BTreeMap<[String; 3], (Status, Option<Severity>)>,
}

pub(crate) async fn list(
    gateway: &Gateway,
    guards: &Guards,
    user: &Principal,
    query: api::AffectedQuery,
) -> Result<api::Affected, Problem> {
    let Fields::<api::AffectedQuery> { advisory, repository, team, package, digest } = query.into();
    let image = digest.map(|digest| digest.parse::<Digest>()).transpose();
    let image = image.map_err(|error| Problem::new(StatusCode::BAD_REQUEST, error.to_string()))?;
    let teams = gateway.registry.team_shares();
    let includes = |name: &str| {
        repository.as_ref().is_none_or(|pattern| names_repository(pattern, name))
            && team.as_ref().is_none_or(|team| teams.owner(name).is_some_and(|it| it.team.as_str() == team))
    };
    let selection = Selection { user: Some(user), includes: &includes, package: package.as_deref(), image };
    let flaws_max = if image.is_some() || package.is_some() { usize::MAX } else { FLAWS_MAX };
    let _turn = TURNS.acquire().await;
    let edition = guards.sources.refresh().await?;
    let mut tally = Tally::default();
    let mut visit =
        |entry| Row::of(entry, advisory.as_deref(), flaws_max).into_iter().for_each(|row| tally.add(row));
    let Extent { has_checked, unchecked, gaps } = guards.inventory(&selection, &mut visit).await?;
    tally.keep_gravest();

    let mut answer = api::Affected::default();
    answer.unlisted = tally.found - tally.rows.len() as u64;
    answer.is_partial = !gaps.is_empty();
    answer.warnings.extend(unchecked.into_iter().map(|unchecked| in_words(unchecked).to_owned()));
    answer.warnings.extend(gaps);
    if image.is_none() && package.is_none() {
        answer.nothing_checked = !has_checked;
        answer.warnings.extend(guards.omissions(&selection).await?.iter().map(ToString::to_string));
    }
    if let Some(id) = advisory.filter(|_| tally.found == 0)
        && !guards.sources.mention(&edition, &id).await?
    {
        answer.warnings.push(format!("no source has an advisory about {id:.128}"));
    }
    if !guards.staleness(&edition).is_empty() {
        answer.warnings.push("the advisories may be out of date: see `gossamer doctor`".to_owned());
    }
    for (status, severity) in tally.worst.into_values() {
        *answer.by_status.entry(status).or_default() += 1;
        severity.into_iter().for_each(|severity| *answer.by_severity.entry(severity).or_default() += 1);
    }
    for row in tally.rows {
        let version = row.with_downloads(&gateway.registry).await;
        answer
            .versions
            .push(version.map_err(|error| Problem::of_registry(&error, "cannot read the downloads"))?);
    }
    Ok(answer)
}

fn in_words(unchecked: Unchecked) -> &'static str {
    match unchecked {
        Unchecked::PackagesWithoutAdvisories => {
            "packages for which there are no advisories were not checked: see `gossamer advisories list`"
        }
        Unchecked::PublishedPackages => {
            "packages that were published here were not checked, except for known copies of public ones: see --also-published"
        }
        Unchecked::ImagesWithoutScan => "images without a scan by a guard's --scanner were not checked",
    }
}

impl Tally {
    fn add(&mut self, row: Row) {
        let api::AffectedVersion { repository, package, version, .. } = &row.version;
        let worst = self.worst.entry([repository, package, version].map(String::clone)).or_default();
        *worst = row.gravity().max(*worst);
        self.found += 1;
        self.rows.push(row);
        if self.rows.len() == 2 * VERSIONS_MAX {
            self.keep_gravest();
        }
    }

    fn keep_gravest(&mut self) {
        self.rows.sort_by_key(|row| std::cmp::Reverse(row.gravity()));
        self.rows.truncate(VERSIONS_MAX);
    }
}

impl Row {
    /// None if it lacks the advisory.
    fn of(entry: Entry, advisory: Option<&str>, flaws_max: usize) -> Option<Self> {
        let Entry { stored, through, evidence, objections, files, tags } = entry;
        let mut flaws = evidence.all_flaws();
        flaws.retain(|flaw| advisory.is_none_or(|name| flaw.is_about(name)));
        if advisory.is_some() && flaws.is_empty() {
            return None;
        }
        let image = evidence.version.parse::<Digest>().ok().filter(|_| evidence.format == IMAGE);
        let scanned = evidence.scans.iter().flat_map(BTreeMap::values).map(|scan| scan.finished).max();
        let version = Fields::<api::AffectedVersion> {
            repository: owner_key(&stored).to_owned(),
            through: through.map(|group| group.to_string()),
            package: evidence.names.first().filter(|_| image.is_none()).cloned().unwrap_or_default(),
            version: evidence.version.clone(),
            tags: texts(&tags),
            flaw_count: flaws.len() as u64,
            flaws: flaws.into_iter().take(flaws_max).cloned().collect(),
            status: objections.first().map(|gravest| gravest.status).unwrap_or_default(),
            objections,
            scanned: scanned.and_then(timestamp),
            downloads: 0,
            last_download: None,
        };
        let of_files = files.into_iter().map(|file| (file.manifest, Some(file)));
        let downloaded = of_files.chain(image.map(|image| (image, None))).collect();
        Some(Self { version: version.build(), stored, downloaded })
    }

    fn gravity(&self) -> (Status, Option<Severity>) {
        (self.version.status, self.version.flaws.first().map(|flaw| flaw.severity))
    }

    async fn with_downloads(mut self, registry: &Registry) -> Result<api::AffectedVersion, Error> {
        let mut all = Vec::new();
        for (manifest, file) in &self.downloaded {
            match registry.activity(&self.stored, *manifest, file.as_ref()).await {
                Err(Error::ManifestUnknown(_)) => {}
                activity => all.extend(activity?.downloads),
            }
        }
        self.version.downloads = all.iter().map(|downloads| downloads.total).sum();
        self.version.last_download = all.iter().map(|downloads| downloads.latest).max().and_then(timestamp);
        Ok(self.version)
    }
}
