//! Keeps the scalars of YAML as they were typed. serde gives either their value or their text, so the document is read
//! twice: the first reading tells the second where to ask for text.

use std::fmt;

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_saphyr::NonFiniteFloatPolicy;

use super::Node;

/// A node of the first reading, and the paths below it that are left alone.
struct SecondReading<'a>(&'a mut Node, Vec<&'a [&'a str]>);

pub(super) fn parse(text: &str, paths: &[&[&str]]) -> Result<Node, serde_saphyr::Error> {
    // A git hash such as 1234e567 overflows. The second reading restores it, but not below `paths`.
    let overflow =
        if paths.is_empty() { NonFiniteFloatPolicy::AsString } else { NonFiniteFloatPolicy::Reject };
    // `yes` and `no` are strings, as in YAML 1.2.
    let options = || serde_saphyr::options! { strict_booleans: true, non_finite_float_policy: overflow };
    let mut node: Node = serde_saphyr::from_str_with_options(text, options())?;
    if matches!(node, Node::Object(_) | Node::List(_)) {
        serde_saphyr::with_deserializer_from_str_with_options(text, options(), |again| {
            SecondReading(&mut node, paths.to_vec()).deserialize(again)
        })?;
    }
    Ok(node)
}

impl<'de> DeserializeSeed<'de> for SecondReading<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if self.1.iter().any(|path| path.is_empty()) {
            return IgnoredAny::deserialize(deserializer).map(drop);
        }
        match &*self.0 {
            Node::Number(number) => {
                let typed = String::deserialize(deserializer)?;
                if typed != number.to_string() {
                    *self.0 = Node::Text(typed);
                }
                Ok(())
            }
            Node::Text(text) if text.ends_with(".inf") => {
                String::deserialize(deserializer).map(|typed| *self.0 = Node::Text(typed))
            }
            Node::List(_) | Node::Object(_) => deserializer.deserialize_any(self),
            Node::Null | Node::Bool(_) | Node::Text(_) => IgnoredAny::deserialize(deserializer).map(drop),
        }
    }
}

impl<'de> Visitor<'de> for SecondReading<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the same document")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut again: A) -> Result<(), A::Error> {
        let Node::List(items) = self.0 else { return Err(A::Error::custom("unexpected list")) };
        for item in items {
            again.next_element_seed(SecondReading(item, Vec::new()))?;
        }
        again.next_element::<IgnoredAny>().map(drop)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut again: A) -> Result<(), A::Error> {
        let Node::Object(entries) = self.0 else { return Err(A::Error::custom("unexpected object")) };
        for (key, node) in entries {
            again.next_key::<String>()?;
            let below = self.1.iter().filter_map(|path| path.strip_prefix(&[key.as_str()]));
            let below: Vec<_> = below.map(<[&str]>::to_vec).collect();
            again.next_value_seed(SecondReading(node, below.iter().map(Vec::as_slice).collect()))?;
        }
        again.next_key::<String>().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Node;

    #[test]
    fn numbers_keep_their_text_except_among_the_options_of_a_driver() {
        let yaml = "command: [3.10, 007, 0x1F, 1e3, +1, 10, 0.5]\nbase: &base {a: 1.0, b: 1.10}\nuse: {<<: *base, c: ~}\nconfig: {x: [0.50]}";
        let expected = json!({
            "command": ["3.10", "007", "0x1F", "1e3", "+1", 10, 0.5],
            "base": { "a": 1.0, "b": "1.10" }, "use": { "a": 1.0, "b": "1.10", "c": null }, "config": { "x": [0.5] },
        });
        assert_eq!(Node::from_yaml(yaml).unwrap().into_json(), expected);
    }
}
