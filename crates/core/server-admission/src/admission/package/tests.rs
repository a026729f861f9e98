//! The packages of manifests as plugins store them.

use gossamer_oci::{Digest, media_type};
use gossamer_policy::routes::TITLE;
use serde_json::{Value, json};

use super::*;

const PYPI_FILE: &str = "application/vnd.gossamer.pypi.file.v1";

fn package(repository: &str, kind: &str, layer_type: &str, annotations: &Value) -> Value {
    let digest = Digest::sha256(b"");
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": media_type::IMAGE_MANIFEST,
        "config": {"mediaType": format!("application/vnd.gossamer.{kind}"), "digest": digest, "size": 0},
        "layers": [{"mediaType": layer_type, "digest": digest, "size": 0, "annotations": annotations}],
    });
    let content = manifest.to_string().into_bytes();
    let manifest = Manifest::parse(&content, media_type::IMAGE_MANIFEST.parse().ok().as_ref()).unwrap();
    let stored = StoredManifest { digest, content: content.into(), manifest };
    json!(Package::of(&repository.parse().unwrap(), &stored))
}

#[test]
fn a_file_with_a_version_is_a_package() {
    let file = |title: &str, version: &str, published: &str| {
        let annotations = json!({
            TITLE: title,
            "dev.gossamer.file.package": "@a/b",
            "dev.gossamer.file.version": version,
            "dev.gossamer.file.facts": json!({"published": published}).to_string(),
        });
        package("artifacts/npm/team/upstream", "npm.upstream.v1", media_type::OCTET_STREAM, &annotations)
    };
    assert_eq!(
        file("b.tgz", "1.0.0", "2020-01-01T02:00:00+02:00"),
        json!({"format": "npm", "name": "@a/b", "version": "1.0.0", "published": "2020-01-01T00:00:00Z", "upstream": true})
    );
    for unusable in ["9999-12-31T23:59:59-10:00", "0001-01-01T00:00:00Z", "today"] {
        assert_eq!(file("b.tgz", "1.0.0", unusable).get("published"), Some(&Value::Null));
    }
    assert_eq!(file("b.tgz/.deleted", "", ""), Value::Null);
}

#[test]
fn a_file_that_pypi_has_fetched_without_annotations_is_known_by_its_name() {
    for (project, title, version) in [
        ("a-b", "a_b-1.0-py3-none-any.whl", "1.0"),
        ("a-b", "a_b-1!2.0+x-1-py3-none-any.whl.metadata", "1!2.0+x"),
        ("a-b", "A._b-1.0-beta1.tar.gz", "1.0-beta1"),
        ("a-2", "a-2-3.zip", "3"),
    ] {
        let repository = format!("artifacts/pypi/team/{project}.upstream");
        assert_eq!(
            package(&repository, "pypi.upstream.v1.config+json", PYPI_FILE, &json!({TITLE: title})),
            json!({"format": "pypi", "name": project, "version": version, "published": null, "upstream": true})
        );
    }
}
