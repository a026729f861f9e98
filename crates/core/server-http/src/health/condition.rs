//! One thing that a core knows of its own health. `/readyz`, `gossamer doctor` and the metrics all show these. Pure.

use gossamer_wire::Finding;

use super::Check;

#[derive(Clone, Debug)]
pub(crate) struct Condition {
    /// Anyone may read it.
    pub(crate) check: Check,
    /// Whether downloads work although the check fails.
    spares_reads: bool,
    /// For operators. A check that fails has one, unless the core is only starting or stopping.
    pub(crate) finding: Option<Finding>,
}

impl Condition {
    /// A check whose failure ends by itself, and is no problem.
    pub(super) fn transient(check: Check) -> Self {
        Self { check, spares_reads: false, finding: None }
    }

    pub(super) fn with_finding(check: Check, cause: &str, evidence: impl Into<String>, advice: &str) -> Self {
        Self { check, spares_reads: false, finding: Some(Finding::new(cause, vec![evidence.into()], advice)) }
    }

    pub(super) fn sparing_reads(self) -> Self {
        Self { spares_reads: true, ..self }
    }

    pub(crate) fn allows_reads(&self) -> bool {
        self.check.ok || self.spares_reads
    }
}

impl From<Check> for Condition {
    fn from(check: Check) -> Self {
        if check.ok {
            return Self::transient(check);
        }
        let evidence = format!("{}: {}", check.name, check.detail);
        // Fault `core-unready`: A core fails `/readyz` for a reason that has no finding of its own, such as a wrong
        // clock.
        Self::with_finding(check, "core-unready", evidence, "Look at the log of this core, and at its clock.")
    }
}
