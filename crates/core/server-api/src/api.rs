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

        crate::fields::declare!(answer $name { $($field: $type,)* });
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

        crate::fields::declare!(request $name { $($field: $type,)* });
    )*};
}

mod access;
mod artifact;
mod authority;
#[doc(hidden)]
pub mod calls;
mod console;
mod content;
mod decisions;
mod events;
mod guards;
mod images;
mod keep;
mod last_sync;
mod lost;
mod mesh;
mod openapi;
mod plugins;
mod policies;
mod registry;
mod repository_settings;
mod resources;
mod search;
mod webhooks;

pub use access::*;
pub use artifact::*;
pub use authority::*;
#[doc(hidden)]
pub use console::*;
pub use content::*;
pub use decisions::*;
pub use events::*;
#[doc(hidden)]
pub use guards::*;
#[doc(hidden)]
pub use images::*;
#[doc(hidden)]
pub use keep::*;
pub use last_sync::*;
#[doc(hidden)]
pub use lost::*;
pub use mesh::*;
pub use openapi::openapi;
#[doc(hidden)]
pub use plugins::*;
pub use policies::*;
pub use registry::*;
#[doc(hidden)]
pub use repository_settings::*;
#[doc(hidden)]
pub use resources::*;
pub use search::*;
#[doc(hidden)]
pub use webhooks::*;
