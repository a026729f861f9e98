//! Checks the files that a core reads.

use std::path::Path;

use anyhow::ensure;
use gossamer_server::Settings;

use super::Verdict;
use crate::bundled;
use crate::command::core::join_token;

pub(super) async fn check(file: &Path) -> Verdict {
    let mut settings = Settings::read(file)?;
    bundled::introduce(&mut settings);
    let token = join_token();
    let setup = settings.prepare(token.as_deref())?;
    let warnings = setup.check().await?;
    let mistakes = setup.mistakes(token.as_deref());
    ensure!(mistakes.is_empty(), "{}", mistakes.join("; "));
    Ok(warnings)
}

/// Checks `file` as the only setting of a core, under `key`.
pub(super) async fn check_as(key: &str, file: &Path) -> Verdict {
    let file = toml::Value::from(file.display().to_string());
    let settings: Settings =
        toml::from_str(&format!("mesh = 'check'\ndata = '/nonexistent'\n{key} = {file}"))?;
    Ok(settings.prepare(None)?.check().await?)
}
