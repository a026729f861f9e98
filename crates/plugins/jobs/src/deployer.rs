//! The user who deployed a project. The plugin may pull everything, so it asks a core what that user may do now.

use std::collections::BTreeSet;

use gossamer_sdk::feed::{DeployerQuery, DeployerRights};
use gossamer_sdk::{ClientError, RegistryClient, RepositoryName};

use crate::store::{Limit, Saved};
use crate::types::ProjectName;

/// Asks for the rights of one deployment.
#[derive(Clone, Debug)]
pub(crate) struct Deployer {
    registry: RegistryClient,
    query: DeployerQuery,
    limit: Limit,
}

/// What a deployment may do in the repositories that were asked about.
#[derive(Clone, Debug)]
pub(crate) struct Rights {
    /// None if no core knows the deployer of a deployment of 0.1.0.
    known: Option<DeployerRights>,
}

/// Why it is not known what a deployment may do. Nothing is allowed or passed over then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CheckError {
    #[error(
        "pushes wait until the project is deployed again: no core knows who deployed it, or that user's groups"
    )]
    Unknown,
    #[error("pushes wait, as the rights of the deployer cannot be checked: {0}")]
    Failed(String),
}

impl Deployer {
    /// None if nothing is deployed.
    pub(crate) fn of(registry: &RegistryClient, project: &ProjectName, saved: &Saved) -> Option<Self> {
        let query = DeployerQuery::new(project.pushed().clone(), saved.deployed?, saved.bundle?.0);
        Some(Self { registry: registry.clone(), query, limit: saved.limit })
    }

    pub(crate) async fn rights(&self, repositories: BTreeSet<RepositoryName>) -> Result<Rights, CheckError> {
        let mut query = self.query.clone();
        query.repositories = repositories;
        let answer = self.registry.deployer_rights(&query).await;
        Rights::new(self.limit, answer.map_err(|error| CheckError::Failed(error.reason()))?)
    }

    /// For a run that no push has started.
    pub(crate) async fn rights_without_push(&self) -> Result<Rights, CheckError> {
        let mut asking = self.clone();
        asking.query.is_without_push = true;
        asking.rights(BTreeSet::new()).await
    }

    pub(crate) async fn is_administrator(&self) -> Result<bool, ClientError> {
        let rights = self.registry.deployer_rights(&self.query).await?;
        Ok(rights.deployer.is_some_and(|name| name == "admin"))
    }

    pub(crate) async fn rights_in(&self, repository: &RepositoryName) -> Result<Rights, CheckError> {
        self.rights(BTreeSet::from([repository.clone()])).await
    }
}

impl Rights {
    fn new(limit: Limit, answer: DeployerRights) -> Result<Self, CheckError> {
        match (&answer.deployer, limit) {
            (Some(_), _) => Ok(Self { known: Some(answer) }),
            (None, Limit::Nothing) => Ok(Self { known: None }),
            (None, Limit::Pull) => Err(CheckError::Unknown),
        }
    }

    pub(crate) fn deployer(&self) -> Option<&str> {
        self.known.as_ref()?.deployer.as_deref()
    }

    pub(crate) fn is_deployer_removed(&self) -> bool {
        self.known.as_ref().is_some_and(|known| known.is_removed)
    }

    /// Says that the deployer has lost all access, if that is so.
    pub(crate) fn why_locked_out(&self) -> Option<String> {
        let known = self.known.as_ref().filter(|known| known.is_removed)?;
        let (deployer, state) =
            (known.deployer.as_ref()?, if known.is_disabled { "disabled" } else { "no longer a user" });
        Some(format!("{deployer}, who deployed the project, is {state}; have another user deploy it"))
    }

    pub(crate) fn may_pull(&self, repository: &RepositoryName) -> bool {
        self.known.as_ref().is_none_or(|known| known.pull.contains(repository))
    }

    pub(crate) fn may_attach(&self, repository: &RepositoryName) -> bool {
        // In its own repositories the plugin needs no rule, so there only the deployer's right keeps a step out.
        let needs_push = repository.as_str().starts_with("artifacts/jobs/");
        let has_push = self.known.as_ref().is_some_and(|known| known.push.contains(repository));
        self.may_pull(repository) && (has_push || !needs_push)
    }

    /// Says that a right is missing.
    pub(crate) fn refusal(&self, right: &str, repository: &str) -> String {
        let deployer = self.deployer().unwrap_or("an unknown user");
        format!("{deployer}, who deployed the project, lacks the right `{right}` on {repository}")
    }
}

#[cfg(test)]
mod tests {
    use super::{CheckError, DeployerRights, Limit, RepositoryName, Rights};

    #[test]
    fn only_a_deployment_of_the_first_release_runs_without_a_known_deployer() {
        let app: RepositoryName = "team/app".parse().unwrap();
        let other_project: RepositoryName = "artifacts/jobs/other/project".parse().unwrap();
        let rights = Rights::new(Limit::Nothing, DeployerRights::default()).unwrap();
        assert!(rights.may_attach(&app) && !rights.may_attach(&other_project));
        assert_eq!(Rights::new(Limit::Pull, DeployerRights::default()).unwrap_err(), CheckError::Unknown);
        let mut reader = DeployerRights::default();
        reader.deployer = Some("user/ada".to_owned());
        reader.pull.insert(app.clone());
        for limit in [Limit::Nothing, Limit::Pull] {
            let rights = Rights::new(limit, reader.clone()).unwrap();
            assert!(rights.may_pull(&app) && !rights.may_pull(&other_project));
            assert!(rights.may_attach(&app) && !rights.may_attach(&other_project));
        }
    }
}
