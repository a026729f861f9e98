//! Secrets from every kind of source.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::Secrets;
use crate::Manifest;

async fn resolve(secrets: serde_json::Value, name: &str) -> Result<String, String> {
    let secrets: Secrets = serde_json::from_value(secrets).unwrap();
    let manifest = json!({ "name": "x", "credentials": { "PASSWORD": name } });
    let manifest: Manifest = serde_json::from_value(manifest).unwrap();
    let values = secrets.resolve(&manifest.credentials).await.map_err(|error| {
        let cause = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
        format!("{error}: {cause}")
    })?;
    assert!(!format!("{values:?}").contains("s3cret"));
    Ok(values["PASSWORD"].expose().to_owned())
}

#[tokio::test]
async fn a_secret_is_read_from_where_the_operator_says() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("password");
    fs::write(&file, "s3cret\n").unwrap();
    let known = json!({
        "db": { "file": file },
        "vault:*": { "command": ["printf", "%s is s3cret"] },
        "vault:path": { "env": "PATH" },
    });
    assert_eq!(resolve(known.clone(), "db").await.unwrap(), "s3cret");
    assert_eq!(resolve(known.clone(), "vault:db").await.unwrap(), "vault:db is s3cret");
    assert_eq!(resolve(known.clone(), "vault:path").await.unwrap(), std::env::var("PATH").unwrap());
}

#[tokio::test]
async fn a_secret_that_cannot_be_had_is_named_without_its_value() {
    let known = json!({ "gone": { "file": "/no/such/file" }, "bad": { "command": ["sh", "-c", "echo s3cret; exit 3"] } });
    let unknown = resolve(known.clone(), "file:/etc/shadow").await.unwrap_err();
    assert!(unknown.starts_with("credentials.PASSWORD: the secret"), "{unknown}");
    let gone = resolve(known.clone(), "gone").await.unwrap_err();
    assert!(gone.starts_with("cannot read a secret: /no/such/file: "), "{gone}");
    let bad = resolve(known, "bad").await.unwrap_err();
    assert!(bad.contains("exit status: 3") && !bad.contains("s3cret"), "{bad}");
}

#[tokio::test]
async fn a_bound_secret_is_only_for_its_projects() {
    let secrets: Secrets = serde_json::from_value(json!({
        "db": { "env": "PATH", "projects": ["sales", "team-*-eu"] },
        "vault:*": { "command": ["echo"] },
        "vault:hr/*": { "projects": ["hr"] },
    }))
    .unwrap();
    let manifest = |name| json!({ "name": "x", "credentials": { "PASSWORD": name } });
    for (project, name, is_allowed) in [
        (Some("Sales"), "db", true),
        (Some("team-a-eu"), "db", true),
        (Some("team-eu"), "db", false),
        (Some("sales2"), "db", false),
        (None, "db", false),
        (None, "vault:any", true),
        (Some("hr"), "vault:hr/key", true),
        (Some("sales"), "vault:hr/key", false),
    ] {
        // The second name is that of optimus.yaml, which anybody can claim.
        let scoped =
            project.map_or(secrets.clone(), |project| secrets.for_project(project).for_project("hr"));
        let manifest: Manifest = serde_json::from_value(manifest(name)).unwrap();
        let resolved = scoped.resolve(&manifest.credentials).await;
        assert_eq!(resolved.is_ok(), is_allowed, "{project:?} {name}");
        assert_eq!(scoped.check_remote(name).is_ok(), is_allowed, "{project:?} {name}");
        assert_eq!(scoped.resolved().len(), usize::from(is_allowed && project.is_some()));
        if let Err(error) = resolved {
            let error = error.to_string();
            assert!(error.contains(name) && error.contains(project.unwrap_or("outside of a job")), "{error}");
        }
    }
    assert!(secrets.for_project("sales").check_remote("secretsmanager:db::").is_err());
    let local: Secrets =
        serde_json::from_value(json!({ "db": { "env": "PATH", "projects": ["hr"] } })).unwrap();
    assert!(local.for_project("sales").check_remote("secretsmanager:db::").is_ok());
    assert!(Secrets::default().check_remote("secretsmanager:db::").is_ok());
    assert!(secrets.for_project("any").check("vault:x").is_ok());
    assert!(secrets.bound_to("any").check("vault:x").is_err(), "it names no project");
    assert!(secrets.bound_to_or_unlisted("any").check("vault:x").is_err(), "it names no project");
    assert!(local.bound_to("sales").check_remote("TOKEN").is_err());
    assert!(local.bound_to_or_unlisted("sales").check_remote("TOKEN").is_ok());
}

#[test]
fn a_mistake_in_a_binding_is_an_error() {
    for (entry, cause) in [
        ("{ env = 'A', project = ['a'] }", "unknown field `project`"),
        ("{ env = 'A', projects = [] }", "`projects` is empty"),
        ("{ env = 'A', projects = 'a' }", "expected a sequence"),
        ("{ env = 'A', projects = ['Sales'] }", "matches no project"),
        ("{ env = 'A', projects = ['artifacts/jobs/a'] }", "matches no project"),
        ("{ env = 'A', file = 'a' }", "one of the keys"),
        ("{}", "one of the keys"),
    ] {
        let error = toml::from_str::<Secrets>(&format!("db = {entry}")).unwrap_err().to_string();
        assert!(error.contains(cause), "{entry}: {error}");
    }
}
