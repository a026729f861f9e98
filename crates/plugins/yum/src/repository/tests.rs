//! Which names are valid, and what is derived from them.

use super::{FileName, Part, Repository};

#[test]
fn packages_and_metadata_belong_to_one_repository() {
    let epel: Repository = "artifacts/yum/epel/9".parse().unwrap();
    assert_eq!(epel.as_str(), "artifacts/yum/epel/9");
    assert_eq!(Part::of(epel.content()), Some((epel.clone(), Part::Packages)));
    assert_eq!(Part::of(epel.metadata()), Some((epel.clone(), Part::Repodata)));
    assert_eq!(Repository::from_path("epel/9"), Ok(epel));
}

#[test]
fn what_is_no_repository_is_refused() {
    for text in ["epel", "artifacts/yum/", "artifacts/yum/api/v1", "artifacts/yum/a--b", "artifacts/yum/../x"]
    {
        assert!(text.parse::<Repository>().is_err(), "{text}");
    }
    for name in ["artifacts/yum/epel", "artifacts/yum/packages", "artifacts/static/epel/packages"] {
        assert_eq!(Part::of(&name.parse().unwrap()), None, "{name}");
    }
}

#[test]
fn a_package_is_known_by_the_md5_of_its_name_and_filed_under_its_initial() {
    let file: FileName = "Hello-1.0~rc1-1.x86_64.rpm".parse().unwrap();
    assert_eq!(file.tag().unwrap().as_str(), "dc155ef376663f2fc3b535a34c2ec679");
    assert_eq!(file.location(), "Packages/h/Hello-1.0~rc1-1.x86_64.rpm");
}

#[test]
fn a_name_is_never_a_path() {
    for text in ["", ".rpm", "a", "a.deb", "../a.rpm", "a/b.rpm", ".a.rpm", "a b.rpm", "a%2f.rpm", "a\n.rpm"]
    {
        assert!(text.parse::<FileName>().is_err(), "{text:?}");
    }
}
