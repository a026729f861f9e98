//! Asks the format what a client's request is about, and passes it to the part that answers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::Method;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Redirect, Response};
use futures::FutureExt as _;
use gossamer_sdk::files::calls::supplied::Serve;
use gossamer_sdk::{Attempt, TaskScope};
use percent_encoding::percent_decode_str;
use tracing::warn;

use super::answer::{self, Blob, Rendered};
use super::group::{Group, as_plugin};
use super::origin::{self, CallOrigin};
use super::proxy::{Arriving, Found};
use super::row::Row;
use super::store::Repository;
use super::{Shared, content, functions, notes};
use crate::{Document, Download, Error, Kind, Lookup, Request, Result, Source, Target, escape};

/// How long a request waits for a file of the upstream. Cores, proxies and clients give up on silence after 30 s.
const WAIT: Duration = Duration::from_secs(20);
/// For all but uploads. After 30 s a core would blame this instance, and repeat the request at the next.
const ANSWER_MAX: Duration = Duration::from_secs(27);
/// How long an index is rendered on after that, for the next request.
pub(super) const RENDERING_MAX: Duration = Duration::from_secs(600);
/// go follows nine redirects.
const WAITS_MAX: u32 = 9;

pub(super) async fn serve(State(shared): State<Arc<Shared>>, request: axum::extract::Request) -> Response {
    notes::noting(respond(shared, request)).await
}

async fn respond(shared: Arc<Shared>, request: axum::extract::Request) -> Response {
    let (head, body) = request.into_parts();
    let head = origin::with_caller(head);
    let called_for = Some(CallOrigin::Request(Arc::clone(&head)));
    let answered = origin::scope(called_for, shared.answer(Arc::clone(&head), body)).await;
    answered.unwrap_or_else(|error| {
        if error.status() >= 500 {
            warn!(method = %head.method, path = head.uri.path(), status = error.status(), %error, "A request failed");
        }
        let mut refusal = answer::refusal(&error, shared.description.error.as_ref());
        if error.status() == 503 {
            shared.format.amend_unavailable(&head, &mut refusal);
        }
        refusal
    })
}

impl Shared {
    /// The parts are boxed, or every request would have room for the largest.
    async fn answer(self: &Arc<Self>, head: Arc<Parts>, body: Body) -> Result<Response> {
        let (repository, request) = self.parse(&head)?;
        let routed = Arc::clone(&request);
        let target = self.call(move |format| format.route(&routed)).await?;
        if matches!(target, Target::Write) && request.method != "GET" {
            return self.write(&repository, request, body).boxed().await.and_then(answer::reply);
        }
        let (is_rendered, again) =
            (matches!(target, Target::Index(_) | Target::Tree(_)), Arc::clone(&request));
        let this = Arc::clone(self);
        let mut reading = async move { this.read(repository, request, target, (&head, body)).await }.boxed();
        if let Ok(answer) = tokio::time::timeout(ANSWER_MAX, &mut reading).await {
            return answer;
        }
        // A redirect would drop the rest of a query.
        let may_wait = is_rendered && again.query.keys().all(|key| key == "waited");
        if is_rendered {
            let reading = TaskScope::current().run(tokio::time::timeout(RENDERING_MAX, reading));
            self.context.spawn(origin::scope(CallOrigin::current(), reading).map(drop));
        }
        if may_wait { self.wait_again(&again) } else { Err(late()) }
    }

    async fn read(
        self: &Arc<Self>,
        repository: Repository,
        request: Arc<Request>,
        target: Target,
        (head, body): (&Parts, Body),
    ) -> Result<Response> {
        let rendered = match (target, request.method == "GET") {
            (Target::Reply(document), _) => return answer::reply(document),
            (Target::Relay, _) => {
                return self.relay(&repository, request, body).boxed().await.and_then(answer::reply);
            }
            (Target::Write, true) | (_, false) => {
                return Err(Error::new(405, format!("this path does not take {}", head.method)));
            }
            (Target::File(download), true) => {
                return self.download(&repository, &download, head, &request).boxed().await;
            }
            (Target::Tree(tree), true) => {
                if self.group(&repository).await?.is_some() {
                    return Err(Group::unsupported());
                }
                return match self.tree(&repository, &tree, head).boxed().await? {
                    Some(response) => Ok(response),
                    None => self.download(&repository, &tree.document, head, &request).boxed().await,
                };
            }
            (Target::Index(lookup), true) => {
                let index = self.index(&repository, &lookup, &request.url).boxed();
                return self.answer_with_index(&lookup, index, &head.headers).boxed().await;
            }
            (Target::Search(search), true) => self.search(&repository, search, &request.url).boxed().await?,
            (Target::Checksum { algorithm, of }, true) => {
                let answer =
                    self.answer_with_checksum(&repository, (&algorithm, &of), &request.url, head).boxed();
                return tokio::time::timeout(WAIT, answer)
                    .await
                    .unwrap_or_else(|_| self.wait_again(&request));
            }
            (Target::PublicKey, true) => {
                Arc::new(Rendered::new(self.signer.public_key(repository.path()).await?)?)
            }
        };
        rendered.answer(&head.headers)
    }

