//! Finds the groups whose guards a client can avoid, by asking a member at its own URL.

use std::collections::BTreeSet;

use gossamer_guards::{GuardSet, Reach, Scope, refuse_more};
use gossamer_oci::RepositoryName;

use super::Guards;
use crate::problem::Problem;

/// A group through which guards refuse more than at some of its members.
pub struct OpenGroup {
    pub name: RepositoryName,
    /// At any depth.
    pub members: Vec<RepositoryName>,
    /// The members that serve what the group refuses.
    pub open: Vec<RepositoryName>,
}

impl Guards {
    pub async fn open_groups(&self) -> Result<Vec<OpenGroup>, Problem> {
        let mut groups = Vec::new();
        for name in self.guarded_apart().await? {
            let Ok(name) = name.parse::<RepositoryName>() else { continue };
            let Some(format) = name.plugin() else { continue };
            let members = self.formats.members_of(&name).await?;
            if members.is_empty() {
                continue;
            }
            let further = self.covering(&name).await?;
            let mut open = Vec::new();
            for member in &members {
                let own = self.covering(member).await?;
                if refuse_more(&further, &own, format.as_str(), self.has_upstream(member).await?) {
                    open.push(member.clone());
                }
            }
            if !open.is_empty() {
                groups.push(OpenGroup { name, members, open });
            }
        }
        Ok(groups)
    }

    /// The repositories with a guard that other repositories of their format may lack.
    async fn guarded_apart(&self) -> Result<BTreeSet<String>, Problem> {
        let in_force = self.in_force();
        let mut names = BTreeSet::new();
        let mut wide = BTreeSet::new();
        for scope in partial_scopes(&in_force) {
            match scope {
                Scope::Repository(name) => names.insert(name.to_owned()),
                Scope::Team(_) | Scope::Pattern(_) => wide.insert(scope.name()),
            };
        }
        if wide.is_empty() {
            return Ok(names);
        }
        for name in self.parts().await?.into_keys() {
            let guards = self.of_names(&in_force, std::slice::from_ref(&name));
            if guards.iter().any(|active| wide.contains(&active.guard.name)) {
                names.insert(name);
            }
        }
        Ok(names)
    }
}

/// Those that have some repositories of a format, and not all. A group includes only its own format.
fn partial_scopes(in_force: &GuardSet) -> Vec<Scope<'_>> {
    let is_partial = |scope: &Scope<'_>| match scope.reach() {
        Reach::Images => false,
        Reach::Format(format) => scope.name() != format!("artifacts/{format}/**"),
        Reach::Formats | Reach::Everything => !["**", "artifacts/**"].contains(&scope.name().as_str()),
    };
    in_force.all().map(|active| active.guard.scope()).filter(is_partial).collect()
}
