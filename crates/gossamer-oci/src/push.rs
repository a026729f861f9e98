//! The requests of a push (distribution-spec, "Push"), as values that a client sends with its own credentials and retries.
//!
//! The blobs go first, and [`Step::put_manifest`] then makes all of them visible. There are four ways to add a blob:
//!
//! | the blob | requests |
//! |---|---|
//! | is in memory | [`Step::put_blob`] |
//! | is in another repository | [`Step::mount`] |
//! | is a stream with a known digest | those of a [`BlobPush`] |
//! | is a stream with an unknown digest | [`Step::open_upload`], [`Step::append`], [`Step::finish_upload`] |

use std::fmt::Display;

use http::{Method, StatusCode};

use crate::media_type::OCTET_STREAM;
use crate::{Digest, escape};

/// One request, without its body.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Step {
    pub method: Method,
    /// A path with its query. Within an upload, it begins with the location that the client has passed on.
    pub target: String,
    pub content_type: Option<String>,
    /// The status with which the registry says that it has done what was asked.
    pub success: StatusCode,
}

/// The push of a blob with a known digest, whose content is sent only if the registry lacks it.
///
/// The client sends each [`step`](Self::step), fails if the registry refuses it, and passes the answer to
/// [`advance`](Self::advance).
#[derive(Debug)]
pub struct BlobPush {
    repository: String,
    digest: Digest,
    may_mount: bool,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Probe,
    Open,
    Send { location: String },
    Done,
}

/// The registry has opened an upload without a `Location`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the registry named no place for the upload")]
#[non_exhaustive]
pub struct NoLocation;

// === impl Step ===

impl Step {
    /// Stores the body as a blob, in one request. Cores support this, but not every other registry does.
    pub fn put_blob(repository: impl Display, digest: &Digest) -> Self {
        let target = format!("{}?digest={digest}", uploads(repository));
        Self::new(Method::POST, target, StatusCode::CREATED).carrying(OCTET_STREAM)
    }

    /// Adds a blob of the repository `from`, or else of any that the client may pull from. A registry that does not find
    /// it opens an upload, and answers 202.
    pub fn mount(repository: impl Display, digest: &Digest, from: Option<&str>) -> Self {
        let from = from.map(|from| format!("&from={from}")).unwrap_or_default();
        Self::new(Method::POST, format!("{}?mount={digest}{from}", uploads(repository)), StatusCode::CREATED)
    }

    /// Opens an upload. The `Location` of this answer, and of each later one, says where the upload continues.
    pub fn open_upload(repository: impl Display) -> Self {
        Self::new(Method::POST, uploads(repository), StatusCode::ACCEPTED)
    }

    /// Appends the body to an upload.
    pub fn append(location: &str) -> Self {
        Self::new(Method::PATCH, location.to_owned(), StatusCode::ACCEPTED).carrying(OCTET_STREAM)
    }

    /// Appends the body, if there is one, and turns the upload into the blob with this digest.
    pub fn finish_upload(location: &str, digest: impl Display) -> Self {
        let separator = if location.contains('?') { '&' } else { '?' };
        Self::new(Method::PUT, format!("{location}{separator}digest={digest}"), StatusCode::CREATED)
    }

    /// Discards an upload, which would otherwise stay until it expires.
    pub fn cancel_upload(location: &str) -> Self {
        Self::new(Method::DELETE, location.to_owned(), StatusCode::NO_CONTENT)
    }

    /// Stores the body as a manifest, under a tag or under its digest.
    pub fn put_manifest(repository: impl Display, reference: impl Display, media_type: &str) -> Self {
        let target = format!("/v2/{repository}/manifests/{reference}");
        Self::new(Method::PUT, target, StatusCode::CREATED).carrying(media_type)
    }

    /// Whether this only asks if a blob exists, so that a 404 is no refusal.
    pub fn is_probe(&self) -> bool {
        self.method == Method::HEAD
    }

    fn new(method: Method, target: String, success: StatusCode) -> Self {
        Self { method, target, content_type: None, success }
    }

    fn carrying(self, media_type: &str) -> Self {
        Self { content_type: Some(media_type.to_owned()), ..self }
    }
}

fn uploads(repository: impl Display) -> String {
    format!("/v2/{repository}/blobs/uploads/")
}

// === impl BlobPush ===

impl BlobPush {
    pub fn new(repository: &str, digest: Digest) -> Self {
        Self { repository: repository.to_owned(), digest, may_mount: false, stage: Stage::Probe }
    }

    /// Lets the registry take the blob from any repository that the client may pull from.
    ///
    /// The step that asks for this has two normal answers: 201 if the registry has mounted the blob, and 202 if it has
    /// opened an upload instead. Pass either to [`advance`](Self::advance).
    #[must_use]
    pub fn mounting(self) -> Self {
        Self { may_mount: true, ..self }
    }

