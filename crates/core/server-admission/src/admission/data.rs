//! Finds the mistakes in a policy's data that would leave a rule without effect. Pure.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

/// A generated file can repeat one mistake thousands of times.
const SHOWN_MAX: usize = 10;

/// Any JSON in which no object has a key twice.
struct UniqueKeys;

/// A mistake that no policy can see, because parsing hides it.
pub(super) fn hidden_mistake(text: &str) -> Option<String> {
    if text.trim().is_empty() {
        return Some("the file is empty; write {} if there is no data".to_owned());
    }
    serde_json::from_str::<UniqueKeys>(text).err().map(|error| error.to_string())
}

/// All mistakes as one message. None if there are none.
pub(super) fn summary(mut mistakes: Vec<String>) -> Option<String> {
    let more = mistakes.len().saturating_sub(SHOWN_MAX);
    mistakes.truncate(SHOWN_MAX);
    if more > 0 {
        mistakes.push(format!("and {more} more"));
    }
    (!mistakes.is_empty()).then(|| mistakes.join("; "))
}

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some(key) = map.next_key::<String>()? {
            if let Some(key) = keys.replace(key) {
                return Err(de::Error::custom(format!("the key {key:?} is given twice")));
            }
            map.next_value::<Self>()?;
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }
}

#[cfg(test)]
mod tests;
