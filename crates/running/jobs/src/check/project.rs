//! Checks all jobs of a project together, and names the file and line of each finding.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_drivers::manifest::Problem;
use serde::{Deserialize, Serialize};

use super::{Findings, Neighbour, Surroundings, order, problem};
use crate::job::Spec;
use crate::lines;
use crate::plugin::{PluginError, Plugins};
use crate::runtime::Runtime;
use crate::workspace::{ASSETS_DIRECTORY, DEFAULTS_FILE, JOB_FILE, PROJECT_FILES, ReadError, Workspace};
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
            findings
                .examine_without_order(&Runtime::sharing(spec.value.clone(), Arc::clone(&plugins)), around)
                .await;
            let upstream = findings.strict_upstream(&spec.value);
            checked.report(&directory.join(JOB_FILE), findings.problems, findings.warnings);
            checked.jobs.insert(
                spec.value.job.name.to_string(),
                CheckedJob { spec: spec.value, upstream, directory },
            );
        }
        checked.order();
        checked
    }

    /// Refuses a circle, and adds the dependencies that count only if they make none.
    fn order(&mut self) {
        let mut jobs = std::mem::take(&mut self.jobs);
        let mut graph: order::Graph =
            jobs.iter().map(|(name, job)| (name.clone(), job.upstream.clone())).collect();
        if let Some((job, circle)) =
            jobs.iter().find_map(|(name, job)| Some((job, order::circle(&graph, name)?)))
        {
            self.report(&job.directory.join(JOB_FILE), vec![circle], Vec::new());
        }
        for (name, CheckedJob { spec, upstream, directory }) in &mut jobs {
            let warnings = order::add_tolerated(&mut graph, &spec.project.name, name, &spec.job.dependencies);
            self.report(&directory.join(JOB_FILE), Vec::new(), warnings);
            *upstream = graph.get(name).cloned().unwrap_or_default();
        }
        self.jobs = jobs;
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
        let is_of_project = is_job && problem.path.starts_with("project.");
        let of_project = PROJECT_FILES.iter().filter(|_| is_of_project).map(|name| self.root.join(name));
        let found = candidates.chain(of_project).filter_map(|file| {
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
