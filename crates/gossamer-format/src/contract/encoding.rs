//! Bytes in JSON: a string if they are UTF-8, and otherwise `{"base64": "…"}`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "content is a string, or an object with base64")]
enum Encoded {
    Text(String),
    Binary { base64: String },
}

pub(super) fn serialize<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    match std::str::from_utf8(bytes) {
        Ok(text) => serializer.serialize_str(text),
        Err(_) => Encoded::Binary { base64: STANDARD.encode(bytes) }.serialize(serializer),
    }
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    match Encoded::deserialize(deserializer)? {
        Encoded::Text(text) => Ok(text.into()),
        Encoded::Binary { base64 } => STANDARD.decode(base64).map(Bytes::from).map_err(de::Error::custom),
    }
}
