//! The minimum age, and the way from the properties of mirrors to settings and back.

mod documents;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::{Map, Value, json};
use time::{Duration, OffsetDateTime};

use crate::{MirrorKind, Settings, pypi};

fn fields(value: Value) -> Map<String, Value> {
    serde_json::from_value(value).unwrap()
}

#[test]
fn a_young_version_is_withheld_unless_an_exception_names_it() {
    let age_exceptions = ["a@1.*", "@acme*", "b", "c?@[12].0"].map(str::to_owned).into();
    let settings = Settings { minimum_age_seconds: 60, age_exceptions, ..Settings::default() };
    let now = OffsetDateTime::UNIX_EPOCH;
    for (package, version, seconds, is_withheld) in [
        ("a", "2.0", Some(59), true),
        ("a", "2.0", Some(60), false),
        ("a", "2.0", None, true),
        ("a", "1.0", Some(0), false),
        ("ab", "1.0", Some(0), true),
        ("@acme/ui", "3.0", None, false),
        ("b", "3.0", Some(0), false),
        ("cd", "2.0", Some(0), false),
        ("cd", "3.0", Some(-5), true),
    ] {
        let published = seconds.map(|seconds| now - Duration::seconds(seconds));
        assert_eq!(settings.withholds(package, version, published, now), is_withheld, "{package} {version}");
        assert!(!Settings::default().withholds(package, version, published, now));
    }
}

#[test]
fn pypi_shows_no_key_that_it_lacks() {
    let settings = pypi::read(fields(json!({ "upstream": "https://a.example/", "options": {} }))).unwrap();
    let released = json!({ "upstream": "https://a.example/", "reserved": [], "minimum_age_seconds": 0, "age_exceptions": [], "refresh_seconds": 600 });
    assert_eq!(pypi::shown(&settings), fields(released));
    assert!(pypi::read(fields(json!({ "changing": ["a"] }))).is_err());
}

#[test]
fn every_property_of_a_mirror_comes_back_from_its_settings() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..500 {
        let pieces = ["a", "1", ",", " ", "[", "]", "\"", "true"];
        let [a, b]: [String; 2] =
            [1, 3].map(|count| (0..count).map(|_| *pieces.choose(&mut random).unwrap()).collect());
        let yum = json!({
            "mirror": true, "mirror_urls": [a, b], "gpg_key": b, "signed_metadata": false, "sync_every_seconds": 60,
            "max_delete_percent": 0, "skip_unreadable": true, "compression": "zstd", "variables": { "x": b },
            "extra_files": [b, a], "replace_packages": true,
        });
        let ostree = json!({
            "remotes": [{ "name": a, "remote_url": b, "no_gpg_verify": true, "gpg_key": b }, { "name": b }],
            "sync": {
                "remote": a, "refs": [b], "depth": -1, "timeout": { "seconds": 5 }, "sync_every_seconds": 0,
                "no_static_deltas": true, "max_delete_percent": 9, "skip_unreadable": true,
            },
        });
        let tree = json!({
            "mirror_configs": [{ "url": a, "http_url": b, "destination": a, "exclusions": [a, b] }, { "url": b }],
            "mirror": true, "web_config": { "prefix": b }, "sync_every_seconds": 90, "max_delete_percent": 100,
            "skip_unreadable": true,
        });
        let without_url = json!({ "mirror": true });
        for (kind, properties) in [
            (MirrorKind::Yum, yum),
            (MirrorKind::Yum, without_url),
            (MirrorKind::Ostree, ostree),
            (MirrorKind::Tree, tree),
        ] {
            let settings = kind.parse(kind.shown(&properties)).unwrap();
            assert_eq!(kind.write(&settings, &Value::Null).unwrap(), properties);
        }
    }
}

#[test]
fn a_mirror_refuses_what_would_have_no_effect() {
    let kind = MirrorKind::Tree;
    for (given, cause) in [
        (json!({ "offline": true }), "does not support the setting offline"),
        (json!({ "options": { "refs": "a" } }), "has no option refs"),
        (json!({ "options": { "skip_unreadable": "yes" } }), "true or false"),
        (json!({ "options": { "destination": "a" } }), "without an upstream"),
        (json!({ "refresh_seconds": 60 }), "without an upstream"),
        (json!({ "upstream": "a", "options": { "mirror": "false" } }), "while there is an upstream"),
    ] {
        let written = kind.parse(fields(given)).and_then(|settings| kind.write(&settings, &Value::Null));
        assert!(written.unwrap_err().to_string().contains(cause), "{cause}");
    }
}

#[test]
fn the_urls_of_a_former_mirror_stay_until_it_gets_another_upstream() {
    let stored = json!({ "mirror": false, "mirror_urls": ["a", "b"], "sync_every_seconds": 60 });
    assert_eq!(MirrorKind::Yum.shown(&stored), MirrorKind::Yum.defaults());
    let mut settings = MirrorKind::Yum.read(&stored);
    assert_eq!(MirrorKind::Yum.write(&settings, &stored).unwrap()["mirror_urls"], json!(["a", "b"]));
    settings.upstream = Some("c".to_owned());
    assert_eq!(MirrorKind::Yum.write(&settings, &stored).unwrap()["mirror_urls"], json!(["c"]));
}
