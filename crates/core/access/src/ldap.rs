//! An LDAP directory: finds a person with the service account, and checks their password by binding as them.

mod causes;
mod config;
mod connection;
mod entry;
mod filters;
mod rejected;
mod search;
mod service_account;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_egress::Trust;
use rustls::ClientConfig;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use url::Url;

pub use config::{Config, Kind};
pub use entry::{is_name, lower_case};
pub use rejected::Rejected;

use self::connection::{Connection, Unbound};
use self::entry::PasswordState;
use self::service_account::ServiceAccount;
use crate::Watched;
use crate::oidc::InvalidIssuer;

/// For finding a person, and again for checking the password. Docker waits 15 seconds for both.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long a server has before the next is asked as well.
const HEAD_START: Duration = Duration::from_secs(1);

/// After no server could be used, others are told so at once for this long.
const OUTAGE_KEPT: Duration = Duration::from_secs(2);

/// People who are looked up at the same time. Each takes a connection.
const LOOKUPS_MAX: usize = 16;

const WITHHELD: &str = "this password was not accepted before, so it is not sent again, which could lock the account. \
    If it is right after all, send the core SIGHUP";

#[derive(Debug)]
pub struct Directory {
    config: Config,
    /// None if no server is reached with TLS.
    tls: Option<Watched<ClientConfig>>,
    /// The place in `urls` of the server that has answered last.
    preferred: AtomicUsize,
    outage: Mutex<Option<(Instant, Failure)>>,
    lookups: Semaphore,
    service_account: ServiceAccount,
}

/// Somebody who may log in. Their name and groups are in lower case, because directories ignore case.
#[derive(Clone, Debug)]
pub struct Person {
    pub server: String,
    pub dn: String,
    pub name: String,
    /// The entry's UUID in hexadecimal, which is never given to another person.
    pub id: String,
    pub groups: Vec<String>,
    /// One sentence for each group that the person is in, and that does not count.
    pub left_out: Vec<String>,
    password: PasswordState,
}

/// Why a name gives no login.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Failure {
    pub step: Step,
    pub verdict: Verdict,
    pub reason: String,
}

/// The steps of a login, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    Connect,
    ServiceAccount,
    Search,
    Filter,
    Entry,
    Groups,
    Password,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The directory has nobody of that name who matches the filter.
    Unknown,
    /// It has, and they may not log in.
    Refused,
    /// It says nothing about the user.
    Unavailable,
}

impl Step {
    pub fn word(self) -> &'static str {
        match self {
            Self::Connect => "connect",
            Self::ServiceAccount => "service-account",
            Self::Search => "search",
            Self::Filter => "filter",
            Self::Entry => "entry",
            Self::Groups => "groups",
            Self::Password => "password",
        }
    }

    fn fails(self, verdict: Verdict, reason: impl fmt::Display) -> Failure {
        Failure { step: self, verdict, reason: reason.to_string() }
    }
}

