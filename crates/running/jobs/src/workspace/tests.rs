//! Projects on disk.

use std::fs;

use super::{Located, Workspace};

fn job(name: &str) -> String {
    format!(
        "version: 1\nname: {name}\nowner: somebody\nschedule: {{ start_date: 2021-05-25, interval: '@daily' }}\n\
         task: {{ name: neo }}\n"
    )
}

#[test]
fn the_jobs_of_a_project_are_found_and_a_broken_one_hides_no_other() {
    let root = tempfile::tempdir().unwrap();
    for (directory, text) in [
        ("jobs/one", job("one")),
        ("jobs/deep/er/two", job("two")),
        ("jobs/broken", "a: [".to_owned()),
        ("jobs/one/assets", job("an_asset")),
        (".git", job("hidden")),
    ] {
        fs::create_dir_all(root.path().join(directory)).unwrap();
        fs::write(root.path().join(directory).join("job.yaml"), text).unwrap();
    }
    fs::write(root.path().join("optimus.yaml"), "project: { name: sky, concurrency: 3 }").unwrap();
    let workspace = Workspace::around(&root.path().join("jobs/one")).unwrap();
    assert_eq!(workspace.project(&root.path().join("jobs/one")).name, "sky");
    assert_eq!(
        workspace.spec(&root.path().join("jobs/one")).unwrap().value.project_concurrency.unwrap().get(),
        3
    );
    let (found, broken): (Vec<_>, Vec<_>) = workspace.jobs().into_iter().partition(Result::is_ok);
    let mut names: Vec<_> = found.into_iter().map(|job| job.unwrap().job.value.name.to_string()).collect();
    names.sort();
    assert_eq!(names, ["one", "two"]);
    assert!(broken[0].as_ref().unwrap_err().to_string().contains("jobs/broken/job.yaml is invalid"));
    let assets = Located::read(&root.path().join("jobs/one")).unwrap().job.value.assets;
    assert_eq!(assets.iter().map(|(name, _)| name).collect::<Vec<_>>(), ["job.yaml"]);
}

#[test]
fn assets_that_are_too_large_are_refused() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("assets")).unwrap();
    fs::write(root.path().join("job.yaml"), job("one")).unwrap();
    fs::write(root.path().join("assets/big"), vec![b'x'; super::BYTES_MAX + 10]).unwrap();
    let refused = Located::read(root.path()).unwrap_err().to_string();
    assert!(refused.contains("asset: the assets of a job can have 5242880 bytes"), "{refused}");
}

#[test]
fn an_unpacked_bundle_makes_its_host_read_nothing_outside() {
    let top = tempfile::tempdir().unwrap();
    fs::write(top.path().join("optimus.yaml"), "project: { name: above }").unwrap();
    fs::write(top.path().join("presets.yaml"), "presets: {}").unwrap();
    let unpacked = |project: &str| {
        let directory = tempfile::tempdir_in(top.path()).unwrap();
        let json = serde_json::json!({ "files": { "optimus.yaml": project } }).to_string();
        crate::bundle::Bundle::from_json(json.as_bytes()).unwrap().unpack(directory.path()).unwrap();
        Workspace::around(directory.path()).map_err(|error| gossamer_failure::chain(&error))
    };
    let workspace = unpacked("namespace: { name: only }").unwrap();
    assert_ne!(workspace.root(), top.path().canonicalize().unwrap());
    for path in ["../presets.yaml".into(), top.path().join("presets.yaml")] {
        let error = unpacked(&format!("project: {{ name: mine, preset_path: {path:?} }}")).unwrap_err();
        assert!(error.contains("outside the project"), "{error}");
    }
}
