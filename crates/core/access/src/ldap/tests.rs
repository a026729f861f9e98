//! Tests of the pure parts. `tests/it/deploying/directories` has those with real servers.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::causes::Cause;
use super::entry::Entry;
use super::*;

/// In the year 2027.
const NOW: i64 = 1_800_000_000;

fn config(keys: &Value) -> Config {
    let mut config =
        json!({ "name": "a", "kind": "openldap", "urls": ["ldap://127.0.0.1:9"], "base": "dc=a" });
    config.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    serde_json::from_value(config).unwrap()
}

fn entry(dn: &str, values: &[(&str, &str)]) -> Entry {
    let mut entry = Entry { dn: dn.to_owned(), ..Entry::default() };
    for (attribute, value) in values {
        entry.values.entry(attribute.to_lowercase()).or_default().push(value.as_bytes().to_vec());
    }
    entry
}

#[test]
fn each_mistake_in_the_settings_is_named() {
    assert_eq!(config(&json!({})).check(), Ok(()));
    for (keys, says) in [
        (json!({ "name": "a/b" }), "only letters"),
        (json!({ "urls": [] }), "one to four"),
        (json!({ "urls": ["https://a"] }), "ldaps://HOST"),
        (json!({ "urls": ["a:636"] }), "ldaps://HOST"),
        (json!({ "urls": ["ldap:///dc=a"] }), "ldaps://HOST"),
        (json!({ "urls": ["ldaps://a/dc=a"] }), "ldaps://HOST"),
        (json!({ "urls": ["ldaps://ann:secret@a"] }), "ldaps://HOST"),
        (json!({ "base": "example.org" }), "must be DNs"),
        (json!({ "filter": "a=b" }), "in parentheses"),
        (json!({ "filter": "(a=b))(|(c=*)" }), "in parentheses"),
        (json!({ "filter": "(uid=%s)" }), "no placeholder"),
        (json!({ "name_attribute": "uid=*)(a" }), "one attribute"),
        (json!({ "bind_dn": "cn=a" }), "needs both bind_dn"),
        (json!({ "key": "a" }), "needs both certificate"),
        (json!({ "unconfirmed_seconds_max": 300 }), "more than recheck_seconds"),
    ] {
        let mistake = config(&keys).check().unwrap_err();
        assert!(mistake.contains(says) && !mistake.contains("secret"), "{keys}: {mistake}");
    }
}

#[test]
fn only_loopback_is_reached_without_tls() {
    let is_plain = |url: &str, keys| config(&keys).is_plain(&url.parse().unwrap());
    assert!(is_plain("ldap://127.0.0.1", json!({})) && is_plain("ldap://localhost:1389", json!({})));
    assert!(!is_plain("ldap://localhost", json!({ "ca": "a" })));
    for url in ["ldaps://localhost", "ldap://192.0.2.1", "ldap://localhost.example.org"] {
        assert!(!is_plain(url, json!({})), "{url}");
    }
}

#[tokio::test]
async fn an_empty_password_is_refused_without_a_connection() {
    let directory = Arc::new(Directory::open(&config(&json!({}))).unwrap());
    let failure = directory.log_in("ann", "", &Rejected::default()).await.unwrap_err();
    assert_eq!((failure.step, failure.verdict), (Step::Password, Verdict::Refused));
}

#[test]
fn no_name_changes_the_shape_of_a_filter() {
    let mut random = StdRng::seed_from_u64(80);
    let pieces = ["(", ")", "*", "\\", "\\2a", "\0", "|", "&", "=", "uid", "ü", " ", ","];
    let shape = |filter: &str| filter.chars().filter(|it| "()*".contains(*it)).collect::<String>();
    for _ in 0..2_000 {
        let length = random.random_range(1..8);
        let name: String = (0..length).map(|_| *pieces.choose(&mut random).unwrap()).collect();
        for kind in ["openldap", "active-directory"] {
            let config = config(&json!({ "kind": kind }));
            let all = |name: &str| {
                let user = entry(name, &[("uid", name)]);
                let of_groups = filters::groups_of_groups(config.kind, &[name.to_owned()]);
                let called = filters::groups_called(config.kind, &[&name.to_owned()]);
                [filters::user(&config, name), filters::groups_of_user(config.kind, &user), of_groups, called]
            };
            for (filter, harmless) in all(&name).iter().zip(all("ann")) {
                assert!(ldap3::parse_filter(filter).is_ok(), "{filter}");
                assert_eq!(shape(filter), shape(&harmless), "{filter}");
            }
        }
    }
}

#[test]
fn an_alias_gives_no_second_name() {
    let aliases = [("uid", "a"), ("uid", "Ann"), ("uid", "z")];
    assert_eq!(entry("UID=ann,dc=a", &aliases).name("uid"), Some("Ann"));
    assert_eq!(entry("cn=b,dc=a", &aliases[..1]).name("uid"), Some("a"));
    let group = |names: &[_]| entry("cn=web,dc=a", names).group_name(Kind::Openldap);
    assert_eq!(group(&[("cn", "admins"), ("cn", "Web")]).as_deref(), Some("web"));
    assert_eq!(group(&[("cn", "/admins")]), None);
}

