//! Finds plugins whose policies answer for another plugin's content, or for the same content, by evaluating them.
//!
//! One request belongs to one plugin, so two policies are never asked together. They still collide if one answers with
//! a repository of the other. They also collide below `/artifacts/-/`, if the order of a client's media types would
//! decide between them, or if both claim the media type that decides.

mod probes;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use gossamer_oci::{Digest, MediaType, PluginName, RepositoryName};
use serde::Serialize;

use crate::{
    Answer, BlobRead, BlobReference, BodyVerdict, Decision, Explanation, FoundBlob, FoundManifest, Input,
    Lookup, LookupError, Lookups, Policies, Policy, RuleOutcome, Trail,
};

/// Maximum number of requests that one policy is asked: a second's work for one evaluator child, if the policy is slow.
const PROBES_MAX: usize = 256;

/// One plugin with its active policy.
#[derive(Clone, Debug)]
pub struct Party {
    pub plugin: PluginName,
    pub policy: Arc<Policy>,
    pub media_types: BTreeSet<MediaType>,
    /// Requests that the policy decided recently.
    pub recorded: Vec<Input>,
}

/// Two plugins that collide, and a request that shows it.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "overlap", rename_all = "snake_case")]
pub enum Overlap {
    /// A policy sends a request of its own plugin to a repository of another one.
    Trespass {
        by: Box<Side>,
        repository: RepositoryName,
        owner: PluginName,
        /// What the owner's policy does with its repositories.
        owners: Owners,
        witness: Witness,
    },
    /// Below `/artifacts/-/`, the request names content of both plugins: the client's order of media types decides.
    Ambiguous { first: Box<Side>, second: Box<Side>, witness: Witness },
    /// Both plugins claim the media type. If only one of them may be routed by it, that is `first`.
    Claimed { media_type: MediaType, first: Box<Side>, second: Box<Side>, witness: Witness },
}

/// What the owner of a repository, to which another plugin's policy leads, decides itself.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "owners", rename_all = "snake_case")]
pub enum Owners {
    /// For a request of its own, its policy leads to the same repository, or else to another one of its own.
    Rule { side: Box<Side>, witness: Witness },
    /// No rule was found that leads to one of the owner's repositories. This is what its policy decides for the same
    /// request below its own path, and the rules that held, including the default.
    NoRule { side: Box<Side>, witness: Witness },
    /// The owner has no active policy here, or the policy gave no decision.
    NoPolicy,
}

/// One of the two plugins.
#[derive(Clone, Debug, Serialize)]
pub struct Side {
    pub plugin: PluginName,
    pub policy: Digest,
    pub decision: Decision,
    /// Names and lines of the rules that held.
    pub rules: Vec<(String, u32)>,
}

/// The request that shows an overlap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    pub method: String,
    pub path: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<MediaType>,
}

/// One request below `/artifacts/-/` as decided by two policies, each asked with its own plugin's path.
struct Comparison {
    witness: Witness,
    trails: [Arc<Trail>; 2],
    /// How many of the two decisions are of the kind that was looked for.
    found: usize,
}

/// A registry that has everything it is asked for.
struct FullRegistry;

impl Lookups for FullRegistry {
    fn answer(&self, lookup: &Lookup) -> Result<Answer, LookupError> {
        let unavailable = |error: gossamer_oci::InvalidMediaType| LookupError::Unavailable(error.to_string());
        Ok(match lookup {
            Lookup::BlobDigest { reference, .. } => Answer::BlobDigest(Some(FoundBlob {
                digest: Digest::sha256(reference.to_string().as_bytes()),
                media_type: "application/octet-stream".parse().map_err(unavailable)?,
            })),
            Lookup::Manifest { reference } => Answer::Manifest(Some(Arc::new(FoundManifest {
                digest: Digest::sha256(reference.to_string().as_bytes()),
                media_type: "application/vnd.oci.image.manifest.v1+json".parse().map_err(unavailable)?,
                content: serde_json::json!({}),
            }))),
            Lookup::Tags { .. } => Answer::Tags(Arc::from(["latest".to_owned()])),
        })
    }

    fn read_blob(&self, _: &BlobReference) -> BlobRead {
        BlobRead::Ready(Ok(Some("{}".into())))
    }

    /// Fixed, so that all cores find the same conflicts, whenever they look: 2027-01-15.
    fn now_ns(&self) -> Result<i64, LookupError> {
        Ok(1_800_000_000_000_000_000)
    }
}

// === impl Overlap ===

impl Overlap {
    /// Whether `plugin` is one of the two.
    pub fn concerns(&self, plugin: &PluginName) -> bool {
        match self {
            Self::Trespass { by, owner, .. } => by.plugin == *plugin || owner == plugin,
            Self::Ambiguous { first, second, .. } | Self::Claimed { first, second, .. } => {
                first.plugin == *plugin || second.plugin == *plugin
            }
        }
    }

