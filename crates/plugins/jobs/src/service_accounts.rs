//! Which service accounts of Kubernetes the jobs of a project may choose. An account can have rights in the cluster and
//! in its cloud, so the operator decides.

use std::str::FromStr;

use crate::types::ProjectName;

/// Variable `GOSSAMER_JOBS_SERVICE_ACCOUNTS`: The Kubernetes service accounts that jobs may choose.
/// `reader,sales/loader` allows `reader` to all projects, and `loader` to the project `sales`.
pub(crate) const SETTING: &str = "GOSSAMER_JOBS_SERVICE_ACCOUNTS";

/// Each with the project that may use it, or with none if all may.
#[derive(Debug, Default)]
pub(crate) struct ServiceAccounts(Vec<(Option<ProjectName>, String)>);

impl ServiceAccounts {
    /// The account of a job that asks for `wanted`. Without the setting, asking has no effect.
    pub(crate) fn choose(
        &self,
        project: &ProjectName,
        wanted: Option<&str>,
    ) -> Result<Option<String>, String> {
        let Some(wanted) = wanted.filter(|_| !self.0.is_empty()) else { return Ok(None) };
        let mut allowed = self.0.iter().filter(|(only, _)| only.as_ref().is_none_or(|only| only == project));
        if allowed.any(|(_, account)| account == wanted) {
            return Ok(Some(wanted.to_owned()));
        }
        Err(format!(
            "the service account {wanted:?} is not allowed; the operator can add {project}/{wanted} to {SETTING}"
        ))
    }
}

impl FromStr for ServiceAccounts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = |entry: &str| format!("{entry:?} is neither ACCOUNT nor PROJECT/ACCOUNT");
        let parse = |entry: &str| {
            let (project, account) = match entry.split_once('/') {
                Some((project, account)) => (Some(project.parse().map_err(|_| invalid(entry))?), account),
                None => (None, entry),
            };
            let is_name = account.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'));
            if is_name && !account.is_empty() {
                Ok((project, account.to_owned()))
            } else {
                Err(invalid(entry))
            }
        };
        text.split(',').map(str::trim).map(parse).collect::<Result<_, _>>().map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_gets_only_an_account_that_is_listed_for_its_project_or_for_all() {
        let sales = "sales".parse().unwrap();
        let accounts: ServiceAccounts = "reader, sales/loader,hr/payer".parse().unwrap();
        for (account, is_allowed) in
            [("reader", true), ("loader", true), ("payer", false), ("default", false)]
        {
            assert_eq!(
                accounts.choose(&sales, Some(account)).ok(),
                is_allowed.then(|| Some(account.to_owned()))
            );
            assert_eq!(ServiceAccounts::default().choose(&sales, Some(account)), Ok(None));
        }
        for text in ["*", "a,", "/a", "a/b/c", "a b"] {
            assert!(text.parse::<ServiceAccounts>().is_err(), "{text}");
        }
    }
}
