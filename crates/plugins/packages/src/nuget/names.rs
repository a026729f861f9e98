//! A version has two files: `ID/VERSION/ID.VERSION.nupkg` and `ID/VERSION/ID.nuspec`, all in lower case. Pure.

use gossamer_format::{Error, File, Result, escape};

use super::version::Version;

const ID_CHARS_MAX: usize = 128;

/// One version of a package.
pub(super) struct Identity {
    id: String,
    version: Version,
}

impl Identity {
    pub(super) fn parse(typed_id: &str, version: &str) -> Result<Self> {
        Ok(Self { id: id(typed_id)?, version: Version::parse(version)? })
    }

    pub(super) fn package(&self) -> File {
        self.file(&format!("{}.nupkg", self.version.in_paths()))
    }

    pub(super) fn manifest(&self) -> File {
        self.file("nuspec")
    }

    fn file(&self, ending: &str) -> File {
        let id = &self.id;
        let version = self.version.in_paths();
        let mut file = File::new(format!("{id}/{version}/{id}.{ending}"), id, version);
        if self.version.is_pre_release() {
            file.group = "pre-release".into();
        }
        file
    }
}

/// In lower case.
pub(super) fn id(typed: &str) -> Result<String> {
    let is_word =
        |word: &str| !word.is_empty() && word.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    if typed.chars().count() > ID_CHARS_MAX || !typed.split(['.', '-']).all(is_word) {
        return Err(Error::invalid(format!(
            "{typed:?} is no id of a package, which has words with . or - between them"
        )));
    }
    Ok(typed.to_lowercase())
}

pub(super) fn is_package(file: &File) -> bool {
    file.name.ends_with(".nupkg")
}

pub(super) fn is_file(name: &str) -> bool {
    name.ends_with(".nupkg") || name.ends_with(".nuspec")
}

pub(super) fn registration_url(url: &str, file: &File, document: &str) -> String {
    format!("{url}/v3/registration/{}/{document}.json", escape::path(&file.package))
}
