//! Logs in the users of LDAP directories. From then on they are kept and rechecked like those of single sign-on.

mod lookup;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use gossamer_access::jws::Unverified;
use gossamer_access::ldap::{self, Directory, Failure, Person, Rejected, Step, Verdict};
use gossamer_access::oidc::InvalidIssuer;
use gossamer_access::password::PASSWORD_BYTES_MAX;
use gossamer_egress::{Flights, Reporter};
use tokio::sync::OnceCell;
use tokio::time::Instant;

pub use lookup::Lookup;

use super::access_tokens::has_token_prefix;
use super::authentication::busy;
use super::settings::Settings;
use super::sso::SignedIn;
use super::throttle::Attempt;
use super::{Access, Login, Refusal, RefusalKind, Rules, TOKEN_USER, now};

/// How long a right password is taken without asking, unless `recheck_seconds` is shorter.
const RIGHT_FOR: Duration = Duration::from_secs(5 * 60);

/// How long a refusal is repeated without a look at the entry. [`Rejected`] remembers a wrong password for longer.
const REFUSED_FOR: Duration = Duration::from_secs(3);

/// An older answer is not stored, because a recheck may have learnt more since.
const STORED_WITHIN_SECONDS: u64 = 15;

/// Pairs of a name and a password that wait for a directory.
const WAITING_MAX: usize = 1_024;

/// With which the administrator's token is usually sent.
const ADMIN_USER: &str = "admin";

/// The entries of `access.ldap`, and their recent answers. A reload forgets those, so that new settings count at once.
#[derive(Debug)]
pub(super) struct Directories {
    pub(super) all: Arc<[Arc<Directory>]>,
    answers: Flights<[u8; 32], Answer>,
    rejected: Arc<Rejected>,
}

type Answer = Result<Arc<Confirmed>, Refused>;

/// A person whose password was right.
#[derive(Debug)]
struct Confirmed {
    directory: Arc<Directory>,
    person: Person,
    /// In seconds since 1970.
    at: u64,
    /// All requests with this password share one write to the catalog.
    stored: OnceCell<()>,
}

#[derive(Clone, Debug)]
struct Refused {
    directory: String,
    failure: Failure,
}

/// Why servers of a directory cannot be used.
#[derive(Debug)]
pub struct DirectoryOutage {
    pub reasons: Vec<String>,
    /// Whether logins fail, or users are not rechecked. Otherwise another server answers.
    pub is_total: bool,
}

impl Directories {
    pub(super) fn open(settings: &Settings) -> Result<Self, InvalidIssuer> {
        let mut taken: Vec<_> = settings.issuers.iter().map(|issuer| issuer.name.as_str()).collect();
        taken.push("certificate");
        let mut all = Vec::new();
        for config in &settings.ldap {
            // Their groups would have the same names.
            if taken.contains(&config.name.as_str()) {
                return Err(InvalidIssuer::Repeated(config.name.clone()));
            }
            taken.push(&config.name);
            all.push(Arc::new(Directory::open(config)?));
        }
        Ok(Self { all: all.into(), answers: Flights::new(WAITING_MAX), rejected: Arc::default() })
    }

    pub(super) fn named(&self, name: &str) -> Option<&Arc<Directory>> {
        self.all.iter().find(|directory| directory.config().name == name)
    }
}

/// The first directory that has the name decides. One that cannot be asked may have it, so no later one is asked then.
async fn first_with_name<F: Future<Output = Result<Person, Failure>>>(
    directories: &[Arc<Directory>],
    ask: impl Fn(Arc<Directory>) -> F,
) -> Option<Result<(Arc<Directory>, Person), Refused>> {
    let mut unknown: Option<Refused> = None;
    for directory in directories {
        let failure = match ask(Arc::clone(directory)).await {
            Ok(person) => return Some(Ok((Arc::clone(directory), person))),
            Err(failure) => failure,
        };
        let refused = Refused { directory: directory.config().name.clone(), failure };
        if refused.failure.verdict != Verdict::Unknown {
            return Some(Err(refused));
        }
        unknown = Some(match unknown {
            Some(earlier) => earlier.and(refused),
            None => refused,
        });
    }
    unknown.map(Err)
}

