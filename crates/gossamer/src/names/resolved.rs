//! Asks the core what a name means, and refuses what its kind cannot do.

use std::fmt;

use anyhow::Context as _;
use gossamer_oci::RepositoryName;
use gossamer_policy::Verb;
use gossamer_server::api::{ContentRepositoryQuery, ResolvedName, calls};
use reqwest::StatusCode;

use super::meaning::{format_of, short};
use crate::api::Api;
use crate::bundled;
use crate::exit::{Class, Failure};

/// A repository's name with its kind. The repository need not exist.
pub(crate) struct Resolved {
    pub(crate) answer: ResolvedName,
}

/// A name that begins with a plugin's means that plugin's repository, also if an image has it too.
pub(crate) async fn ask(api: &Api, given: &str) -> anyhow::Result<Resolved> {
    let given = given.trim_matches('/');
    given.parse::<RepositoryName>().with_context(|| {
        format!("{given:?} is no repository, such as npm/shop or shop/web; write it without a host and a tag")
    })?;
    Ok(Resolved {
        answer: api.ask_with(calls::RESOLVE_NAME, &ContentRepositoryQuery::of(given)).await?.typed,
    })
}

/// As [`ask`]. If the core refuses to say, the kind is a guess and declares nothing.
pub(crate) async fn resolve(api: &Api, given: &str) -> anyhow::Result<Resolved> {
    let error = match ask(api, given).await {
        Ok(resolved) => return Ok(resolved),
        Err(error) => error,
    };
    // With wrong credentials, the command's next request fails in the same way.
    let status = Failure::status_of(&error);
    if !matches!(status, Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND)) {
        return Err(error);
    }
    let given = given.trim_matches('/');
    let mut answer = ResolvedName::default();
    answer.repository = given.to_owned();
    if let Some(plugin) = format_of(short(given)) {
        answer.plugin = Some(plugin.to_owned());
        answer.repository = format!("artifacts/{}", short(given));
    }
    Ok(Resolved { answer })
}

/// Whether no core has settings of images under this name.
pub(super) fn is_reserved(given: &str) -> bool {
    given.starts_with("artifacts/") || format_of(given).is_some_and(bundled::reserves)
}

impl Resolved {
    /// The canonical spelling.
    pub(crate) fn name(&self) -> &str {
        &self.answer.repository
    }

    /// None for images.
    pub(crate) fn plugin(&self) -> Option<&str> {
        self.answer.plugin.as_deref()
    }

    pub(crate) fn kind(&self) -> &str {
        self.plugin().unwrap_or(gossamer_guards::IMAGE)
    }

    /// The image that has this repository's short name. It warns, since both may exist.
    pub(crate) fn into_image(self) -> Self {
        let mut answer = ResolvedName::default();
        answer.repository = super::existing(short(self.name()), |_| true);
        answer.view = "tags".to_owned();
        Self { answer }
    }

    /// A kind that declares nothing may have any verb, so its plugin is asked.
    pub(crate) fn may_have(&self, verb: Verb) -> bool {
        let Some(declared) = &self.answer.verbs else { return true };
        declared.iter().any(|word| Verb::named(word) == Some(verb))
    }

    pub(crate) fn require(&self, verb: Verb) -> Result<(), Failure> {
        if self.may_have(verb) {
            return Ok(());
        }
        let is_image = self.plugin().is_none();
        let snapshot = "`gossamer repo snapshot`";
        let (lack, instead) = match verb {
            Verb::List => ("has nothing to list", String::new()),
            Verb::Snapshot => ("has no snapshots", String::new()),
            Verb::Upstream => ("has no upstream", "upload the files".to_owned()),
            Verb::Get if is_image => ("has no files", "use `podman pull` or `oras pull`".to_owned()),
            Verb::Get => ("has no files", String::new()),
            Verb::Delete => {
                ("keeps its files together", format!("delete all with `gossamer repo delete {self}`"))
            }
            Verb::Keep => ("has no clean-up", format!("delete all with `gossamer repo delete {self}`")),
            Verb::Promote => ("has no promotion", format!("copy it with {snapshot}")),
            Verb::Include => ("cannot be a group", "give clients the address of each repository".to_owned()),
            Verb::MinimumAge => ("has no minimum age", format!("hold new content back with {snapshot}")),
            Verb::Offline => ("has no offline mode", format!("freeze what is stored with {snapshot}")),
            Verb::Guard => ("has no packages to guard", "limit who reads it with --readers".to_owned()),
        };
        // The advice above is for kinds that have content.
        if instead.is_empty() || !self.may_have(Verb::Snapshot) {
            return Err(self.refusal(lack, "use its plugin's own commands"));
        }
        Err(self.refusal(lack, &instead))
    }

    /// The one sentence that names the kind and what to use.
    pub(crate) fn refusal(&self, lack: &str, instead: &str) -> Failure {
        if self.plugin().is_none()
            && let Some(path) = self.name().strip_prefix("artifacts/")
        {
            let sentence = match format_of(path) {
                Some(absent) => format!(
                    "no plugin {absent} is known here: an administrator adds a format with `gossamer plugin add`"
                ),
                None => format!("name one repository of {path}, such as {path}/shop"),
            };
            return Failure::new(Class::NotFound, sentence);
        }
        Failure::new(Class::Failed, format!("{self} is of the kind {}, which {lack}: {instead}", self.kind()))
    }
}

/// The name for people.
impl fmt::Display for Resolved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.plugin().is_some() { short(self.name()) } else { self.name() })
    }
}
