//! Nodes that join with the identity which their platform gave them: a JWT of Kubernetes, Nomad or any OIDC issuer.

mod rules;

use bytes::Bytes;
use gossamer_access::jws::{Refused, Unverified};
use gossamer_access::oidc::{self, InvalidIssuer, Issuers};
use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_identity::{Grant, SigningRequest};
use gossamer_oci::PluginName;
use gossamer_server_base::{info, warn};
use gossamer_wire::WorkloadRequest;
use serde::Deserialize;
use time::OffsetDateTime;

use super::Issuer;
use super::error::CertificateError;
pub use rules::Rule;

/// The `[join]` table.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Config {
    pub issuers: Vec<oidc::Issuer>,
    pub rules: Vec<Rule>,
}

/// Why the `[join]` table cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidJoin {
    #[error(transparent)]
    Issuer(#[from] InvalidIssuer),
    #[error("a rule names the issuer {0:?}, which is not in join.issuers")]
    UnknownIssuer(String),
    #[error("a rule asks for the audience {0:?}, which its issuer does not accept")]
    UnknownAudience(String),
}

/// Who may join without a token, and as what.
#[derive(Debug, Default)]
pub struct Workloads {
    issuers: Issuers,
    rules: Vec<Rule>,
}

impl Config {
    pub fn open(&self) -> Result<Workloads, InvalidJoin> {
        for rule in &self.rules {
            let issuer = self.issuers.iter().find(|issuer| issuer.name == rule.issuer);
            let issuer = issuer.ok_or_else(|| InvalidJoin::UnknownIssuer(rule.issuer.clone()))?;
            if let Some(audience) =
                rule.audience.as_ref().filter(|audience| !issuer.audience.contains(audience))
            {
                return Err(InvalidJoin::UnknownAudience(audience.clone()));
            }
        }
        let issuers = Issuers::of_workloads(self.issuers.clone())?;
        Ok(Workloads { issuers, rules: self.rules.clone() })
    }
}

impl Workloads {
    /// What the holder of `token` is granted, and its subject.
    async fn grant(&self, token: &str, plugin: Option<&PluginName>) -> Result<(Grant, String), Refusal> {
        let forbidden = |reason: String| Refusal::new(RefusalKind::Forbidden, reason);
        if self.rules.is_empty() {
            return Err(forbidden("this core has no join.rules, so nodes need a join token".to_owned()));
        }
        let token = Unverified::parse(token)
            .map_err(|why| forbidden(format!("the workload's token is refused: {why}")))?;
        let now = u64::try_from(OffsetDateTime::now_utc().unix_timestamp()).unwrap_or_default();
        let holder = self.issuers.verify(&token, now).await.map_err(|why| {
            // Keys may be fetched later, and the platform may replace the token.
            let may_pass = matches!(why, Refused::NoKeys | Refused::Key | Refused::Early | Refused::Expired);
            let kind = if may_pass { RefusalKind::Unavailable } else { RefusalKind::Forbidden };
            let [iss, aud] =
                ["iss", "aud"].map(|claim| token.claims().get(claim).cloned().unwrap_or_default());
            let claims: String = format!("iss {iss}, aud {aud}").chars().take(256).collect();
            Refusal::new(kind, format!("the workload's token ({claims}) is refused by join.issuers: {why}"))
        })?;
        let grant = rules::grant(&self.rules, (&holder.issuer, token.claims()), plugin).map_err(forbidden)?;
        Ok((grant, holder.subject))
    }
}

impl Issuer {
    pub fn admit_workloads(&self, workloads: Workloads) {
        self.state.workloads.store(workloads.into());
    }

    pub(super) async fn join_workload(&self, request: &[u8]) -> Result<Bytes, Refusal> {
        let WorkloadRequest { token, csr, plugin } =
            WorkloadRequest::decode(request).map_err(|error| CertificateError::from(error).refuse())?;
        let granted = self.state.workloads.load_full().grant(&token, plugin.as_ref()).await;
        let (grant, subject) = granted.inspect_err(|refusal| {
            metrics::counter!("gossamer_identity_refused_total").increment(1);
            warn!(%refusal, "No certificate issued");
        })?;
        let grant = self.completed(grant).map_err(|reason| {
            warn!(reason, "No certificate issued, because an entry of join.rules grants too much");
            Refusal::new(
                RefusalKind::Forbidden,
                format!("correct the workload's entry of join.rules: {reason}"),
            )
        })?;
        self.answer(move |state| {
            let request = SigningRequest::parse(&csr)?;
            state.admit(request.node())?;
            let issued = state.issue("workload", &request, request.node(), &grant)?;
            info!(node = %request.node(), role = %grant.role, subject, "Workload joins");
            Ok(state.response(&issued).encode())
        })
        .await
    }
}
