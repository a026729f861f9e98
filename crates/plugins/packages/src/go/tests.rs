//! The functions of the format, without a host.

use gossamer_format::{Fetched, Kind, Need};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const PSEUDO: &str = "v1.9.1-0.20200101000000-0123456789ab";

fn route(path: &str) -> Result<Target> {
    let mut request = Request::default();
    (request.method, request.path) = ("GET".into(), path.into());
    Go.route(&request)
}

fn render(path: &str, versions: &[&str]) -> Result<String> {
    let mut index = Index::default();
    index.view = format!("a.example/m/{path}").into();
    index.files = versions.iter().map(|version| File::new("", "a.example/m", *version)).collect();
    Ok(String::from_utf8(Go.render(&index)?[0].content.to_vec()).unwrap())
}

fn upstream(answers: &[(&str, Option<&str>)]) -> Upstream {
    let fetched = |text: &str| {
        let mut fetched = Fetched::default();
        fetched.content = text.to_owned().into();
        fetched
    };
    let mut upstream = Upstream::default();
    upstream.options = Go.describe().options;
    upstream.options.insert("sumdb".into(), "sum.example".into());
    upstream.fetched = answers.iter().map(|(url, text)| (url.to_string(), text.map(fetched))).collect();
    upstream
}

#[test]
fn only_versions_that_go_can_install_are_published() {
    let passes = |both: &str| both.split_once('@').is_some_and(|(m, v)| Go::zip_name(m, v).is_ok());
    let good =
        "a.b@v0.0.1 a.b/C_~d@v1.0.0-RC.1 a.b/v2@v2.0.0 a.b/v2x@v1.0.0 a.b/v@v1.0.0 a.b@v3.0.0+incompatible
        gopkg.in/a.v0@v0.1.0 gopkg.in/a.v2-unstable@v2.0.0 gopkg.in/a.v1@v0.0.0-20200101000000-0123456789ab";
    let bad = "a.b@v2303 a.b@1.0.0 a.b@v1.0 a.b@v1.00.0 a.b@v1.0.0+x a.b@v1.0.0-01 a.b@v2.0.0 a.b/v2@v1.0.0 a.b/v1@v1.0.0
        a.b/v02@v2.0.0 a.b/v2.1@v2.1.0 a.b@v1.0.0+incompatible a.b/v2@v2.0.0+incompatible gopkg.in/a@v1.0.0 a@v1.0.0
        A.b@v1.0.0 -a.b@v1.0.0 a.b/@v1.0.0 a.b/.c@v1.0.0 a.b/Aux.c@v1.0.0 a.b/c~1@v1.0.0 a.b/é@v1.0.0";
    good.split_whitespace().for_each(|both| assert!(passes(both), "{both}"));
    bad.split_whitespace().for_each(|both| assert!(!passes(both), "{both}"));
}

#[test]
fn what_is_no_module_is_not_found() {
    let paths =
        "a a/@v/list a.b/C/@v/list a.b/!/@latest a.b/@v/main.zip a.b/@v/a/b.info sumdb/a.b sumdb/a.b/x
        sumdb/a.b/lookup/a.b sumdb/a.b/tile/8/a.b/secret sumdb/a.b/tile/99/0/000";
    paths.split_whitespace().for_each(|path| assert_eq!(route(path).unwrap_err().status(), 404, "{path}"));
}

