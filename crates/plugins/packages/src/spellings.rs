//! Keeps a version from being published under a second spelling. Pure.

use gossamer_format::{Error, File, Result};

pub(crate) fn check_distinct(new: &[File], present: &[File], is_same: fn(&str, &str) -> bool) -> Result<()> {
    for File { package, version, .. } in new {
        let mut others = present.iter().map(|old| &old.version).filter(|old| *old != version);
        if let Some(old) = others.find(|old| is_same(old, version)) {
            return Err(Error::conflict(format!("{package} {version} already exists as {old}")));
        }
    }
    Ok(())
}
