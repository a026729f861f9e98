//! Headers that the work on a request adds to its answer, whether that is a success or a refusal.

use std::cell::RefCell;

use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;

const CHARS_MAX: usize = 2000;

tokio::task_local! {
    static NOTES: RefCell<HeaderMap>;
}

/// The answer of `work`, with its notes.
pub async fn noting(work: impl Future<Output = Response>) -> Response {
    let noted = async {
        let mut response = work.await;
        response.headers_mut().extend(NOTES.with(RefCell::take));
        response
    };
    NOTES.scope(RefCell::default(), noted).await
}

/// Does nothing outside a request.
pub(super) fn set(header: &'static str, text: &str) {
    let printable =
        text.chars().take(CHARS_MAX).map(|letter| if letter.is_ascii_graphic() { letter } else { ' ' });
    set_verbatim(header, printable.collect());
}

pub(super) fn set_verbatim(header: &'static str, text: String) {
    if let Ok(value) = HeaderValue::try_from(text) {
        NOTES.try_with(|notes| notes.borrow_mut().insert(header, value)).ok();
    }
}

/// Tells whoever uploads. Only npm has a way to show it, so `doctor` must report it too.
pub(super) fn warn(text: &str) {
    set("warning", &format!("299 - {text:?}"));
    set("npm-notice", text);
}
