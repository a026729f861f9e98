//! The functions of the format, without a host.

use std::io::Cursor;

use gossamer_format::{Content, Fetched, Need};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use time::macros::datetime;

use super::*;

const URL: &str = "https://registry.example.org/artifacts/cargo/team";
const CONFIG: &str = r#"{"dl": "https://mirror.example.org/dl", "api": "https://mirror.example.org/"}"#;
const MANIFEST: (&str, &str) = ("demo-1.0.0/Cargo.toml", "[package]\nname = 'demo'\nversion = '1.0.0'\n");

fn request(method: &str, path: &str) -> Request {
    let mut request = Request::default();
    (request.method, request.path, request.url) = (method.into(), path.into(), URL.into());
    request
}

/// A member without content is a link.
fn archive(members: &[(&str, &str)]) -> Vec<u8> {
    let mut builder =
        tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
    for (path, content) in members {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_entry_type(if content.is_empty() {
            tar::EntryType::Symlink
        } else {
            tar::EntryType::Regular
        });
        builder.append_data(&mut header, path, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap().finish().unwrap()
}

/// Of `demo` 1.0.0, unless `more` says otherwise.
fn body(more: Value, archive: &[u8]) -> Vec<u8> {
    let mut metadata = json!({"name": "demo", "vers": "1.0.0"});
    metadata.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let framed = |part: &[u8]| [&(part.len() as u32).to_le_bytes(), part].concat();
    [framed(metadata.to_string().as_bytes()), framed(archive)].concat()
}

fn read(body: &[u8]) -> Result<File> {
    publish::read(&mut Cursor::new(body))
}

fn published(name: &str, version: &str) -> File {
    let manifest = format!("[package]\nname = '{name}'\nversion = '{version}'");
    let archive = archive(&[(&format!("{name}-{version}/Cargo.toml"), &manifest)]);
    read(&body(json!({"name": name, "vers": version}), &archive)).unwrap()
}

fn lines(name: &str, files: &[File]) -> Vec<Value> {
    index::lines(name, files).unwrap().lines().map(|line| line.parse().unwrap()).collect()
}

fn line(name: &str, version: &str) -> String {
    json!({"name": name, "vers": version, "cksum": "ab".repeat(32)}).to_string()
}

/// Calls a function as the host does, with an upstream that has only these documents.
fn with_upstream<T>(documents: &[(&str, &str)], function: impl Fn(&Upstream) -> Result<T>) -> Result<T> {
    let mut upstream = Upstream::default();
    upstream.url = "https://mirror.example.org/index/".into();
    loop {
        let result = function(&upstream);
        let Err(Error::Needs(need)) = result else { return result };
        let Need::Fetch(fetch) = *need else { panic!("only documents are needed") };
        let answer = documents.iter().find(|(url, _)| *url == fetch.url).map(|(_, content)| {
            let mut answer = Fetched::default();
            answer.content = content.to_string().into();
            answer
        });
        upstream.fetched.insert(fetch.url, answer);
    }
}

fn proxied(config: &str, index: &str) -> Result<Vec<File>> {
    with_upstream(&[("config.json", config), ("de/mo/demo", index)], |upstream| {
        Cargo.upstream_index("demo", upstream)
    })
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T>, status: u16, cause: &str) {
    let error = result.unwrap_err();
    assert!(error.status() == status && error.to_string().contains(cause), "{cause}: {error:?}");
}

#[test]
fn only_clients_that_needed_a_token_are_told_to_send_it() {
    for (user, required) in [("anonymous", false), ("user/ann", true)] {
        let mut request = request("GET", "index/config.json");
        request.user = user.into();
        let Ok(Target::Reply(reply)) = Cargo.route(&request) else { panic!() };
        let expected = json!({"dl": format!("{URL}/api/v1/crates"), "api": URL, "auth-required": required});
        assert_eq!(serde_json::from_slice::<Value>(&reply.content).unwrap(), expected);
    }
}

#[test]
fn a_crate_has_one_place_in_the_index() {
    for (path, package) in [("1/a", "a"), ("2/ab", "ab"), ("3/a/a_c", "a-c"), ("ab/_d/ab_d", "ab-d")] {
        let Ok(Target::Index(lookup)) = Cargo.route(&request("GET", &format!("index/{path}"))) else {
            panic!()
        };
        assert_eq!((lookup.package.as_str(), lookup.upstream.as_deref()), (package, path.rsplit('/').next()));
    }
    for path in ["index/", "index/demo", "index/1/ab", "index/2/é", "api/v1/crates/a/1?/download"] {
        assert_eq!(Cargo.route(&request("GET", path)).unwrap_err().status(), 404, "{path}");
    }
    assert_refused(Cargo.route(&request("GET", "index/info/refs")), 404, "sparse+https://");
    assert_refused(index::lines("a-b", &[published("a_b", "1.0.0")]), 404, "a-b");
}

#[test]
fn a_file_of_another_name_does_not_stand_in_for_a_version() {
    let mut renamed = published("demo", "1.0.0");
    renamed.name = "demo/other.crate".into();
    let mut later = published("demo", "2.0.0");
    later.facts = renamed.facts.clone();
    let lines = lines("demo", &[published("demo", "1.0.0"), renamed, later]);
    assert_eq!(Vec::from_iter(lines.iter().map(|line| &line["vers"])), ["1.0.0", "2.0.0"]);
}

#[test]
fn a_search_has_words_and_pages() {
    let mut request = request("GET", "api/v1/crates");
    request.query.extend(
        [("q", "a+b"), ("per_page", "500"), ("page", "3")].map(|(key, value)| (key.into(), value.into())),
    );
    let Ok(Target::Search(search)) = Cargo.route(&request) else { panic!() };
    assert_eq!((search.words.as_str(), search.offset, search.limit), ("a b", 200, Some(100)));
    request.query.insert("per_page".into(), "-1".into());
    assert_refused(Cargo.route(&request), 400, "per_page");
}

#[test]
fn dependencies_get_the_keys_of_the_index() {
    let foreign = "sparse+https://mirror.example.org/index/";
    let sent = json!([
        {"name": "a", "version_req": "^1", "features": null},
        {"name": "b", "version_req": ">=1, <3", "explicit_name_in_toml": "_c", "registry": foreign, "kind": "build",
         "optional": true, "default_features": false, "features": ["x"], "target": "cfg(unix)", "artifact": ["bin"]},
    ]);
    let expected = json!([
        {"name": "a", "req": "^1", "package": null, "registry": null, "kind": "normal",
         "optional": false, "default_features": true, "features": [], "target": null},
        {"name": "_c", "req": ">=1, <3", "package": "b", "registry": foreign, "kind": "build",
         "optional": true, "default_features": false, "features": ["x"], "target": "cfg(unix)", "artifact": ["bin"]},
    ]);
    let file = read(&body(json!({"deps": sent}), &archive(&[MANIFEST]))).unwrap();
    assert_eq!(lines("demo", &[file])[0]["deps"], expected);
}

#[test]
fn a_line_has_no_null_lists_and_a_time_that_cargo_reads() {
    let archive = archive(&[(MANIFEST.0, &format!("\u{feff}{}", MANIFEST.1.replace('\n', "\r\n")))]);
    let body = body(json!({"deps": null, "features": null, "links": "z", "rust_version": "1.70"}), &archive);
    let mut file = read(&body).unwrap();
    let Content::Range { start, length } = file.content else { panic!() };
    assert_eq!(body[start as usize..][..length as usize], archive);
    file.checksums.insert("sha256".into(), "ab".into());
    file.published = Some(datetime!(2026-01-02 04:04:05.678 +1));
    let expected = json!({
        "name": "demo", "vers": "1.0.0", "deps": [], "features": {}, "yanked": false, "links": "z",
        "rust_version": "1.70", "cksum": "ab", "pubtime": "2026-01-02T03:04:05Z",
    });
    assert_eq!(lines("demo", &[file]), [expected]);
}

#[test]
fn metadata_that_cargo_could_not_use_is_refused() {
    for (more, cause) in [
        (json!({"name": "1a"}), "a letter first"),
        (json!({"name": "a/b"}), "ASCII letters"),
        (json!({"name": "a".repeat(65)}), "up to 64"),
        (json!({"vers": "1.0"}), "no semantic version"),
        (json!({"vers": format!("1.0.0-{}", "a".repeat(200))}), "up to 128"),
        (json!({"rust_version": "stable"}), "rust-version"),
        (json!({"deps": [{"name": "a", "version_req": "new"}]}), "invalid requirement"),
        (json!({"deps": [{"name": "../a", "version_req": "1"}]}), "invalid name"),
        (json!({"deps": [{"name": "a", "version_req": "1", "registry": "team"}]}), "no URL"),
        (json!({"deps": [{"name": "a", "version_req": "1", "kind": "test"}]}), "unknown kind"),
    ] {
        assert_refused(read(&body(more, &archive(&[MANIFEST]))), 400, cause);
    }
}

#[test]
fn an_archive_must_be_the_crate_that_it_is_published_as() {
    let other = MANIFEST.1.replace("demo", "other");
    for (archive, cause) in [
        (archive(&[(MANIFEST.0, &other)]), "that of other 1.0.0"),
        (archive(&[(MANIFEST.0, &MANIFEST.1.replace("1.0", "2.0"))]), "that of demo 2.0.0"),
        (archive(&[MANIFEST, ("demo-1.0.0/cargo.toml", &other)]), "that of other"),
        (archive(&[MANIFEST, ("demo-1.0.00/a", "a")]), "not in demo-1.0.0/"),
        (archive(&[MANIFEST, ("demo-1.0.0/link", "")]), "a link"),
        (archive(&[("demo-1.0.0/sub/Cargo.toml", MANIFEST.1)]), "lacks demo-1.0.0/Cargo.toml"),
        (archive(&[(MANIFEST.0, "[workspace]")]), "lacks name"),
        (archive(&[(MANIFEST.0, "[")]), "Cargo.toml is invalid"),
        (b"<html>".to_vec(), "gzip"),
    ] {
        assert_refused(read(&body(json!({}), &archive)), 400, cause);
    }
}

#[test]
fn only_a_whole_upload_passes() {
    let archive = archive(&[MANIFEST]);
    let whole = body(json!({}), &archive);
    (0..whole.len()).for_each(|end| assert_refused(read(&whole[..end]), 400, "cut off"));
    (0..archive.len())
        .for_each(|end| assert_refused(read(&body(json!({}), &archive[..end])), 400, "cut off"));
    assert_refused(read(&[whole, vec![0]].concat()), 400, "goes on after");
}

#[test]
fn other_spellings_and_builds_are_refused() {
    let check = |name, version| Cargo.check(&[published(name, version)], &[published("a-b", "1.0.7")]);
    assert_refused(check("a_b", "2.0.0"), 409, "another spelling of the crate a-b");
    assert_refused(check("A-b", "2.0.0"), 409, "another spelling");
    assert_refused(check("a-b", "1.0.7+x"), 409, "build metadata");
    assert_eq!((check("a-b", "1.0.7-x"), check("a-b", "1.0.7")), (Ok(()), Ok(())));
}

#[test]
fn yanked_versions_and_pre_releases_are_counted_apart() {
    let edit = |version, yanked| json!({"name": "demo", "version": version, "yanked": yanked});
    let files = [published("demo", "1.0.0-rc.1"), published("demo", "1.0.0+a-b")];
    assert_eq!([&files[0].group, &files[1].group], ["pre-release", ""]);
    let yanked = Cargo.edit(&edit("1.0.0", true), &files).unwrap().put;
    assert_eq!((yanked[0].group.as_str(), &lines("demo", &yanked)[0]["yanked"]), ("", &json!(true)));
    assert_eq!(Cargo.unusable(&[files[0].clone(), yanked[0].clone()]).unwrap(), ["1.0.0+a-b"]);
    assert!(Cargo.edit(&edit("1.0.0", true), &yanked).unwrap().put.is_empty());
    let restored = Cargo.edit(&edit("1.0.0+a-b", false), &yanked).unwrap().put;
    assert_eq!((restored[0].group.as_str(), restored[0].facts.as_str()), ("", files[1].facts.as_str()));
    assert_refused(Cargo.edit(&edit("1.0.0+c", true), &files), 404, "not published");
}

#[test]
fn the_lines_of_an_upstream_are_relayed_unchanged() {
    let more = r#", "v": 2, "features2": {"a": ["dep:b"]}, "rust_version": "1.60", "pubtime": "2020-01-02T03:04:05Z"}"#;
    let (old, new) = (line("Demo", "0.0.1-001"), line("Demo", "1.0.0").replace('}', more));
    let mut files = proxied(&format!("\u{feff}{CONFIG}"), &format!("\u{feff}{old}\r\n\r\n{new}")).unwrap();
    assert_eq!(index::lines("demo", &files).unwrap(), format!("{old}\n{new}\n"));
    assert_eq!([files[0].published, files[1].published], [None, Some(datetime!(2020-01-02 03:04:05 UTC))]);

    files.push(published("Demo", "1.0.0+fork"));
    let versions: Vec<_> = lines("demo", &files).iter().map(|line| line["vers"].clone()).collect();
    assert_eq!(versions, ["0.0.1-001", "1.0.0+fork"]);
}

#[test]
fn downloads_follow_the_upstreams_template() {
    let url = |path: &str| format!("https://files.example.org/{path}");
    for (template, path) in [
        ("dl", "dl/DeMo/1.0.0+a/download"),
        ("{prefix}/{lowerprefix}/{crate}/{crate}-{version}", "De/Mo/de/mo/DeMo/DeMo-1.0.0+a"),
        ("{sha256-checksum}", &"ab".repeat(32)),
    ] {
        let files = proxied(&json!({"dl": url(template)}).to_string(), &line("DeMo", "1.0.0+a")).unwrap();
        assert_eq!(files[0].url, Some(url(path)));
    }
}

#[test]
fn only_a_missing_index_file_is_a_miss() {
    let good = line("demo", "1.0.0");
    let bad = [
        line("other", "1.0.0"),
        line("demo", ".."),
        good.replace("abab", ""),
        format!("{good}\n{}", &good[..30]),
    ];
    for index in bad.iter().map(String::as_str).chain(["", "<html>", "null", "{}"]) {
        assert_refused(proxied(CONFIG, index), 502, "index of demo");
    }
    for config in ["<html>", "{}", r#"{"dl": "file:///crates"}"#] {
        assert_refused(proxied(config, &good), 502, "config.json");
    }
    let files = |upstream: &Upstream| Cargo.upstream_index("demo", upstream);
    assert_refused(with_upstream(&[], files), 502, "config.json");
    assert_refused(with_upstream(&[("config.json", CONFIG)], files), 404, "does not have it");
}

#[test]
fn the_web_api_dates_what_the_index_does_not() {
    let release = json!({"num": "1.0.0", "created_at": "2020-01-02T03:04:05.5+00:00"});
    let (file, time) = (published("demo", "1.0.0"), Some(datetime!(2020-01-02 03:04:05.5 UTC)));
    for (path, answer, expected) in [
        ("versions", json!({"versions": [release]}).to_string(), time),
        ("1.0.0", json!({"version": release}).to_string(), time),
        ("versions", json!({"versions": [release]}).to_string().replace("1.0.0", "0.9.0"), None),
        ("1.0.0", "<html>".into(), None),
    ] {
        let url = format!("https://mirror.example.org/api/v1/crates/demo/{path}");
        let documents = [("config.json", CONFIG), (url.as_str(), answer.as_str())];
        assert_eq!(with_upstream(&documents, |upstream| Cargo.upstream_time(&file, upstream)), Ok(expected));

        let [config, url] = [CONFIG, &url].map(|text| text.replace("mirror", "original"));
        let elsewhere = [("config.json", config.as_str()), (url.as_str(), answer.as_str())];
        assert_eq!(with_upstream(&elsewhere, |upstream| Cargo.upstream_time(&file, upstream)), Ok(None));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn what_is_published_is_found(name in "[abAB][aB1_-]{0,6}", version in r"[0-9]\.1\.0(-rc\.1)?(\+[a-]{1,3})?") {
        let file = published(&name, &version);
        let download = Cargo.route(&request("GET", &format!("api/v1/crates/{name}/{version}/download")));
        let Ok(Target::File(download)) = download else { panic!() };
        prop_assert_eq!((&download.name, &download.package), (&file.name, &file.package));
        prop_assert_eq!(&lines(&name.to_lowercase(), &[file])[0]["name"], &json!(name));
    }

    #[test]
    fn a_damaged_upload_is_never_another_crate(place: prop::sample::Index, byte: u8) {
        let mut body = body(json!({}), &archive(&[MANIFEST]));
        *place.get_mut(&mut body) = byte;
        match read(&body) {
            Ok(file) => prop_assert_eq!(file.name, "demo/demo-1.0.0.crate"),
            Err(error) => prop_assert_eq!(error.status(), 400),
        }
    }
}

#[test]
fn a_manifest_and_metadata_may_have_thousands_of_features_but_not_countless_values() {
    let with =
        |more: &str| read(&body(json!({}), &archive(&[(MANIFEST.0, &format!("{}{more}", MANIFEST.1))])));
    let features: String = (0..25_000).map(|number| format!("icon-{number} = []\n")).collect();
    with(&format!("[features]\n{features}")).unwrap();
    for more in [format!("a = [{}]", "0,".repeat(100_000)), "#\n".repeat(1 << 20)] {
        assert_eq!(
            with(&more).unwrap_err(),
            Error::new(413, "Cargo.toml has more than 2 MiB or 100000 values")
        );
    }
    let metadata = json!({"deps": [{"name": "a", "version_req": "1", "more": vec![0; 100_000]}]});
    assert_eq!(read(&body(metadata, &archive(&[MANIFEST]))).unwrap_err().status(), 413);
}
