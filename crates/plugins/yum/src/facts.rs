//! What the console shows of a package. Pure.

use std::collections::HashSet;

use gossamer_sdk::files::facts::{list, text};
use rpm::{Dependency, IndexTag};
use serde_json::{Value, json};

use crate::rpm_file::RpmFile;

/// Two lists and three texts stay below the cores' limit.
const LIST_BYTES_MAX: usize = 20 * 1024;

/// The facts in a package's headers, as JSON.
pub(crate) fn of(file: &RpmFile) -> String {
    json!({
        "architecture": text(file.architecture()),
        "description": text(file.text(IndexTag::RPMTAG_SUMMARY)),
        "license": text(file.text(IndexTag::RPMTAG_LICENSE)),
        "provides": file.metadata.get_provides().ok().map(dependencies),
        "requires": file.metadata.get_requires().ok().map(dependencies),
    })
    .to_string()
}

/// Headers repeat a requirement for each script, and name features of rpm itself, which no package provides.
fn dependencies(all: Vec<Dependency>) -> Vec<Value> {
    let written = all.into_iter().map(|Dependency { name, flags, version }| {
        format!("{name} {} {version}", flags.comparator_str()).trim_end().to_owned()
    });
    let mut seen = HashSet::new();
    list(written.filter(|one| !one.starts_with("rpmlib(") && seen.insert(one.clone())), LIST_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_headers_give_facts_that_say_what_they_leave_out() {
        let long = "\"".repeat(50_000);
        let mut builder = rpm::PackageBuilder::new("a", "1", &long, "noarch", &long);
        for number in 0..5000 {
            builder.requires(Dependency::any(format!("r{number:04}")));
            builder.provides(Dependency::any(format!("p{number:04}")));
        }
        let facts = of(&RpmFile { metadata: builder.build().unwrap().metadata, header_range: (0, 0) });
        assert!(facts.contains("… and 49000 more characters") && facts.contains("… and 2440 more"));
        facts.parse::<gossamer_sdk::files::calls::Facts>().unwrap();
    }
}
