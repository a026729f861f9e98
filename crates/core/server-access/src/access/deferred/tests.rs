//! Tests of which manifests need further rights.

use serde_json::json;

use super::*;

const PROPERTIES: &str = "dev.gossamer.yum.properties";

fn needs(repository: &str, tag: &str, (key, value): (&str, &str)) -> Result<String, InvalidRequirement> {
    let config =
        json!({ "mediaType": "application/x", "digest": gossamer_oci::Digest::sha256(b""), "size": 0 });
    let manifest = json!({
        "schemaVersion": 2, "mediaType": gossamer_oci::media_type::IMAGE_MANIFEST, "config": config, "layers": [],
        "annotations": { key: value },
    });
    let content_type = gossamer_oci::media_type::IMAGE_MANIFEST.parse().unwrap();
    let manifest = Manifest::parse(manifest.to_string().as_bytes(), Some(&content_type)).unwrap();
    let all = required(&repository.parse().unwrap(), &[tag.parse().unwrap()], &manifest)?;
    Ok(all.iter().map(|(repository, actions)| format!("{repository}{actions:?}")).collect())
}

#[test]
fn whatever_may_be_the_properties_of_a_mirror_needs_the_rights_of_a_sync() {
    let sync =
        "artifacts/yum/a/packages[Create, Update, Delete]artifacts/yum/a/repodata[Create, Update, Delete]";
    for text in [r#"{"mirror":true}"#, r#"{"\u006dirror":true}"#, "[null,true]", r#"{"mirror":1}"#, "{"] {
        assert_eq!(
            needs("artifacts/yum/a/repodata", "properties", (PROPERTIES, text)).unwrap(),
            sync,
            "{text}"
        );
        assert_eq!(needs("artifacts/yum/a/repodata", "comps", (PROPERTIES, text)).unwrap(), "");
        assert_eq!(needs("artifacts/apt/a/repodata", "properties", (PROPERTIES, text)).unwrap(), "");
    }
    for text in ["{}", r#"{"mirror":false,"gpg_key":"a"}"#] {
        assert_eq!(
            needs("artifacts/yum/a/repodata", "properties", (PROPERTIES, text)).unwrap(),
            "",
            "{text}"
        );
    }
    assert_eq!(needs("artifacts/yum/a/repodata", "sync", ("a", "b")).unwrap(), sync);
}

#[test]
fn a_manifest_declares_what_it_causes() {
    let declared = |text: &str| needs("artifacts/p/a/settings", "schedule", (ANNOTATION, text));
    assert_eq!(declared("a/b:delete,update  a/c:pull").unwrap(), "a/b[Update, Delete]a/c[Pull]");
    for text in ["a/b", "a/b:", "a/b:remove", "a/b:delete,", "A:delete", &"a:pull ".repeat(17)] {
        assert_eq!(declared(text), Err(InvalidRequirement), "{text}");
    }
}
