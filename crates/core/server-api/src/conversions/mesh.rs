//! Mounts, conflicts between plugins, and the findings of a diagnosis.

use gossamer_cluster::diagnosis::Finding;
use gossamer_policy::{Conflict, Mount, Overlap, Side, Witness};
use serde_json::Map;

use super::{json, more, texts};
use crate::api;

impl From<&Mount> for api::Mount {
    fn from(Mount { host, prefix, plugin, .. }: &Mount) -> Self {
        Self { host: host.clone(), prefix: prefix.clone(), plugin: plugin.to_string(), repository: None }
    }
}

impl From<&Conflict> for api::Conflict {
    fn from(conflict: &Conflict) -> Self {
        let (kind, details) = match conflict {
            Conflict::MediaType { media_type, plugins } => {
                ("media_type", more([("media_type", json(media_type)), ("plugins", json(plugins))]))
            }
            Conflict::Version { plugin, version, policies } => {
                let fields =
                    [("plugin", json(plugin)), ("version", json(version)), ("policies", json(policies))];
                ("version", more(fields))
            }
        };
        Self { more: more([(kind, details.into())]), ..summary(conflict) }
    }
}

impl From<&Overlap> for api::Conflict {
    fn from(overlap: &Overlap) -> Self {
        match overlap {
            Overlap::Trespass { by, repository, owner, owners, witness } => Self {
                witness: Some(witness.into()),
                by: Some(by.as_ref().into()),
                more: more([
                    ("overlap", "trespass".into()),
                    ("repository", json(repository)),
                    ("owner", json(owner)),
                    ("owners", json(owners)),
                ]),
                ..summary(overlap)
            },
            Overlap::Ambiguous { first, second, witness } => Self {
                witness: Some(witness.into()),
                first: Some(first.as_ref().into()),
                second: Some(second.as_ref().into()),
                more: more([("overlap", "ambiguous".into())]),
                ..summary(overlap)
            },
            Overlap::Claimed { media_type, first, second, witness } => Self {
                witness: Some(witness.into()),
                first: Some(first.as_ref().into()),
                second: Some(second.as_ref().into()),
                more: more([("overlap", "claimed".into()), ("media_type", json(media_type))]),
                ..summary(overlap)
            },
        }
    }
}

/// A conflict with its sentence and no details.
fn summary(conflict: &dyn ToString) -> api::Conflict {
    api::Conflict {
        summary: conflict.to_string(),
        witness: None,
        by: None,
        first: None,
        second: None,
        more: Map::new(),
    }
}

impl From<&Witness> for api::Witness {
    fn from(Witness { method, path, accept }: &Witness) -> Self {
        Self {
            method: method.clone(),
            path: path.clone(),
            accept: (!accept.is_empty()).then(|| texts(accept)),
        }
    }
}

impl From<&Side> for api::Side {
    fn from(Side { plugin, policy, decision, rules }: &Side) -> Self {
        Self {
            plugin: plugin.to_string(),
            policy: policy.to_string(),
            decision: decision.into(),
            rules: rules.clone(),
        }
    }
}

impl From<&Finding> for api::Finding {
    fn from(Finding { cause, confidence, nodes, evidence, advice }: &Finding) -> Self {
        Self {
            cause: cause.to_string(),
            confidence: *confidence,
            nodes: texts(nodes),
            evidence: evidence.clone(),
            advice: advice.clone(),
        }
    }
}
