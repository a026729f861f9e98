//! Decides what a workload with verified claims is granted.

use gossamer_access::jws::check_audience;
use gossamer_access::oidc::Required;
use gossamer_identity::Grant;
use gossamer_oci::PluginName;
use gossamer_wire::Role;
use serde::Deserialize;
use serde_json::{Map, Value};

/// An entry of `[[join.rules]]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Written")]
pub struct Rule {
    pub(super) issuer: String,
    pub(super) audience: Option<String>,
    require: Required,
    grant: Grant,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    /// The `name` of the entry in `join.issuers` whose tokens this rule accepts. Example: `"nomad"`.
    issuer: String,
    /// An audience of the issuer that the workload's token must name. Example: `"gossamer"`.
    audience: Option<String>,
    /// The claims that the workload's token must have, with their values. Name at least one. Example:
    /// `{ nomad_job_id = "yum" }`.
    require: Required,
    /// The workload joins as this plugin. Example: `"yum"`.
    plugin: Option<PluginName>,
    /// The workload joins as an agent that may run these plugins. A rule has either this key or `plugin`. Example:
    /// `["static", "notes"]`.
    agent: Option<Vec<String>>,
    /// The media types that the workload may claim. Example: `["application/vnd.notes.*"]`.
    #[serde(default)]
    media_types: Vec<String>,
}

impl TryFrom<Written> for Rule {
    type Error = String;

    fn try_from(written: Written) -> Result<Self, String> {
        let Written { issuer, audience, require, plugin, agent, media_types } = written;
        if require.is_empty() {
            return Err(
                "`require` must name a claim; otherwise every workload of the issuer could join".to_owned()
            );
        }
        if plugin.is_some() == agent.is_some() {
            return Err("a rule has either `plugin` or `agent`".to_owned());
        }
        let role = plugin.map_or(Role::Agent, Role::Plugin);
        let grant = crate::issuer::tokens::grant(role, &agent.unwrap_or_default(), &media_types)?;
        Ok(Self { issuer, audience, require, grant })
    }
}

/// The grant of the first rule that lets these claims join as `plugin`, or as an agent. A refusal shows only the
/// workload's own claims.
pub(super) fn grant(
    rules: &[Rule],
    (issuer, claims): (&str, &Map<String, Value>),
    plugin: Option<&PluginName>,
) -> Result<Grant, String> {
    let role = plugin.cloned().map_or(Role::Agent, Role::Plugin);
    let mut reason = format!("join.rules has none for the issuer {issuer} and {role}");
    for rule in rules.iter().filter(|rule| rule.issuer == issuer && rule.grant.role == role) {
        let is_for_others =
            rule.audience.clone().is_some_and(|ours| check_audience(claims, &[ours]).is_err());
        let unmet = match rule.require.unmet(claims) {
            _ if is_for_others => "the audience of this token".to_owned(),
            None => return Ok(rule.grant.clone()),
            Some((claim, Some(value))) => format!("{claim} = {value:?}"),
            Some((claim, None)) => format!("a token without the claim {claim}"),
        };
        reason = format!("join.rules for {role} do not accept {unmet}");
    }
    Err(reason)
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;
    use serde_json::json;

    use super::*;

    fn rule(text: &str) -> Result<Rule, String> {
        toml::from_str(&format!("issuer = 'nomad'\n{text}")).map_err(|error| error.to_string())
    }

    #[test]
    fn a_rule_that_would_let_everyone_in_or_grants_nothing_is_refused() {
        for (text, says) in [
            ("plugin = 'a'", "missing field `require`"),
            ("plugin = 'a'\nrequire = {}", "every workload"),
            ("require = { a = 1 }", "either"),
            ("require = { a = 1 }\nplugin = 'a'\nagent = []", "either"),
            ("require = { a = 1 }\nplugin = 'a'\nmedia_types = ['a b']", "\"a b\""),
            ("require = { a = 1 }\ncore = true", "unknown field"),
        ] {
            assert!(rule(text).unwrap_err().contains(says), "{text}");
        }
    }

    #[test]
    fn a_workload_is_granted_something_exactly_if_all_of_one_rule_holds() {
        let rules = [
            rule("audience = 'x'\nrequire = { job = 'x', space = { name = 'x' } }\nplugin = 'x'").unwrap(),
            rule("require = { job = 'y' }\nagent = ['x']").unwrap(),
        ];
        let mut rng = SmallRng::seed_from_u64(1);
        let mut granted = 0;
        for _ in 0..2_000 {
            let [aud, job, space, wanted] = [(); 4].map(|()| *["x", "y", "xx"].choose(&mut rng).unwrap());
            let issuer = if rng.random_bool(0.8) { "nomad" } else { "other" };
            let claims = json!({ "aud": [aud], "job": job, "space": { "name": space } });
            let plugin = (wanted != "y").then(|| wanted.parse().unwrap());
            let outcome = grant(&rules, (issuer, claims.as_object().unwrap()), plugin.as_ref());
            let holds = [aud, job, space, wanted] == ["x"; 4] || [job, wanted] == ["y"; 2];
            assert_eq!(
                outcome.is_ok(),
                holds && issuer == "nomad",
                "{issuer} {claims} {wanted}: {outcome:?}"
            );
            granted += usize::from(outcome.is_ok_and(|grant| grant.role.plugin() == plugin.as_ref()));
        }
        assert!(granted > 100, "{granted}");
    }
}
