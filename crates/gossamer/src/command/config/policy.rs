//! Checks a file of Rego as what its package says that it is.

use std::path::Path;

use super::{Verdict, core};
use crate::command::policy::{check_router, read_suite};

pub(super) async fn check(file: &Path) -> Verdict {
    let is_data = file.extension().is_some_and(|end| end == "json");
    let file = &if is_data { file.with_extension("rego") } else { file.to_owned() };
    let text = gossamer_disk::text::read(file)?;
    let package =
        text.lines().find_map(|line| line.trim_start().strip_prefix("package")?.split_whitespace().next());
    let mut suite = read_suite(std::slice::from_ref(file), None, None)?;
    match package {
        Some("authz") => core::check_as("access.policy", file).await,
        Some("admission") => core::check_as("admission.policy", file).await,
        Some(other) if other != "router" && !text.contains("output") => {
            // A library compiles only as a part of a policy.
            suite.modules.insert(0, ("router".to_owned(), "package router\noutput := {}\n".to_owned()));
            suite.unknown_keys()?;
            Ok(vec![format!(
                "the package {other} has an effect only if router, authz or admission imports it"
            )])
        }
        Some(_) | None => Ok(check_router(&suite)?),
    }
}
