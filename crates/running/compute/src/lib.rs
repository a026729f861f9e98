#![doc = include_str!("../README.md")]

mod batch;
mod error;
mod http;
mod kubernetes;
mod manifest;
mod nomad;
mod pod_log;
mod provider;
mod step;
#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;

pub use error::Error;
pub use provider::{Cursor, Parameters, Provider, Registration, Sink, State, Status, Stream};

/// A scheduler that runs manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    Nomad,
    Kubernetes,
    AwsBatch,
}

impl Kind {
    const ALL: [Self; 3] = [Self::Nomad, Self::Kubernetes, Self::AwsBatch];

    /// Finds the scheduler and the user's credentials as the scheduler's own command does.
    pub async fn connect(self) -> Result<Box<dyn Provider>, Error> {
        Ok(match self {
            Self::Nomad => Box::new(nomad::Nomad::from_env()?),
            Self::Kubernetes => Box::new(kubernetes::Kubernetes::from_env().await?),
            Self::AwsBatch => Box::new(batch::Batch::from_env().await?),
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nomad => "nomad",
            Self::Kubernetes => "kubernetes",
            Self::AwsBatch => "aws-batch",
        })
    }
}

impl FromStr for Kind {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let known = Self::ALL.into_iter().find(|kind| kind.to_string() == text);
        known.ok_or_else(|| Error::Settings("the providers are nomad, kubernetes and aws-batch".to_owned()))
    }
}