impl Refused {
    /// For a name that neither of two directories has.
    fn and(self, later: Self) -> Self {
        let step = self.failure.step.max(later.failure.step);
        let reason = format!("{}; {}", self.failure, later.failure);
        let directory = format!("{}, {}", self.directory, later.directory);
        Self { directory, failure: Failure { step, reason, ..later.failure } }
    }

    fn into_refusal(self, name: &str) -> Refusal {
        let Self { directory, failure } = self;
        // Until an entry has it, the name may be a password in the wrong field.
        let account = if failure.step > Step::Search { name } else { "***" };
        let refusal = match failure.verdict {
            Verdict::Unknown | Verdict::Refused => {
                Refusal::wrong("password", format_args!("{directory}: {failure}"))
            }
            // The cause names servers and entries, and the sender has not proved anything yet.
            Verdict::Unavailable => {
                let reason =
                    format!("cannot ask the directory {directory} now: try again, or use an access token");
                Refusal::new(RefusalKind::Unavailable, "directory", reason).caused_by(failure)
            }
        };
        refusal.of_account(account)
    }
}

impl Rules {
    /// Whether the name is kept from the directories, because it is a local one in some spelling, or cannot be theirs.
    fn is_local_name(&self, name: &str) -> bool {
        let is_namesake = |local: &str| local.eq_ignore_ascii_case(name);
        let stored = self.managed.accounts.keys().any(|local| is_namesake(local));
        !ldap::is_name(name) || [ADMIN_USER, TOKEN_USER].into_iter().any(is_namesake) || stored
    }
}

impl Access {
    /// None if these are no credentials for a directory. They do not reach it then.
    pub(super) async fn by_directory(
        &self,
        rules: &Rules,
        attempt: Attempt<'_>,
    ) -> Option<Result<Login, Refusal>> {
        let Attempt { name: typed, password, .. } = attempt;
        let is_password = !password.is_empty() && password.len() <= PASSWORD_BYTES_MAX;
        if rules.directories.all.is_empty()
            || rules.find(typed).is_some()
            || !is_password
            || self.is_token(password)
        {
            return None;
        }
        let name = ldap::lower_case(typed);
        let attempt = Attempt { name: &name, ..attempt };
        let key = rules.directories.rejected.key(&name, password);
        // It reads all names, which a pull should not do for each of its layers.
        if rules.directories.answers.find(&key).is_none()
            && (rules.is_local_name(&name) || self.is_token(typed))
        {
            return None;
        }
        Some(Box::pin(self.log_in_at_directory(rules, attempt, key)).await)
    }

    /// Also true for a token that is mistyped or has expired, where its form shows that.
    fn is_token(&self, text: &str) -> bool {
        has_token_prefix(text)
            || Unverified::parse(text.trim()).is_ok()
            || self.administrators.accept(text.trim())
    }

    async fn log_in_at_directory(
        &self,
        rules: &Rules,
        attempt: Attempt<'_>,
        key: [u8; 32],
    ) -> Result<Login, Refusal> {
        self.await_admission(&attempt).await?;
        let confirmed = self.confirm(rules, attempt, key).await?;
        if let Some(login) = self.login_of_confirmed(rules, &confirmed).await? {
            return Ok(login);
        }
        // Since the password was checked, a recheck or an administrator has ended the user's access.
        let remembered = rules.directories.answers.find(&key).and_then(|flight| flight.peek()?.ok());
        if remembered.is_some_and(|remembered| Arc::ptr_eq(&remembered, &confirmed)) {
            rules.directories.answers.forget(&key);
        }
        let confirmed = self.confirm(rules, attempt, key).await?;
        let login = self.login_of_confirmed(rules, &confirmed).await?;
        login.ok_or_else(|| {
            Refusal::new(RefusalKind::Unavailable, "catalog", "the user keeps changing: try again")
        })
    }

