//! Which projects may use which secrets: what a deployment is refused for.

use std::io;

use gossamer_jobs::check;

use crate::deployment::Deployment;
use crate::host::Host;
use crate::types::ProjectName;

/// One for each secret that a job names and its project may not use. Runs check again, as the list may change.
pub(crate) async fn problems(
    host: &Host,
    project: &ProjectName,
    deployment: &Deployment,
) -> io::Result<Vec<check::Finding>> {
    let mut problems = Vec::new();
    let secrets = host.secrets_of_steps(project, deployment.is_by_administrator);
    let plugins = host.plugins(deployment.files.path(), true).await?;
    for (name, job) in &deployment.jobs {
        for secret in check::secrets(&job.spec, &plugins).await {
            let checked =
                if host.provider.is_some() { secrets.check_remote(&secret) } else { secrets.check(&secret) };
            problems.extend(checked.err().map(|error| check::Finding::whole(format!("job {name}: {error}"))));
        }
    }
    Ok(problems)
}