    /// The request that shows the overlap.
    pub fn witness(&self) -> &Witness {
        match self {
            Self::Trespass { witness, .. }
            | Self::Ambiguous { witness, .. }
            | Self::Claimed { witness, .. } => witness,
        }
    }
}

/// One sentence, without the request and the rules that show the overlap.
impl fmt::Display for Overlap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Trespass { by, repository, owner, .. } => {
                write!(f, "{} answers with {repository}, which belongs to {owner}", by.plugin)
            }
            Self::Ambiguous { first, second, .. } => {
                let first = &first.plugin;
                let second = &second.plugin;
                write!(
                    f,
                    "below /artifacts/-/, {first} and {second} have content of one name: the order of Accept decides"
                )
            }
            Self::Claimed { media_type, first, second, .. } => {
                write!(f, "{} and {} both claim {media_type}", first.plugin, second.plugin)
            }
        }
    }
}

// === impl Witness ===

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)?;
        let accept: Vec<_> = self.accept.iter().map(MediaType::to_string).collect();
        if accept.is_empty() { Ok(()) } else { write!(f, " with Accept: {}", accept.join(", ")) }
    }
}

// === finding them ===

impl Policies {
    /// Returns every overlap among `parties`, with one witness for each pair. Searches with requests made from the
    /// policies' own texts and with recorded ones. Requests that a policy does not decide are skipped.
    pub async fn overlaps(&self, parties: &[Party]) -> Vec<Overlap> {
        let mut overlaps = self.trespasses_among(parties).await;
        for (place, first) in parties.iter().enumerate() {
            for second in parties.iter().skip(place + 1) {
                if !first.media_types.is_empty() && !second.media_types.is_empty() {
                    overlaps.extend(self.ambiguity([first, second]).await);
                }
            }
        }
        overlaps
    }

    /// Like [`Self::overlaps`], without [`Overlap::Ambiguous`]: there a client gets the media type that it prefers.
    pub async fn trespasses_among(&self, parties: &[Party]) -> Vec<Overlap> {
        let mut found = Vec::new();
        for party in parties {
            found.extend(self.trespasses(party, parties).await);
        }
        found
    }

    /// Finds the repositories of other plugins that `party` sends its own requests to, with one witness for each owner.
    async fn trespasses(&self, party: &Party, parties: &[Party]) -> Vec<Overlap> {
        let mut found = Vec::new();
        let mut owners = BTreeSet::new();
        let own = probes::of(party);
        for input in own.into_iter().chain(party.recorded.iter().cloned()).take(PROBES_MAX) {
            let Some((decision, trail)) = self.probe(party, input).await else { continue };
            let Some((repository, owner)) = owned(&decision) else { continue };
            if owner != party.plugin && owners.insert(owner.clone()) {
                let witness = Witness::of(&trail.input);
                let by = Box::new(self.side(party, &trail).await);
                let owners = match parties.iter().find(|other| other.plugin == owner) {
                    Some(other) => self.owners(other, &repository, (&party.plugin, &trail.input)).await,
                    None => Owners::NoPolicy,
                };
                found.push(Overlap::Trespass { by, repository, owner, owners, witness });
            }
        }
        found
    }

    /// Returns the owner's rules that lead to `repository`, else those that lead to any repository of its own, else
    /// what it decides for the trespasser's request below its own path.
    async fn owners(
        &self,
        owner: &Party,
        repository: &RepositoryName,
        (trespasser, witness): (&PluginName, &Input),
    ) -> Owners {
        let mut respelt = witness.clone();
        if let Some(rest) = witness.path.strip_prefix(&format!("/artifacts/{trespasser}/")) {
            respelt.path = format!("/artifacts/{}/{rest}", owner.plugin);
        }
        let own = std::iter::once(respelt).chain(probes::of(owner));
        let mut beside = None;
        let mut first = None;
        for input in own.chain(owner.recorded.iter().cloned()).take(PROBES_MAX) {
            let Some((decision, trail)) = self.probe(owner, input).await else { continue };
            match owned(&decision) {
                Some((led_to, _)) if led_to == *repository => {
                    let side = Box::new(self.side(owner, &trail).await);
                    return Owners::Rule { side, witness: Witness::of(&trail.input) };
                }
                Some((_, of)) if of == owner.plugin => drop(beside.get_or_insert(trail)),
                Some(_) | None => drop(first.get_or_insert(trail)),
            }
        }
        let Some((trail, leads)) = beside.map(|trail| (trail, true)).or(first.map(|trail| (trail, false)))
        else {
            return Owners::NoPolicy;
        };
        let side = Box::new(self.side(owner, &trail).await);
        let witness = Witness::of(&trail.input);
        if leads { Owners::Rule { side, witness } } else { Owners::NoRule { side, witness } }
    }

