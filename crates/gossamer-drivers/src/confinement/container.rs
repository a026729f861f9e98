//! Refuses what would take a container beyond a confinement. Its daemon does the rest.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::plan::{Plan, View};
use super::{Confinement, survey};
use crate::executor::mounts;
use crate::{Error, Task};

const CONFINED: &str = "a confined task cannot have it, because it leads to the private files of others";

pub(super) fn check(task: &mut Task, confinement: &Confinement) -> Result<(), Error> {
    if task.privileged {
        return Err(Error::refused("privileged", CONFINED));
    }
    let plan = survey::of(confinement, true).map_err(Error::failed("confine the task"))?;
    for device in &mut task.devices {
        let path = &device.host_path;
        // Of a directory, the daemon would add all devices.
        let is_harmless = |real: &PathBuf| {
            let is_single =
                real.metadata().is_ok_and(|it| !it.is_dir() && !survey::is_disk(real, it.file_type()));
            is_single && real.starts_with("/dev") && !real.starts_with("/dev/shm") && !is_covered(real, &plan)
        };
        let refused =
            || Error::refused("linux_parameters.devices", format!("{}: {CONFINED}", path.display()));
        device.host_path = path.canonicalize().ok().filter(is_harmless).ok_or_else(refused)?;
    }
    let mounts = task.config.get_mut("mounts").and_then(Value::as_array_mut).into_iter().flatten();
    for mount in mounts {
        // The driver would also read a mount that is written as a list.
        let source =
            mount.get_mut("source").ok_or_else(|| Error::refused("config.mounts", "needs a `source`"))?;
        let written = source.as_str().unwrap_or_default().to_owned();
        let refused = |reason: &str| Error::refused("config.mounts", format!("{written}: {reason}"));
        let real = Path::new(&written).canonicalize().map_err(|error| refused(&error.to_string()))?;
        if is_covered(&real, &plan) || mounts::is_of_kernel(&real) {
            let advice = "the operator can expose a source that has none, as with GOSSAMER_JOBS_EXPOSE";
            return Err(refused(&format!("{CONFINED}; {advice}")));
        }
        // The daemon follows the path again, after it has pulled the image.
        if let Some(entry) = real.ancestors().find(|entry| can_be_replaced(entry, &plan)) {
            let advice = "the operator can prevent that by exposing the source, as with GOSSAMER_JOBS_EXPOSE";
            return Err(refused(&format!("a task could replace {} by a link; {advice}", entry.display())));
        }
        // The daemon gets what was checked, not a link that may lead elsewhere by then.
        *source = real.to_str().ok_or_else(|| refused("it leads to a name that is not UTF-8"))?.into();
    }
    Ok(())
}

/// Whether a confined task could rename `entry`, and put something else in its place.
fn can_be_replaced(entry: &Path, plan: &Plan) -> bool {
    let is_fixed = plan.pins.contains(entry) || plan.changes.contains_key(entry);
    let is_open = |parent: &Path| plan.view(parent) == View::Unchanged && survey::can_be_changed(parent);
    !is_fixed && entry.parent().is_some_and(is_open)
}

/// Whether `path`, or anything below it, is hidden. The daemon sees the files as they are.
fn is_covered(path: &Path, plan: &Plan) -> bool {
    plan.view(path) == View::Hidden || plan.below(path).any(|(_, view)| view == View::Hidden)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;
    use crate::confinement::Access;

    #[test]
    fn a_container_gets_no_privileges_and_no_mount_that_has_or_leads_to_something_hidden() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        for name in ["mesh/data/own/below", "public/below", "loose"] {
            std::fs::create_dir_all(top.join(name)).unwrap();
        }
        std::os::unix::fs::symlink("mesh/data", top.join("to-data")).unwrap();
        std::os::unix::fs::symlink("public", top.join("to-public")).unwrap();
        let mut confinement = Confinement::default();
        confinement.add(Access::Hidden, [top.join("mesh/data")]);
        confinement.add(Access::Own, [top.join("mesh/data/own")]);
        confinement.add(Access::Given, [top.join("public")]);
        let checked = |mut manifest: Value| {
            manifest["name"] = "it".into();
            manifest["image_and_tag"] = "image".into();
            let manifest = serde_json::from_value(manifest).unwrap();
            let id = "it".parse().unwrap();
            let mut task = Task::new(&manifest, id, top.clone(), &BTreeMap::new(), BTreeMap::new()).unwrap();
            check(&mut task, &confinement).map(|()| task).map_err(|error| error.to_string())
        };
        let mounting = |source| checked(json!({ "config": { "mounts": [{ "source": top.join(source) }] } }));
        for source in ["mesh/data", "mesh", "to-data", "public/../mesh/data/own/..", "absent"] {
            assert!(mounting(source).unwrap_err().starts_with("config.mounts"), "{source}");
        }
        for source in ["loose", "public/below", "mesh/data/own/below"] {
            assert!(mounting(source).unwrap_err().contains("could replace"), "{source}");
        }
        assert!(mounting("mesh/data/own").is_ok());
        assert_eq!(mounting("to-public").unwrap().config["mounts"][0]["source"], json!(top.join("public")));
        assert!(checked(json!({ "config": { "mounts": [[top.join("mesh"), "/mesh"]] } })).is_err());
        assert!(checked(json!({ "privileged": true })).unwrap_err().starts_with("privileged"));
    }
}
