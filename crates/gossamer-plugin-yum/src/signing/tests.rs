//! Tests of the search for a repository's key.

use super::*;

#[test]
fn only_a_repository_without_a_key_stays_unsigned() {
    let directory = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink("not-mounted", directory.path().join("linked.asc")).unwrap();
    let keys = SigningKeys(directory.path().to_owned());
    let sign = |name: &str| keys.sign(&format!("artifacts/yum/{name}").parse().unwrap(), b"metadata");
    assert!(matches!(sign("epel/9"), Ok(None)));
    assert!(matches!(sign("linked"), Err(SignError::Read { .. })));
}
