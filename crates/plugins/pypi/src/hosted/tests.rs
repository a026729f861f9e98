//! Which new files a clean-up would delete at once.

use serde_json::json;

use super::*;

/// Each file is its version, with a `y` after it if it is yanked.
fn left_out(keep: u32, listed: &[&str], new: &[&str]) -> Vec<String> {
    let place = Place::of(&"artifacts/pypi/team/demo".parse().unwrap()).unwrap();
    let on_page = |file: &&str| {
        let name = format!("demo-{}.tar.gz", file.trim_end_matches('y'));
        let entry = json!({"filename": name, "url": name, "hashes": {}, "yanked": file.ends_with('y')});
        serde_json::from_value::<page::Entry>(entry).unwrap()
    };
    let listed: Vec<_> = listed.iter().map(on_page).collect();
    let wheel = |(build, file): (usize, &&str)| {
        let name = format!("demo-{}-{build}-py3-none-any.whl", file.trim_end_matches('y'));
        (name.parse::<FileName>().unwrap(), file.ends_with('y'))
    };
    let wheels: Vec<_> = new.iter().enumerate().map(wheel).collect();
    let named: Vec<_> = wheels.iter().map(|(name, is_yanked)| (name, *is_yanked)).collect();
    let reasons = surplus(&KeepRule::of_count(keep), &place, &named, &listed);
    let has_reason = new.iter().zip(&wheels).filter(|(_, (name, _))| reasons.contains_key(name.as_str()));
    has_reason.map(|(file, _)| (*file).to_owned()).collect()
}

#[test]
fn a_file_of_a_listed_version_is_left_out_if_the_other_new_ones_push_that_out() {
    assert_eq!(left_out(2, &["1.0"], &["1.0", "2.0"]), [""; 0]);
    assert_eq!(left_out(2, &["1.0"], &["1.0", "2.0", "3.0"]), ["1.0"]);
}

#[test]
fn yanked_files_are_counted_apart_from_the_others_of_their_version() {
    assert_eq!(left_out(1, &["2.0y"], &["1.0", "1.0y"]), ["1.0y"]);
    assert_eq!(left_out(1, &["1.0y", "2.0"], &["1.0"]), ["1.0"]);
}

#[test]
fn a_version_that_the_clean_up_has_left_takes_further_files() {
    assert_eq!(left_out(1, &["1.0", "2.0"], &["1.0", "1.5"]), ["1.5"]);
}
