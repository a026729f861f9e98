//! Guarded TCP connections for protocols other than HTTP: direct, or through the proxy for https.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use url::Url;

use crate::client::CONNECT_MAX;
use crate::{Client, SendError};

/// The longest answer of a proxy to `CONNECT`.
const HEAD_BYTES_MAX: usize = 16 << 10;

impl Client {
    /// Connects to a host, written as in a URL.
    pub async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, SendError> {
        let invalid = |_| SendError::Connection { host: host.to_owned(), reason: "invalid host".to_owned() };
        let url: Url = format!("https://{host}:{port}").parse().map_err(invalid)?;
        let client = self.current().await?;
        client.routes_to(&url, &url.origin()).check(&url).await?;
        let authority = format!("{}:{port}", url.host_str().unwrap_or_default());
        let connected = timeout(2 * CONNECT_MAX, client.dial(&url, &authority)).await;
        let connected = connected.unwrap_or_else(|_| Err(io::Error::other("no answer in time")));
        connected
            .and_then(|stream| stream.set_nodelay(true).map(|()| stream))
            .map_err(|error| SendError::connection(&url, error))
    }

    async fn dial(&self, url: &Url, authority: &str) -> io::Result<TcpStream> {
        let Some(proxy) = self.routes.settings.proxy(url) else {
            let mut refused = io::Error::other("it has no address");
            for address in lookup_host(authority).await? {
                refused = match self.routes_to(url, &url.origin()).guard.check(address.ip()) {
                    Err(forbidden) => io::Error::other(forbidden),
                    Ok(()) => match timeout(CONNECT_MAX, TcpStream::connect(address)).await {
                        Ok(Ok(stream)) => return Ok(stream),
                        Ok(Err(error)) => error,
                        Err(late) => late.into(),
                    },
                };
            }
            return Err(refused);
        };
        if proxy.uri().scheme_str() != Some("http") {
            return Err(io::Error::other("this protocol needs a proxy whose URL begins with http://"));
        }
        let address =
            format!("{}:{}", proxy.uri().host().unwrap_or_default(), proxy.uri().port_u16().unwrap_or(80));
        let mut stream = TcpStream::connect(address).await?;
        let credentials = proxy.basic_auth().and_then(|value| value.to_str().ok());
        let credentials =
            credentials.map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
        let agent = concat!("User-Agent: gossamer/", env!("CARGO_PKG_VERSION"));
        let request =
            format!("CONNECT {authority} HTTP/1.1\r\nHost: {authority}\r\n{agent}\r\n{credentials}\r\n");
        stream.write_all(request.as_bytes()).await?;
        // Byte by byte, since the server may speak first.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") && head.len() < HEAD_BYTES_MAX {
            head.push(stream.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head);
        match head.split_whitespace().nth(1) {
            Some("200") => Ok(stream),
            status => Err(io::Error::other(format!("the proxy answered {:.3}", status.unwrap_or_default()))),
        }
    }
}
