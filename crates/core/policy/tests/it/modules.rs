//! A policy of several files, from a directory to a decision.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use gossamer_policy::{Input, ReadError, read_policy};

use crate::support::{PLACES, Registry, decide, forward, policies, source};

#[tokio::test]
async fn a_directory_is_one_policy() {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("modules-{}", std::process::id()));
    fs::create_dir_all(directory.join("routes")).unwrap();
    assert!(matches!(read_policy(&directory), Err(ReadError::Empty(_))));
    let files = [
        (
            "z.rego",
            "package router\noutput := {\"found\": true, \"repository\": data.routes[input.method].key}",
        ),
        ("routes/get.rego", "\u{feff}package routes.GET\r\nkey := input.path # no line end"),
        (
            "routes/others.rego",
            "package routes.PUT\nkey = \"put\" { true }\npackage routes.DELETE\nkey := \"delete\"",
        ),
        ("z_test.rego", "package router\ntest_x if true with count as 1"),
        (".z.rego", "an editor's copy"),
    ];
    files.iter().for_each(|(name, text)| fs::write(directory.join(name), text).unwrap());
    let text = read_policy(&directory).unwrap();
    let (policies, registry) = (policies().await, Arc::new(Registry::default()));
    for place in PLACES {
        let policy = place.take(&policies, &source(&text, "")).await.unwrap();
        for (method, path, key) in
            [("GET", "/a", "/a"), ("GET", "/b", "/b"), ("PUT", "/a", "put"), ("GET", "/a", "/a")]
        {
            let (decision, _) =
                decide(&policies, &policy, Input::new(method, path), &registry).await.unwrap();
            assert_eq!(decision, forward(key), "{place:?}");
        }
    }
    assert_eq!(read_policy(&directory.join("z.rego")).unwrap(), files[0].1);
    fs::write(directory.join("zz.rego"), "output := 1").unwrap();
    assert!(matches!(read_policy(&directory), Err(ReadError::NoPackage(name)) if name == "zz.rego"));
    std::os::unix::fs::symlink("not-mounted", directory.join("denials")).unwrap();
    let unread = read_policy(&directory);
    assert!(matches!(unread, Err(ReadError::Unreadable { path, .. }) if path.ends_with("denials")));
    fs::remove_dir_all(&directory).unwrap();
}