#[test]
fn latest_prefers_releases_and_the_list_has_no_pseudo_versions() {
    let newer = "v0.0.0-20210101000000-ba9876543210";
    let mut versions = vec!["", newer, "v1.0.0", "v1.0.0", "v1.1.0", "v1.2.0-rc", PSEUDO];
    assert_eq!(render("@v/list", &versions).unwrap(), "v1.0.0\nv1.1.0\nv1.2.0-rc\n");
    assert!(render("@v/0123456789abcdef.info", &versions).unwrap().contains(PSEUDO));
    assert_eq!(render("@v/v1.2.0.info", &versions).unwrap_err().status(), 404);
    for latest in ["v1.1.0", "v1.0.0", "v1.2.0-rc", newer, PSEUDO] {
        assert_eq!(render("@latest", &versions).unwrap(), format!(r#"{{"Version":"{latest}"}}"#));
        versions.retain(|version| *version != latest);
    }
}

#[test]
fn only_releases_count_against_releases() {
    let groups = ["v1.0.0", "v1.0.0-rc", PSEUDO, "v2.0.0+incompatible"].map(retention_group);
    assert_eq!(groups, ["", "pre-release", "pseudo-version", "incompatible"]);
}

#[test]
fn retracted_versions_push_out_no_others() {
    let go_mod =
        "module a\nrequire b.org/c v1.2.3\nretract v1.0.1 // bad\nretract (\n\t[v1.2.0,\"v1.10.0\"]\n\n)\n";
    let mut files = ["v1.0.0", "v1.0.1", "v1.1.0", "v1.9.0", "v1.10.0", "v1.11.0-rc", "v2.0.0+incompatible"]
        .map(|it| File::new("", "a", it));
    files[4].facts = content::facts(go_mod).unwrap();
    assert!(files[4].facts.as_str().contains(r#""require":["b.org/c v1.2.3"]"#));
    assert_eq!(Go.unusable(&files).unwrap(), ["v1.0.1", "v1.9.0", "v1.10.0"]);
}

#[test]
fn entries_have_names_that_go_unpacks() {
    let passes = |names: &str| {
        let entries: Vec<_> = names.split(',').map(|name| format!("m@v/{name}")).collect();
        content::check_entries("m@v/", &entries).is_ok()
    };
    for good in [",go.mod,a/,a/b,b/A", "Grüße [1],.x,-", "ß,ss,ı,i", "com0,auxiliary"] {
        assert!(passes(good), "{good}");
    }
    for bad in "a/ a,A a/b,A/c a,a/b σ,ς a/go.mod GO.MOD a//b ./a a. a:b a\\b COM1.go € का".split(' ')
    {
        assert!(!passes(bad), "{bad}");
    }
}

#[test]
fn a_go_mod_is_read_as_go_reads_it() {
    let own = |version, text: &[u8]| content::own_go_mod("a.b", version, Some(text.into()));
    for text in [
        b"// module caf\xe9\r\nmodule\t\"a.b\" // x\r\n".as_slice(),
        b"require (\n module v1.0.0\n)\nmodule (\n\n a.b\n)",
    ] {
        assert_eq!(own("v1.0.0", text).unwrap(), text);
    }
    for text in ["", "module a.b/c", "module a.b c", "\u{feff}module a.b"] {
        assert!(own("v1.0.0", text.as_bytes()).is_err(), "{text}");
    }
    assert!(own("v2.0.0+incompatible", b"module a.b").is_err());
    assert_eq!(content::own_go_mod("a.b", "v1.0.0", None).unwrap(), b"module a.b\n");
}

#[test]
fn a_list_has_versions_or_is_a_failure() {
    let versions = |list, latest| {
        let answers = upstream(&[("a.b/@v/list", Some(list)), ("a.b/@latest", latest)]);
        let files = Go.upstream_index("a.b/@v/list", &answers).map_err(|error| error.status())?;
        Ok(files.into_iter().map(|file| file.version).collect::<Vec<_>>().join(" "))
    };
    let untidy = "\u{feff}v1.0.0 2020-01-01T00:00:00Z\r\n\nv1.2\nv1.1.0";
    assert_eq!(versions(untidy, None), Ok("v1.0.0 v1.1.0".into()));
    assert_eq!(versions("", None), Err(404));
    assert_eq!(versions("", Some(r#"{"Version":"v0.1.0"}"#)), Ok("v0.1.0".into()));
    assert_eq!(versions("", Some(r#"{"Version":"main"}"#)), Err(400));
    for nonsense in ["<html>", "{}", "503 Unavailable", "very busy"] {
        assert_eq!(versions(nonsense, None), Err(400), "{nonsense}");
    }
}

#[test]
fn an_unknown_time_is_not_old() {
    for info in [r#"{"Version":"v1.0.0"}"#, r#"{"Version":"v1.0.0","Time":"0001-01-01T00:00:00Z"}"#] {
        let answers = upstream(&[("a.b/@v/v1.0.0.info", Some(info))]);
        assert_eq!(Go.upstream_time(&File::new("", "a.b", "v1.0.0"), &answers), Ok(None));
    }
}

#[test]
fn only_the_named_database_is_asked() {
    let find = |name: &str, upstream: &Upstream| {
        let Ok(Target::File(asked)) = route(name) else { panic!() };
        Go.upstream_file(File::new(name, asked.package, asked.version), upstream)
    };
    let (supported, zip) = ("sumdb/sum.example/supported", "a.b/@v/v1.0.0.zip");
    let mut upstream = upstream(&[("sumdb/sum.example/lookup/a.b@v1.0.0", Some("<html>"))]);
    assert_eq!(find(supported, &upstream).unwrap().kind, Kind::Mutable);
    assert_eq!(find("sumdb/other.example/latest", &upstream).unwrap_err().status(), 404);
    assert_eq!(find(zip, &upstream).unwrap_err().status(), 502);

    upstream.options.insert("sumdb_url".into(), "https://sum.example/".into());
    assert_eq!(find(supported, &upstream).unwrap().url.unwrap(), "https://sum.example/latest");
    let need = Need::Fetch(shared("https://sum.example/lookup/a.b@v1.0.0".into()));
    assert_eq!(find(zip, &upstream).unwrap_err(), Error::Needs(need.into()));

    upstream.options.insert("sumdb".into(), "off".into());
    assert_eq!(find(supported, &upstream).unwrap_err().status(), 404);
    assert_eq!(find(zip, &upstream).unwrap().facts.as_str(), "null");
}

#[test]
fn a_web_page_is_no_answer_of_a_database() {
    for path in ["supported", "latest", "lookup/a.b@v1.0.0", "tile/8/0/x001/002", "tile/8/1/000.p/3"] {
        assert!(sumdb::verify(&format!("sumdb/a.b/{path}"), b"<html>").is_err(), "{path}");
    }
    assert!(sumdb::verify("sumdb/a.b/tile/8/0/x001/002", &[0; 8192]).is_ok());
}

#[test]
fn an_option_that_would_have_no_effect_is_refused() {
    assert_eq!(Go.check_options(&Go.describe().options), Ok(()));
    for (key, value) in [("time", "first"), ("sumdb", ""), ("sumdb", "a.b+key"), ("sumdb_url", "a.b")] {
        assert!(Go.check_options(&[(key.into(), value.into())].into()).is_err(), "{key}={value}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_name_leads_back_to_its_version(module in "a\\.b(/[abAB_-]{1,4}){0,3}", version in "v1\\.[0-9]\\.0(-[aA]{1,3})?") {
        let Ok(Target::File(found)) = route(&Go::zip_name(&module, &version).unwrap()) else { panic!() };
        prop_assert_eq!((found.package, found.version), (module, version));
    }

    #[test]
    fn no_path_stops_go(path in "(sumdb/|a\\.b|/@v/|/lookup/|/tile/|v1\\.0\\.0|\\.info|[!/@Aaé8-]){0,8}") {
        prop_assert!(route(&path).err().is_none_or(|error| error.status() == 404));
    }

    #[test]
    fn each_form_of_pseudo_version_is_known(base in "v1\\.(0\\.0-|2\\.3-(a-b\\.)?0\\.)", time in "2[0-9]{13}", commit in "[0-9a-f]{12}") {
        let (version, tag) = (format!("{base}{time}-{commit}"), format!("v1.2.3-{time}-{commit}"));
        prop_assert_eq!(names::pseudo(&version), Some((&*time, &*commit)));
        prop_assert_eq!(names::pseudo(&tag), None);
    }
}

#[test]
fn the_facts_of_a_go_mod_are_bounded() {
    let retracting = |lines| content::facts(&format!("retract (\n{})\n", "v1.0.0\n".repeat(lines)));
    retracting(10_000).unwrap();
    assert!(retracting(10_001).unwrap_err().to_string().contains("lines of retractions"));
    assert!(content::facts(&format!("retract {}", "v ".repeat(10_000))).unwrap().as_str().len() < 100);
}
