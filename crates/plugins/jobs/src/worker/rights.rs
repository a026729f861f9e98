//! Keeps runs within the rights of the project's deployer, and tells of what the checks have found.

use gossamer_sdk::Finding;
use tokio::time::Instant;

use super::{Project, RETRY_AFTER, View, Worker};
use crate::deployer::{CheckError, Deployer, Rights};
use crate::record::Run;
use crate::store::{Error, Limit};

/// Whether a run may start.
pub(super) enum Permission {
    Granted,
    /// With the reason.
    Refused(String),
    /// It cannot be checked at the moment, so the run waits.
    Undecided,
}

impl Worker {
    pub(super) fn deployer(&self) -> Option<Deployer> {
        Deployer::of(&self.host.context.registry, &self.project.name, &self.project.view.borrow().saved)
    }

    /// The push may have been recorded long ago, or under another deployer, as for a replay.
    pub(super) async fn permission(&mut self, run: &Run) -> Result<Permission, Error> {
        let Some(push) = &run.push else { return Ok(permission_without_push(self.deployer()).await) };
        let checked = match self.deployer() {
            Some(deployer) => deployer.rights_in(&push.repository).await,
            None => Err(CheckError::Unknown),
        };
        self.note_check(&checked).await?;
        Ok(match checked {
            Ok(rights) if rights.may_pull(&push.repository) => Permission::Granted,
            Ok(rights) => Permission::Refused(rights.refusal("pull", push.repository.as_str())),
            Err(_) => {
                self.pushes_wait_until = Instant::now() + RETRY_AFTER;
                Permission::Undecided
            }
        })
    }

    /// Once a deployer was known, not even the loss of the core's record lifts the limit.
    pub(super) async fn note_check(&mut self, checked: &Result<Rights, CheckError>) -> Result<(), Error> {
        self.project.view.send_modify(|view| view.last_check = Some(checked.clone()));
        let is_known = checked.as_ref().is_ok_and(|rights| rights.deployer().is_some());
        if is_known && self.project.view.borrow().saved.limit == Limit::Nothing {
            self.save(|saved| saved.limit = Limit::Pull).await?;
        }
        Ok(())
    }
}

/// Such a run needs no right, and goes on while no core can tell who deployed it.
async fn permission_without_push(deployer: Option<Deployer>) -> Permission {
    let Some(deployer) = deployer else { return Permission::Granted };
    let rights = deployer.rights_without_push().await.ok();
    rights.and_then(|rights| rights.why_locked_out()).map_or(Permission::Granted, Permission::Refused)
}

impl View {
    pub(crate) fn deployer(&self) -> Option<&str> {
        self.last_check.as_ref()?.as_ref().ok()?.deployer()
    }

    /// Why pushes start nothing.
    pub(crate) fn deployer_problem(&self) -> Option<String> {
        match self.last_check.as_ref()? {
            Err(error) => Some(error.to_string()),
            Ok(rights) => rights.deployer().filter(|_| rights.is_deployer_removed()).map(|deployer| {
                format!("no run starts: {deployer}, who deployed the project, is no longer a user; deploy it again")
            }),
        }
    }

    fn sees_all_pushes(&self) -> bool {
        matches!(&self.last_check, Some(Ok(rights)) if rights.deployer().is_none())
    }
}

/// Names the projects whose jobs see too much, and those whose jobs see no push.
pub(crate) fn findings<'a>(projects: impl Iterator<Item = &'a Project>) -> Vec<Finding> {
    let mut unlimited = Vec::new();
    let mut stopped = Vec::new();
    let mut unrestricted = Vec::new();
    for Project { name, view, .. } in projects {
        let view = view.borrow();
        if view.sees_all_pushes() {
            unlimited.push(format!(
                "the jobs of the project {name} see all pushes, as no core knows who deployed it"
            ));
        }
        if view.saved.deployed.is_some() && view.saved.home.is_none() {
            unrestricted
                .push(format!("the project {name} sees its machine's files, and secrets without `projects`"));
        }
        stopped.extend(view.deployer_problem().map(|problem| format!("project {name}: {problem}")));
    }
    // Warning `deployer-unknown`: No core knows who deployed a project, so its jobs see all pushes, whatever the access
    // rules say. Deploy the project again.
    // Warning `pushes-not-followed`: Pushes start no job of a project, because the user who deployed it was removed, or
    // because that user's rights cannot be checked.
    // Warning `project-unrestricted`: A project was deployed before 0.5.0, and keeps the files and secrets that it had
    // until it is deployed again.
    let all = [
        (
            "project-unrestricted",
            unrestricted,
            "Name what it needs in GOSSAMER_JOBS_EXPOSE and in the secrets' `projects`, then run `gossamer job deploy`.",
        ),
        ("deployer-unknown", unlimited, "Run `gossamer job deploy` for each again."),
        ("pushes-not-followed", stopped, "If the cores are well, run `gossamer job deploy` again."),
    ];
    let found = all.into_iter().filter(|(_, evidence, _)| !evidence.is_empty());
    found.map(|(cause, evidence, advice)| Finding::new(cause, evidence, advice)).collect()
}
