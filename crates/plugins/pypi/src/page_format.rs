//! The formats of a page, and which of them a client prefers, by the same rules as in the policy for local pages.

use axum::http::{HeaderMap, header};
use gossamer_format::Document;
use serde::{Deserialize, Serialize};

pub(crate) const JSON_TYPE: &str = "application/vnd.pypi.simple.v1+json";
pub(crate) const HTML_TYPE: &str = "application/vnd.pypi.simple.v1+html";
const PLAIN_TYPE: &str = "text/html";

/// The format of a page and its media type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PageFormat {
    Json,
    Html,
    Plain,
}

// === impl PageFormat ===

impl PageFormat {
    /// Chosen by the query, as in PEP 691, or by `Accept`; plain HTML if neither names a known format.
    pub(crate) fn wanted(query: &str, headers: &HeaderMap) -> Self {
        let asked = url::form_urlencoded::parse(query.as_bytes());
        let asked = asked.filter(|(name, _)| name == "format").filter_map(|(_, value)| Self::named(&value));
        let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let accepted = accepted.flat_map(|value| value.split(',')).filter_map(Self::named);
        asked.chain(accepted).next().unwrap_or(Self::Plain)
    }

    fn named(range: &str) -> Option<Self> {
        match range.split(';').next()?.trim() {
            JSON_TYPE | "application/vnd.pypi.simple.latest+json" => Some(Self::Json),
            HTML_TYPE | "application/vnd.pypi.simple.latest+html" => Some(Self::Html),
            PLAIN_TYPE => Some(Self::Plain),
            _ => None,
        }
    }

    pub(crate) fn document<T: Serialize>(
        self,
        page: &T,
        html: fn(&T) -> String,
    ) -> serde_json::Result<Document> {
        let (kind, content) = match self {
            Self::Json => (JSON_TYPE, serde_json::to_string(page)?),
            Self::Html => (HTML_TYPE, html(page)),
            Self::Plain => (PLAIN_TYPE, html(page)),
        };
        Ok(Document::new(kind, content))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_that_is_known_is_taken() {
        let wanted = |query: &str, accept: &'static str| {
            let accept = header::HeaderValue::from_static(accept);
            PageFormat::wanted(query, &HeaderMap::from_iter([(header::ACCEPT, accept)]))
        };
        let pip = "application/vnd.pypi.simple.v1+json, application/vnd.pypi.simple.v1+html; q=0.1, text/html; q=0.01";
        assert_eq!(wanted("", pip), PageFormat::Json);
        assert_eq!(wanted("", "text/html;q=1, application/vnd.pypi.simple.v1+json"), PageFormat::Plain);
        assert_eq!(wanted("a=b&format=application/vnd.pypi.simple.v1%2Bhtml", pip), PageFormat::Html);
        assert_eq!(wanted("format=xml", "*/*"), PageFormat::Plain);
    }
}
