//! The unary calls between members, by name.

/// [`crate::PullRequest`] to [`crate::PullResponse`], answered by the node that announces and, for the announcements
/// that it routes by, by a core.
pub const PULL: &str = "pull";

/// [`crate::RenewRequest`] to [`crate::JoinResponse`], answered by cores.
pub const RENEW: &str = "renew";

/// An empty request to [`crate::Routes`], between cores.
pub const ROUTES: &str = "routes";

/// [`crate::DeliveryRequest`] to [`crate::DeliveryResponse`], between cores.
pub const DELIVERY: &str = "delivery";

/// [`crate::Trust`] to [`crate::Trust`], from cores to every member.
pub const TRUST: &str = "trust";

/// [`crate::RenewRequest`] for a core's CA key to a [`crate::JoinResponse`] without a chain, answered by the core that
/// holds the root.
pub const DELEGATE: &str = "delegate";

/// An empty request to the testimony of `gossamer-cluster`, from cores to every node.
pub const DIAGNOSE: &str = "diagnose";

/// [`crate::PullRequest`] for the caller's own announcement to its [`crate::AdmissionStatus`], from plugins to cores.
pub const STANDING: &str = "standing";

/// [`crate::EnrolRequest`] to [`crate::EnrolResponse`], from agents to cores.
pub const ENROL: &str = "enrol";

/// An empty request to [`crate::Processes`], from cores to agents.
pub const PROCESSES: &str = "processes";

/// [`crate::JoinRequest`] to [`crate::JoinResponse`], over [`crate::alpn::JOIN`].
pub const JOIN: &str = "join";

/// [`crate::JoinConfirm`] to [`crate::JoinConfirmed`], over [`crate::alpn::JOIN`].
pub const CONFIRM: &str = "confirm";

/// [`crate::ReattestRequest`] to [`crate::JoinResponse`], over [`crate::alpn::JOIN`].
pub const REATTEST: &str = "reattest";

/// [`crate::WorkloadRequest`] to [`crate::JoinResponse`], over [`crate::alpn::JOIN`].
pub const WORKLOAD: &str = "workload";

/// An empty request to [`crate::CoreDescription`], from every member to cores.
pub const DESCRIBE: &str = "describe";

/// An empty request to [`crate::InboxReport`], from cores to plugins.
pub const INBOX: &str = "inbox";

/// An empty request to [`crate::Findings`], from cores to plugins and agents.
pub const FINDINGS: &str = "findings";

/// [`crate::AdminRequest`] to [`crate::AdminResponse`], between cores.
pub const ADMIN: &str = "admin";

/// The name of a repository to the sequence of the event that the instance has given up there, both as text, from cores
/// to plugins. The answer is empty if no event holds up the repository.
#[doc(hidden)]
pub const GIVE_UP: &str = "give-up";

/// An empty request to [`crate::rollout::Rollouts`], from agents to cores.
#[doc(hidden)]
pub const ROLLOUTS: &str = "rollouts";

/// An empty request to the instances that a core cannot reach, between cores. The answer has the digest of each one's
/// announcement on a line.
#[doc(hidden)]
pub const UNREACHABLE: &str = "unreachable";

/// An empty request to the keys that seal the catalog's secrets, between cores. The answer has 32 bytes for each.
#[doc(hidden)]
pub const SECRET_KEYS: &str = "secret-keys";

/// [`crate::assignment::AssignmentsRequest`] to [`crate::assignment::Assignments`], from agents to cores.
#[doc(hidden)]
pub const ASSIGNMENTS: &str = "assignments";

/// [`crate::assignment::ArchiveRequest`] to the next bytes of the archive, from agents to cores. The answer is empty at
/// the end.
#[doc(hidden)]
pub const ARCHIVE: &str = "archive";

/// An empty request to [`crate::agent_status::AgentStatus`], from cores to agents.
#[doc(hidden)]
pub const AGENT_STATUS: &str = "agent-status";

/// [`crate::agent_status::LogRequest`] to [`crate::agent_status::LogPieces`], from cores to agents.
#[doc(hidden)]
pub const LOG: &str = "log";
