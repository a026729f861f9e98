//! Lets a plugin answer a download with a stored file, which the core then serves like one that a policy has found.

use axum::body::Body;
use gossamer_oci::files::supplied::Serve;
use gossamer_oci::{MediaType, PluginName, RepositoryName, media_type};
use gossamer_policy::{Decision, FoundBlob, Trail};
use gossamer_server_access::access::{Action, Missing, Principal};
use http::request::Parts;
use http::{HeaderMap, Request, Response, StatusCode, header};

use super::destination::Destination;
use super::fetched::trail_to;
use super::modified::Modified;
use super::record_builder::RecordBuilder;
use super::{BlobAnswers, Gateway, access, admitted, blob};
use crate::responses::problem::Problem;

/// Marks a request whose plugin is told that it may name a stored file.
#[derive(Clone, Copy)]
pub(super) struct MayServe;

impl Gateway {
    /// Forwards a download. `trail` is how the policy has decided to.
    pub(super) async fn forward_download(
        &self,
        record: &mut RecordBuilder,
        destination: Destination<'_>,
        trail: &Trail,
        request: Request<Body>,
    ) -> Result<Response<Body>, Problem> {
        let (mut head, body) = request.into_parts();
        let mut request = Request::from_parts(head.clone(), body);
        request.extensions_mut().insert(MayServe);
        let mut answer = self.forward(record, destination.clone(), request).await?;
        let Some(named) = answer.headers_mut().remove(Serve::HEADER) else { return Ok(answer) };
        let (answer, _) = answer.into_parts();

        let Destination { plugin, key, .. } = destination;
        let file: Serve = serde_json::from_slice(named.as_bytes()).map_err(|error| {
            record.failed(format!("{}: {error}", Serve::HEADER));
            Problem::new(StatusCode::BAD_GATEWAY, "cannot read which file the plugin has named")
        })?;
        self.require_readable(&head, plugin, key, &file.part).await?;
        // An upstream can go back to a file with an earlier date, so only the same date shows that a copy is current.
        if head.headers.get(header::IF_MODIFIED_SINCE) != answer.headers.get(header::LAST_MODIFIED) {
            head.headers.remove(header::IF_MODIFIED_SINCE);
        }
        let chosen = chosen(&file, &answer.headers);
        let trail = trail_of(trail, file);
        admitted::note_group(&mut head, key, &trail);
        admitted::check(self, record, &head, plugin, &trail).await?;

        // A redirect to `/v2` would need other rights than those that this request was authorised by.
        let Ok(mut response) =
            blob::answer(&self.registry, BlobAnswers::Inline, record, &mut head, chosen).await
        else {
            // The content may be lost. A plugin that has to read it notices that, and can fetch it again.
            return self.forward(record, destination, Request::from_parts(head, Body::empty())).await;
        };
        blob::count(&self.registry, record, &head, &trail, response.status());
        add_headers(&mut response, &answer.headers);
        response.extensions_mut().extend(answer.extensions);
        Ok(response)
    }

    /// Requires that the part is the plugin's own, and that both the plugin and its user may pull from it.
    async fn require_readable(
        &self,
        head: &Parts,
        plugin: &PluginName,
        key: Option<&str>,
        part: &RepositoryName,
    ) -> Result<(), Problem> {
        let is_own = part.plugin().as_ref() == Some(plugin);
        if !is_own || !self.access.may(&Principal::Plugin(plugin.clone()), Action::Pull, part).await {
            return Err(Problem::new(
                StatusCode::BAD_GATEWAY,
                "the plugin has named a file that it may not serve",
            ));
        }
        let user = access::principal(head)?;
        let delegation = self.delegation(head, access::authorised(plugin, key)?)?;
        if !delegation.may_pull(&self.access, part).await {
            return Err(Problem::missing(&Missing::new(user, Action::Pull, Some(part))));
        }
        Ok(())
    }
}

fn chosen(file: &Serve, answer: &HeaderMap) -> blob::Chosen {
    let date = answer.get(header::LAST_MODIFIED).and_then(|date| date.to_str().ok());
    let date = date.and_then(|date| httpdate::parse_http_date(date).ok());
    blob::Chosen {
        repository: file.part.clone(),
        digest: file.digest,
        media_type: None,
        cache_control: Some("no-cache".to_owned()),
        modified: date.and_then(|date| Modified::exactly(date.into())),
    }
}

/// The trail of a policy that has found the file, by which it is admitted and counted.
fn trail_of(trail: &Trail, Serve { part, tag, digest }: Serve) -> Trail {
    if let Some(tag) = tag
        && let Ok(media_type) = media_type::OCTET_STREAM.parse::<MediaType>()
    {
        return trail_to(trail, (part, tag), String::new(), FoundBlob { digest, media_type });
    }
    let decision = Decision::Blob { repository: part, digest, media_type: None, cache_control: None };
    Trail { lookups: [].into(), decision, ..trail.clone() }
}

/// The plugin knows the file's type. Of its other headers, those stay that the core has no say in.
fn add_headers(response: &mut Response<Body>, of_plugin: &HeaderMap) {
    let has_content = response.status().is_success();
    let headers = response.headers_mut();
    for (name, value) in of_plugin {
        if name == header::CONTENT_TYPE {
            if has_content {
                headers.insert(name, value.clone());
            }
        } else if name != header::LOCATION && name != header::CONTENT_LENGTH {
            headers.entry(name).or_insert_with(|| value.clone());
        }
    }
}
