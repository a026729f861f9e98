//! What go prints, and what is made of it.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::failure::{excerpt, failed};
use super::names::Revision;

fn built_by(toolchain: &str) -> Revision {
    format!("v1.4.0 h1:a= {toolchain}").parse().unwrap()
}

#[test]
fn toolchains_are_switched_only_as_the_machine_allows() {
    for (locked, setting, expected) in [
        ("go1.24.1", "auto", Some("go1.24.1+auto")),
        ("go1.24.1", "go1.25.0+path", Some("go1.24.1+path")),
        ("go1.24.1", "local", None),
        ("go1.24.1", "go1.25.0", None),
        ("go1.24.1", "", None),
        ("go1.24.1 (Vendor 1)", "auto", None),
    ] {
        assert_eq!(built_by(locked).toolchain_setting(setting).as_deref(), expected, "{locked} {setting}");
    }
}

#[test]
fn programs_are_named_as_optimus_expects() {
    for (plugin, expected) in [
        ("neo", "optimus-neo_linux_arm64"),
        ("task-neo", "optimus-task-neo_1.4.0_linux_arm64"),
        ("optimus-hook-neo", "optimus-hook-neo_1.4.0_linux_arm64"),
    ] {
        assert_eq!(
            built_by("go1.24.1").file(&plugin.parse().unwrap(), &"linux/arm64".parse().unwrap()),
            expected
        );
    }
}

#[test]
fn failures_are_told_apart() {
    for (said, expected) in [
        ("go: reading https://h/a/@v/list: 404 Not Found", "does not exist"),
        ("go: reading https://h/a/@v/list: 401 Unauthorized", "answered 401"),
        ("go: reading https://h/a/@v/list: 503 Service Unavailable", "cannot transfer"),
        ("go: verifying module: reading https://h/lookup/a: 404 Not Found", "GONOSUMDB"),
        ("# a\n  a.go:1:2: \"dial tcp\" is not used", "go failed"),
    ] {
        let error = failed("a", 1, said).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(64) })]

    #[test]
    fn the_lock_keeps_what_the_program_says(
        file in "[a-z/: ]{1,20}",
        version in "v[0-9a-z.+-]{1,40}",
        toolchain in "go1[0-9.]{1,5}( X:[a-z]{3})?",
    ) {
        let text = format!("{file}: {toolchain}\n\tpath\ta.b/c\n\tmod\ta.b\t{version}\th1:a=\n\tdep\td.e\tv1.0.0\th1:b=\n");
        let revision = Revision::from_build_info(&text).unwrap();
        prop_assert_eq!(revision.to_string(), format!("{version} h1:a= {toolchain}"));
        prop_assert_eq!(revision.to_string().parse(), Ok(revision));
    }

    #[test]
    fn messages_keep_their_end_and_lose_their_secrets(user in "[A-Z]{8}", password in "[A-Z@/:]{8}", lines in 0..900_usize) {
        let downloads = "go: downloading a.b v1.0.0\n".repeat(lines);
        let text = format!("{downloads}a.b@v1: https://{user}:xxxxx@h/a.b/@v/list: \x1b{password}\n");
        let shown = excerpt(&text, Some(&password));
        prop_assert!(shown.ends_with("a.b@v1: https://h/a.b/@v/list: ***") && shown.len() < 1000, "{}", shown);
    }
}
