//! Archives and configs are recognised whatever their labels say.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::*;

const IMAGE_CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const IMAGE_LAYER: &str = "application/vnd.oci.image.layer.v1.tar";

fn descriptor(media_type: &str) -> Value {
    json!({ "mediaType": media_type, "digest": Digest::sha256(b"{}"), "size": 2 })
}

fn manifest(config: &str, layers: &[Value], has_subject: bool) -> Manifest {
    let subject = has_subject.then(|| descriptor(media_type::IMAGE_MANIFEST));
    let document =
        json!({ "schemaVersion": 2, "config": descriptor(config), "layers": layers, "subject": subject });
    Manifest::parse(document.to_string().as_bytes(), media_type::IMAGE_MANIFEST.parse().ok().as_ref())
        .unwrap()
}

#[test]
fn a_candidate_has_only_documents_or_is_an_attached_file() {
    let sbom = descriptor("application/spdx+json");
    let layer = descriptor(IMAGE_LAYER);
    for (config, layers, has_subject, expected) in [
        (IMAGE_CONFIG, vec![descriptor("application/vnd.dev.cosign.simplesigning.v1+json")], false, true),
        (IMAGE_CONFIG, vec![descriptor("application/vnd.in-toto+json"), sbom.clone()], false, true),
        (media_type::EMPTY_JSON, vec![layer.clone()], true, true),
        (media_type::EMPTY_JSON, vec![layer.clone()], false, false),
        (IMAGE_CONFIG, vec![layer.clone()], true, false),
        (IMAGE_CONFIG, vec![sbom, layer], true, false),
        (IMAGE_CONFIG, vec![], true, false),
        (media_type::EMPTY_JSON, vec![descriptor("application/wasm")], true, false),
    ] {
        assert_eq!(is_candidate(&manifest(config, &layers, has_subject)), expected, "{config} {layers:?}");
    }
}

#[test]
fn the_beginning_of_a_layer_with_a_table_of_contents_decides_nothing() {
    let mut layer = descriptor("application/spdx+json");
    assert!(is_decidable(&manifest(IMAGE_CONFIG, &[layer.clone()], false)));
    layer["annotations"] = json!({ "io.github.containers.zstd-chunked.manifest-position": "600:1:1:1" });
    assert!(!is_decidable(&manifest(IMAGE_CONFIG, &[layer], false)));
}

#[test]
fn the_config_of_an_attachment_has_no_command_and_no_other_layers() {
    let manifest = manifest(IMAGE_CONFIG, &[descriptor("application/spdx+json")], false);
    let own = json!({ "type": "layers", "diff_ids": [manifest.layers()[0].digest] });
    let other = json!({ "type": "layers", "diff_ids": [Digest::sha256(b"other")] });
    for (config, expected) in [
        (String::new(), false),
        ("{}".to_owned(), false),
        (json!({ "os": "", "history": [{}], "rootfs": own, "config": {} }).to_string(), false),
        (json!({ "rootfs": own, "config": { "Cmd": ["sh"] } }).to_string(), true),
        (json!({ "rootfs": other }).to_string(), true),
        (json!({ "rootfs": own, "RootFſ": other }).to_string(), true),
        (json!({ "rootfs": { "Diff_IDs": other["diff_ids"] } }).to_string(), true),
        (format!(r#"{{"rootfs": {other}, "rootfs": {own}}}"#), true),
        ("{".to_owned(), true),
    ] {
        assert_eq!(may_describe_image(config.as_bytes(), manifest.layers()), expected, "{config}");
    }
}

#[test]
fn any_text_with_the_checksum_of_tar_is_an_archive_and_no_other() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..200 {
        let mut head = [0; HEAD_BYTES];
        random.fill(&mut head[..]);
        head = head.map(|byte| b' ' + byte % 95);
        head[0] = b'{';
        head[TAR_CHECKSUM].fill(b' ');
        assert!(!is_archive(&head));

        let sum: u32 = head.iter().copied().map(u32::from).sum();
        for field in [format!("{sum:06o}\0 "), format!("{sum:8o}"), format!("{sum:08o}")] {
            head[TAR_CHECKSUM].copy_from_slice(field.as_bytes());
            assert!(is_archive(&head), "{field:?}");
        }
    }
}

#[test]
fn whatever_is_compressed_may_be_an_archive() {
    for head in [&b"\x1f\x8b\x08"[..], b"BZh9", b"\xfd7zXZ\0", b"\x28\xb5\x2f\xfd", b"P*M\x18"] {
        assert!(is_archive(head), "{head:?}");
    }
    for head in [&b"{}"[..], b"<bom/>", b"SPDXVersion: SPDX-2.3", b"\xd2\x84"] {
        assert!(!is_archive(head), "{head:?}");
    }
}
