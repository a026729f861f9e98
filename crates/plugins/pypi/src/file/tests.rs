//! Files are the same after a round trip through the registry.

use std::collections::BTreeMap;

use gossamer_sdk::{Digest, Manifest, MediaType};
use time::OffsetDateTime;

use super::{Blob, File, NoFile, TITLE};

pub(crate) fn file(name: &str) -> File {
    let blob = |text: &str| Blob { digest: Digest::sha256(text.as_bytes()), size: text.len() as u64 };
    File {
        name: name.parse().unwrap(),
        content: blob(name),
        metadata: Some(blob("metadata")),
        requires_python: Some(">=3.8, <4".to_owned()),
        uploaded: OffsetDateTime::UNIX_EPOCH,
        yanked: None,
        facts: Some(r#"{"license":"MIT"}"#.to_owned()),
    }
}

fn manifest(content: &[u8]) -> Manifest {
    let oci: MediaType = "application/vnd.oci.image.manifest.v1+json".parse().unwrap();
    Manifest::parse(content, Some(&oci)).unwrap()
}

#[test]
fn a_file_is_what_its_manifest_says() {
    let whole = File { yanked: Some(String::new()), ..file("demo-1.0-py3-none-any.whl") };
    let bare = File { metadata: None, requires_python: None, facts: None, ..file("demo-1.0.tar.gz") };
    for file in [whole, bare] {
        assert_eq!(File::read(&manifest(&file.image().unwrap().manifest())).unwrap(), file);
    }
}

#[test]
fn what_is_no_file_is_not_taken_for_one() {
    let image = file("demo-1.0.tar.gz").image().unwrap();
    let mut empty = image.clone();
    empty.layers.clear();
    assert_eq!(File::read(&manifest(&empty.manifest())), Err(NoFile::NoLayer));
    let mut untitled = image.clone();
    untitled.layers[0].annotations = BTreeMap::new();
    assert_eq!(File::read(&manifest(&untitled.manifest())), Err(NoFile::NoTitle));
    let mut climbing = image;
    climbing.layers[0].annotations = BTreeMap::from([(TITLE.to_owned(), "../../x.tar.gz".to_owned())]);
    assert!(matches!(File::read(&manifest(&climbing.manifest())), Err(NoFile::Title(_))));
}
