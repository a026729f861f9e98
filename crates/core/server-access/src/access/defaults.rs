//! The defaults that are safer than those of an earlier release. Each could break a configuration that works, so a
//! registry has it only if it was created with it, or an administrator has adopted it.

use super::Access;

/// The catalog stores each by its [`name`](Self::name).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SafeDefault {
    Configure,
    HidingUploads,
    EventLog,
    Metrics,
    Passwords,
    Undo,
    Scans,
    RobotReaders,
    HideMalware,
    TeamNames,
}

impl SafeDefault {
    pub const ALL: [Self; 10] = [
        Self::Configure,
        Self::HidingUploads,
        Self::EventLog,
        Self::Metrics,
        Self::Passwords,
        Self::Undo,
        Self::Scans,
        Self::RobotReaders,
        Self::HideMalware,
        Self::TeamNames,
    ];

    /// None for one that only a later release knows.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|default| default.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Configure => "configure",
            Self::HidingUploads => "hiding-uploads",
            Self::EventLog => "event-log",
            Self::Metrics => "metrics",
            Self::Passwords => "passwords",
            Self::Undo => "undo",
            Self::Scans => "scans",
            Self::RobotReaders => "robot-readers",
            Self::HideMalware => "hide-malware",
            Self::TeamNames => "team-names",
        }
    }

    pub fn effect(self) -> &'static str {
        match self {
            Self::Configure => {
                "Changing a repository's settings takes the right `configure`; `push` is not enough."
            }
            Self::HidingUploads => {
                "An upload is refused if it would hide a package that an upstream has served."
            }
            Self::EventLog => {
                "The event log keeps a million events or 1 GiB, and whatever is not delivered yet."
            }
            Self::Metrics => "Without a login, /metrics leaves out what names teams.",
            Self::Passwords => "A password that users choose for themselves has at least 8 characters.",
            Self::Undo => {
                "What is deleted can be brought back for seven days, and not only until it is collected."
            }
            Self::Scans => {
                "A scan replaces the earlier ones with its key, and a scanner's pull counts as no download."
            }
            Self::RobotReaders => "`--readers authenticated` includes the robots of teams.",
            Self::HideMalware => {
                "Indexes leave out an upstream's versions that are refused as malware or by a block."
            }
            Self::TeamNames => {
                "A new team `shop` also owns repositories such as npm/shop-all, in every format."
            }
        }
    }
}

#[doc(hidden)]
impl Access {
    /// Whether the catalog has it. A key of the configuration may still decide otherwise.
    pub fn has_default(&self, default: SafeDefault) -> bool {
        self.rules.load().managed.defaults.contains(&default)
    }

    pub(super) fn update_includes_configure(&self) -> bool {
        let configured = self.rules.load().settings.update_includes_configure;
        configured.unwrap_or_else(|| !self.has_default(SafeDefault::Configure))
    }
}
