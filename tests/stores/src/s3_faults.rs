//! The ways in which an S3 server, or a proxy in front of it, can misbehave.

use std::io;
use std::time::Duration;

use futures::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::{Request, Response};
use s3s::Body;
use s3s::service::S3Service;
use tokio::time::sleep;

/// What happens to one request.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// Does nothing, and answers with this status and error code; without a code, in plain text as proxies do.
    Refuse(u16, &'static str),
    /// Does what is asked, and answers 502.
    LoseAnswer,
    Delay(Duration),
    Hang,
    /// Closes the connection after this many bytes of the body.
    CutAfter(usize),
    /// Sends this many bytes of the body and then nothing.
    StallAfter(usize),
}

pub(crate) async fn serve(
    service: S3Service,
    request: Request<Incoming>,
    fault: Option<Fault>,
) -> io::Result<Response<Body>> {
    let call = |request: Request<Incoming>| async {
        service.call(request.map(Body::from)).await.map_err(|error| io::Error::other(format!("{error:?}")))
    };
    match fault {
        None => call(request).await,
        Some(Fault::Refuse(status, code)) => {
            request.collect().await.map_err(io::Error::other)?;
            Ok(refusal(status, code))
        }
        Some(Fault::LoseAnswer) => {
            call(request).await?.collect().await.map_err(io::Error::other)?;
            Ok(refusal(502, ""))
        }
        Some(Fault::Delay(delay)) => {
            sleep(delay).await;
            call(request).await
        }
        Some(Fault::Hang) => std::future::pending().await,
        // The pause lets the bytes be flushed.
        Some(Fault::CutAfter(bytes)) => {
            truncated(call(request).await?, bytes, Duration::from_millis(5)).await
        }
        Some(Fault::StallAfter(bytes)) => truncated(call(request).await?, bytes, Duration::MAX).await,
    }
}

fn refusal(status: u16, code: &str) -> Response<Body> {
    let body =
        if code.is_empty() { "no backend".to_owned() } else { format!("<Error><Code>{code}</Code></Error>") };
    Response::builder().status(status).body(body.into()).unwrap()
}

async fn truncated(response: Response<Body>, bytes: usize, pause: Duration) -> io::Result<Response<Body>> {
    let (head, body) = response.into_parts();
    let mut content = BodyExt::collect(body).await.map_err(io::Error::other)?.to_bytes();
    if content.len() <= bytes {
        return Ok(Response::from_parts(head, content.into()));
    }
    let end = stream::once(sleep(pause)).map(|()| Err(io::Error::other("cut")));
    let frames = stream::iter([Ok(Frame::data(content.split_to(bytes)))]).chain(end);
    Ok(Response::from_parts(head, Body::http_body(StreamBody::new(frames))))
}
