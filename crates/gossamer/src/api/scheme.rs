//! Chooses between TLS and plain HTTP for an address, before any credential is sent there.

use anyhow::Context as _;
use reqwest::redirect::Policy;
use reqwest::{Client, StatusCode, Url};

use super::{CONNECT_TIMEOUT, builder, is_loopback};
use crate::logins::Logins;

/// What a server has made of a TLS handshake.
#[derive(PartialEq)]
enum Handshake {
    Completed,
    Failed,
    TimedOut,
}

/// The URL of a core. One that has had a login with TLS is not probed, and beyond loopback none is.
pub(crate) fn of_core(address: &str, logins: &Logins) -> anyhow::Result<String> {
    match remembered(address, logins) {
        Some(url) if url.starts_with("https://") || !is_loopback(&url) => Ok(url),
        Some(_) | None => probed(address),
    }
}

/// Like [`of_core`]. A login also overrules `http://` if it has an authority, or if the port speaks TLS.
pub(crate) fn for_login(address: &str, has_authority: bool, logins: &Logins) -> anyhow::Result<String> {
    let address = address.trim_end_matches('/');
    let place = match address.split_once("://") {
        Some((scheme, place)) if scheme.eq_ignore_ascii_case("http") => place,
        Some(_) => return Ok(address.to_owned()),
        None if has_authority => address,
        // An earlier login may have fallen back to plain HTTP unasked.
        None if !is_loopback(&format!("http://{address}")) => return probed(address),
        None => return of_core(address, logins),
    };
    let secure = format!("https://{place}");
    // Without a port, the two schemes lead to different servers.
    let has_port = Url::parse(address).is_ok_and(|url| url.port().is_some());
    let uses_tls = has_authority || (has_port && wait(handshake(&secure))? == Handshake::Completed);
    Ok(if uses_tls { secure } else { format!("http://{place}") })
}

/// The URL under which the login to this address is kept, if there is one.
pub(crate) fn remembered(address: &str, logins: &Logins) -> Option<String> {
    let address = address.trim_end_matches('/');
    let urls = [address.to_owned(), format!("https://{address}"), format!("http://{address}")];
    urls.into_iter().find(|url| logins.cores.contains_key(url))
}

/// The address with a scheme, and without a slash at the end. The server is asked only if the scheme is missing.
pub(crate) fn probed(address: &str) -> anyhow::Result<String> {
    let address = address.trim_end_matches('/');
    if address.contains("://") {
        return Ok(address.to_owned());
    }
    // Anybody in a network can make a handshake fail, so there plain HTTP must be asked for.
    let may_be_plain = is_loopback(&format!("http://{address}"));
    let scheme = if may_be_plain && wait(is_plain(address))? { "http" } else { "https" };
    Ok(format!("{scheme}://{address}"))
}

/// In doubt a server is not plain, because a wrong guess of TLS only makes the command fail.
async fn is_plain(address: &str) -> anyhow::Result<bool> {
    if handshake(&format!("https://{address}")).await? != Handshake::Failed {
        return Ok(false);
    }
    let url = format!("http://{address}/livez");
    Ok(match client(&url)?.get(&url).send().await {
        // Ports with TLS answer plain HTTP with 400 or a redirect, and proxies have errors of their own.
        Ok(answer) => {
            [StatusCode::OK, StatusCode::UNAUTHORIZED, StatusCode::NOT_FOUND].contains(&answer.status())
        }
        // Nothing listens on this machine, so the command's error names the URL that `gossamer dev` would have.
        Err(error) => error.is_connect(),
    })
}

async fn handshake(url: &str) -> anyhow::Result<Handshake> {
    Ok(match client(url)?.get(format!("{url}/livez")).send().await {
        Err(error) if error.is_timeout() => Handshake::TimedOut,
        Err(error) if error.is_connect() || error.is_builder() => Handshake::Failed,
        Ok(_) | Err(_) => Handshake::Completed,
    })
}

/// Accepts any certificate, since a probe sends no credential. The command's own client checks it.
fn client(url: &str) -> anyhow::Result<Client> {
    let client = builder(url).tls_danger_accept_invalid_certs(true).redirect(Policy::none());
    client.timeout(CONNECT_TIMEOUT).build().context("cannot create an HTTP client")
}

/// Runs a probe on a thread of its own, because commands create their clients both inside and outside a runtime.
fn wait<T: Send>(probe: impl Future<Output = anyhow::Result<T>> + Send) -> anyhow::Result<T> {
    let result = std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(probe)
        });
        thread.join()
    });
    result.ok().context("cannot find out whether the address has TLS: begin it with https:// or http://")?
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use super::*;
    use crate::logins::Login;

    /// The address of a server that fails handshakes, and has this answer for plain HTTP.
    fn server(answer: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                let mut request = [0; 4096];
                if stream.read(&mut request).is_ok() && request.starts_with(b"GET") {
                    stream.write_all(answer.as_bytes()).unwrap();
                }
            }
        });
        address
    }

    const PLAIN: &str = "HTTP/1.1 200 OK\r\n\r\n";

    #[test]
    fn plain_http_is_chosen_only_for_a_server_that_serves_it() {
        for (answer, scheme) in [
            (PLAIN, "http"),
            ("HTTP/1.1 404 Not Found\r\n\r\n", "http"),
            ("HTTP/1.1 400 Bad Request\r\n\r\n", "https"),
            ("HTTP/1.1 301 Moved\r\nLocation: /\r\n\r\n", "https"),
            ("HTTP/1.1 502 Bad Gateway\r\n\r\n", "https"),
            ("\x15\x03\x03\x00\x02\x02\x32", "https"),
            ("", "https"),
        ] {
            let address = server(answer);
            assert_eq!(
                probed(&format!("{address}/")).unwrap(),
                format!("{scheme}://{address}"),
                "{answer:?}"
            );
        }
    }

    #[test]
    fn beyond_loopback_plain_http_is_used_only_if_it_was_typed() {
        let mut logins = Logins::default();
        assert_eq!(of_core("registry.invalid:5000", &logins).unwrap(), "https://registry.invalid:5000");
        logins.cores.insert("http://registry.invalid:5000".to_owned(), Login::default());
        assert_eq!(of_core("registry.invalid:5000", &logins).unwrap(), "http://registry.invalid:5000");
        assert_eq!(
            for_login("registry.invalid:5000", false, &logins).unwrap(),
            "https://registry.invalid:5000"
        );
    }

    #[test]
    fn an_authority_or_an_earlier_login_with_tls_rules_out_plain_http() {
        let address = server(PLAIN);
        let plain = format!("http://{address}");
        let secure = format!("https://{address}");
        let mut logins = Logins::default();
        for typed in [&address, &plain] {
            assert_eq!(for_login(typed, false, &logins).unwrap(), plain);
            assert_eq!(for_login(typed, true, &logins).unwrap(), secure);
        }
        logins.cores.insert(plain.clone(), Login::default());
        assert_eq!(remembered(&address, &logins).unwrap(), plain);
        logins.cores.insert(secure.clone(), Login::default());
        assert_eq!(of_core(&address, &logins).unwrap(), secure);
        assert_eq!(of_core(&plain, &logins).unwrap(), plain);
    }
}
