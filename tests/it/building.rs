//! The two commands of the README share one build, also with CI, which keeps it for the next checkout.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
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

/// A workspace with `.ci/build-cache`. Its program prints its folder, a constant of a library, and a policy.
fn checkout(folder: &Path, constant: &str, policy: &str) {
    let package = |name: &str| format!("[package]\nname = 'gossamer-{name}'\nedition = '2024'\n");
    let library = format!("pub const ALL: [&str; 2] = [{constant:?}, include_str!(\"../../../policy\")];");
    let program = r#"fn main() { print!("{} {}", env!("CARGO_MANIFEST_DIR"), gossamer_a::ALL.join(" ")); }"#;
    for (name, content) in [
        (".ci/build-cache", include_str!("../../.ci/build-cache")),
        ("Cargo.toml", "[workspace]\nresolver = '3'\nmembers = ['tests']\n"),
        ("policy", policy),
        ("crates/a/Cargo.toml", &package("a")),
        ("crates/a/src/lib.rs", &library),
        ("tests/Cargo.toml", &(package("tests") + "[dependencies]\ngossamer-a.path = '../crates/a'\n")),
        ("tests/src/main.rs", program),
    ] {
        fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        fs::write(folder.join(name), content).unwrap();
    }
}

#[test]
fn a_new_checkout_compiles_what_differs_from_the_cached_build_and_nothing_else() {
    let (Some(_), Some(_)) = (tool::find("rsync"), tool::find("perl")) else { return };
    let top = tempfile::tempdir().unwrap();
    let checkouts = [
        ("first", "a", "a", true),
        ("unchanged", "a", "a", false),
        ("other-policy", "a", "b", true),
        ("other-source", "b", "b", true),
    ];
    // All exist before the first build, so no file is newer than the cache.
    for (name, constant, policy, _) in checkouts {
        checkout(&top.path().join(name), constant, policy);
    }
    for (name, constant, policy, is_compiled) in checkouts {
        let folder = top.path().canonicalize().unwrap().join(name);
        let script = "bash .ci/build-cache restore; \"$0\" run --offline; bash .ci/build-cache save";
        let mut shell = Command::new("sh");
        shell.args(["-ec", script, env!("CARGO")]).current_dir(&folder);
        shell.env("XDG_CACHE_HOME", top.path().join("cache")).env_remove("CARGO_TARGET_DIR");
        let output = tool::output(shell.env("CARGO_TERM_COLOR", "never"));
        let [printed, said] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(printed, format!("{}/tests {constant} {policy}", folder.display()), "{said}");
        assert_eq!(said.contains("Compiling gossamer-a"), is_compiled, "{name}: {said}");
    }
}
