//! The metadata of a package. `tests/it/yum.rs` compares it with that of createrepo_c.

use gossamer_sdk::Digest;
use time::OffsetDateTime;

use super::{Elements, Stored};
use crate::rpm_file::RpmFile;
use crate::rpm_file::tests::{read, rpm};

pub(crate) fn elements(file: &RpmFile) -> Result<Elements, rpm::Error> {
    let (name, id) = ("hello-1.0-1.x86_64.rpm".parse().unwrap(), Digest::sha256(b"hello"));
    Elements::of(file, Stored { name: &name, id: &id, size: 7, uploaded: OffsetDateTime::UNIX_EPOCH })
}

fn hello() -> Elements {
    elements(&read(&rpm("hello", "1.0")).unwrap()).unwrap()
}

#[test]
fn the_primary_list_has_what_a_solver_needs() {
    let primary = hello().primary;
    for line in [
        "<summary>Says &lt;hello&gt; &amp; goodbye</summary>",
        "<version epoch=\"3\" ver=\"1.0\" rel=\"1\"/>",
        "<location href=\"Packages/h/hello-1.0-1.x86_64.rpm\"/>",
        "<rpm:entry name=\"libc\" flags=\"GE\" epoch=\"2\" ver=\"2.36\" rel=\"1\"/>",
        "<rpm:entry name=\"goodbye\" flags=\"LT\" epoch=\"0\" ver=\"1\"/>",
        "<file>/usr/bin/hello</file>",
    ] {
        assert!(primary.contains(line), "{line} is not in\n{primary}");
    }
    assert!(!primary.contains("rpmlib("), "{primary}");
    assert!(
        !primary.contains("<rpm:entry name=\"/usr/bin/hello\"/>"),
        "the package provides that itself:\n{primary}"
    );
    assert!(!primary.contains("/usr/share"), "{primary}");
}

#[test]
fn the_other_lists_have_files_and_changes_the_oldest_first() {
    let Elements { filelists, other, .. } = hello();
    assert!(filelists.contains("<file>/usr/share/hello/help</file>"), "{filelists}");
    let dates: Vec<_> = other.split("date=\"").skip(1).map(|rest| &rest[..10]).collect();
    assert_eq!(dates, ["1700000000", "1700000001"], "{other}");
}
