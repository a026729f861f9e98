//! Which clients get which format.

use axum::http::{HeaderMap, header};

use super::Format;

#[test]
fn browsers_get_a_page_and_programs_get_json() {
    let wanted =
        |accept: &str| Format::wanted(&HeaderMap::from_iter([(header::ACCEPT, accept.parse().unwrap())]));
    assert_eq!(Format::wanted(&HeaderMap::new()), Format::Json);
    for (accept, format) in [
        ("*/*", Format::Json),
        ("application/json", Format::Json),
        ("image/png", Format::Json),
        ("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", Format::Html),
        ("text/html;q=0.5, application/json", Format::Json),
        ("text/plain", Format::Sums),
        ("text/plain;q=0, */*;q=0.1", Format::Json),
    ] {
        assert_eq!(wanted(accept), format, "{accept}");
    }
}
