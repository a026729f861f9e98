//! Turns YAML into JSON without building a tree, so that a large index takes little more memory than its text. Pure.

use std::collections::HashMap;
use std::fmt::Display;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

use crate::{Error, Result, text};

/// Aliases may make the result this much larger than [`GROWTH_MAX`] times the text.
const ALIASED_BYTES_MAX: usize = 1 << 20;
const GROWTH_MAX: usize = 3;
/// serde_json reads 128 levels.
const DEPTH_MAX: usize = 100;

#[derive(Default)]
struct Writer {
    json: Vec<u8>,
    open: Vec<Collection>,
    /// Where the JSON of each anchor's node is. 0 stands for no anchor.
    anchors: HashMap<usize, Range<usize>>,
}

struct Collection {
    is_mapping: bool,
    /// Keys count too.
    nodes: usize,
    anchor: usize,
    start: usize,
}

/// The JSON of one YAML document. Numbers become strings as they were typed, so that `1.10` does not turn into `1.1`.
/// Tags such as `!ruby/object` are left out.
pub fn to_json(yaml: &[u8]) -> Result<Vec<u8>> {
    let text = text::lossy(yaml);
    let mut writer = Writer::default();
    for event in Parser::new_from_str(&text) {
        writer.write(event.map_err(invalid)?.0)?;
        if writer.json.len() > GROWTH_MAX * text.len() + ALIASED_BYTES_MAX || writer.open.len() > DEPTH_MAX {
            return Err(invalid("it has too many aliases or levels"));
        }
    }
    Ok(if writer.json.is_empty() { b"null".to_vec() } else { writer.json })
}

impl Writer {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other events have no content")]
    fn write(&mut self, event: Event<'_>) -> Result<()> {
        match event {
            // Ruby has written names and versions so.
            Event::Scalar { value, anchor_id, tag: Some(tag), .. } if tag.suffix() == "binary" => {
                let bytes = STANDARD.decode(value.replace(char::is_whitespace, "")).map_err(invalid)?;
                self.scalar(&String::from_utf8_lossy(&bytes), false, anchor_id)?;
            }
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                let is_plain =
                    matches!(style, ScalarStyle::Plain { .. }) && tag.is_none_or(|tag| tag.suffix() != "str");
                self.scalar(&value, is_plain, anchor_id)?;
            }
            Event::Alias { anchor_id, .. } => {
                let node =
                    self.anchors.get(&anchor_id).cloned().ok_or_else(|| invalid("a node contains itself"))?;
                self.begin_node(self.json.get(node.start) == Some(&b'"'))?;
                self.json.extend_from_within(node);
            }
            Event::MappingStart { anchor_id, .. } => self.open(true, anchor_id)?,
            Event::SequenceStart { anchor_id, .. } => self.open(false, anchor_id)?,
            Event::MappingEnd { .. } | Event::SequenceEnd { .. } => self.close(),
            _ => {}
        }
        Ok(())
    }

    fn scalar(&mut self, value: &str, is_plain: bool, anchor: usize) -> Result<()> {
        let is_key = self.expects_key();
        let literal = match value {
            _ if !is_plain => None,
            "<<" if is_key => return Err(invalid("it has the merge key <<; write the keys out")),
            _ if is_key => None,
            "" | "~" | "null" | "Null" | "NULL" => Some("null"),
            "true" | "True" | "TRUE" => Some("true"),
            "false" | "False" | "FALSE" => Some("false"),
            _ => None,
        };
        // A last `---` begins an empty document.
        if literal == Some("null") && self.open.is_empty() {
            return Ok(());
        }
        let start = self.begin_node(true)?;
        match literal {
            Some(literal) => self.json.extend(literal.bytes()),
            None => serde_json::to_writer(&mut self.json, value)?,
        }
        self.end_node(anchor, start);
        Ok(())
    }

    fn open(&mut self, is_mapping: bool, anchor: usize) -> Result<()> {
        let start = self.begin_node(false)?;
        self.json.push(if is_mapping { b'{' } else { b'[' });
        self.open.push(Collection { is_mapping, nodes: 0, anchor, start });
        Ok(())
    }

    fn close(&mut self) {
        if let Some(Collection { is_mapping, anchor, start, .. }) = self.open.pop() {
            self.json.push(if is_mapping { b'}' } else { b']' });
            self.end_node(anchor, start);
        }
    }

    fn expects_key(&self) -> bool {
        self.open.last().is_some_and(|parent| parent.is_mapping && parent.nodes % 2 == 0)
    }

    /// Writes the separator, and returns where the node begins.
    fn begin_node(&mut self, is_text: bool) -> Result<usize> {
        let is_key = self.expects_key();
        if is_key && !is_text {
            return Err(invalid("a key is no text"));
        }
        let Some(parent) = self.open.last_mut() else {
            return if self.json.is_empty() { Ok(0) } else { Err(invalid("it has several documents")) };
        };
        if parent.nodes > 0 {
            self.json.push(if parent.is_mapping && !is_key { b':' } else { b',' });
        }
        parent.nodes += 1;
        Ok(self.json.len())
    }

    fn end_node(&mut self, anchor: usize, start: usize) {
        if anchor != 0 {
            self.anchors.insert(anchor, start..self.json.len());
        }
    }
}

fn invalid(cause: impl Display) -> Error {
    Error::invalid(format!("the YAML cannot be read: {cause}"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};

    use super::*;

    fn parse(yaml: impl AsRef<[u8]>) -> Result<Value> {
        Ok(serde_json::from_slice(&to_json(yaml.as_ref())?).unwrap())
    }

    #[test]
    fn scalars_stay_as_typed_and_aliases_are_written_out() {
        let yaml =
            "--- !ruby/object:A\na: &x [1.10, no, 'true', true]\nb: *x\nc:\ntrue: !binary |-\n  Pj0=\n---\n";
        let list = json!(["1.10", "no", "true", true]);
        let wide: Vec<_> = format!("\u{feff}{yaml}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [yaml.into(), format!("\u{feff}{}", yaml.replace('\n', "\r\n")).into(), wide] {
            assert_eq!(parse(saved), Ok(json!({ "a": list, "b": list, "c": null, "true": ">=" })));
        }
    }

    #[test]
    fn what_is_endless_or_ambiguous_is_refused() {
        let doubling: String =
            (1..40).map(|level| format!("- &a{level} [*a{0}, *a{0}]\n", level - 1)).collect();
        for yaml in [&format!("- &a0 x\n{doubling}"), &"- ".repeat(200), "&a [*a]", "a\n---\nb", "<<: {a: b}"]
        {
            assert!(parse(yaml).is_err(), "{yaml:.20}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_text_is_refused_or_becomes_json(yaml in r"(a|1|: |- |\? |\n|  |&x |\*x |\[|\]|\{|\}|,|~){0,12}") {
            prop_assert!(parse(&yaml).err().is_none_or(|error| error.status() == 400));
        }

        #[test]
        fn json_reads_as_itself(map in prop::collection::btree_map(r"\PC{0,5}", prop::collection::vec(r"\PC{0,9}", 0..3), 0..4)) {
            prop_assert_eq!(parse(json!(map).to_string()), Ok(json!(map)));
        }
    }
}
