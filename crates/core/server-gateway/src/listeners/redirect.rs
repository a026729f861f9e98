//! Answers plain HTTP at a port with TLS, as a browser sends it for an address without a scheme.

use std::convert::Infallible;

use bytes::Bytes;
use http::header::{HOST, LOCATION};
use http::uri::Authority;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::connection::Ended;

/// Whether the client has begun with the name of a method. A handshake begins with a control character.
pub(super) async fn is_plain(stream: &TcpStream) -> std::io::Result<bool> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    Ok(first[0].is_ascii_uppercase())
}

pub(super) async fn serve(stream: TcpStream) -> Result<(), Ended> {
    let service = service_fn(|request| std::future::ready(Ok::<_, Infallible>(answer(&request))));
    Ok(http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await?)
}

/// Not a permanent redirect: browsers would keep that for whatever uses the port later.
fn answer<B>(request: &Request<B>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from("This port speaks TLS: write https:// for http://.\n"));
    *response.status_mut() = StatusCode::BAD_REQUEST;
    if let Some(location) = location(request) {
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        response.headers_mut().insert(LOCATION, location);
    }
    response
}

fn location<B>(request: &Request<B>) -> Option<HeaderValue> {
    let host: Authority = request.headers().get(HOST)?.to_str().ok()?.parse().ok()?;
    let path = request.uri().path_and_query().filter(|path| path.as_str().starts_with('/'))?;
    // Without a port, a proxy has passed the request on, and would get it back for ever.
    format!("https://{}:{}{path}", host.host(), host.port()?).parse().ok()
}
