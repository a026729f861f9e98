//! Which names are valid, and where the registry keeps them.

use super::{Place, Project, Repository};

#[test]
fn repositories_are_under_the_plugin_and_hold_no_reserved_word() {
    for good in ["artifacts/pypi/team", "artifacts/pypi/a/b.c/d-e_f", "artifacts/pypi/simpler"] {
        assert_eq!(good.parse::<Repository>().unwrap().to_string(), good);
    }
    for bad in [
        "",
        "team",
        "artifacts/pypi/",
        "artifacts/static/team",
        "artifacts/pypi/Team",
        "artifacts/pypi/a//b",
        "artifacts/pypi/a/",
        "artifacts/pypi/a--b",
        "artifacts/pypi/simple",
        "artifacts/pypi/team/legacy",
        "artifacts/pypi/api/v1",
        "artifacts/pypi/team/upstream",
        "artifacts/pypi/../etc",
    ] {
        assert!(bad.parse::<Repository>().is_err(), "{bad}");
    }
}

#[test]
fn projects_are_normalised() {
    for spelled in ["zope.interface", "Zope_Interface", "zope-_.interface", "zope-interface"] {
        assert_eq!(spelled.parse::<Project>().unwrap().as_str(), "zope-interface", "{spelled}");
    }
    for bad in ["", "-a", "a.", "a/b", "a b", "ä", "..", "a\n"] {
        assert!(bad.parse::<Project>().is_err(), "{bad:?}");
    }
}

#[test]
fn the_registry_keeps_each_project_one_level_below_its_repository() {
    let team: Repository = "artifacts/pypi/team".parse().unwrap();
    let place = Place::new(team.clone(), "Demo_App".parse().unwrap()).unwrap();
    assert_eq!(place.registry().as_str(), "artifacts/pypi/team/demo-app");
    assert_eq!(Place::of(place.registry()), Some(place.clone()));
    assert_eq!(team.content().as_str(), "artifacts/pypi/team/simple.index");
    for other in [
        "artifacts/pypi/team",
        "artifacts/pypi/team/simple.index",
        place.upstream().as_str(),
        "artifacts/yum/team/demo",
    ] {
        assert_eq!(Place::of(&other.parse().unwrap()), None, "{other}");
    }
}

#[test]
fn a_name_that_the_registry_cannot_keep_is_refused() {
    let team: Repository = "artifacts/pypi/team".parse().unwrap();
    assert!(Place::new(team, "x".repeat(250).parse().unwrap()).is_err());
}
