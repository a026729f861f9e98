//! Checks the files of a project of jobs.

use std::path::Path;

use anyhow::ensure;
use gossamer_jobs::workspace::Workspace;

use super::Verdict;
use crate::command::job;

/// With the plugins of its project, as after a deployment.
pub(super) async fn check_job(file: &Path) -> Verdict {
    let findings = job::examine(file, |workspace| Ok(job::plugins_from(workspace.root()))).await?;
    let problems: Vec<_> = findings.problems.iter().map(ToString::to_string).collect();
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    Ok(findings.warnings.iter().map(ToString::to_string).collect())
}

/// Defaults have a meaning only in the jobs that inherit them, so those are read too.
pub(super) fn check_project(file: &Path) -> Verdict {
    let workspace = Workspace::around(&file.with_file_name("."))?;
    let jobs = workspace.directories();
    for job in &jobs {
        workspace.spec(job)?;
    }
    Ok(Vec::from_iter(jobs.is_empty().then(|| "no job uses it".to_owned())))
}
