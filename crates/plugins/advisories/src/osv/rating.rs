//! Chooses one severity among all that a record states. Pure.

use cvss::Cvss;
use gossamer_guards::Severity;
use serde::Deserialize;

use super::{List, Specific};

#[derive(Deserialize)]
pub(super) struct Score {
    r#type: Option<String>,
    score: String,
}

/// Where a severity comes from, the most trusted last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Basis {
    Cvss2,
    Cvss3,
    Cvss4,
    /// A database keeps old vectors beside the word that it stands for.
    Word,
    /// A distribution knows its builds, and never mends what it finds unimportant.
    Distribution,
}

#[derive(Clone, Copy)]
pub(super) struct Rating(Option<(Basis, Severity)>);

impl Rating {
    pub(super) fn of(scores: List<Score>, specific: &Specific) -> Self {
        let words = [(Basis::Distribution, &specific.urgency), (Basis::Word, &specific.severity)];
        let stated = words.into_iter().filter_map(|(basis, word)| rated(basis, word.as_str()?));
        Self(scores.into_iter().flatten().filter_map(|score| score.rated()).chain(stated).max())
    }

    pub(super) fn of_distribution(word: Option<&str>) -> Self {
        Self(word.and_then(|word| rated(Basis::Distribution, word)))
    }

    /// The other one only if it is more trusted.
    pub(super) fn or(self, other: Self) -> Self {
        let basis = |rating: Self| rating.0.map(|(basis, _)| basis);
        if basis(other) > basis(self) { other } else { self }
    }

    pub(super) fn severity(self) -> Severity {
        self.0.map(|(_, severity)| severity).unwrap_or_default()
    }
}

impl Score {
    fn rated(&self) -> Option<(Basis, Severity)> {
        let score = self.score.trim().trim_end_matches('/');
        let vector = score.parse::<Cvss>().or_else(|_| score.parse().map(Cvss::CvssV20));
        let basis = match &vector {
            _ if self.r#type.as_deref() == Some("Ubuntu") => Basis::Distribution,
            Err(_) => Basis::Word,
            Ok(_) if score.starts_with("CVSS:4") => Basis::Cvss4,
            Ok(_) if score.starts_with("CVSS:3") => Basis::Cvss3,
            Ok(_) => Basis::Cvss2,
        };
        rated(basis, vector.map_or(score, |vector| vector.severity().as_str()))
    }
}

fn rated(basis: Basis, word: &str) -> Option<(Basis, Severity)> {
    let severity = Severity::of_word(word);
    (severity != Severity::Unrated).then_some((basis, severity))
}