    /// Requests with the same credentials share one answer.
    async fn confirm(
        &self,
        rules: &Rules,
        attempt: Attempt<'_>,
        key: [u8; 32],
    ) -> Result<Arc<Confirmed>, Refusal> {
        if let Some(Err(refused)) = rules.directories.answers.find(&key).and_then(|flight| flight.peek()) {
            return Err(refused.into_refusal(attempt.name));
        }
        // Also for a password that is remembered as right, or it could be guessed as fast as requests are refused.
        self.await_turn(&attempt).await?;
        let flight =
            rules.directories.answers.join(key, |reporter| self.ask_directories(rules, attempt, reporter));
        let mut flight = flight.ok_or_else(|| busy("too many passwords are waiting to be checked"))?;
        let malformed =
            || Refusal::new(RefusalKind::Unavailable, "directory", "a directory's answer is malformed");
        let answer = flight.result().await.ok_or_else(malformed)?;
        let confirmed = answer.map_err(|refused| refused.into_refusal(attempt.name))?;
        self.throttle.note(&attempt, true, Instant::now().into_std());
        Ok(confirmed)
    }

    /// In a task, which counts a wrong password also if its sender does not wait for the answer.
    fn ask_directories(&self, rules: &Rules, attempt: Attempt<'_>, reporter: Reporter<Answer>) {
        let directories = Arc::clone(&rules.directories.all);
        let rejected = Arc::clone(&rules.directories.rejected);
        let throttle = Arc::clone(&self.throttle);
        let (name, password, network) =
            (attempt.name.to_owned(), attempt.password.to_owned(), attempt.network);
        #[expect(clippy::disallowed_methods, reason = "it ends within seconds, and stores nothing")]
        tokio::spawn(async move {
            let Some(answer) = check(&directories, &name, &password, &rejected).await else { return };
            if answer.as_ref().is_err_and(|refused| refused.failure.verdict != Verdict::Unavailable) {
                let attempt = Attempt { name: &name, password: &password, network };
                throttle.note_wrong_once(&attempt, Instant::now().into_std());
            }
            let validity = validity(&answer);
            reporter.finish(answer, validity);
        });
    }

    /// The groups are the catalog's, which a recheck or another core may have changed since. None if it is too late to
    /// go by `confirmed`.
    async fn login_of_confirmed(
        &self,
        rules: &Rules,
        confirmed: &Confirmed,
    ) -> Result<Option<Login>, Refusal> {
        let Confirmed { directory, person, at, stored } = confirmed;
        let (name, stamp) = SignedIn::identity(directory, person);
        if !stored.initialized() {
            if now() > at + STORED_WITHIN_SECONDS {
                return Ok(None);
            }
            let user = SignedIn::of_directory(directory, person);
            rules.admit(&user.principal())?;
            stored.get_or_try_init(|| self.store_login(user)).await?;
        }
        match self.signed_in(&name).await {
            Ok(user) => Ok(user.password_login(&stamp)),
            Err(refusal) if refusal.kind == RefusalKind::Ended => Ok(None),
            Err(refusal) => Err(refusal),
        }
    }

    pub async fn directory_outages(&self) -> Vec<DirectoryOutage> {
        let rules = self.rules.load_full();
        let probes: Vec<_> = rules.directories.all.iter().map(Directory::probe).collect();
        let (probes, censuses) = tokio::join!(join_all(probes), self.censuses_for_doctor(&rules));
        let mut outages = Vec::new();
        for (directory, failing) in rules.directories.all.iter().zip(probes) {
            let config = directory.config();
            let is_reached = failing.len() < config.urls.len();
            let census = censuses.get(&config.name).filter(|_| is_reached);
            let unchecked = census.map(|census| census.problems()).unwrap_or_default();
            let is_total = !is_reached || !unchecked.is_empty();
            let reasons = failing.iter().chain(&unchecked).map(|reason| format!("{}: {reason}", config.name));
            outages.push(DirectoryOutage { reasons: reasons.collect(), is_total });
        }
        outages
    }
}

async fn check(
    directories: &[Arc<Directory>],
    name: &str,
    password: &str,
    rejected: &Rejected,
) -> Option<Answer> {
    let log_in = |directory: Arc<Directory>| async move { directory.log_in(name, password, rejected).await };
    let found = first_with_name(directories, log_in).await?;
    Some(found.map(|(directory, person)| {
        Arc::new(Confirmed { directory, person, at: now(), stored: OnceCell::new() })
    }))
}

fn validity(answer: &Answer) -> Duration {
    match answer {
        Ok(confirmed) => {
            RIGHT_FOR.min(Duration::from_secs(confirmed.directory.config().recheck_seconds.get().into()))
        }
        Err(refused) if refused.failure.verdict == Verdict::Unavailable => Duration::ZERO,
        Err(_) => REFUSED_FOR,
    }
}
