//! Lets the compiler compare the signature of a handler with the types of its call. These traits have no code.

use axum::body::{Body, Bytes};
use axum::extract::{Path, Query, State};
use axum::response::Response;
use axum::{Extension, Json};
use http::request::Parts;
use http::{Extensions, HeaderMap, Uri};

/// A handler with these arguments that reads no other input than `I`, and gives no other answer than `A`.
pub(in crate::http) trait Handles<Arguments, I, A> {}

/// An extractor that reads no other query or body than `I`.
#[diagnostic::on_unimplemented(message = "the call's input is `{I}`, but its handler takes `{Self}`")]
pub(in crate::http) trait Takes<I> {}

/// The result of a handler that has no other JSON than `A`.
#[diagnostic::on_unimplemented(message = "the call's answer is `{A}`, but its handler gives `{Self}`")]
pub(in crate::http) trait Gives<A> {}

macro_rules! handles {
    ($(($($argument:ident),*))*) => {$(
        impl<F, I, A, R, $($argument: Takes<I>),*> Handles<($($argument,)*), I, A> for F
        where
            F: FnOnce($($argument),*) -> R,
            R: Future<Output: Gives<A>>,
        {
        }
    )*};
}

handles!(()(T1)(T1, T2)(T1, T2, T3)(T1, T2, T3, T4)(T1, T2, T3, T4, T5)(T1, T2, T3, T4, T5, T6));

impl<I> Takes<I> for Query<I> {}
impl<I> Takes<I> for Json<I> {}
impl<I, T: Takes<I>, E> Takes<I> for Result<T, E> {}
impl<I, T: Takes<I>> Takes<I> for Option<T> {}

// These extractors parse neither a query nor a body, so they fit any call.
impl<I, T> Takes<I> for State<T> {}
impl<I, T> Takes<I> for Extension<T> {}
impl<I, T> Takes<I> for Path<T> {}
impl<I> Takes<I> for Parts {}
impl<I> Takes<I> for Extensions {}
impl<I> Takes<I> for HeaderMap {}
impl<I> Takes<I> for Uri {}
impl<I> Takes<I> for Bytes {}
impl<I> Takes<I> for Body {}

impl<A> Gives<A> for Json<A> {}
impl<A, T> Gives<A> for (T, Json<A>) {}
impl<A, T, U> Gives<A> for (T, U, Json<A>) {}
impl<A, T: Gives<A>, E> Gives<A> for Result<T, E> {}

// A stream, a redirect or a finished response has no type to compare.
impl<A> Gives<A> for Response {}
