//! A command that the console offers. The console fills in its templates. Pure.

use serde::{Deserialize, Serialize};

use super::keys::Keys;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Command {
    title: String,
    step: Step,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    /// With it, the text is lines of this file.
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Step {
    Login,
    Setup,
    #[default]
    Use,
    Publish,
}

impl Command {
    pub(super) fn read(keys: &mut Keys) -> Result<Self, String> {
        Ok(Self {
            title: keys.title("title")?,
            step: keys.optional("step")?.unwrap_or_default(),
            text: template(keys, "text")?.ok_or("text: it is missing")?,
            note: template(keys, "note")?,
            file: template(keys, "file")?,
        })
    }
}

fn template(keys: &mut Keys, key: &str) -> Result<Option<String>, String> {
    let Some(text) = keys.optional::<String>(key)? else { return Ok(None) };
    // A terminal would act on them, unseen on the page.
    if text.contains(|character: char| character.is_control() && character != '\n') {
        return Err(format!("{key}: it can have no control characters but line feeds"));
    }
    let open = text.split('{').skip(1).try_fold(0_usize, |open, rest| {
        (open + usize::from(rest.starts_with("if "))).checked_sub(usize::from(rest.starts_with("end}")))
    });
    if open != Some(0) {
        return Err(format!("{key}: each {{if …}} needs one {{end}}"));
    }
    Ok(Some(text))
}
