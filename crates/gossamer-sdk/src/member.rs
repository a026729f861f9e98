//! A member of the mesh that is not a plugin: it makes and answers calls, and its announcements route nothing.

use std::path::Path;

use bytes::Bytes;
use gossamer_cluster::{Cluster, PublishError};
use gossamer_identity::Identity;
pub use gossamer_node::member::Answers;
use gossamer_node::readiness::Check;
use gossamer_wire::Role;
use semver::Version;

use crate::{Options, RunError};

/// A member of the mesh, until it [leaves](Member::leave). It renews its certificate by itself.
#[derive(Debug)]
pub struct Member {
    pub identity: Identity,
    pub cluster: Cluster,
    member: gossamer_node::member::Member,
}

impl Member {
    /// Joins as a workload, with the token in the options, or with the certificate in `data`. Retries until a core
    /// answers.
    pub async fn join(data: &Path, options: &Options, answers: impl Answers) -> Result<Self, RunError> {
        let version = Version::parse(env!("CARGO_PKG_VERSION")).ok();
        let member =
            gossamer_node::member::Member::join(data, options, (Role::Agent, version), answers).await?;
        let views = member.cluster().watch();
        member.health.report(move || match views.borrow().having(&Role::Core).count() {
            0 => vec![Check::failed("cores", "sees no core")],
            cores => vec![Check::ok("cores", format!("sees {cores}"))],
        });
        Ok(Self { identity: member.identity.clone(), cluster: member.cluster().clone(), member })
    }

    /// Gossips the digest of `content`, with which others can pull it. It replaces the previous announcement;
    /// announcing the same content again does nothing.
    pub fn announce(&self, content: Bytes) -> Result<(), PublishError> {
        self.member.announce(content, None)
    }

    /// Tells the others that it leaves.
    pub async fn leave(&self) {
        self.member.leave().await;
    }
}
