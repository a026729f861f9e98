//! One connection to a server. Nothing on it waits beyond a deadline, and no result is partial.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use ldap3::adapters::PagedResults;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope};
use rustls::ClientConfig;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout, timeout_at};
use url::Url;

use super::causes::{self, Cause};
use super::entry::Entry;
use super::{Failure, Step, Verdict};
use crate::oidc::code_flow::reason;

/// Active Directory sends 1 000 at most.
const PAGE_ENTRIES: i32 = 500;

const UNBIND_TIMEOUT: Duration = Duration::from_secs(1);

const CONNECTING_ADVICE: &str =
    "check that the port is the scheme's, and that `ca` has the server's authority";

const INVALID_CREDENTIALS: u32 = 49;

/// The other results with which servers refuse one user: constraintViolation, inappropriateAuthentication,
/// insufficientAccessRights and unwillingToPerform.
const USER_REFUSALS: [u32; 4] = [19, 48, 50, 53];

/// Why a bind has failed.
pub(super) struct Unbound {
    pub(super) verdict: Verdict,
    pub(super) cause: String,
    /// Whether the directory may have counted it towards locking the account.
    pub(super) may_count: bool,
}

pub(super) struct Connection {
    ldap: Ldap,
    url: Url,
    deadline: Instant,
}

pub(super) struct Search<'a> {
    pub(super) base: &'a str,
    pub(super) scope: Scope,
    pub(super) filter: &'a str,
    pub(super) attributes: &'a [&'a str],
    /// The search ends with the first entry beyond these.
    pub(super) entries_max: usize,
}

impl Connection {
    pub(super) async fn open(
        url: &Url,
        tls: Option<Arc<ClientConfig>>,
        deadline: Instant,
    ) -> Result<Self, Failure> {
        let settings = match tls {
            Some(tls) => LdapConnSettings::new().set_starttls(true).set_config(tls),
            None => LdapConnSettings::new(),
        };
        let opened = within(deadline, LdapConnAsync::from_url_with_settings(settings, url)).await;
        let (driver, ldap) = opened.map_err(|cause| {
            unavailable(Step::Connect, url, "cannot connect", format_args!("{cause}; {CONNECTING_ADVICE}"))
        })?;
        #[expect(clippy::disallowed_methods, reason = "it ends when `ldap` is dropped")]
        tokio::spawn(driver.drive());
        Ok(Self { ldap, url: url.clone(), deadline })
    }

    pub(super) fn url(&self) -> &Url {
        &self.url
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Whatever is sent afterwards is sent as this account.
    pub(super) async fn bind(&mut self, dn: &str, password: &str, deadline: Instant) -> Result<(), Unbound> {
        let binding = self.ldap.with_controls(causes::request()).simple_bind(dn, password);
        let answer = within(deadline, binding).await;
        let result =
            answer.map_err(|cause| Unbound { verdict: Verdict::Unavailable, cause, may_count: true })?;
        if result.rc == 0 {
            return Ok(());
        }
        let is_invalid = result.rc == INVALID_CREDENTIALS;
        if is_invalid && let Some(cause) = Cause::of(&result) {
            return Err(Unbound {
                verdict: Verdict::Refused,
                cause: cause.meaning().to_owned(),
                may_count: false,
            });
        }
        let is_refusal = is_invalid || USER_REFUSALS.contains(&result.rc);
        Err(Unbound {
            verdict: if is_refusal { Verdict::Refused } else { Verdict::Unavailable },
            cause: described(&result, &[password]),
            may_count: is_invalid,
        })
    }

    pub(super) async fn search(&mut self, step: Step, search: Search<'_>) -> Result<Vec<Entry>, Failure> {
        let found = within(self.deadline, entries(&mut self.ldap, &search)).await;
        found.map_err(|cause| unavailable(step, &self.url, &format!("cannot search {}", search.base), cause))
    }
}

impl Drop for Connection {
    /// Servers log a connection that ends without an unbind as lost.
    fn drop(&mut self) {
        let mut ldap = self.ldap.clone();
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move { timeout(UNBIND_TIMEOUT, ldap.unbind()).await });
        }
    }
}

async fn entries(ldap: &mut Ldap, search: &Search<'_>) -> Result<Vec<Entry>, LdapError> {
    let Search { base, scope, filter, attributes, entries_max } = *search;
    let paged = PagedResults::new(PAGE_ENTRIES);
    let mut stream = ldap.streaming_search_with(paged, base, scope, filter, attributes.to_vec()).await?;
    let mut entries = Vec::new();
    while let Some(found) = stream.next().await? {
        // Active Directory refers to its other partitions in every search of a domain.
        if found.is_ref() || found.is_intermediate() {
            continue;
        }
        entries.push(Entry::from(ldap3::SearchEntry::construct(found)));
        if entries.len() > entries_max {
            return Ok(entries);
        }
    }
    stream.finish().await.success()?;
    Ok(entries)
}

async fn within<T>(deadline: Instant, work: impl Future<Output = Result<T, LdapError>>) -> Result<T, String> {
    match timeout_at(deadline, work).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(LdapError::LdapResult { result })) => Err(described(&result, &[])),
        Ok(Err(LdapError::Io { source })) => Err(source.to_string()),
        Ok(Err(LdapError::OpSend { .. } | LdapError::ResultRecv { .. } | LdapError::EndOfStream)) => {
            Err("the server has closed the connection, perhaps because it demands a client certificate"
                .to_owned())
        }
        Ok(Err(other)) => Err(other.to_string()),
        Err(_) => Err("no answer in time".to_owned()),
    }
}

/// One short line, which is safe in a terminal and a log.
fn described(result: &LdapResult, secrets: &[&str]) -> String {
    let meaning = match result.rc {
        1 => " (the server may demand a service account)",
        4 | 11 => " (more entries than the server gives this account: raise its limit)",
        8 | 13 => " (the server demands TLS)",
        10 => " (this server does not have the base)",
        32 => " (the base does not exist, or this account may not read it)",
        34 => " (the DN is malformed)",
        49 => " (invalid credentials)",
        50 => " (insufficient access: set bind_dn to an account that may read this)",
        _ => "",
    };
    reason(&format!("result {}{meaning}", result.rc), Some(&result.text), secrets)
}

fn unavailable(step: Step, url: &Url, action: &str, cause: impl Display) -> Failure {
    step.fails(Verdict::Unavailable, format_args!("{url}: {action}: {cause}"))
}
