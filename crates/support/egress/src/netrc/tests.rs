//! Who gets which login.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const A: &str = "artifacts/yum/a";
const B: &str = "artifacts/yum/b";

/// What a request for no repository gets, or what an upgrade gives a repository.
fn password<'a>(netrc: &'a Netrc, host: &str, repository: Option<&str>) -> Option<&'a str> {
    let is_bound =
        |entry: &&Entry| entry.binding().zip(repository).is_some_and(|(binding, name)| binding.covers(name));
    let bound = netrc.0.iter().filter(|entry| entry.is_for(Some(host))).find(is_bound);
    bound.map(|entry| &entry.login).or_else(|| netrc.unbound(host, true)).map(|login| login.password.as_str())
}

#[test]
fn each_host_has_its_own_password() {
    let netrc = Netrc::parse(
        "# machine c.example login no password no\r\ndefault login any password one\r\n\
         machine a.example login me password \"x \\\"y\" # mine\nmachine B.example\n  login you password #z\n",
    );
    let passwords = ["a.example", "b.example", "c.example"].map(|host| password(&netrc, host, None));
    assert_eq!(passwords, [Some("x \"y"), Some("#z"), Some("one")]);
    assert!(netrc.unbound("c.example", false).is_none());
    assert!(!format!("{netrc:?}").contains('z'));
}

#[test]
fn a_repository_gets_its_own_login_before_a_common_one() {
    let netrc = Netrc::parse(
        "machine both login u password common\n\
         machine both login u password a repositories artifacts/yum/x,artifacts/*/a\n\
         machine bound\r\n repositories artifacts/yum/a/**\r\n repositories hub/**\r\n login u password a\r\n\
         machine bound login u password b repositories artifacts/yum/b\n\
         default login u password fallback repositories artifacts/yum/c",
    );
    let users = [Some(A), Some(B), Some("hub/x"), None];
    let passwords = |host| users.map(|repository| password(&netrc, host, repository).unwrap_or("-"));
    assert_eq!(passwords("both"), ["a", "common", "common", "common"]);
    assert_eq!(passwords("bound"), ["a", "b", "a", "-"]);
    assert_eq!(passwords("other"), ["-"; 4]);
}

#[test]
fn a_binding_that_is_not_understood_withholds_its_login_alone() {
    let entry = "machine h login u password secret";
    let slips = [
        "repositries a",
        "rpeositories a",
        "Repositories a",
        "repository a",
        "repos a",
        "projects a",
        "repositories=a",
        "repositories: a",
        "bind artifacts/yum/a",
        "for hub/**",
        "repositories",
        "repositories \"\"",
        "repositories a, b",
        "repositories a b",
        "repositories a;b",
        "repositories Artifacts/yum/a",
        "repositories a\nmachin other login x password y",
    ];
    let before = format!("\nrepositories a\n{entry}");
    for text in slips.map(|slip| format!("{entry} {slip}")).into_iter().chain([before]) {
        let netrc = Netrc::parse(&format!("{text}\nmachine next login u password kept"));
        for repository in [Some("a"), Some(A), Some(B), None] {
            assert_eq!(password(&netrc, "h", repository), None, "{text}");
        }
        assert_eq!(password(&netrc, "next", None), Some("kept"), "{text}");
    }
}

#[test]
fn what_a_release_skipped_binds_nothing() {
    let netrc = Netrc::parse(
        "machine a login repositories password repo/** account repos port 993 protocol https\n\
         macdef init\ncd repositories\nmget pub/*\n\nmachine https://u:secret@b login u password p",
    );
    assert_eq!(password(&netrc, "a", None), Some("repo/**"));
    assert_eq!(
        Vec::from_iter(netrc.0.iter().map(Entry::name)),
        ["the login for a (line 1)", "the login for b (line 6)"]
    );
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_slip_of_a_key_or_two_gives_a_login_to_another_repository(
        slips in prop::collection::vec((any::<prop::sample::Index>(), 0..2_usize, "[a-zA-Z=:,-]?"), 0..3),
    ) {
        let mut binding = "repositories team".to_owned();
        for (place, removed, typed) in slips {
            let place = place.index(binding.len());
            binding.replace_range(place..place + removed, &typed);
        }
        // Without its space, a binding is one long word; then its beginning must be left to tell it by.
        prop_assume!(binding.contains(' ') || binding.starts_with("repo"));
        let netrc = Netrc::parse(&format!("machine h login u password p {binding}"));
        prop_assert_eq!(password(&netrc, "h", Some(B)), None, "{}", binding);
    }
}
