//! What paths refer to.

use super::Target;
use crate::names::Place;

#[test]
fn a_path_names_a_repository_a_project_or_a_file() {
    let place = Place::of(&"artifacts/pypi/a/team/demo-app".parse().unwrap()).unwrap();
    for path in ["a/team", "a/team/", "a/team/legacy", "a/team/legacy/"] {
        assert_eq!(path.parse::<Target>().unwrap(), Target::Repository(place.repository.clone()), "{path}");
    }
    for path in ["a/team/simple/demo-app", "a/team/simple/Demo_App/"] {
        assert_eq!(path.parse::<Target>().unwrap(), Target::Project(place.clone()), "{path}");
    }
    assert_eq!("a/team/upstream".parse::<Target>().unwrap(), Target::Upstream(place.repository.clone()));
    let file = "demo_app-1.0+x.tar.gz";
    let path = format!("a/team/simple/demo-app/{file}");
    assert_eq!(path.parse::<Target>().unwrap(), Target::File(place.clone(), file.to_owned()));
}

#[test]
fn other_paths_name_nothing() {
    for path in ["", "/", "Team/", "simple/demo/", "team/simple/", "team/simple/a b/", "team/legacy/upstream"]
    {
        assert!(path.parse::<Target>().is_err(), "{path}");
    }
}
