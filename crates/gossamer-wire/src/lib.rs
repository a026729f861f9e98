#![doc = include_str!("../README.md")]

mod admission_status;
mod agent_announcement;
#[doc(hidden)]
pub mod agent_status;
pub mod alpn;
mod announcement;
#[doc(hidden)]
pub mod assignment;
#[doc(hidden)]
pub mod backlog;
pub mod batch;
mod codec;
pub mod contents;
mod cores;
mod delivery;
mod enrol;
mod error;
pub mod event;
mod events_wanted;
pub mod feed;
mod findings;
mod generation;
pub mod handshake;
mod inbox_report;
mod join;
mod mesh_name;
pub mod method;
mod node_id;
mod policy;
mod processes;
mod proto;
mod pull;
mod record;
mod role;
#[doc(hidden)]
pub mod rollout;
mod routes;
#[doc(hidden)]
pub mod summary;
mod trust;
mod workload;

pub use admission_status::AdmissionStatus;
pub use agent_announcement::{AgentAnnouncement, DriverReport};
pub use announcement::Announcement;
pub use cores::{AdminRequest, AdminResponse, CoreDescription};
pub use delivery::{DeliveryRequest, DeliveryResponse};
pub use enrol::{EnrolRequest, EnrolResponse};
pub use error::{InvalidMessage, Malformed};
pub use events_wanted::EventsWanted;
pub use findings::{Finding, Findings};
pub use generation::Generation;
pub use inbox_report::{InboxReport, StuckEvent};
pub use join::{JoinConfirm, JoinConfirmed, JoinRequest, JoinResponse, ReattestRequest, RenewRequest};
pub use mesh_name::{InvalidMeshName, MeshName};
pub use node_id::{InvalidNodeId, NodeId};
pub use policy::Policy;
pub use processes::{Process, Processes};
pub use pull::{PullRequest, PullResponse};
pub use record::Record;
pub use role::Role;
pub use routes::{LastGood, MediaTypeClaim, PluginRoute, Routes, VersionPlan};
pub use trust::{Eviction, Trust};
pub use workload::WorkloadRequest;

#[cfg(test)]
#[path = "../../../tests/compat/golden.rs"]
mod golden;
#[cfg(test)]
mod golden_tests;
#[cfg(test)]
mod tests;
