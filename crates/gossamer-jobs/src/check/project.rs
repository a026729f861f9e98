//! Checks all jobs of a project together, and names the file and line of each finding.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_drivers::manifest::Problem;
use serde::{Deserialize, Serialize};

use super::{Findings, Neighbour, Surroundings, problem};
use crate::job::{DependencyKind, Spec};
use crate::lines;
use crate::plugin::{PluginError, Plugins};
use crate::runtime::Runtime;
use crate::workspace::{ASSETS_DIRECTORY, DEFAULTS_FILE, JOB_FILE, ReadError, Workspace};
use gossamer_failure::chain;

/// What a plugin is that cannot be used. Only the machine that runs a job must have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    IsWarning,
    IsProblem,
}

/// The jobs of a project. It is valid if there are no problems.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct CheckedProject {
    pub jobs: BTreeMap<String, CheckedJob>,
    pub problems: Vec<Finding>,
    pub warnings: Vec<Finding>,
    root: PathBuf,
}

#[derive(Debug)]
#[non_exhaustive]
pub struct CheckedJob {
    pub spec: Spec,
    /// The jobs that must run before: `NAME`, or `PROJECT/NAME` for those of other projects.
    pub upstream: BTreeSet<String>,
    directory: PathBuf,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Finding {
    /// Below the project's root. Empty for the whole project.
    pub file: String,
    pub line: usize,
    pub reason: String,
}

impl CheckedProject {
    /// Checks the project around `directory`.
    pub async fn of(directory: &Path, plugins: Plugins, missing: Missing) -> Self {
        let mut checked = Self { root: directory.canonicalize().unwrap_or_default(), ..Self::default() };
        let workspace = match Workspace::around(directory) {
            Ok(workspace) => workspace,
            Err(error) => {
                checked.unreadable(error);
                return checked;
            }
        };
        checked.root = workspace.root().to_owned();
        for (file, error) in
            plugins.unusable().iter().filter(|(file, _)| file.parent() == Some(workspace.root()))
        {
            let problems = if let PluginError::Invalid(invalid) = error {
                invalid.problems.clone()
            } else {
                vec![problem("", chain(error))]
            };
            checked.report(file, problems, Vec::new());
        }
        let (plugins, mut specs, mut neighbours, mut is_whole) =
            (Arc::new(plugins), Vec::new(), Vec::new(), true);
        for directory in workspace.directories() {
            match workspace.spec(&directory) {
                Ok(spec) => {
                    neighbours.push(
                        Neighbour::of(&spec.value.job, checked.inside(&directory).to_owned(), &plugins).await,
                    );
                    specs.push((directory, spec));
                }
                Err(error) => {
                    checked.unreadable(error);
                    is_whole = false;
                }
            }
        }
        for (directory, spec) in specs {
            let mut findings = Findings { warnings: spec.warnings, ..Findings::default() };
            let around = Surroundings {
                directory: checked.inside(&directory),
                neighbours: &neighbours,
                is_project: is_whole,
                missing,
            };
            findings.examine(&Runtime::sharing(spec.value.clone(), Arc::clone(&plugins)), around).await;
            let upstream = upstream(&spec.value, &mut findings);
            checked.report(&directory.join(JOB_FILE), findings.problems, findings.warnings);
            checked.jobs.insert(
                spec.value.job.name.to_string(),
                CheckedJob { spec: spec.value, upstream, directory },
            );
        }
        checked.refuse_circles();
        checked
    }

    fn refuse_circles(&mut self) {
        let mut left: BTreeMap<_, _> = self.jobs.iter().collect();
        // What nothing needs and what needs nothing is in no circle.
        loop {
            let needed: BTreeSet<_> =
                left.values().flat_map(|job| &job.upstream).filter(|name| left.contains_key(name)).collect();
            let before = left.len();
            left.retain(|name, job| {
                needed.contains(name) && job.upstream.iter().any(|name| needed.contains(name))
            });
            if left.len() == before {
                break;
            }
        }
        let Some(file) = left.values().next().map(|job| job.directory.join(JOB_FILE)) else { return };
        let names: Vec<_> = left.keys().map(|name| name.as_str()).collect();
        let circle = problem("dependencies", format!("these jobs wait for each other: {}", names.join(", ")));
        self.report(&file, vec![circle], Vec::new());
    }

