//! Tells `create` from `update` for a PUT, before it is forwarded.
//!
//! This is what holds for plugins that do not send the delegation back, and for those that store content themselves. The
//! plugin's policy shows whether a GET of the same path finds something. Where it does not, the request is made
//! conditional, which every plugin that follows HTTP obeys.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::{Body, BodyDataStream};
use futures::{StreamExt as _, stream};
use gossamer_oci::{Digest, Hasher, RepositoryName, Tag};
use gossamer_policy::routes::{Location, Right};
use gossamer_policy::{Answer, ArtifactReference, Decision, EvalError, Input, Lookup, Trail};
use gossamer_server_access::access::{Action, Delegation, Missing, Principal};
use gossamer_server_routing::directory::Route;
use gossamer_server_routing::proxy::headers::strip_hop_by_hop;
use http::header::{CONTENT_LENGTH, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use http::request::Parts;
use http::{HeaderValue, StatusCode};

use super::{authorised, is_management, refusal};
use crate::gateway::body::RequestBody;
use crate::gateway::canary::Ruling;
use crate::gateway::{Gateway, decide};
use crate::responses::problem::Problem;

/// In the extensions of a PUT that may still turn out to need a right that the client lacks.
#[derive(Clone, Debug)]
pub(in crate::gateway) struct DeferredRefusal {
    refusal: Problem,
    trigger: Trigger,
}

/// What shows that the right is needed.
#[derive(Clone, Debug)]
enum Trigger {
    /// The plugin answers 412 to the condition that the gateway has added.
    ConditionFails,
    /// This is set, and the body cut off, because it is not the content that is there.
    ContentDiffers(Arc<AtomicBool>),
}

/// What a PUT would replace, as far as the gateway can tell.
#[derive(Default)]
struct Target {
    tagged: Option<(RepositoryName, Tag)>,
    content: Option<(RepositoryName, Digest)>,
}

// === impl DeferredRefusal ===

impl DeferredRefusal {
    /// The refusal, if the request has failed for lack of the right. `status` is that of the plugin's answer.
    pub(in crate::gateway) fn refusal(self, status: Option<StatusCode>) -> Option<Problem> {
        let applies = match &self.trigger {
            Trigger::ConditionFails => status == Some(StatusCode::PRECONDITION_FAILED),
            Trigger::ContentDiffers(differs) => differs.load(Ordering::Relaxed),
        };
        applies.then_some(self.refusal)
    }
}

// === impl Gateway ===

impl Gateway {
    /// Refuses or restricts the PUT of a client that may only create or only update. A dry run has no body, and counts
    /// as one with new content.
    pub(in crate::gateway) async fn check_overwrite(
        &self,
        ruling: &Ruling,
        head: &mut Parts,
        body: &mut RequestBody,
        is_dry_run: bool,
    ) -> Result<(), Problem> {
        let Ruling { route, trail, forwarding, decision: _ } = ruling;
        let Decision::Forward { key } = &trail.decision else {
            return Ok(());
        };
        let writes = |right: &Right| matches!(right, Right::Push | Right::Create | Right::Update);
        if forwarding.as_ref().is_some_and(|forwarding| !forwarding.rights.iter().any(writes)) {
            return Ok(());
        }
        let Some(principal) = head.extensions.get::<Principal>().cloned() else { return Ok(()) };
        let key = authorised(&route.plugin, key.as_deref())?;
        let on_key = |action| self.access.may_on_whole(&principal, action, &key);
        let may_all =
            !self.access.has_own_policy() && on_key(Action::Create).await && on_key(Action::Update).await;
        if may_all || (forwarding.is_none() && is_management(head.uri.path())) {
            return Ok(());
        }
        let Target { tagged, content } =
            match forwarding.as_ref().and_then(|forwarding| forwarding.upload.as_ref()) {
                Some(upload) if upload.location.name.is_some() => self.stored_at(&upload.location)?,
                Some(_) | None => self.read_instead(head, route, &trail.input).await?,
            };
        // A token's scope names the key, and has been checked.
        let delegation = Delegation::new(&principal.holder(), key.clone());
        let (repository, tag) =
            tagged.as_ref().map_or((&key, None), |(repository, tag)| (repository, Some(tag)));
        let may_create = delegation.user_may(&self.access, Action::Create, repository, tag).await;
        let may_update = delegation.user_may(&self.access, Action::Update, repository, tag).await;
        let refuse = |action| refusal(&Missing::new(&principal, action, Some(repository)).for_tag(tag));
        let deferred = match (may_create, may_update, &content) {
            (true, false, Some((repository, digest))) => {
                let size = self.registry.blob(repository, digest).await.ok().map(|blob| blob.size());
                let size =
                    size.filter(|size| !is_dry_run && length(head).is_none_or(|length| length == *size));
                let differs = only_content(body, (*digest, size.ok_or_else(|| refuse(Action::Update))?));
                Some(DeferredRefusal {
                    refusal: refuse(Action::Update),
                    trigger: Trigger::ContentDiffers(differs),
                })
            }
            (false, true, Some(_)) | (true, true, _) => None,
            (false, false, Some(_)) if tagged.is_some() => {
                return Err(refuse(Action::Update));
            }
            (false, _, _) if tagged.is_some() => return Err(refuse(Action::Create)),
            (true, false, _) => add_condition(head, true, refuse(Action::Update)),
            (false, true, _) => add_condition(head, false, refuse(Action::Create)),
            // An operator's policy that answers only for tags; the registry will ask it.
            (false, false, _) => None,
        };
        if let Some(deferred) = deferred {
            head.extensions.insert(deferred);
        }
        Ok(())
    }

    /// The file that a route names.
    fn stored_at(&self, location: &Location) -> Result<Target, Problem> {
        let Some((tag, selector)) = location.file() else { return Ok(Target::default()) };
        let repository = location.repository.clone();
        let reference = ArtifactReference { repository: repository.clone(), reference: tag.clone().into() };
        let content = match self.lookups.answer(&Lookup::BlobDigest { reference, selector }) {
            Ok(Answer::BlobDigest(Some(found))) => Some((repository.clone(), found.digest)),
            Ok(_) => None,
            Err(error) => return Err(decide::undecided(&error.into())),
        };
        Ok(Target { tagged: Some((repository, tag)), content })
    }

    /// What the policy finds for a GET of the same path.
    async fn read_instead(&self, head: &Parts, route: &Route, input: &Input) -> Result<Target, Problem> {
        let mut input = input.clone();
        input.method = "GET".into();
        input.body = gossamer_policy::Body::Absent;
        let decided = self.policies.attempt(&route.policy, input, Arc::clone(&self.lookups)).await;
        let input = decided.as_ref().map_or_else(|attempt| &attempt.input, |(_, trail)| &trail.input);
        super::check_blobs(&self.access, head, input).await?;
        let has_read_blobs = input.blob_repositories().next().is_some();
        match decided {
            Ok((Decision::Blob { repository, digest, .. }, trail)) => {
                Ok(Target { tagged: last_tag(&trail), content: Some((repository, digest)) })
            }
            Ok((_, trail)) => Ok(Target { tagged: last_tag(&trail), content: None }),
            Err(attempt)
                if !has_read_blobs
                    && matches!(attempt.error, EvalError::Policy(_) | EvalError::Output(_)) =>
            {
                Ok(Target::default())
            }
            // Going on without the tag would ask for fewer rights than another attempt may.
            Err(attempt) => Err(decide::undecided(&attempt.error)),
        }
    }
}

/// The tag under which the policy has looked for the content.
fn last_tag(trail: &Trail) -> Option<(RepositoryName, Tag)> {
    if !matches!(trail.decision, Decision::Blob { .. } | Decision::NotFound { .. }) {
        return None;
    }
    match trail.lookups.last()? {
        (Lookup::BlobDigest { reference, .. } | Lookup::Manifest { reference }, _) => {
            Some((reference.repository.clone(), reference.reference.tag()?.clone()))
        }
        (Lookup::Tags { .. }, _) => None,
    }
}

fn length(head: &Parts) -> Option<u64> {
    head.headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Makes the request fail if the resource exists (`only_new`), or if it does not. If the client has set conditions of
/// its own, 412 is the answer that it expects.
fn add_condition(head: &mut Parts, only_new: bool, refusal: Problem) -> Option<DeferredRefusal> {
    let headers = &mut head.headers;
    strip_hop_by_hop(headers); // now, or a `Connection` that names the condition would remove it later
    let had_any =
        [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE].iter().any(|name| headers.contains_key(name));
    let any = HeaderValue::from_static("*");
    if only_new {
        headers.insert(IF_NONE_MATCH, any);
    } else {
        headers.entry(IF_MATCH).or_insert(any);
    }
    (!had_any).then_some(DeferredRefusal { refusal, trigger: Trigger::ConditionFails })
}

/// Lets the body complete only if it is this content, so that an upload can be repeated as it can through `/v2`. Returns
/// the flag that is set otherwise.
fn only_content(body: &mut RequestBody, (digest, size): (Digest, u64)) -> Arc<AtomicBool> {
    let differs = Arc::new(AtomicBool::new(false));
    let rest = std::mem::replace(body, RequestBody::new(Body::empty())).into_inner().into_data_stream();
    let flag = Arc::clone(&differs);
    let next = move |(mut rest, mut hasher, left): (BodyDataStream, Option<Hasher>, u64)| {
        let flag = Arc::clone(&flag);
        async move {
            let chunk = rest.next().await.transpose().map_err(io::Error::other)?;
            let bytes = chunk.as_deref().unwrap_or_default();
            hasher.iter_mut().for_each(|hasher| hasher.update(bytes));
            // The chunk that completes the content is passed on only once the content is known to be the same.
            let left = left.checked_sub(bytes.len() as u64).filter(|left| match left {
                0 => hasher.take().is_none_or(|hasher| hasher.finish() == digest),
                1.. => chunk.is_some(),
            });
            let Some(left) = left else {
                flag.store(true, Ordering::Relaxed);
                return Err(io::Error::other("the content is not the one that is there"));
            };
            Ok(chunk.map(|chunk| (chunk, (rest, hasher, left))))
        }
    };
    let start = (rest, Some(Hasher::new(digest.algorithm())), size);
    *body = RequestBody::new(Body::from_stream(stream::try_unfold(start, next)));
    differs
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[tokio::test]
    async fn only_the_same_content_arrives_whole() {
        let rows: [(&str, &[&str], bool); 9] = [
            ("same", &["same"], true),
            ("same", &["s", "", "ame", ""], true),
            ("same", &["so", "me"], false),
            ("same", &["sam"], false),
            ("same", &["same", "r"], false),
            ("same", &["samer"], false),
            ("same", &[], false),
            ("", &[], true),
            ("", &["x"], false),
        ];
        for (there, chunks, is_same) in rows {
            let sent = chunks.iter().map(|chunk| Ok::<_, io::Error>(Bytes::from_static(chunk.as_bytes())));
            let mut body = RequestBody::new(Body::from_stream(stream::iter(sent.collect::<Vec<_>>())));
            let differs = only_content(&mut body, (Digest::sha256(there.as_bytes()), there.len() as u64));
            let arrived: Vec<_> = body.into_inner().into_data_stream().collect().await;
            assert_eq!(arrived.iter().all(Result::is_ok), is_same, "{chunks:?}");
            assert_eq!(differs.load(Ordering::Relaxed), !is_same, "{chunks:?}");
            let passed: Vec<u8> = arrived.into_iter().flatten().flatten().collect();
            assert!(passed.len() < there.len() || passed == there.as_bytes(), "{chunks:?}");
        }
    }
}
