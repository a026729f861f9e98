//! The files that a set-up changes. None is written before all changes are known.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use gossamer_disk::{Readers, ReplaceOptions};

#[derive(Default)]
pub(super) struct Files {
    texts: BTreeMap<PathBuf, Text>,
    copies: BTreeMap<PathBuf, Vec<u8>>,
}

struct Text {
    /// With line feeds alone.
    content: String,
    has_carriage_returns: bool,
    is_secret: bool,
}

impl Files {
    /// The text to change, which is empty for a new file.
    pub(super) fn public(&mut self, path: &Path) -> anyhow::Result<&mut String> {
        self.open(path, false)
    }

    /// The same for a file that only its owner may then read.
    pub(super) fn secret(&mut self, path: &Path) -> anyhow::Result<&mut String> {
        self.open(path, true)
    }

    pub(super) fn put(&mut self, path: &Path, content: Vec<u8>) {
        self.copies.insert(path.to_owned(), content);
    }

    pub(super) fn open(&mut self, path: &Path, is_secret: bool) -> anyhow::Result<&mut String> {
        let text = match self.texts.entry(path.to_owned()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(read(path).with_context(|| format!("cannot read {}", path.display()))?)
            }
        };
        text.is_secret |= is_secret;
        Ok(&mut text.content)
    }

    pub(super) fn write(self) -> anyhow::Result<Vec<PathBuf>> {
        let texts =
            self.texts.into_iter().filter(|(_, text)| !text.content.is_empty()).map(|(path, text)| {
                let content =
                    if text.has_carriage_returns { text.content.replace('\n', "\r\n") } else { text.content };
                (path, content.into_bytes(), text.is_secret)
            });
        let mut written = Vec::new();
        for (path, content, is_secret) in
            self.copies.into_iter().map(|(path, content)| (path, content, false)).chain(texts)
        {
            write(&path, &content, is_secret).with_context(|| format!("cannot write {}", path.display()))?;
            written.push(path);
        }
        Ok(written)
    }
}

fn read(path: &Path) -> io::Result<Text> {
    let bytes = match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        // A client's variable may name /dev/null.
        Ok(found) if !found.is_file() => return Err(io::Error::other("it is no regular file")),
        Ok(_) | Err(_) => fs::read(path)?,
    };
    // Written back in another encoding, it could mean something else to its client.
    let text = String::from_utf8(bytes).map_err(|_| io::Error::other("save it as UTF-8 first"))?;
    let content = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    Ok(Text { content, has_carriage_returns: text.contains("\r\n"), is_secret: false })
}

fn write(path: &Path, content: &[u8], is_secret: bool) -> io::Result<()> {
    // People link these files into a directory of their own.
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let Ok(present) = fs::metadata(&path) else {
        return gossamer_disk::replace(
            &path,
            content,
            if is_secret { Readers::Owner } else { Readers::Everybody },
        );
    };
    ReplaceOptions::new(Readers::Owner).keep_owner().replace(&path, content)?;
    if is_secret { Ok(()) } else { fs::set_permissions(&path, present.permissions()) }
}
