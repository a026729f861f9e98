//! The way from each pushed form to a record's section, and to its stub.

use std::io::Write as _;

use base64::Engine as _;
use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_keep::KeepRule;
use gossamer_oci::files::FACTS;
use gossamer_oci::{Digest, Manifest};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::stub::is_stub;
use crate::{Blobs, Form, Place, Setting, Settings, pypi};

const URL: &str = "https://a.example/token/simple/";

fn place(repository: &str) -> Place {
    Place::of_content(&format!("artifacts/{repository}")).unwrap()
}

fn parse(content: &[u8]) -> Manifest {
    let form =
        serde_json::from_slice::<Value>(content).unwrap()["mediaType"].as_str().unwrap().parse().unwrap();
    Manifest::parse(content, Some(&form)).unwrap()
}

fn read(place: &Place, content: &[u8], blobs: &Blobs) -> Setting {
    place.read(&parse(content), content, blobs)
}

/// A manifest as the releases up to 0.4.0 have stored it.
fn released(layers: &[(&str, &str, Value)]) -> (Vec<u8>, Blobs) {
    let digest = |content: &str| Digest::sha256(content.as_bytes());
    let layer = |(kind, content, annotations): &(&str, &str, Value)| json!({ "mediaType": kind, "digest": digest(content), "size": content.len(), "annotations": annotations });
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": layer(&("application/vnd.oci.empty.v1+json", "{}", json!({}))),
        "layers": layers.iter().map(layer).collect::<Vec<_>>(),
    });
    let blobs = layers.iter().map(|(_, content, _)| (digest(content), content.as_bytes().to_vec()));
    (manifest.to_string().into_bytes(), blobs.collect())
}

fn in_file(file: &Value) -> Setting {
    let (content, _) = released(&[("application/octet-stream", "", json!({ FACTS: file.to_string() }))]);
    read(&place("npm/shop"), &content, &Blobs::new())
}

#[test]
fn every_setting_comes_back_from_its_document_and_its_stub_reveals_none() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..200 {
        let word = format!("secret{}", ["", "\"", "ü", "\\", "*"].choose(&mut random).unwrap());
        let packages = Settings {
            upstream: random.random_bool(0.5).then(|| format!("https://a.example/{word}/")),
            includes: vec![format!("npm/{word}").into()],
            minimum_age_seconds: random.random(),
            ..Settings::default()
        };
        let rule =
            KeepRule { protect: vec!["secret*".to_owned()], ..KeepRule::of_count(random.random_range(1..9)) };
        for (place, setting) in [
            (place("npm/shop"), Setting::Packages(Box::new(packages.clone()))),
            (place("pypi/shop/web"), Setting::Packages(Box::new(packages))),
            (place("yum/shop"), Setting::Mirror(json!({ "mirror": true, "mirror_urls": [word] }))),
            (place("ostree/shop"), Setting::Mirror(json!({ "remotes": [{ "name": word }] }))),
            (place("mirror/shop"), Setting::lost(&word)),
            (Place::of_clean_up("artifacts/npm/shop").unwrap(), Setting::Keep(rule)),
        ] {
            assert_eq!(read(&place, &place.document(&setting).content, &Blobs::new()), setting);
            assert_eq!(Place::at(place.part.as_str(), place.tag.as_str()).as_ref(), Some(&place));
            let stub = place.stub(&setting).content;
            assert!(is_stub(&parse(&stub)));
            assert!(!String::from_utf8(stub).unwrap().contains("secret"));
        }
    }
}

#[test]
fn the_facts_of_a_released_format_are_read_also_if_they_are_packed() {
    let facts = json!({ "upstream": "https://A.example:443/no/slash", "reserved": ["@shop/*"] });
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(facts.to_string().as_bytes()).unwrap();
    let packed = base64::engine::general_purpose::STANDARD.encode(gzip.finish().unwrap());
    let expected = Setting::Packages(serde_json::from_value(facts.clone()).unwrap());
    assert_eq!(in_file(&json!({ "format": 1, "facts": facts })), expected);
    assert_eq!(in_file(&json!({ "format": 1, "facts": null, "packed": packed })), expected);
}

#[test]
fn what_cannot_be_read_is_kept_and_never_becomes_the_defaults() {
    for file in [
        json!({ "format": 2, "facts": {} }),
        json!({ "format": 1 }),
        json!({ "format": 1, "facts": { "later_protection": true } }),
        json!({ "format": 1, "facts": {}, "packed": "later_protection" }),
    ] {
        let Setting::Unreadable(unreadable) = in_file(&file) else { panic!("{file} was read") };
        assert!(unreadable.original[0].contains(&json!(file.to_string()).to_string()), "{unreadable:?}");
    }
    // Nobody has checked that its author may delete.
    let mirror = place("mirror/shop");
    let unchecked = mirror.encode(&[("dev.gossamer.mirror.properties".to_owned(), "{}".to_owned())].into());
    assert!(read(&mirror, &unchecked.content, &Blobs::new()).properties().is_err());
}

#[test]
fn the_layers_of_a_released_pypi_are_joined_and_keep_the_key_of_its_cache() {
    let document = format!(r#"{{"url":"{URL}"}}"#);
    let rules = ("application/vnd.gossamer.pypi.upstream.rules.v1+json", r#"{"offline":true}"#, json!({}));
    let (content, mut blobs) = released(&[(pypi::UPSTREAM_TYPE, &document, json!({})), rules]);
    let place = place("pypi/shop");
    let setting = read(&place, &content, &blobs);
    let expected = Settings { upstream: Some(URL.to_owned()), offline: true, ..pypi::defaults() };
    assert_eq!(setting.packages(), Ok(&expected));
    let key = Digest::sha256(document.as_bytes());
    let stub = parse(&place.stub(&setting).content);
    assert_eq!(stub.annotations().get(pypi::UPSTREAM_TYPE), Some(&key.to_string()));
    blobs.remove(&key);
    assert!(read(&place, &content, &blobs).packages().is_err());
}

#[test]
fn a_stub_keeps_its_digest_in_later_releases() {
    let place = Place::new("artifacts/npm/shop", Form::CleanUp).unwrap();
    let of_setting = Digest::sha256(br#"{"keep":{"versions":3}}"#);
    let expected = format!(
        r#"{{"annotations":{{"dev.gossamer.record":"{of_setting}"}},"artifactType":"application/vnd.gossamer.retention.v1+json","manifests":[],"mediaType":"application/vnd.oci.image.index.v1+json","schemaVersion":2}}"#
    );
    assert_eq!(place.stub(&Setting::Keep(KeepRule::of_count(3))).content, expected.into_bytes());
}
