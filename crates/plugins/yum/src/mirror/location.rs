//! Where metadata says that a file is: at which URL the upstream has it, and at which path clients ask a mirror. Pure.

use gossamer_sdk::escape;
use percent_encoding::percent_decode_str;
use quick_xml::events::BytesStart;
use serde::{Deserialize, Serialize};
use url::Url;

use super::walk::{Unreadable, attribute};

/// The longest path, in bytes, as in most systems.
const PATH_BYTES_MAX: usize = 4096;

/// A `location` element. Its `href` is a path, in which `%` means itself, or else a whole URL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Location {
    /// `xml:base`, which replaces the URL of the repository.
    base: Option<String>,
    href: String,
}

impl Location {
    /// A path that is not from the upstream.
    pub(super) fn known(path: &str) -> Self {
        Self { base: None, href: path.to_owned() }
    }

    pub(super) fn of(element: &BytesStart<'_>) -> Result<Self, Unreadable> {
        let base = attribute(element, "xml:base")?.filter(|base| !base.is_empty());
        let location = Self { base, href: attribute(element, "href")?.unwrap_or_default() };
        let is_http =
            |text: &str| text.parse::<Url>().is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
        let Self { base, href } = &location;
        // Installation media name themselves there.
        let is_valid = base.as_ref().is_none_or(|base| is_http(base) || base.starts_with("media:"))
            && (!href.contains("://") || is_http(href))
            && href.len() <= PATH_BYTES_MAX
            && !href.contains(char::is_control)
            && !matches!(location.name(), "" | "." | "..");
        if is_valid {
            Ok(location)
        } else {
            Err(Unreadable::Content(format!("it names a file that cannot be downloaded: {href:?}")))
        }
    }

    pub(super) fn href(&self) -> &str {
        &self.href
    }

    /// Differs for all different locations.
    pub(super) fn identity(&self) -> String {
        format!("{}\n{}", self.base.as_deref().unwrap_or_default(), self.href)
    }

    /// The last component.
    pub(super) fn name(&self) -> &str {
        let path = if self.href.contains("://") {
            self.href.split(['?', '#']).next().unwrap_or_default()
        } else {
            &self.href
        };
        path.rsplit('/').next().unwrap_or_default()
    }

    /// The path that clients ask for, below the URL of the repository. None if this leads them elsewhere.
    pub(super) fn inside(&self) -> Option<String> {
        if self.base.is_some() || self.href.contains("://") {
            return None;
        }
        let mut components = Vec::new();
        for component in self.href.split('/') {
            match component {
                "" | "." => {}
                ".." => drop(components.pop()?),
                name => components.push(name),
            }
        }
        Some(components.join("/"))
    }

    /// What this means to programs that take `href` for a part of a URL, if that is something else.
    pub(super) fn unescaped(&self) -> Option<Self> {
        let href = percent_decode_str(&self.href)
            .decode_utf8()
            .ok()
            .filter(|href| *href != self.href && !href.contains("://"))?;
        Some(Self { base: self.base.clone(), href: href.into_owned() })
    }

    /// The URL of the file, for the repository at `server`. The query of that stays: it may be a token.
    pub(super) fn url(&self, server: &Url) -> Url {
        if let (Ok(url), true) = (self.href.parse(), self.href.contains("://")) {
            return url;
        }
        let base =
            self.base.as_ref().filter(|base| !base.starts_with("media:")).and_then(|base| base.parse().ok());
        let mut url: Url = base.unwrap_or_else(|| server.clone());
        let path = format!(
            "{}/{}",
            url.path().trim_end_matches('/'),
            escape::path(self.href.trim_start_matches('/'))
        );
        url.set_path(&path);
        url
    }
}
