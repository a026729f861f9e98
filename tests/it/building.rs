//! The two commands of the README share one build, also with CI.

use std::collections::BTreeSet;
use std::process::Command;

use gossamer_tests::tool;

/// Each package that a build with this selection compiles, with its features.
fn packages(selection: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    cargo.args(["tree", "--frozen", "--prefix", "none", "--format", "{p} {f}"]).args(selection);
    let listed = tool::run(&mut cargo);
    let lines = listed.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.trim_end_matches("(*)").trim_end().to_owned()).collect()
}

#[test]
fn the_tests_turn_on_no_feature_that_the_program_lacks() {
    let program = packages(&["--edges", "normal,build"]);
    let tests = packages(&["--edges", "normal,build,dev", "--workspace"]);
    assert!(program.iter().any(|package| package.starts_with("tokio v")), "{program:?}");
    let twice = Vec::from_iter(program.difference(&tests));
    assert!(
        twice.is_empty(),
        "the tests compile these again, and all that is above them. Give the program the same features: {twice:#?}"
    );
}

#[test]
fn only_what_is_packaged_is_built_with_jitter_entropy() {
    let setting = "AWS_LC_SYS_NO_JITTER_ENTROPY";
    assert!(include_str!("../../.cargo/config.toml").contains(&format!("\n{setting} = \"1\"")));
    for script in [include_str!("../../.ci/run"), include_str!("../../.ci/setup")] {
        assert!(!script.contains(setting), "CI would compile most crates again");
    }
    for script in [include_str!("../../.ci/package"), include_str!("../../config/Containerfile")] {
        assert!(script.contains(&format!("{setting}=0 cargo build --release")), "{script}");
    }
}
