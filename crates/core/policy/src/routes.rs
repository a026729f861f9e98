//! A router's list of routes: evaluated once, and matched against each request without the interpreter. Pure.

mod dead;
mod read;
mod refusals;
mod template;

use std::sync::Arc;

use gossamer_oci::files::{Name, Naming};
use gossamer_oci::{MediaType, PluginName, RepositoryName, Tag};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::host::Host;
use crate::presentation::{self, Presentation};
use crate::{
    Answer, ArtifactReference, Decision, EvalError, Explanation, Input, Lookup, RuleOutcome, Selector,
};
pub use refusals::Refusals;
use template::{PathTemplate, RequestPath, TextTemplate, Values};

/// The rule that has the routes. No policy of a release has a reason to use this name for something else.
pub(crate) const RULE: &str = "gossamer_routes";

/// The rule that has the [`Refusals`].
pub(crate) const REFUSALS_RULE: &str = "gossamer_refusals";

/// The annotation of a layer that has the name of its file.
pub const TITLE: &str = "org.opencontainers.image.title";

/// The routes of a policy, in the order in which they are tried.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "Written")]
pub(crate) struct Routes {
    routes: Vec<Route>,
    refusals: Option<Refusals>,
    presentation: Option<Arc<Presentation>>,
    line: u32,
}

/// The value of the rule, and its line. An evaluator child sends this, and its parent reads it again.
#[derive(Serialize, Deserialize)]
pub(crate) struct Written {
    pub(crate) routes: Vec<Value>,
    pub(crate) line: u32,
    pub(crate) refusals: Option<Value>,
    pub(crate) presentation: Option<Value>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Route {
    written: Value,
    methods: Vec<String>,
    path: PathTemplate,
    rights: Vec<Right>,
    action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    File { file: FileTemplate, content_type: Option<MediaType>, cache_control: Option<String>, miss: Miss },
    Store { file: FileTemplate, bytes_max: Option<u64>, commit: Option<MediaType> },
    Forward,
    Output,
    Login,
    Logout,
}

/// A request that the core answers itself, because it has credentials in its body or its path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenCall {
    /// Asks for an access token for this repository.
    Login(RepositoryName),
    /// Gives up the token in the last segment of the path.
    Logout,
    /// Asks for a login in a browser, which clients try first.
    WebLogin,
}

/// Where a route keeps its files.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FileTemplate {
    part: TextTemplate,
    /// An upload needs none if the plugin finds it in the content.
    name: Option<TextTemplate>,
    naming: Naming,
    media_type: Option<MediaType>,
}

/// What becomes of a request for a file that does not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Miss {
    #[default]
    NotFound,
    Forward,
    Output,
}

/// A right that a route needs on its repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Right {
    Pull,
    Push,
    Create,
    Update,
    Delete,
}

/// What a route says about a request that it forwards, besides the [`Decision`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forwarding {
    pub rights: Vec<Right>,
    pub upload: Option<Upload>,
}

/// A body that the core stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upload {
    pub location: Location,
    pub bytes_max: Option<u64>,
    /// The type of the file's manifest, if the core commits it without asking the plugin.
    pub commit: Option<MediaType>,
}

/// Where the registry has, or would have, the file of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Location {
    pub repository: RepositoryName,
    pub name: Option<Name>,
    pub naming: Naming,
    pub media_type: Option<MediaType>,
}

/// The file that a route `file` looks for.
#[derive(Debug)]
pub struct FileRoute {
    pub part: RepositoryName,
    pub name: Name,
    pub content_type: Option<MediaType>,
}

/// The route that a request matches, filled in with the request's values.
pub(crate) struct Matched<'r> {
    position: usize,
    route: &'r Route,
    /// The repository as its users name it.
    key: Option<RepositoryName>,
    location: Option<Location>,
}

// === impl Routes ===

impl Routes {
    pub(crate) fn is_empty(&self) -> bool {
        self.routes.is_empty()
    }

    pub(crate) fn has_flat_repositories(&self) -> bool {
        let passes_on =
            |route: &Route| !matches!(route.action, Action::File { .. } | Action::Login | Action::Logout);
        self.routes.iter().any(|route| route.path.has_repository() && passes_on(route))
            && !self.routes.iter().any(|route| route.path.has_nested_repository())
    }

