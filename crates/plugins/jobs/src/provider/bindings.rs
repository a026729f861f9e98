//! Applies the bindings of secrets to the item of a Nomad variable, whichever of its names a step uses.

use gossamer_drivers::{Error, Manifest, Secrets};

/// Below this path, a job reads the variable of its own name without a policy. Projects choose that name.
const JOBS: &str = "nomad/jobs/";

/// The item must be allowed as `PATH:KEY` and, if it is in the variable of a job, as `KEY`.
pub(super) fn check(secrets: &Secrets, job: &str, secret: &str) -> Result<(), Error> {
    let own = format!("{JOBS}{job}");
    let (path, key) = plain(secret).split_once(':').unwrap_or((&own, plain(secret)));
    let path = path.split('/').filter(|segment| !segment.is_empty()).collect::<Vec<_>>().join("/");
    check_name(secrets, &format!("{path}:{key}"))?;
    if path.starts_with(JOBS) { check_name(secrets, key) } else { Ok(()) }
}

/// A hook runs without those of its task's secrets that it may not have under its own name.
pub(super) fn drop_inherited(secrets: &Secrets, manifest: &mut Manifest) {
    let Some(inherited) = manifest.config.get("step").and_then(|step| step.get("inherited")?.as_array())
    else {
        return;
    };
    manifest.credentials.retain(|credential| {
        let is_inherited = inherited.iter().any(|name| name == credential.name.as_str());
        !is_inherited || check(secrets, manifest.name.as_str(), &credential.secret).is_ok()
    });
}

/// The most exact entry decides. If that is listed in several spellings, one of them must allow it.
fn check_name(secrets: &Secrets, name: &str) -> Result<(), Error> {
    let exactness = |entry: &str| match plain(entry).strip_suffix('*') {
        // A default for all secrets has been applied to the name as it is written.
        Some("") => None,
        Some(beginning) => format!("{name}::").starts_with(beginning).then_some(beginning.len()),
        None => (plain(entry) == name).then_some(usize::MAX),
    };
    let Some(best) = secrets.names().filter_map(exactness).max() else { return Ok(()) };
    let deciding = secrets.names().filter(|entry| exactness(entry) == Some(best));
    deciding.map(|entry| secrets.check(entry)).reduce(Result::or).unwrap_or(Ok(()))
}

/// Without the parts that may be left out.
fn plain(secret: &str) -> &str {
    secret.strip_prefix("secretsmanager:").unwrap_or(secret).trim_end_matches(':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_other_name_of_an_item_evades_its_binding() {
        let entries = r#"
            "*" = { projects = ["platform"] }
            "secretsmanager:PASSWORD::" = { env = "PASSWORD", projects = ["hr"] }
            TOKEN = { projects = ["hr", "sales"] }
            "nomad/jobs/hr-load:*" = { projects = ["hr"] }
            "db:*" = { projects = ["hr"] }
            "db:user" = { projects = ["*"] }"#;
        let secrets: Secrets = toml::from_str(entries).unwrap();
        for (job, secret, is_for_sales) in [
            ("shell", "TOKEN", true),
            ("hr-load", "TOKEN", false),
            ("shell", "PASSWORD:", false),
            ("shell", "nomad/jobs/shell:PASSWORD", false),
            ("shell", "secretsmanager:/db/:password::", false),
            ("shell", "db:user::", true),
        ] {
            let allowed =
                ["hr", "sales"].map(|project| check(&secrets.for_project(project), job, secret).is_ok());
            assert_eq!(allowed, [true, is_for_sales], "{job}: {secret}");
        }
    }
}
