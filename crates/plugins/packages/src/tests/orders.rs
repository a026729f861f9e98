//! How each format compares a version with the bound of an advisory or a block.

use std::cmp::Ordering::{Equal, Greater, Less};

use gossamer_format::{Format, order_of_sort};

use crate::{Apt, Cargo, Gems, Go, Helm, Maven, Npm, Nuget};

#[test]
fn spellings_and_builds_of_a_version_are_equal_and_other_texts_are_no_versions() {
    let formats: [(&dyn Format, &str); 8] = [
        (&Npm, "1.9.0 < 1.10.0, 1.0.0-rc.2 < 1.0.0-rc.10, 2.0.0 = 2.0, 1.0.0 ? 1.0.0.1"),
        (&Cargo, "1.0.0+b = 1.0.0, 1.0.0-a < 1.0.0"),
        (
            &Go,
            "v3.0.0+incompatible = 3.0.0, v0.0.0-20200101000000-0123456789ab < 0.0.0-20210101000000-0123456789ab",
        ),
        (&Helm, "v1.2.0 = 1.2.0"),
        (
            &Maven,
            "2.0 = 2.0.0.Final, 2.0-beta9 < 2.0-rc1, 2.0-sp1 > 2, 1-20260101.120000-1 = 1-SNAPSHOT, 1-20260101.120000-1 < 1-20260101.120000-2",
        ),
        (&Nuget, "1.0.0-rc = 1.0-RC, 1.0.0.1 > 1, 1.0.0 ? 1a"),
        (&Gems, "1.0 = 1.0.0, 1.0.0.rc1 < 1, 1.0.pre.a = 1.0-a, 1.0 ? v1"),
        (&Apt, "1:5.6.0-2 = 5.6.0, 1:0.9 > 1.0, 1.0~rc1 < 1.0, 1.0-1+deb12u9 < 1.0-1+deb12u10, 1.0 ? v1"),
    ];
    for (format, cases) in formats {
        for case in cases.split(", ") {
            let [version, sign, bound] = case.split(' ').collect::<Vec<_>>()[..] else { panic!("{case}") };
            let order = format.order(vec![version.into(), bound.into()]).unwrap();
            assert_eq!(
                order(version, bound),
                "<=>".find(sign).map(|at| [Less, Equal, Greater][at]),
                "{case}"
            );
        }
    }
}

#[test]
fn a_format_that_only_sorts_has_its_ties_found() {
    let order =
        order_of_sort(["1", "1.0", "1.0.0", "1.a"].map(String::from).into(), &|all| Gems.sort(all)).unwrap();
    assert_eq!(
        ["1", "1.0", "1.0.0", "1.a"].map(|bound| order("1.0", bound).unwrap()),
        [Equal, Equal, Equal, Greater]
    );
}
