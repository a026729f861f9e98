//! The files that belong to a job.

use std::collections::BTreeMap;

/// The files of a job or of a run, by their paths in one directory, which none leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assets(BTreeMap<String, String>);

/// Why a file cannot be an asset.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAsset {
    #[error(
        "{0:?} cannot be the name of an asset: it must be a path inside the directory of assets, and not .env or .secret"
    )]
    Name(String),
    #[error("there are two assets called {0:?}")]
    Duplicate(String),
    #[error(
        "the assets of a job can have {BYTES_MAX} bytes in total: let the task download larger files itself"
    )]
    Size,
}

/// The most bytes that the assets of a job can have. (Developing Optimus plugins, "File Assets")
pub const BYTES_MAX: usize = 5 * 1024 * 1024;

/// The longest file name of Linux file systems.
const NAME_BYTES_MAX: usize = 255;

/// The file with the variables, which a task finds beside its assets.
pub const VARIABLES_FILE: &str = ".env";

/// The same for the variables that are made from secrets.
pub const SECRETS_FILE: &str = ".secret";

impl Assets {
    /// Adds a file.
    ///
    /// # Errors
    ///
    /// See [`InvalidAsset`]. Nothing has changed.
    pub fn add(&mut self, name: String, content: String) -> Result<(), InvalidAsset> {
        check_name(&name)?;
        if self.0.contains_key(&name) {
            return Err(InvalidAsset::Duplicate(name));
        }
        if self.0.values().map(String::len).sum::<usize>() + content.len() > BYTES_MAX {
            return Err(InvalidAsset::Size);
        }
        self.0.insert(name, content);
        Ok(())
    }

    /// Adds each of `files`.
    ///
    /// # Errors
    ///
    /// The error of the first file that cannot be added.
    pub fn collect(files: impl IntoIterator<Item = (String, String)>) -> Result<Self, InvalidAsset> {
        let mut assets = Self::default();
        files.into_iter().try_for_each(|(name, content)| assets.add(name, content))?;
        Ok(assets)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, content)| (name.as_str(), content.as_str()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns an error unless `name` is the path of a file inside a directory.
///
/// # Errors
///
/// [`InvalidAsset::Name`].
pub fn check_name(name: &str) -> Result<(), InvalidAsset> {
    let is_invalid =
        |part: &str| ["", ".", ".."].contains(&part) || part.contains('\0') || part.len() > NAME_BYTES_MAX;
    let first = name.split('/').next().unwrap_or_default();
    if name.split('/').any(is_invalid) || [VARIABLES_FILE, SECRETS_FILE].contains(&first) {
        return Err(InvalidAsset::Name(name.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Assets, BYTES_MAX, InvalidAsset};

    #[test]
    fn assets_have_unique_names_and_stay_in_their_directory() {
        for name in ["", ".", "..", "../x", "/etc/passwd", "a/../../b", "a//b", ".env", "a\0b"] {
            let added = Assets::default().add(name.to_owned(), String::new());
            assert_eq!(added, Err(InvalidAsset::Name(name.to_owned())));
        }
        let twice = ["query.sql", "query.sql"].map(|name| (name.to_owned(), String::new()));
        assert_eq!(Assets::collect(twice), Err(InvalidAsset::Duplicate("query.sql".to_owned())));
    }

    #[test]
    fn assets_are_small() {
        let half = "x".repeat(BYTES_MAX / 2);
        let mut assets = Assets::default();
        assets.add("a".to_owned(), half.clone()).unwrap();
        assets.add("b".to_owned(), half).unwrap();
        assert_eq!(assets.add("c".to_owned(), "x".to_owned()), Err(InvalidAsset::Size));
    }
}
