//! Which projects may use which secrets: what a deployment is refused for, and what `doctor` is told.

use std::io;

use gossamer_drivers::Secrets;
use gossamer_jobs::check;
use gossamer_sdk::Finding;

use crate::deployment::Deployment;
use crate::host::Host;
use crate::types::ProjectName;

/// Names the secrets that every project can use.
pub(crate) fn findings(secrets: &Secrets) -> Vec<Finding> {
    let evidence: Vec<_> = secrets
        .unbound()
        .map(|name| format!("the jobs of every project can use the secret {name:?}"))
        .collect();
    if evidence.is_empty() {
        return Vec::new();
    }
    let advice = "Add `projects = [\"NAME\"]` to each in the file that GOSSAMER_DRIVERS names, or `projects = [\"*\"]` \
                  if it is for all, and restart the jobs plugin.";
    // Warning `secret-unbound`: The jobs of every project can use a secret. Bind the secret to the projects that need
    // it.
    vec![Finding::new("secret-unbound", evidence, advice)]
}

/// One for each secret that a job names and its project may not use. Runs check again, as the list may change.
pub(crate) async fn problems(
    host: &Host,
    project: &ProjectName,
    deployment: &Deployment,
) -> io::Result<Vec<check::Finding>> {
    let mut problems = Vec::new();
    if !host.secrets.is_any_bound() {
        return Ok(problems);
    }
    let secrets = host.secrets.for_project(&project.to_string());
    let plugins = host.plugins(deployment.files.path()).await?;
    for (name, job) in &deployment.jobs {
        for secret in check::secrets(&job.spec, &plugins).await {
            let checked =
                if host.provider.is_some() { secrets.check_remote(&secret) } else { secrets.check(&secret) };
            problems.extend(checked.err().map(|error| check::Finding::whole(format!("job {name}: {error}"))));
        }
    }
    Ok(problems)
}
