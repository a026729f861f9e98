//! Clients get the files that `repomd.xml` lists, and for a while those that the previous one listed.

use std::slice::from_ref;

use gossamer_sdk::{Descriptor, Digest, Image, Manifest};
use time::{Duration, OffsetDateTime};

use super::{Documents, Record, document, layers};
use crate::elements::Codec;
use crate::event::TITLE;
use crate::metadata::List;

const NOW: OffsetDateTime = OffsetDateTime::UNIX_EPOCH;

fn primary(content: &str) -> Record {
    Record::of_list(
        (List::Primary, Codec::Gzip),
        (Digest::sha256(content.as_bytes()), content.len() as u64),
        NOW,
    )
}

fn shown(records: &[Record], present: Option<&Manifest>, now: OffsetDateTime) -> Manifest {
    let documents = Documents { repomd: (Digest::sha256(b"repomd"), 6), signature: None };
    let files = records.iter().map(|record| record.layer().unwrap()).collect();
    let layers = layers(documents, files, present, now).unwrap();
    let config_media_type = "application/vnd.test".parse().unwrap();
    let image = Image { config_media_type, layers, annotations: Default::default() };
    Manifest::parse(&image.manifest(), Some(&"application/vnd.oci.image.manifest.v1+json".parse().unwrap()))
        .unwrap()
}

fn titles(manifest: &Manifest) -> Vec<&str> {
    let title = |layer: &Descriptor| layer.annotations.get(TITLE).cloned();
    assert_eq!(manifest.layers().first().and_then(title), None, "repomd.xml is found by its type");
    manifest.layers().iter().filter_map(|layer| layer.annotations.get(TITLE)).map(String::as_str).collect()
}

#[test]
fn every_file_has_its_checksum_in_its_name() {
    let record = primary("a");
    let text = document(NOW, from_ref(&record));
    let path = format!("<location href=\"repodata/{}-primary.xml.gz\"/>", Digest::sha256(b"a").hex());
    assert!(text.contains(&path), "{text}");
    assert_eq!(titles(&shown(from_ref(&record), None, NOW)), [record.title()]);
}

#[test]
fn files_of_the_last_generations_stay_for_ten_minutes() {
    let [a, b, c] = ["a", "b", "c"].map(primary);
    let first = shown(from_ref(&a), None, NOW);
    let second = shown(from_ref(&b), Some(&first), NOW + Duration::minutes(60));
    assert_eq!(titles(&second), [b.title(), a.title()]);
    let third = shown(from_ref(&c), Some(&second), NOW + Duration::minutes(69));
    assert_eq!(titles(&third), [c.title(), b.title(), a.title()]);
    let fourth = shown(from_ref(&c), Some(&third), NOW + Duration::minutes(71));
    assert_eq!(titles(&fourth), [c.title(), b.title()]);
    // A file that is listed again is current again.
    assert_eq!(
        titles(&shown(from_ref(&b), Some(&fourth), NOW + Duration::minutes(72))),
        [b.title(), c.title()]
    );
}