    /// The first route that the request matches.
    pub(crate) fn find(&self, input: &Input) -> Option<Matched<'_>> {
        let below = input.path.strip_prefix("/artifacts/").filter(|_| !self.is_empty())?;
        let (plugin, path) =
            below.split_once('/').map_or((below, None), |(plugin, path)| (plugin, Some(path)));
        let path = RequestPath::new(path);
        let routes = self.routes.iter().enumerate();
        let mut routes =
            routes.filter(|(_, route)| route.methods.iter().any(|method| *method == input.method));
        routes.find_map(|(position, route)| route.fill(position, plugin, &route.path.values(&path)?))
    }

    /// What the route says about the request, if a route is the reason why it is forwarded.
    pub(crate) fn forwarding(&self, input: &Input) -> Option<Forwarding> {
        let Matched { route, location, .. } = self.find(input)?;
        let upload = match &route.action {
            Action::Output
            | Action::Login
            | Action::Logout
            | Action::File { miss: Miss::NotFound | Miss::Output, .. } => return None,
            Action::Forward | Action::File { miss: Miss::Forward, .. } => None,
            Action::Store { bytes_max, commit, .. } => {
                Some(Upload { location: location?, bytes_max: *bytes_max, commit: commit.clone() })
            }
        };
        Some(Forwarding { rights: route.rights.clone(), upload })
    }

    pub(crate) fn file_route(&self, input: &Input) -> Option<FileRoute> {
        let Matched { route, location, .. } = self.find(input)?;
        let Action::File { content_type, .. } = &route.action else { return None };
        let Location { repository, name, .. } = location?;
        Some(FileRoute { part: repository, name: name?, content_type: content_type.clone() })
    }

    pub(crate) fn token_call(&self, input: &Input) -> Option<TokenCall> {
        if is_web_login(&input.method, &input.path) {
            return self.has_login().then_some(TokenCall::WebLogin);
        }
        let Matched { route, key, .. } = self.find(input)?;
        match route.action {
            Action::Login => key.map(TokenCall::Login),
            Action::Logout => Some(TokenCall::Logout),
            Action::File { .. } | Action::Store { .. } | Action::Forward | Action::Output => None,
        }
    }

    fn has_login(&self) -> bool {
        self.routes.iter().any(|route| route.action == Action::Login)
    }

    pub(crate) fn refusals(&self) -> Option<&Refusals> {
        self.refusals.as_ref()
    }

    /// Adds the value of [`REFUSALS_RULE`].
    pub(crate) fn with_refusals(self, written: Option<Value>) -> Result<Self, String> {
        let refusals = written.map(Refusals::read).transpose();
        Ok(Self { refusals: refusals.map_err(|why| format!("{REFUSALS_RULE}: {why}"))?, ..self })
    }

    pub(crate) fn presentation(&self) -> Option<&Arc<Presentation>> {
        self.presentation.as_ref()
    }

    /// Adds the value of [`presentation::RULE`].
    pub(crate) fn with_presentation(self, written: Option<Value>) -> Result<Self, String> {
        let read = written.map(Presentation::read).transpose();
        let read = read.map_err(|why| format!("{}: {why}", presentation::RULE))?;
        Ok(Self { presentation: read.map(Arc::new), ..self })
    }

    /// Puts the route before what `output` did, if that was evaluated.
    pub(crate) fn explain(&self, matched: &Matched<'_>, output: Option<Explanation>) -> Explanation {
        let nothing = || Explanation { rules: vec![], bodies: vec![], lines: vec![], prints: vec![] };
        let mut explanation = output.unwrap_or_else(nothing);
        let name = format!("{RULE}[{}]", matched.position);
        let value = Some(matched.route.written.clone());
        explanation.rules.insert(0, RuleOutcome { name, line: self.line, value });
        explanation
    }

    pub(crate) fn written(&self) -> Vec<Value> {
        self.routes.iter().map(|route| route.written.clone()).collect()
    }

    /// A request for each method of each route.
    pub(crate) fn samples(&self, plugin: &PluginName) -> Vec<Input> {
        let of_route = |route: &Route| {
            let path = format!("/artifacts/{plugin}{}", route.path.sample());
            route.methods.iter().map(|method| Input::new(method, path.clone())).collect::<Vec<_>>()
        };
        self.routes.iter().flat_map(of_route).collect()
    }
}