    fn unreadable(&mut self, error: ReadError) {
        match error {
            ReadError::Read(file, error) => {
                self.report(&file, vec![problem("", error.to_string())], Vec::new())
            }
            ReadError::Invalid(file, invalid) => self.report(&file, invalid.problems, Vec::new()),
        }
    }

    fn report(&mut self, file: &Path, problems: Vec<Problem>, warnings: Vec<Problem>) {
        let located =
            |found: Vec<Problem>| found.iter().map(|problem| self.locate(file, problem)).collect::<Vec<_>>();
        let (problems, warnings) = (located(problems), located(warnings));
        // Jobs that inherit a mistake all find it.
        for (known, new) in [(&mut self.problems, problems), (&mut self.warnings, warnings)] {
            for finding in new {
                known.extend((!known.contains(&finding)).then_some(finding));
            }
        }
    }

    fn locate(&self, file: &Path, problem: &Problem) -> Finding {
        let is_job = file.ends_with(JOB_FILE) && !problem.path.is_empty();
        let above = file.ancestors().skip(1).take_while(|above| is_job && above.starts_with(&self.root));
        let candidates = [file.to_owned()].into_iter().chain(above.map(|above| above.join(DEFAULTS_FILE)));
        let found = candidates.filter_map(|file| {
            Some((lines::find(&gossamer_disk::text::read(&file).ok()?, &problem.path), file))
        });
        let best = found
            .min_by_key(|((_, length), _)| std::cmp::Reverse(*length))
            .map(|((line, _), file)| (file, line));
        let (file, line) = in_asset(file, problem).or(best).unwrap_or((file.to_owned(), 1));
        Finding { file: self.inside(&file).display().to_string(), line, reason: problem.to_string() }
    }

    fn inside<'a>(&self, path: &'a Path) -> &'a Path {
        path.strip_prefix(&self.root).unwrap_or(path)
    }
}

/// The place of a faulty macro. The templates name the file, and either a line or the value that is missing.
fn in_asset(job: &Path, Problem { path, reason }: &Problem) -> Option<(PathBuf, usize)> {
    let (assets, words) = (job.with_file_name(ASSETS_DIRECTORY), reason.split(':').map(str::trim));
    let mut words = words.skip_while(|word| !assets.join(word).is_file());
    let file = assets.join(words.next().filter(|_| path == "asset")?);
    let mentioned = || {
        let value = reason.rsplit('"').nth(1)?;
        gossamer_disk::text::read(&file)
            .ok()?
            .lines()
            .position(|line| line.contains(value))
            .map(|index| index + 1)
    };
    let line = words.next().and_then(|line| line.parse().ok()).or_else(mentioned).unwrap_or(1);
    Some((file, line))
}

fn upstream(spec: &Spec, findings: &mut Findings) -> BTreeSet<String> {
    let own = format!("{}/", spec.project.name);
    let mut all: BTreeSet<_> = findings
        .dependencies
        .jobs
        .iter()
        .filter(|job| job.destination.is_some())
        .map(|job| job.job.clone())
        .collect();
    for (place, dependency) in spec.job.dependencies.iter().enumerate() {
        let path = format!("dependencies[{place}]");
        match dependency.kind {
            DependencyKind::Extra => {
                findings.warnings.push(problem(&path, "has no effect: no project knows it".to_owned()))
            }
            DependencyKind::Inter if !dependency.job.contains('/') || dependency.job.starts_with(&own) => {
                findings
                    .problems
                    .push(problem(&path, "a job of another project is written PROJECT/NAME".to_owned()));
            }
            DependencyKind::Intra | DependencyKind::Inter => all.extend([dependency.job.clone()]),
        }
    }
    all
}

impl Finding {
    /// One that concerns the whole project.
    pub fn whole(reason: impl Into<String>) -> Self {
        Self { file: String::new(), line: 0, reason: reason.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, line, reason } = self;
        if file.is_empty() { f.write_str(reason) } else { write!(f, "{file}:{line}: {reason}") }
    }
}
