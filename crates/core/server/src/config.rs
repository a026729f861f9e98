//! The configuration of a core, for programs that run one. `docs/reference/settings.md` has every key of its file.

pub use crate::compat::config::{Additions, Cluster, Config, ConfigFile, Gateway, Names, Policies, Registry};
pub use crate::gateway::BlobAnswers;
pub use crate::settings::{Ca, ConfigError};
