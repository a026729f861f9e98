//! What cores and formats ask each other about guards, as JSON in a POST.

use serde::{Deserialize, Serialize};

use crate::{Order, Verdict, Versions};

/// At a format: from a [`VerdictQuery`] to [`Verdicts`].
pub const VERDICTS_PATH: &str = "/gossamer/v1/verdicts";

/// At a core: from an [`AdvisoryQuery`] to a list of advisories, or null if no source covers the ecosystem.
pub const ADVISORIES_PATH: &str = "/gossamer/v1/advisories";

/// Of each of these bodies.
pub const BYTES_MAX: usize = 64 << 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VerdictQuery {
    /// None to have the sets checked instead.
    pub version: Option<String>,
    pub sets: Vec<Versions>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verdicts {
    /// One for each set.
    pub verdicts: Vec<Verdict>,
    pub mistake: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AdvisoryQuery {
    pub ecosystem: String,
    /// None for all.
    pub packages: Option<Vec<String>>,
}

impl VerdictQuery {
    /// All that the order has to know.
    pub fn versions(&self) -> Vec<String> {
        let all = self.sets.iter().flat_map(Versions::bounds).chain(self.version.as_deref());
        let mut all: Vec<_> = all.map(str::to_owned).collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    pub fn answer(&self, order: &Order) -> Verdicts {
        let mut sets = self.sets.iter();
        match &self.version {
            Some(version) => {
                Verdicts { verdicts: sets.map(|it| it.verdict(version, order)).collect(), mistake: None }
            }
            None => Verdicts { verdicts: Vec::new(), mistake: sets.find_map(|it| it.mistake(order)) },
        }
    }
}
