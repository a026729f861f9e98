//! The output of a run: the logs of its steps, one after the other.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// What is kept of the beginning, and again of the end.
pub(crate) const HALF_BYTES: u64 = 8 << 20;

/// What a run has printed so far from an offset, as far as it is the beginning of [`whole`].
pub(crate) async fn so_far(directory: &Path, from: u64) -> io::Result<Vec<u8>> {
    let directory = directory.to_owned();
    tokio::task::spawn_blocking(move || read(&files(&directory), from..HALF_BYTES)).await?
}

pub(crate) async fn whole(directory: &Path) -> io::Result<Vec<u8>> {
    let directory = directory.to_owned();
    let shortened = move || {
        let files = files(&directory);
        let size: u64 = files.iter().map(|(_, size)| size).sum();
        if size <= 2 * HALF_BYTES {
            return read(&files, 0..size);
        }
        let gap = format!("\n[{} bytes are left out]\n", size - 2 * HALF_BYTES).into_bytes();
        Ok([read(&files, 0..HALF_BYTES)?, gap, read(&files, size - HALF_BYTES..size)?].concat())
    };
    tokio::task::spawn_blocking(shortened).await?
}

/// With their sizes. Their names begin with the positions of their steps.
fn files(directory: &Path) -> Vec<(PathBuf, u64)> {
    let numbered = directory.read_dir().into_iter().flatten().flatten().filter_map(|entry| {
        let position: usize =
            entry.file_name().to_str()?.strip_suffix(".log")?.split('-').next()?.parse().ok()?;
        Some((position, (entry.path(), entry.metadata().ok().filter(std::fs::Metadata::is_file)?.len())))
    });
    numbered.collect::<std::collections::BTreeMap<_, _>>().into_values().collect()
}

fn read(files: &[(PathBuf, u64)], Range { mut start, mut end }: Range<u64>) -> io::Result<Vec<u8>> {
    let mut output = Vec::new();
    for (path, size) in files {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(start.min(*size)))?;
        file.take(end.min(*size).saturating_sub(start)).read_to_end(&mut output)?;
        (start, end) = (start.saturating_sub(*size), end.saturating_sub(*size));
    }
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::{HALF_BYTES, so_far, whole};

    #[tokio::test]
    async fn long_output_keeps_its_beginning_and_its_end() {
        let directory = tempfile::tempdir().unwrap();
        let half = usize::try_from(HALF_BYTES).unwrap();
        for (name, content) in [
            ("10-c.log", "end".to_owned()),
            ("2-b.log", "x".repeat(2 * half)),
            ("0-a.log", "start".to_owned()),
        ] {
            std::fs::write(directory.path().join(name), content).unwrap();
        }
        let (rest, all) =
            (so_far(directory.path(), 3).await.unwrap(), whole(directory.path()).await.unwrap());
        assert!(rest.starts_with(b"rtx") && rest == all[3..half] && all.ends_with(b"xend"));
        assert!(all[half..].starts_with(b"\n[8 bytes are left out]\n"));
    }
}
