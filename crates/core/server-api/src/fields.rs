//! Lets the server name every field of a type of the API.
//!
//! The types are `#[non_exhaustive]`, so that clients keep compiling when a field is added. The server's handlers are in
//! another crate, and should not keep compiling until they fill or read the new field. So each type has an exhaustive
//! twin: `Fields::<Version> { name, version }.build()` makes an answer, and
//! `let Fields::<Lane> { subscriber, repository } = lane.into()` takes a request apart.

/// An exhaustive struct with the fields of `T`.
pub type Fields<T> = <T as HasFields>::Fields;

/// The types that have [`Fields`].
pub trait HasFields {
    type Fields;
}

/// Declares the twin of an answer or of a request.
macro_rules! declare {
    (answer $name:ident { $($field:ident: $type:ty,)* }) => {
        const _: () = {
            crate::fields::declare!(twin $name { $($field: $type,)* });

            impl Fields {
                #[inline]
                pub fn build(self) -> $name {
                    $name { $($field: self.$field,)* }
                }
            }
        };
    };
    (request $name:ident { $($field:ident: $type:ty,)* }) => {
        const _: () = {
            crate::fields::declare!(twin $name { $($field: $type,)* });

            #[doc(hidden)]
            impl From<$name> for Fields {
                #[inline]
                fn from(request: $name) -> Self {
                    Self { $($field: request.$field,)* }
                }
            }
        };
    };
    (twin $name:ident { $($field:ident: $type:ty,)* }) => {
        pub struct Fields { $(pub $field: $type,)* }

        #[doc(hidden)]
        impl crate::fields::HasFields for $name {
            type Fields = Fields;
        }
    };
}

pub(crate) use declare;
