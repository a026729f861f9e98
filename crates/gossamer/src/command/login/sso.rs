//! Signs in with a browser, which brings the provider's answer to a port of this machine (RFC 8252).

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use axum::Router;
use axum::extract::Query;
use axum::http::Uri;
use gossamer_access::oidc::code_flow::reason;
use gossamer_server::api::{BeginSignIn, BegunSignIn, FinishSignIn, calls};
use reqwest::{StatusCode, Url};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::api::Api;
use crate::exit::{Class, Failure};

const WAIT_MAX: Duration = Duration::from_secs(10 * 60);

type Parameters = HashMap<String, String>;

/// Takes the provider's answer to one sign-in.
#[derive(Clone)]
struct Callback {
    state: String,
    answers: mpsc::Sender<Parameters>,
}

/// Returns the token of a session.
pub(super) async fn sign_in(api: &Api, issuer: Option<String>) -> anyhow::Result<String> {
    let listener =
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.context("cannot listen for the browser")?;
    let mut begin = BeginSignIn::default();
    begin.issuer = choose(&api.ask(calls::SESSION).await?.typed.sso, issuer)?;
    begin.port = Some(listener.local_addr()?.port());
    let BegunSignIn { url, state, verifier, .. } = api.ask_with(calls::BEGIN_SIGN_IN, &begin).await?.typed;

    let (answers, mut answered) = mpsc::channel(1);
    let callback = Callback { state, answers };
    callback.clone().read_pasted();
    let mut server = JoinSet::new();
    server.spawn(axum::serve(listener, callback.router()).into_future());
    open(&url.parse().context("the core has not named a URL")?)?;
    let answer = tokio::time::timeout(WAIT_MAX, answered.recv()).await;
    let mut answer = answer.ok().flatten().context("nobody has signed in for ten minutes")?;
    let Some(code) = answer.remove("code") else {
        let code = answer.remove("error").unwrap_or_default();
        let reason = reason(&code, answer.remove("error_description").as_deref(), &[]);
        bail!(Failure::new(Class::Refused, format!("the provider has refused: {reason}")));
    };

    let mut finish = FinishSignIn::default();
    finish.issuer = begin.issuer;
    finish.verifier = verifier;
    finish.code = code;
    finish.iss = answer.remove("iss");
    let session = api.ask_with(calls::FINISH_SIGN_IN, &finish).await?.typed;
    session.token.context("the core has begun no session")
}

fn choose(offered: &[String], named: Option<String>) -> anyhow::Result<String> {
    match (offered, named) {
        ([], _) => bail!("this core has no single sign-on (access.sso): use --user or --token-file"),
        ([only], None) => Ok(only.clone()),
        (_, Some(named)) if offered.contains(&named) => Ok(named),
        _ => bail!("name one of these with --issuer: {}", offered.join(", ")),
    }
}

fn open(url: &Url) -> anyhow::Result<()> {
    // The desktop would open files and start programs, too.
    ensure!(["http", "https"].contains(&url.scheme()), "the core has not named a web page");
    eprintln!(
        "Sign in at\n\n  {url}\n\nA browser on another machine ends at a page that it cannot load. Paste that page's address here."
    );
    let browser = std::env::var_os("BROWSER").unwrap_or_else(|| "xdg-open".into());
    // Without a browser, the user opens the address by hand.
    drop(
        Command::new(browser)
            .arg(url.as_str())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn(),
    );
    Ok(())
}

impl Callback {
    /// False if the address is not the answer to this sign-in.
    fn take(&self, uri: &Uri) -> bool {
        let answer = Query::<Parameters>::try_from_uri(uri).map(|Query(answer)| answer).unwrap_or_default();
        let is_answer = answer.contains_key("code") || answer.contains_key("error");
        is_answer && answer.get("state") == Some(&self.state) && self.answers.try_send(answer).is_ok()
    }

    fn router(self) -> Router {
        Router::new().fallback(move |uri: Uri| {
            std::future::ready(if self.take(&uri) {
                (StatusCode::OK, "Close this page. The terminal shows the result.\n")
            } else {
                (StatusCode::BAD_REQUEST, "This is not the sign-in that the terminal waits for.\n")
            })
        })
    }

    /// On a thread of its own, because the runtime would wait for the read before it ends.
    fn read_pasted(self) {
        // A script's input may be the rest of the script.
        if !std::io::IsTerminal::is_terminal(&std::io::stdin()) {
            return;
        }
        std::thread::spawn(move || {
            for line in std::io::stdin().lines().map_while(Result::ok) {
                if !line.trim().parse().is_ok_and(|uri| self.take(&uri)) {
                    eprintln!(
                        "Paste the address at which this sign-in ends. It begins with http://127.0.0.1."
                    );
                }
            }
        });
    }
}