    /// Describes the conflict over a media type that two plugins claim, with the rules by which each would answer a
    /// request for it.
    pub async fn contest(&self, pair: [&Party; 2], media_type: &MediaType) -> Option<Overlap> {
        let answers = |decision: &Decision| !matches!(decision, Decision::NotFound { .. });
        let comparison = self.compare_parties(pair, std::slice::from_ref(media_type), answers).await?;
        let ([first, second], witness) = self.told(pair, comparison).await;
        Some(Overlap::Claimed { media_type: media_type.clone(), first, second, witness })
    }

    /// The first request below `/artifacts/-/` that names content of both plugins, unless it is the same content.
    async fn ambiguity(&self, pair: [&Party; 2]) -> Option<Overlap> {
        let accept: Vec<_> = pair.iter().flat_map(|party| &party.media_types).cloned().collect();
        let is_content =
            |decision: &Decision| matches!(decision, Decision::Blob { .. } | Decision::Redirect { .. });
        let comparison = self.compare_parties(pair, &accept, is_content).await?;
        let [ours, theirs] = &comparison.trails;
        if comparison.found < pair.len() || ours.decision == theirs.decision {
            return None;
        }
        let ([first, second], witness) = self.told(pair, comparison).await;
        Some(Overlap::Ambiguous { first, second, witness })
    }

    /// The first request below `/artifacts/-/` for which both decisions are of the kind that `is_sought` accepts, else
    /// one for which one is, else one for which none is.
    async fn compare_parties(
        &self,
        pair: [&Party; 2],
        accept: &[MediaType],
        is_sought: impl Fn(&Decision) -> bool,
    ) -> Option<Comparison> {
        let [first, second] = pair;
        let mut best = None::<Comparison>;
        let probes = |party| probes::shared(party).into_iter().take(PROBES_MAX / 2);
        for mut input in pair.into_iter().flat_map(probes) {
            input.accept = accept.to_vec();
            let Some((ours, our_trail)) = self.probe(first, probes::respelt(&input, &first.plugin)).await
            else {
                continue;
            };
            let Some((theirs, their_trail)) =
                self.probe(second, probes::respelt(&input, &second.plugin)).await
            else {
                continue;
            };
            let found = [&ours, &theirs].into_iter().filter(|decision| is_sought(decision)).count();
            if best.as_ref().is_none_or(|best| best.found < found) {
                let trails = [our_trail, their_trail];
                best = Some(Comparison { witness: Witness::of(&input), trails, found });
            }
            if found == pair.len() {
                break;
            }
        }
        best
    }

    async fn told(&self, pair: [&Party; 2], comparison: Comparison) -> ([Box<Side>; 2], Witness) {
        let Comparison { witness, trails: [ours, theirs], .. } = comparison;
        let [first, second] = pair;
        let sides = [self.side(first, &ours).await, self.side(second, &theirs).await];
        (sides.map(Box::new), witness)
    }

    async fn probe(&self, party: &Party, input: Input) -> Option<(Decision, Arc<Trail>)> {
        self.scan(&party.policy, input, Arc::new(FullRegistry)).await.ok()
    }

    async fn side(&self, party: &Party, trail: &Trail) -> Side {
        let rules = self.explain(&party.policy, trail).await.map(held).unwrap_or_default();
        Side {
            plugin: party.plugin.clone(),
            policy: party.policy.digest(),
            decision: trail.decision.clone(),
            rules,
        }
    }
}

/// The rules that have a value, each with the line of the body that produced it, or else the line of its default.
fn held(explanation: Explanation) -> Vec<(String, u32)> {
    let Explanation { rules, bodies, .. } = explanation;
    let body = |name: &str| {
        bodies
            .iter()
            .find(|body| body.rule == name && body.verdict == BodyVerdict::Held)
            .map(|body| body.line)
    };
    let valued = rules.into_iter().filter(|rule| rule.value.is_some());
    let place = |rule: RuleOutcome| {
        let line = body(&rule.name).unwrap_or(rule.line);
        (rule.name, line)
    };
    valued.map(place).collect()
}

/// The repository that a decision leads to, and the plugin that owns it.
fn owned(decision: &Decision) -> Option<(RepositoryName, PluginName)> {
    let repository = match decision {
        Decision::Blob { repository, .. } => repository.clone(),
        Decision::Forward { key: Some(key) } => key.parse().ok()?,
        Decision::Forward { key: None }
        | Decision::Redirect { .. }
        | Decision::Deny { .. }
        | Decision::NotFound { .. } => return None,
    };
    let owner = repository.plugin()?;
    Some((repository, owner))
}

impl Witness {
    fn of(input: &Input) -> Self {
        Self { method: input.method.to_string(), path: input.path.clone(), accept: input.accept.clone() }
    }
}