impl Directory {
    /// Reads the files, and does not connect.
    pub fn open(config: &Config) -> Result<Self, InvalidIssuer> {
        let invalid = |source| InvalidIssuer::Authorities {
            name: config.name.clone(),
            path: "access.ldap".into(),
            source,
        };
        config.check().map_err(|mistake| invalid(mistake.into()))?;
        config.service_account().map_err(|reason| invalid(reason.into()))?;
        let has_tls = config.urls.iter().any(|url| !config.is_plain(url));
        let tls = has_tls.then(|| watch_certificates(config)).transpose();
        Ok(Self {
            config: config.clone(),
            tls: tls.map_err(|error| invalid(error.into()))?,
            preferred: AtomicUsize::new(0),
            outage: Mutex::default(),
            lookups: Semaphore::new(LOOKUPS_MAX),
            service_account: ServiceAccount::new(&config.urls),
        })
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    pub async fn find(self: &Arc<Self>, name: &str) -> Result<Person, Failure> {
        self.look_up(name, None).await
    }

    /// Sends the password to one server at most, and not at all if `rejected` knows it to be wrong.
    pub async fn log_in(
        self: &Arc<Self>,
        name: &str,
        password: &str,
        rejected: &Rejected,
    ) -> Result<Person, Failure> {
        // With an empty password, a bind is anonymous, and servers may accept it (RFC 4513, section 5.1.2).
        if password.is_empty() {
            return Err(Step::Password.fails(Verdict::Refused, "the password is empty"));
        }
        self.look_up(name, Some((password, rejected))).await
    }

    /// Why servers cannot be used, one sentence for each.
    pub async fn probe(self: &Arc<Self>) -> Vec<String> {
        let deadline = Instant::now() + PATIENCE;
        let mut probes = JoinSet::new();
        for url in self.config.urls.clone() {
            let directory = Arc::clone(self);
            probes.spawn(async move {
                let mut connection = directory.connect(&url, deadline).await?;
                search::check_bases(&mut connection, &directory.config).await
            });
        }
        let mut reasons = Vec::new();
        while let Some(ended) = probes.join_next().await {
            let outcome = ended.unwrap_or_else(|_| Err(malformed()));
            reasons.extend(outcome.err().map(|failure| failure.reason));
        }
        reasons.sort();
        reasons
    }

    async fn look_up(
        self: &Arc<Self>,
        name: &str,
        password: Option<(&str, &Rejected)>,
    ) -> Result<Person, Failure> {
        let deadline = Instant::now() + PATIENCE;
        let Ok(Ok(_place)) = timeout_at(deadline, self.lookups.acquire()).await else {
            return Err(Step::Connect.fails(Verdict::Unavailable, "too many logins are waiting for it"));
        };
        let (mut connection, person) = self.ask_servers(name, deadline).await?;
        let Some((password, rejected)) = password else { return Ok(person) };
        let now = Instant::now().into_std();
        let account = (person.id.as_str(), &person.password);
        rejected.check(account, password, now).map_err(|verdict| Step::Password.fails(verdict, WITHHELD))?;
        let Err(Unbound { verdict, cause, may_count }) =
            connection.bind(&person.dn, password, Instant::now() + PATIENCE).await
        else {
            rejected.forget(&person.id, password);
            return Ok(person);
        };
        if may_count {
            rejected.note(account, password, verdict, now);
        }
        let reason = if verdict == Verdict::Unavailable {
            format!("{}: cannot check the password: {cause}", person.server)
        } else {
            format!("the directory rejects the password: {cause}")
        };
        Err(Step::Password.fails(verdict, reason))
    }

    /// The first answer counts. Each server has a task of its own, because `ldap3` panics on a malformed answer.
    async fn ask_servers(
        self: &Arc<Self>,
        name: &str,
        deadline: Instant,
    ) -> Result<(Connection, Person), Failure> {
        if let Some(outage) = self.recent_outage() {
            return Err(outage);
        }
        let began = Instant::now();
        let servers = self.config.urls.iter().cloned().enumerate();
        let first = self.preferred.load(Ordering::Relaxed);
        let mut waiting = servers.cycle().skip(first).take(self.config.urls.len());
        let mut asked = JoinSet::new();
        let mut failures = Vec::new();
        loop {
            if let Some((place, url)) = waiting.next() {
                let (directory, name) = (Arc::clone(self), name.to_owned());
                asked.spawn(async move { (place, directory.ask(&url, &name, deadline).await) });
            }
            let ended = tokio::select! {
                ended = asked.join_next() => ended,
                () = sleep(HEAD_START) => continue,
            };
            match ended {
                None => return Err(self.note_outage(&failures, began)),
                Some(Err(_)) => failures.push(malformed()),
                Some(Ok((_, Err(failure)))) if failure.verdict == Verdict::Unavailable => {
                    failures.push(failure)
                }
                Some(Ok((place, answer))) => {
                    self.preferred.store(place, Ordering::Relaxed);
                    return answer;
                }
            }
        }
    }

    async fn ask(&self, url: &Url, name: &str, deadline: Instant) -> Result<(Connection, Person), Failure> {
        let mut connection = self.connect(url, deadline).await?;
        let person = search::person(&mut connection, &self.config, name).await?;
        Ok((connection, person))
    }

    async fn connect(&self, url: &Url, deadline: Instant) -> Result<Connection, Failure> {
        let tls = self.tls.as_ref().filter(|_| !self.config.is_plain(url)).map(Watched::get);
        let account = self.config.service_account();
        let account = account.map_err(|reason| Step::ServiceAccount.fails(Verdict::Unavailable, reason))?;
        let mut connection = Connection::open(url, tls, deadline).await?;
        if let Some((dn, password)) = account {
            self.service_account.bind(&mut connection, dn, &password).await?;
        }
        Ok(connection)
    }

    fn recent_outage(&self) -> Option<Failure> {
        let outage = self.outage.lock().unwrap_or_else(PoisonError::into_inner);
        outage.as_ref().filter(|(at, _)| at.elapsed() < OUTAGE_KEPT).map(|(_, failure)| failure.clone())
    }

    fn note_outage(&self, failures: &[Failure], began: Instant) -> Failure {
        let step = failures.iter().map(|failure| failure.step).max().unwrap_or(Step::Connect);
        let reasons: Vec<_> = failures.iter().map(|failure| failure.reason.as_str()).collect();
        let outage = step.fails(Verdict::Unavailable, reasons.join("; "));
        // A later step may fail for one user alone. A quick failure costs others no time, and may only mean that this
        // login has spent its own time waiting for a place.
        if step <= Step::ServiceAccount && began.elapsed() >= PATIENCE / 2 {
            *self.outage.lock().unwrap_or_else(PoisonError::into_inner) =
                Some((Instant::now(), outage.clone()));
        }
        outage
    }
}

fn malformed() -> Failure {
    Step::Search.fails(Verdict::Unavailable, "a server's answer is malformed")
}

fn watch_certificates(config: &Config) -> Result<Watched<ClientConfig>, crate::WatchError> {
    let has_authority = config.ca.is_some();
    let paths = [&config.ca, &config.certificate, &config.key].into_iter().flatten().cloned().collect();
    Watched::open(paths, move |files| {
        let mut texts = files.iter().map(|file| String::from_utf8_lossy(file));
        let authorities = if has_authority { texts.next() } else { None };
        let own = texts.next().zip(texts.next());
        let own = own.as_ref().map(|(chain, key)| (chain.as_ref(), key.as_ref()));
        Trust::client_config(authorities.as_deref(), own)
    })
}
