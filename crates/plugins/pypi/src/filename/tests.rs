//! What file names say about their content, and which are invalid.

use super::{FileName, InvalidFileName, Kind};

fn read(text: &str) -> (Kind, String, String) {
    let name: FileName = text.parse().unwrap();
    (name.kind, name.project.to_string(), name.version.to_string())
}

#[test]
fn names_say_project_version_and_kind() {
    let wheel = |project: &str, version: &str| (Kind::Wheel, project.to_owned(), version.to_owned());
    let source = |project: &str, version: &str| (Kind::Source, project.to_owned(), version.to_owned());
    assert_eq!(read("demo-1.0-py3-none-any.whl"), wheel("demo", "1.0"));
    assert_eq!(
        read("Zope.Interface-5.0-1-cp311-cp311-manylinux_2_17_x86_64.whl"),
        wheel("zope-interface", "5.0")
    );
    assert_eq!(read("demo-1.0+local.1-py2.py3-none-any.whl"), wheel("demo", "1.0+local.1"));
    assert_eq!(read("demo_app-1.0rc1.tar.gz"), source("demo-app", "1.0rc1"));
    assert_eq!(read("demo-2-1.0-beta1.zip"), source("demo-2", "1.0b1"));
    assert_eq!(read("demo-app-2!1.0.tar.gz"), source("demo-app", "2!1.0"));
}

#[test]
fn what_names_no_distribution_is_refused() {
    for (text, reason) in [
        ("demo-1.0.rar", InvalidFileName::Ending),
        ("demo-1.0.exe", InvalidFileName::Ending),
        ("demo-1.0-py3-none.whl", InvalidFileName::Wheel),
        ("demo-1.0-x1-py3-none-any.whl", InvalidFileName::Wheel),
        ("demo-1.0-py3-none-a/y.whl", InvalidFileName::Wheel),
        ("demo.tar.gz", InvalidFileName::Source),
        ("demo-latest.tar.gz", InvalidFileName::Version),
        ("../demo-1.0.tar.gz", InvalidFileName::Project),
        ("demo-1.0/..-py3-none-any.whl", InvalidFileName::Version),
    ] {
        assert_eq!(text.parse::<FileName>(), Err(reason), "{text}");
    }
    assert_eq!(format!("{}-1.tar.gz", "x".repeat(250)).parse::<FileName>(), Err(InvalidFileName::TooLong));
}