#[test]
fn only_what_an_administrator_sets_disables_a_user() {
    for (attribute, value, is_disabled) in [
        ("userAccountControl", "514", true),
        ("userAccountControl", "66048", false),
        ("msDS-User-Account-Control-Computed", "16", false),
        ("accountExpires", "0", false),
        ("accountExpires", "9223372036854775807", false),
        ("accountExpires", "134444735990000000", true),
        ("accountExpires", "134444736010000000", false),
        ("pwdAccountLockedTime", "000001010000Z", true),
        ("pwdAccountLockedTime", "20270101000000Z", false),
        ("nsAccountLock", "true", true),
        ("nsAccountLock", "FALSE", false),
        ("shadowExpire", "-1", false),
        ("shadowExpire", "1", true),
        ("shadowExpire", "99999", false),
    ] {
        let why = entry("", &[(attribute, value)]).why_disabled(NOW);
        assert_eq!(why.is_some(), is_disabled, "{attribute}: {value}");
    }
}

/// A directory that counts failures until the next right password, as OpenLDAP does by default.
#[test]
fn a_repeated_old_password_is_never_the_second_failure_in_a_row() {
    for seed in 0..200 {
        let mut random = StdRng::seed_from_u64(seed);
        let (rejected, mut now) = (Rejected::default(), Instant::now().into_std());
        let (mut failures, mut version, mut sent) = (0, 0, 0);
        for _ in 0..100 {
            now += Duration::from_secs(random.random_range(0..8_000));
            match random.random_range(0..10) {
                0 => (failures, version) = (0, version + 1),
                1 => version += 1,
                _ => {}
            }
            let modified = Some(version.to_string());
            let ann = PasswordState { modified, has_failures: failures > 0, ..PasswordState::default() };
            assert!(rejected.check(("ann", &ann), "right", now).is_ok());
            if rejected.check(("ann", &ann), "old", now).is_ok() {
                rejected.note(("ann", &ann), "old", Verdict::Refused, now);
                (failures, version, sent) = (failures + 1, version + 1, sent + 1);
            }
            assert!(failures <= 1 && sent > 0, "seed {seed}");
        }
    }
}

#[test]
fn a_rejected_password_is_sent_again_once_it_may_be_right() {
    let state = |changed: &str, modified: &str, has_failures, is_locked| PasswordState {
        changed: Some(changed.to_owned()),
        modified: Some(modified.to_owned()),
        has_failures,
        is_locked,
    };
    let (clean, locked) = (state("1", "1", false, false), state("1", "1", true, true));
    for (before, after, minutes, may_send) in [
        (&clean, &clean, 59, false),
        (&clean, &clean, 60, true),
        (&clean, &state("1", "2", false, false), 0, true),
        (&clean, &state("2", "2", true, false), 0, true),
        (&clean, &locked, 600, false),
        (&locked, &locked, 9, false),
        (&locked, &locked, 10, true),
        (&locked, &state("1", "1", true, false), 0, true),
    ] {
        let (rejected, now) = (Rejected::default(), Instant::now().into_std());
        rejected.note(("ann", before), "a", Verdict::Refused, now);
        let later = now + Duration::from_secs(minutes * 60);
        assert_eq!(rejected.check(("ann", after), "a", later).is_ok(), may_send, "{before:?} {after:?}");
    }
}

#[test]
fn a_password_is_sent_rarely_if_failures_are_hidden_or_answers_are_lost() {
    let hidden = |sent: u32| PasswordState { modified: Some(sent.to_string()), ..PasswordState::default() };
    let counted = |sent| PasswordState { has_failures: sent > 0, ..PasswordState::default() };
    let locked = |_| PasswordState { has_failures: true, is_locked: true, ..PasswordState::default() };
    let cases: [(&dyn Fn(u32) -> PasswordState, _, _); 3] =
        [(&hidden, Verdict::Refused, 2), (&counted, Verdict::Unavailable, 3), (&locked, Verdict::Refused, 3)];
    for (state, verdict, in_an_hour) in cases {
        let (rejected, start, mut sent) = (Rejected::default(), Instant::now().into_std(), 0);
        for second in 0..3_600 {
            let (ann, now) = (state(sent), start + Duration::from_secs(second));
            match rejected.check(("ann", &ann), "old", now) {
                Ok(()) => {
                    rejected.note(("ann", &ann), "old", verdict, now);
                    sent += 1;
                }
                Err(told) => assert_eq!(told, verdict),
            }
        }
        assert_eq!(sent, in_an_hour);
    }
}

#[test]
fn a_name_in_lower_case_still_finds_its_entry() {
    assert_eq!(["Jürgen", "İPEK", "ΟΔΟΣ"].map(lower_case), ["jürgen", "İpek", "οδοσ"]);
}

#[test]
fn active_directory_says_when_it_has_counted_no_failure() {
    let cause = |text: String| {
        let (matched, refs, ctrls) = Default::default();
        Cause::of(&ldap3::LdapResult { rc: 49, matched, text, refs, ctrls })
    };
    for (number, expected) in [
        ("52e", None),
        ("525", None),
        ("5300", None),
        ("530", Some(Cause::Hours)),
        ("531", Some(Cause::Workstation)),
        ("532", Some(Cause::PasswordExpired)),
        ("773", Some(Cause::MustChange)),
        ("775", Some(Cause::Locked)),
    ] {
        let text = format!(
            "80090308: LdapErr: DSID-0C090530, comment: AcceptSecurityContext error, data {number}, v4563\0"
        );
        assert_eq!(cause(text), expected, "{number}");
    }
    assert_eq!(cause(String::new()), None);
}
