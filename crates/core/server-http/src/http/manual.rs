//! `/console/manual/`: the manual as a site, from the directory that a release installs beside the program.

use std::io;
use std::io::ErrorKind::{InvalidFilename, NotADirectory, NotFound};
use std::path::{Path, PathBuf};

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::{
    ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use tokio_util::io::ReaderStream;

pub(super) const PREFIX: &str = "/console/manual/";

/// From the parent of the program's directory, which is `/usr` for `/usr/bin/gossamer`.
const DIRECTORY: &str = "share/doc/gossamer/html";

/// Its search needs scripts. They get an origin of their own, so they cannot read the console's session.
const POLICY: &str =
    "sandbox allow-scripts allow-popups allow-popups-to-escape-sandbox; frame-ancestors 'none'";

const INDEX: &str = "index.html";

const NO_PAGE: &str = "The manual has no such page. It begins at /console/manual/.\n";

const ABSENT: &str = "The manual is not installed. The package, the tarball and the image have it. \
    In a checkout, read docs/README.md, or run .ci/site to build it for this place.\n";

const CHUNK_BYTES: usize = 64 << 10;

/// `name` is what follows [`PREFIX`].
pub(super) async fn answer(name: String) -> Response {
    let name = if name.is_empty() { INDEX } else { &name };
    let content = match open(name).await {
        Ok(content) => content,
        Err(error) if [NotFound, NotADirectory, InvalidFilename].contains(&error.kind()) => {
            let cause = if open(INDEX).await.is_ok() { NO_PAGE } else { ABSENT };
            return (StatusCode::NOT_FOUND, cause).into_response();
        }
        Err(error) => {
            let cause = format!("This page of the manual cannot be read: {error}\n");
            return (StatusCode::INTERNAL_SERVER_ERROR, cause).into_response();
        }
    };
    let head = [
        (CONTENT_TYPE, super::console::media_type(name)),
        (CONTENT_SECURITY_POLICY, POLICY),
        // For its fonts, which that origin loads.
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "max-age=3600"),
    ];
    (head, content).into_response()
}

/// A stream, because anybody may ask, and the index of the search has megabytes.
async fn open(name: &str) -> io::Result<Body> {
    let path = path(&std::env::current_exe()?, name).ok_or(NotFound)?;
    let file = tokio::fs::File::open(path).await?;
    if !file.metadata().await?.is_file() {
        return Err(NotFound.into());
    }
    Ok(Body::from_stream(ReaderStream::with_capacity(file, CHUNK_BYTES)))
}

/// None for a name that could lead out of the directory. Nothing in it is decoded.
fn path(program: &Path, name: &str) -> Option<PathBuf> {
    let is_plain = name.split('/').all(|part| !part.is_empty() && !part.starts_with('.'));
    let prefix = program.ancestors().nth(2).filter(|_| is_plain)?;
    Some(prefix.join(DIRECTORY).join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_leads_out_of_the_directory() {
        let path = |name| path(Path::new("/usr/bin/gossamer"), name);
        assert_eq!(path("docs/README.html"), Some("/usr/share/doc/gossamer/html/docs/README.html".into()));
        for name in ["../copyright", "docs/../../a", "/etc/passwd", "docs//a", ".", "docs/"] {
            assert_eq!(path(name), None, "{name}");
        }
    }
}