/// The core answers such a request before any route is tried, if the policy has a route `login`.
fn is_web_login(method: &str, path: &str) -> bool {
    method == "POST" && path.ends_with("/-/v1/login")
}

impl From<Routes> for Written {
    fn from(routes: Routes) -> Self {
        let refusals = routes.refusals().map(|refusals| serde_json::json!(refusals));
        let presentation = routes.presentation().map(|presentation| presentation.written.clone());
        Self { routes: routes.written(), line: routes.line, refusals, presentation }
    }
}

// === impl Route ===

impl Route {
    /// None if the values give no valid repository or name.
    fn fill(&self, position: usize, plugin: &str, values: &Values<'_>) -> Option<Matched<'_>> {
        let key: Option<RepositoryName> = match self.path.repository(values) {
            Some(name) => Some(["artifacts", plugin, name].join("/").parse().ok()?),
            None => None,
        };
        let location = match &self.action {
            Action::File { file, .. } | Action::Store { file, .. } => Some(file.fill(key.as_ref()?, values)?),
            Action::Forward | Action::Output | Action::Login | Action::Logout => None,
        };
        Some(Matched { position, route: self, key, location })
    }
}

impl FileTemplate {
    fn fill(&self, key: &RepositoryName, values: &Values<'_>) -> Option<Location> {
        let part = Some(self.part.fill(values)).filter(|part| is_part(part))?;
        let name = self.name.as_ref().map(|name| name.fill(values).parse()).transpose().ok()?;
        let repository = [key.as_str(), &part].join("/").parse().ok()?;
        Some(Location { repository, name, naming: self.naming, media_type: self.media_type.clone() })
    }
}

/// Parts with a dot are the SDK's own, such as the marks of a snapshot.
fn is_part(text: &str) -> bool {
    template::is_words(text, &['-'])
}

// === impl Location ===

impl Location {
    /// The file's tag, and how its content is found in the manifest.
    pub fn file(&self) -> Option<(Tag, Selector)> {
        let name = self.name.as_ref()?.as_str();
        let selector = match &self.media_type {
            Some(media_type) => Selector::MediaType(media_type.as_str().to_owned()),
            None => Selector::Annotation { key: TITLE.to_owned(), value: name.to_owned() },
        };
        Some((self.naming.tag(name), selector))
    }
}

// === impl Matched ===

impl Matched<'_> {
    /// None if `output` decides.
    pub(crate) fn decide(&self, host: &mut dyn Host) -> Result<Option<Decision>, EvalError> {
        let forward = || Decision::Forward { key: self.key.as_ref().map(ToString::to_string) };
        let (content_type, cache_control, miss) = match &self.route.action {
            Action::Output => return Ok(None),
            // Clients' requests are answered before they are routed. No other may reach the plugin either.
            Action::Login | Action::Logout => {
                let reason =
                    "no plugin gets a login or a logout: the core answers them at its public address";
                return Ok(Some(Decision::Deny { status: 403, reason: reason.to_owned() }));
            }
            Action::Forward | Action::Store { .. } => return Ok(Some(forward())),
            Action::File { content_type, cache_control, miss, .. } => (content_type, cache_control, miss),
        };
        let file = self.location.as_ref().and_then(|location| Some((&location.repository, location.file()?)));
        let Some((repository, (tag, selector))) = file else { return Ok(None) };
        let reference = ArtifactReference { repository: repository.clone(), reference: tag.into() };
        if let Answer::BlobDigest(Some(found)) = host.lookup(&Lookup::BlobDigest { reference, selector })? {
            return Ok(Some(Decision::Blob {
                repository: repository.clone(),
                digest: found.digest,
                media_type: Some(content_type.clone().unwrap_or(found.media_type)),
                cache_control: cache_control.clone(),
            }));
        }
        Ok(match miss {
            Miss::NotFound => Some(Decision::NotFound { reason: "no such file".to_owned() }),
            Miss::Forward => Some(forward()),
            Miss::Output => None,
        })
    }
}

// === impl Right ===

impl Right {
    /// What a forwarded request needs if no route says otherwise.
    pub fn of_method(method: &str) -> &'static [Self] {
        match method {
            "GET" | "HEAD" | "OPTIONS" => &[Self::Pull],
            "DELETE" => &[Self::Delete],
            "PATCH" => &[Self::Push, Self::Update],
            _ => &[Self::Push],
        }
    }
}

#[cfg(test)]
mod tests;
