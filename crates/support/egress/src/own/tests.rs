//! A plugin's client, with a core that is a table and upstreams on this machine.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossamer_test_stores::{Reply, Upstream};

use super::*;
use crate::OWN_SETTINGS_PATH;

/// The settings by repository. For others, no core answers.
#[derive(Clone, Default)]
struct Core(Arc<Mutex<BTreeMap<String, Option<OwnSettings>>>>);

impl Core {
    /// Without settings, it answers as an older core does.
    fn set(&self, repository: &str, settings: Option<OwnSettings>) {
        self.0.lock().unwrap().insert(format!("{OWN_SETTINGS_PATH}{repository}"), settings);
    }

    fn client(&self, guard: Guard) -> Client {
        let core = self.clone();
        Client::new(guard).unwrap().asking(
            Box::new(move |path| {
                let known = core.0.lock().unwrap().get(&path).cloned().ok_or("it is away".to_owned());
                Box::pin(
                    async move { Ok(known?.map(|settings| serde_json::to_vec(&settings).unwrap().into())) },
                )
            }),
            || 0,
        )
    }
}

fn with_token(url: &Url, token: &str) -> Option<OwnSettings> {
    let allow = vec!["127.0.0.1".to_owned()];
    let upstream =
        OwnUpstream { url: url.to_string(), secret: Some(token.to_owned()), allow, ..OwnUpstream::default() };
    Some(OwnSettings { is_of_team: false, servers: vec![upstream] })
}

/// By name, so that it is the connection which the guard checks.
fn url(upstream: &Upstream) -> Url {
    format!("http://localhost:{}/a", upstream.address().port()).parse().unwrap()
}

fn loopback() -> Guard {
    Guard::default().and([[127, 0, 0, 1].into()])
}

fn logins(upstream: &Upstream) -> Vec<String> {
    upstream
        .take_requests()
        .iter()
        .map(|asked| asked.header("authorization").unwrap_or("none").to_owned())
        .collect()
}

async fn let_two_seconds_pass() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(2)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_login_holds_for_one_origin_and_leave_for_where_that_leads() {
    let core = Core::default();
    let upstream = Upstream::start();
    let elsewhere = Upstream::start();
    upstream.put_reply("a", Reply::status(302).header("location", url(&elsewhere).as_str()));
    core.set("own", with_token(&url(&upstream), "t"));
    core.set("other", None);

    let guarded = core.client(Guard::default());
    guarded.for_repository("own").get(&url(&upstream)).await.unwrap();
    guarded.for_repository("own").for_links_of(&url(&upstream)).get(&url(&elsewhere)).await.unwrap();
    for (repository, asked) in [("other", &upstream), ("own", &elsewhere)] {
        let error = guarded.for_repository(repository).get(&url(asked)).await.unwrap_err();
        assert!(error.to_string().contains("loopback"), "{error}");
    }
    assert_eq!(logins(&upstream), ["Bearer t"]);
    assert_eq!(logins(&elsewhere), ["none", "none"]);

    let allowed = core.client(loopback());
    for repository in ["own", "other"] {
        allowed.for_repository(repository).get(&url(&upstream)).await.unwrap();
    }
    assert_eq!(logins(&upstream), ["Bearer t", "none"]);
    assert_eq!(logins(&elsewhere), ["none", "none"]);
}

#[tokio::test]
async fn a_change_reaches_a_client_that_is_in_use_and_an_outage_changes_nothing() {
    let core = Core::default();
    let upstream = Upstream::start();
    let url = url(&upstream);
    let client = core.client(loopback()).for_repository("own");
    assert!(client.get(&url).await.is_err(), "it may be a team's");
    core.set("own", with_token(&url, "1"));
    let first = client.revision().await;
    core.set("own", with_token(&url, "2"));
    assert_eq!(client.try_upstream(&url).await.unwrap(), None);
    assert_ne!(client.revision().await, first);

    core.set("own", with_token(&url, "3"));
    let_two_seconds_pass().await;
    client.get(&url).await.unwrap();
    core.set("own", None); // an older core answers
    let_two_seconds_pass().await;
    client.get(&url).await.unwrap();
    core.0.lock().unwrap().clear();
    let_two_seconds_pass().await;
    client.get(&url).await.unwrap();
    assert!(client.try_upstream(&url).await.is_err());
    assert_eq!(logins(&upstream), ["Bearer 2", "Bearer 3", "Bearer 3", "Bearer 3"]);
}

#[tokio::test]
async fn a_team_gets_no_leave_of_the_process() {
    let core = Core::default();
    let upstream = Upstream::start();
    core.set("other", None);
    core.set("shop", Some(OwnSettings { is_of_team: true, servers: Vec::new() }));
    let client = core.client(loopback());
    client.for_repository("other").get(&url(&upstream)).await.unwrap();
    let shop = client.for_repository("shop");
    assert!(shop.try_upstream(&url(&upstream)).await.unwrap().unwrap().contains("--upstream-allow"));
    assert!(shop.connect("localhost", upstream.address().port()).await.is_err());
    let literal = upstream.url("").parse().unwrap();
    assert!(shop.get(&literal).await.is_err());
    assert!(shop.refusal_of(&literal, None).await.unwrap().is_some());
    assert_eq!(shop.refusal_of(&literal, Some(&["127.0.0.1".to_owned()])).await.unwrap(), None);
    assert_eq!(upstream.requests().len(), 1);
}

#[tokio::test]
async fn a_trial_asks_once_and_names_what_mends_its_failure() {
    let upstream = Upstream::start();
    let client = Client::new(loopback()).unwrap();
    for (reply, advice) in [
        (Reply::status(401), "--upstream-password-file"),
        (Reply::status(403), "--upstream-token-file"),
        (Reply::status(503), "later"),
    ] {
        upstream.put_reply("a", reply);
        let failure = client.try_upstream(&url(&upstream)).await.unwrap().unwrap();
        assert!(failure.contains(advice), "{failure}");
        assert_eq!(upstream.take_requests().len(), 1);
    }
    upstream.put_reply("a", Reply::status(200).close());
    assert!(client.try_upstream(&url(&upstream)).await.unwrap().unwrap().contains("host and port"));
}

#[test]
fn a_mistake_is_named_without_the_secret() {
    for (fields, mistake) in [
        (r#""secret": "hidden\nmore""#, "one line"),
        (r#""secret": "Bearer hidden""#, "no spaces"),
        (r#""username": "ada:hidden""#, "colon"),
        (r#""allow": ["10.0.0.1/8"]"#, "prefix length"),
        (r#""authority": "hidden""#, "no certificate"),
        (r#""authority": "-----BEGIN EC PRIVATE KEY-----hidden""#, "private key"),
        (r#""client_certificate": "-----BEGIN PRIVATE KEY-----hidden""#, "private key"),
        (r#""client_certificate": "hidden""#, "PEM"),
    ] {
        let text = format!(r#"{{"url": "https://example.org", {fields}}}"#);
        let error = serde_json::from_str::<OwnUpstream>(&text).unwrap().check().unwrap_err();
        assert!(error.contains(mistake) && !error.contains("hidden"), "{error}");
    }
}
