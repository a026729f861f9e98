//! The files that a repository lacks, from the same paths at its upstream.

use std::fs;
use std::time::Duration;

use axum::extract::State;
use axum::middleware::Next;
use axum::response::Response;
use gossamer_format::embedded::{Proxy, Wanted, refusal};
use gossamer_format::{
    Description, Document, Download, Error, File, Format, Index, Kind, Request, Result, Source, Target,
    Upload, Upstream,
};
use percent_encoding::percent_decode_str;

/// For the first byte. Cores give up on silence after 30 s.
const WAIT: Duration = Duration::from_secs(27);
/// Of a package's name in the registry.
const PACKAGE_BYTES_MAX: usize = 512;

/// What the proxy needs to know of plain files. Each is a package of its own, so that it can be reserved and purged.
pub(crate) struct ByPath;

impl Format for ByPath {
    fn describe(&self) -> Description {
        let mut description = Description::new("static", env!("CARGO_PKG_VERSION"), "Files");
        description.proxy = true;
        description
    }

    fn route(&self, request: &Request) -> Result<Target> {
        Ok(Target::File(download(&request.path)))
    }

    fn inspect(&self, _: &Request, _: &mut fs::File) -> Result<Upload> {
        Err(Error::unsupported("inspect"))
    }

    fn render(&self, _: &Index) -> Result<Vec<Document>> {
        Err(Error::unsupported("render"))
    }

    fn upstream_file(&self, mut file: File, _: &Upstream) -> Result<File> {
        if is_index(&file.name) {
            file.kind = Kind::Mutable;
        }
        Ok(file)
    }
}

/// Cores forward a download only if the repository lacks the file.
pub(crate) async fn serve(
    State(proxy): State<Proxy>,
    request: axum::extract::Request,
    next: Next,
) -> Response {
    let path = percent_decode_str(request.uri().path()).decode_utf8_lossy().into_owned();
    let file = path.strip_prefix("/artifacts/static/").and_then(|path| path.split_once("/file/"));
    let Some((repository, name)) = file.filter(|_| request.method().is_safe() && !path.ends_with('/')) else {
        return next.run(request).await;
    };
    if name.len() > PACKAGE_BYTES_MAX {
        return refusal(&Error::new(
            404,
            format!("the upstream is asked only for paths of up to {PACKAGE_BYTES_MAX} bytes"),
        ));
    }
    let wanted = Wanted::File(download(name));
    let (head, _) = request.into_parts();
    let answer = proxy.answer(&format!("artifacts/static/{repository}"), wanted, head, WAIT).await;
    answer.unwrap_or_else(|error| refusal(&error))
}

fn download(name: &str) -> Download {
    Download::new(name, name, Source::Path { index: None })
}

/// Those of Alpine and RPM repositories, which change without any pattern. What is named by its hash does not.
fn is_index(path: &str) -> bool {
    let mut segments = path.rsplit('/');
    let name = segments.next().unwrap_or_default();
    let has_hash = name.bytes().take_while(u8::is_ascii_hexdigit).count() >= 32;
    name == "APKINDEX.tar.gz" || (segments.next() == Some("repodata") && !has_hash)
}
