//! What the catalog's record of a repository has for its format. The JSON of these types is a stored format.

use gossamer_keep::KeepRule;
use gossamer_oci::Digest;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Form, Settings};

const OF_ANOTHER_KIND: &str = "they are those of another kind of repository";

/// Each section is replaced as a whole, and has a revision of its own.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Sections {
    /// The upstream, the members and the options.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<Section>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clean_up: Option<Section>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Section {
    /// The digest of its [stub](crate::stub).
    pub revision: Digest,
    pub setting: Setting,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Setting {
    Packages(Box<Settings>),
    /// Beskar's properties, whole: its calls have some that [`Settings`] lack.
    Mirror(Value),
    Keep(KeepRule),
    Unreadable(Unreadable),
}

/// Defaults are no substitute for such settings, since they may allow more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unreadable {
    pub reason: String,
    /// The manifest that had them, and then its layers.
    pub original: Vec<String>,
}

// === impl Sections ===

impl Sections {
    pub fn is_empty(&self) -> bool {
        self.content.is_none() && self.clean_up.is_none()
    }

    pub fn get(&self, form: Form) -> Option<&Section> {
        if form == Form::CleanUp { self.clean_up.as_ref() } else { self.content.as_ref() }
    }

    pub fn set(&mut self, form: Form, section: Option<Section>) {
        let own = if form == Form::CleanUp { &mut self.clean_up } else { &mut self.content };
        *own = section;
    }

    /// None also if they cannot be read.
    pub fn packages(&self) -> Option<&Settings> {
        self.content.as_ref()?.setting.packages().ok()
    }

    /// Whether the rule of a pattern or a team does not apply. One that cannot be read deletes nothing.
    pub fn has_own_rule(&self) -> bool {
        self.clean_up.as_ref().is_some_and(|section| section.setting.keep() != Ok(&KeepRule::default()))
    }

    /// Says which of them cannot be read, why, and how to replace it.
    pub fn damage(&self) -> Option<String> {
        let reason = |section: &Option<Section>| match &section.as_ref()?.setting {
            Setting::Unreadable(unreadable) => Some(unreadable.reason.clone()),
            Setting::Packages(_) | Setting::Mirror(_) | Setting::Keep(_) => None,
        };
        if let Some(reason) = reason(&self.content) {
            return Some(format!(
                "its settings cannot be read ({reason}): apply a file that has all of them, or for a mirror use `gossamer repo set --force`"
            ));
        }
        reason(&self.clean_up).map(|reason| {
            format!("its clean-up cannot be read ({reason}): set it again with `gossamer repo keep`")
        })
    }
}

// === impl Setting ===

impl Setting {
    /// For settings of which nothing is left.
    pub fn lost(reason: &str) -> Self {
        Self::Unreadable(Unreadable { reason: reason.to_owned(), original: Vec::new() })
    }

    /// The error is the reason why they cannot be read.
    pub fn packages(&self) -> Result<&Settings, &str> {
        if let Self::Packages(settings) = self { Ok(settings) } else { Err(self.reason()) }
    }

    pub fn properties(&self) -> Result<&Value, &str> {
        if let Self::Mirror(properties) = self { Ok(properties) } else { Err(self.reason()) }
    }

    pub fn keep(&self) -> Result<&KeepRule, &str> {
        if let Self::Keep(rule) = self { Ok(rule) } else { Err(self.reason()) }
    }

    fn reason(&self) -> &str {
        if let Self::Unreadable(unreadable) = self { &unreadable.reason } else { OF_ANOTHER_KIND }
    }
}
