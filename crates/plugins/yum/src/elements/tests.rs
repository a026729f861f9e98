//! Chunks that were compressed separately are read as one file.

use std::io::Read as _;

use flate2::read::MultiGzDecoder;
use gossamer_sdk::Digest;
use time::OffsetDateTime;

use super::{Codec, Member, Packed};
use crate::metadata::{Elements, List, Stored};
use crate::rpm_file::Inspection;
use crate::rpm_file::tests::rpm;

fn packed(name: &str) -> Packed {
    let text = |list: &str| format!("<{list} {name}/>\n");
    let elements = Elements { primary: text("p"), filelists: text("f"), other: text("o") };
    Packed::new(&elements).unwrap()
}

#[test]
fn chunks_make_a_list() {
    for codec in [Codec::Gzip, Codec::Zstd] {
        let chunks = [vec![packed("a"), packed("b")], vec![packed("c")]];
        let mut list = codec.text(&List::Filelists.beginning(3)).unwrap();
        for chunk in &chunks {
            list.extend(Member::of(chunk, codec).unwrap().filelists);
        }
        list.extend(codec.text(List::Filelists.end()).unwrap());
        let mut text = String::new();
        match codec {
            Codec::Gzip => MultiGzDecoder::new(&*list).read_to_string(&mut text).unwrap(),
            Codec::Zstd => zstd::Decoder::new(&*list).unwrap().read_to_string(&mut text).unwrap(),
        };
        assert!(text.ends_with("packages=\"3\">\n<f a/>\n<f b/>\n<f c/>\n</filelists>"), "{text}");
    }
}

#[test]
fn redated_elements_are_those_of_a_later_upload() {
    let mut inspection = Inspection::default();
    inspection.take(&rpm("a", "1")).unwrap();
    let file = inspection.read().unwrap();
    let (name, id) = (&"a-1-1.x86_64.rpm".parse().unwrap(), &Digest::sha256(b""));
    let at = |uploaded| {
        Packed::new(&Elements::of(&file, Stored { name, id, size: 1, uploaded }).unwrap()).unwrap()
    };
    let [old, new] = [7, 1_800_000_000].map(|seconds| OffsetDateTime::from_unix_timestamp(seconds).unwrap());
    assert_eq!(at(old).redated(old, new).unwrap(), at(new));
}