    /// The request to send now; none once the repository has the blob.
    pub fn step(&self) -> Option<Step> {
        let Self { repository, digest, may_mount, stage } = self;
        Some(match stage {
            Stage::Probe => {
                Step::new(Method::HEAD, format!("/v2/{repository}/blobs/{digest}"), StatusCode::OK)
            }
            Stage::Open if *may_mount => Step::mount(repository, digest, None),
            Stage::Open => Step::open_upload(repository),
            // Docker escapes the colon too, so this is the form that every registry knows.
            Stage::Send { location } => Step::finish_upload(location, escape::component(&digest.to_string())),
            Stage::Done => return None,
        })
    }

    /// Whether the body of the current step is the content of the blob. The other steps have none.
    pub fn wants_content(&self) -> bool {
        matches!(self.stage, Stage::Send { .. })
    }

    /// The request that cleans up if the current step fails; none while no upload is open.
    pub fn cancellation(&self) -> Option<Step> {
        if let Stage::Send { location } = &self.stage { Some(Step::cancel_upload(location)) } else { None }
    }

    /// Takes the answer to the current step. The client resolves its `Location`, and so decides whether an upload may
    /// continue on another host.
    pub fn advance(&mut self, status: StatusCode, location: Option<&str>) -> Result<(), NoLocation> {
        self.stage = match self.stage {
            Stage::Probe if status == StatusCode::OK => Stage::Done,
            Stage::Probe => Stage::Open,
            Stage::Open if self.may_mount && status == StatusCode::CREATED => Stage::Done,
            Stage::Open => Stage::Send { location: location.ok_or(NoLocation)?.to_owned() },
            Stage::Send { .. } | Stage::Done => Stage::Done,
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push() -> BlobPush {
        BlobPush::new("a/b", Digest::sha256(b""))
    }

    /// The method and target, with `@` for the hash.
    fn line(step: &Step) -> String {
        let digest = Digest::sha256(b"").to_string();
        format!("{} {}", step.method, step.target.replace(digest.trim_start_matches("sha256:"), "@"))
    }

    /// The requests of a push that ends with these answers.
    fn requests(mut push: BlobPush, answers: &[(u16, Option<&str>)]) -> Vec<String> {
        let mut lines = Vec::new();
        for (status, location) in answers {
            let step = push.step().unwrap();
            assert_eq!(push.wants_content(), step.method == Method::PUT);
            lines.push(line(&step));
            push.advance(StatusCode::from_u16(*status).unwrap(), *location).unwrap();
        }
        assert_eq!(push.step(), None);
        lines
    }

    #[test]
    fn content_is_sent_only_if_the_registry_lacks_it() {
        let probe = "HEAD /v2/a/b/blobs/sha256:@";
        let mount = "POST /v2/a/b/blobs/uploads/?mount=sha256:@";
        assert_eq!(requests(push(), &[(200, None)]), [probe]);
        assert_eq!(requests(push().mounting(), &[(404, None), (201, Some("/blob"))]), [probe, mount]);
        assert_eq!(
            requests(push().mounting(), &[(404, None), (202, Some("/u")), (201, None)]),
            [probe, mount, "PUT /u?digest=sha256%3A@"]
        );
        assert_eq!(
            requests(push(), &[(404, None), (202, Some("https://other.test/u?state=1")), (201, None)]),
            [probe, "POST /v2/a/b/blobs/uploads/", "PUT https://other.test/u?state=1&digest=sha256%3A@"]
        );
    }

    #[test]
    fn an_upload_needs_a_location_and_can_then_be_cancelled() {
        let mut push = push();
        push.advance(StatusCode::NOT_FOUND, None).unwrap();
        assert_eq!(push.advance(StatusCode::ACCEPTED, None), Err(NoLocation));
        assert_eq!(push.cancellation(), None);
        push.advance(StatusCode::ACCEPTED, Some("/u")).unwrap();
        assert_eq!(line(&push.cancellation().unwrap()), "DELETE /u");
    }

    #[test]
    fn single_requests_are_those_of_the_specification() {
        let digest = Digest::sha256(b"");
        assert_eq!(line(&Step::put_blob("a", &digest)), "POST /v2/a/blobs/uploads/?digest=sha256:@");
        assert_eq!(
            line(&Step::mount("a", &digest, Some("b/c"))),
            "POST /v2/a/blobs/uploads/?mount=sha256:@&from=b/c"
        );
        let manifest = Step::put_manifest("a", "latest", "text/plain");
        assert_eq!(line(&manifest), "PUT /v2/a/manifests/latest");
        assert_eq!(manifest.content_type.as_deref(), Some("text/plain"));
    }
}
