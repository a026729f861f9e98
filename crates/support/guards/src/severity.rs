//! How grave a flaw is.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    #[default]
    Unrated,
    Low,
    Medium,
    High,
    Critical,
    Malware,
}

impl Severity {
    /// From the word of a database or a scanner.
    pub fn of_word(word: &str) -> Self {
        match word.to_ascii_lowercase().as_str() {
            "none" | "negligible" | "unimportant" | "low" => Self::Low,
            "medium" | "moderate" => Self::Medium,
            "high" | "important" => Self::High,
            "critical" => Self::Critical,
            _ => Self::Unrated,
        }
    }

    /// Whether a guard that refuses this severity also refuses `other`. Whatever rating an unrated vulnerability may
    /// get, it is at least low.
    pub fn includes(self, other: Self) -> bool {
        match self {
            Self::Unrated => other == Self::Unrated,
            Self::Low => true,
            Self::Medium | Self::High | Self::Critical | Self::Malware => other >= self,
        }
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