    fn parse(&self, head: &Parts) -> Result<(Repository, Arc<Request>)> {
        let path = percent_decode_str(head.uri.path())
            .decode_utf8()
            .map_err(|_| Error::invalid("the path is not UTF-8"))?;
        let plugin = format!("artifacts/{}/", self.name);
        let below = path.strip_prefix('/').and_then(|path| path.strip_prefix(&plugin)).unwrap_or_default();
        let (name, rest) = below.split_once('/').unwrap_or((below, ""));
        if name == "api" || rest.contains(char::is_control) || rest.split('/').any(|segment| segment == "..")
        {
            return Err(Error::not_found("this path"));
        }
        let headers = head
            .headers
            .iter()
            .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.into())));
        let mut request = Request {
            method: if head.method == Method::HEAD { "GET".into() } else { head.method.to_string() },

            // Clients append a slash to a URL that has one, and apt sends `./` for a flat repository.
            path: rest.split_inclusive('/').filter(|segment| !matches!(*segment, "/" | "./" | ".")).collect(),
            query: url::form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
            headers: headers.collect(),
            ..Request::default()
        };
        request.user = percent_decode_str(request.header("gossamer-user")).decode_utf8_lossy().into_owned();
        request.url = match request.header("gossamer-repository-url") {
            "" => format!("{}/{name}", request.header("gossamer-base-url").trim_end_matches('/')),
            mounted => mounted.to_owned(),
        };
        Ok((self.repository(&(plugin + name))?, Arc::new(request)))
    }

    async fn download(
        self: &Arc<Self>,
        repository: &Repository,
        download: &Download,
        head: &Parts,
        request: &Request,
    ) -> Result<Response> {
        if let Some(view) = &download.view
            && self.supplies_version(repository, download).await?
        {
            let lookup = Lookup::new(&download.package, view.clone(), None);
            return self.index(repository, &lookup, &request.url).boxed().await?.answer(&head.headers);
        }
        let sending = Attempt::run(|| self.send_file(repository, download, head));
        let answer = tokio::time::timeout(WAIT, sending).await;
        answer.unwrap_or_else(|_| self.wait_again(request))
    }

    async fn supplies_version(
        self: &Arc<Self>,
        repository: &Repository,
        download: &Download,
    ) -> Result<bool> {
        match self.group(repository).await? {
            Some(group) => group.has_version(download).await,
            None => self.has_version(repository, download).await,
        }
    }

    pub(super) async fn send_file(
        self: &Arc<Self>,
        repository: &Repository,
        download: &Download,
        head: &Parts,
    ) -> Result<Response> {
        let (part, Row { file, digest, time, tag, .. }) = match self.find(repository, download).await? {
            Found::Stored(part, row) => (part, *row),
            Found::Arriving(arriving) => return Ok(self.pass_on(repository, download, arriving)),
        };
        let is_settled = time.unix_timestamp() < time::OffsetDateTime::now_utc().unix_timestamp();
        let modified = if file.kind == Kind::Mutable {
            is_settled.then_some(time)
        } else {
            file.published.or(Some(time))
        };
        let content_type = download.content_type.clone();
        let blob = Blob { registry: &self.context.registry, part, digest, content_type, modified };
        if head.headers.contains_key(Serve::HEADER) {
            return blob.leave_to_core(tag);
        }
        let answer = blob.clone().answer(head).await;
        // In a group, the holder is a member.
        if answer.as_ref().is_err_and(|error| error.status() >= 500)
            && let Some((holder, _)) = blob.part.as_str().rsplit_once('/')
            && let holder = self.repository(holder)?
            && blob.part != self.own_part(&holder, &download.package)?
            && self.is_lost(&blob.part, &digest).await
            && let Some(remote) = self.remote(&holder, self.leased_settings(&holder).await?).await?
        {
            remote.fetch_again(download, digest).boxed().await?;
            return blob.answer(head).await;
        }
        answer
    }

    /// The download is broken off if its name is published before it is stored. A later upload finds the stored file.
    fn pass_on(
        self: &Arc<Self>,
        repository: &Repository,
        download: &Download,
        arriving: Arriving,
    ) -> Response {
        let (host, repository, download) = (Arc::clone(self), repository.clone(), download.clone());
        let stored_in = Arc::clone(&arriving.part);
        let check = async move {
            let Some(fetched) = stored_in.get() else { return Ok(()) };
            match host.find(&repository, &download).await.map_err(io::Error::other)? {
                Found::Stored(part, _) if part == *fetched => Ok(()),
                Found::Stored(..) | Found::Arriving(_) => {
                    Err(io::Error::other("the name has another source by now"))
                }
            }
        };
        // The user's delegation may have expired by then.
        answer::arriving(arriving, TaskScope::current().run(as_plugin(check)))
    }

    async fn find(self: &Arc<Self>, repository: &Repository, download: &Download) -> Result<Found> {
        if let Some(group) = self.group(repository).await? {
            return group.find(download).await;
        }
        let remote = self.remote(repository, self.leased_settings(repository).await?).await?;
        let remote = remote.filter(|_| !matches!(download.source, Source::Local));
        // A package that is not merged has only own files or only the upstream's, and cores serve most own ones.
        let mut hidden = None;
        if let Some(remote) = remote.as_ref().filter(|remote| remote.is_exclusive(&download.package)) {
            match remote.file(download).boxed().await {
                Err(error) if error.status() == 404 => hidden = Some(error),
                result => return result,
            }
        }
        if !self.is_embedded()
            && let Some(own) = self.row(repository.content(), &download.name).await?
        {
            return Ok(Found::Stored(repository.content().clone(), Box::new(own)));
        }
        hidden.map_or(Ok(()), Err)?;
        remote.ok_or_else(|| Error::not_found(&download.name))?.file(download).boxed().await
    }

    async fn answer_with_checksum(
        self: &Arc<Self>,
        repository: &Repository,
        (algorithm, of): (&str, &Target),
        url: &str,
        head: &Parts,
    ) -> Result<Response> {
        let rendering = async {
            let hex = self.checksum(repository, algorithm, of, url).await?;
            Rendered::new(Document::text(hex)).map(Arc::new)
        };
        let Target::Index(lookup) = of else { return rendering.await?.answer(&head.headers) };
        self.answer_with_index(lookup, rendering.boxed(), &head.headers).await
    }

    async fn checksum(
        self: &Arc<Self>,
        repository: &Repository,
        algorithm: &str,
        of: &Target,
        url: &str,
    ) -> Result<String> {
        if let Target::Index(lookup) = of {
            let rendered = self.index(repository, lookup, url).await?;
            let algorithm = algorithm.to_owned();
            return functions::blocking(move || content::checksum(&algorithm, &rendered.content()?)).await;
        }
        let Target::File(download) = of else {
            return Err(Error::internal("only an index or a file has a checksum"));
        };
        let mut row = match self.find(repository, download).await? {
            Found::Stored(_, row) => row,
            Found::Arriving(_) => {
                return Err(Error::new(503, "the registry cannot store the file, so it has no checksum"));
            }
        };
        row.file
            .checksums
            .remove(algorithm)
            .ok_or_else(|| Error::not_found(format!("the {algorithm} of {}", download.name)))
    }

    /// A redirect, because go and Maven do not try again after an error. The download goes on meanwhile.
    fn wait_again(&self, request: &Request) -> Result<Response> {
        let waited: u32 = request.query.get("waited").and_then(|count| count.parse().ok()).unwrap_or(0);
        if waited >= WAITS_MAX || self.description.streams_downloads {
            return Err(late());
        }
        // Without the host: a client that knows the core by another name would not send its credentials there.
        let base = request.url.splitn(4, '/').nth(3).map(|path| format!("/{path}")).unwrap_or_default();
        let location = format!("{base}/{}?waited={}", escape::path(&request.path), waited + 1);
        Ok(Redirect::temporary(&location).into_response())
    }
}

pub(super) fn late() -> Error {
    Error::new(503, "this is still being fetched from the upstream or the registry's store; try again")
}
