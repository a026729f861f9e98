//! The types of the admin API, for the core and its clients. [`openapi`] describes them to other languages.
//!
//! An answer of an older or newer core can be read: a missing field gets its default, and an unknown one is ignored.

/// Answers, and their parts.
macro_rules! answers {
    ($($(#[$meta:meta])* struct $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* })*) => {$(
        #[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(default)]
        #[non_exhaustive]
        $(#[$meta])*
        pub struct $name { $($(#[$field_meta])* pub $field: $type,)* }
    )*};
}

/// Queries and bodies. Cores refuse keys that they do not know, so what is not set is not sent.
macro_rules! requests {
    ($($(#[$meta:meta])* struct $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* })*) => {$(
        #[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(deny_unknown_fields)]
        #[non_exhaustive]
        $(#[$meta])*
        pub struct $name { $($(#[$field_meta])* pub $field: $type,)* }
    )*};
}

mod authority;
mod decisions;
mod events;
mod mesh;
mod openapi;
mod policies;
mod registry;

pub use authority::*;
pub use decisions::*;
pub use events::*;
pub use mesh::*;
pub use openapi::openapi;
pub use policies::*;
pub use registry::*;

/// Converts between a type of this module and one of another crate that has the same JSON.
pub(crate) fn convert<T: serde::de::DeserializeOwned>(
    value: &impl serde::Serialize,
) -> serde_json::Result<T> {
    serde_json::from_value(serde_json::to_value(value)?)
}

/// [`convert`] for a part of an answer, which a mismatch must not cost as a whole.
pub(crate) fn mirror<T: serde::de::DeserializeOwned + Default>(value: &impl serde::Serialize) -> T {
    let converted = convert(value).inspect_err(
        |error| tracing::error!(%error, into = std::any::type_name::<T>(), "Cannot show a value"),
    );
    debug_assert!(converted.is_ok());
    converted.unwrap_or_default()
}

pub(crate) fn text(value: Option<impl ToString>) -> Option<String> {
    value.map(|value| value.to_string())
}

pub(crate) fn texts(values: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    values.into_iter().map(|value| value.to_string()).collect()
}
