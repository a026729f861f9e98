//! `gossamer push go`: packs a directory as `golang.org/x/mod/zip` does, and uploads it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use gossamer_oci::escape;
use gossamer_plugin_packages::Go;
use reqwest::Method;
use reqwest::header::CONTENT_LENGTH;
use serde_json::json;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, System, ZipWriter};

use super::progress::Progress;
use crate::api::Api;
use crate::cli::Output;
use crate::command::managed::Managed;
use crate::print;

/// How many ignored files a refusal names.
const NAMED_MAX: usize = 10;

/// go's limit.
const MODULE_BYTES_MAX: u64 = 500 << 20;

pub(super) async fn push(
    api: &Api,
    repository: &str,
    version: &str,
    directory: &Path,
    output: Output,
) -> anyhow::Result<()> {
    let (source, version) = (directory.to_owned(), version.to_owned());
    let (name, zip) = tokio::task::spawn_blocking(move || pack(&source, &version)).await??;
    let repository = Managed::resolve(api, "go", repository).await?;
    let path = format!("/{}/{}", repository.name, escape::path(&name));
    let size = zip.metadata()?.len();
    let progress = Progress::new(1, size);
    let request =
        api.request(Method::PUT, &path).header(CONTENT_LENGTH, size).body(progress.body(zip.into()));
    let answer = progress
        .during(api.send(request))
        .await
        .with_context(|| format!("cannot upload {}", directory.display()))?;
    drop(progress);
    let go_sum = answer.text().await.context("cannot read the core's answer")?;
    match output {
        Output::Text => print!("{go_sum}"),
        Output::Json => print::json(&json!([{ "file": directory, "path": path, "go_sum": go_sum }]))?,
    }
    Ok(())
}

/// The archive, and its name in a repository. `version` may be `MODULE@VERSION`.
fn pack(directory: &Path, version: &str) -> anyhow::Result<(String, File)> {
    ensure!(directory.is_dir(), "{} is not a directory", directory.display());
    let go_mod = read_go_mod(&directory.join("go.mod"))?;
    let (module, version) = match (version.split_once('@'), &go_mod) {
        (Some(both), _) => both,
        (None, Some(text)) => (Go::directive(text, "module").context("go.mod names no module")?, version),
        (None, None) => bail!(
            "{} has no go.mod: give the module's directory, or --version MODULE@VERSION",
            directory.display()
        ),
    };
    let name = Go::zip_name(module, version)?;
    let language = go_mod.as_deref().and_then(|text| Go::directive(text, "go"));
    let mut files = module_files(directory, language.is_some_and(is_since_1_24))?;
    ensure!(!files.is_empty(), "{} has no files", directory.display());
    refuse_ignored(directory, &files)?;
    if let Some(license) = inherited_license(directory) {
        files.entry("LICENSE".into()).or_insert(license);
    }
    Ok((name, write_zip(&format!("{module}@{version}"), &files)?))
}

fn read_go_mod(path: &Path) -> anyhow::Result<Option<String>> {
    let about = match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        about => about.with_context(|| unreadable(path))?,
    };
    ensure!(about.is_file(), "{} must be a regular file: go leaves out links", path.display());
    ensure!(about.len() <= 16 << 20, "{} has more than 16 MiB", path.display());
    Ok(Some(String::from_utf8_lossy(&fs::read(path).with_context(|| unreadable(path))?).into_owned()))
}

/// By their names in the module. The plugin judges the names.
fn module_files(root: &Path, since_1_24: bool) -> anyhow::Result<BTreeMap<String, PathBuf>> {
    let mut files = BTreeMap::new();
    let mut directories = vec![(root.to_owned(), String::new())];
    while let Some((directory, prefix)) = directories.pop() {
        let entries = entries(&directory).with_context(|| unreadable(&directory))?;
        let is_module =
            entries.iter().any(|(name, kind)| kind.is_file() && name.eq_ignore_ascii_case("go.mod"));
        if is_module && !prefix.is_empty() {
            continue;
        }
        for (base, kind) in entries {
            let (path, name) = (directory.join(&base), format!("{prefix}{}", base.to_string_lossy()));
            // In a linked work tree, .git is a file.
            let is_version_control = base == ".git"
                || name == ".hg_archival.txt"
                || (kind.is_dir() && matches!(base.to_str(), Some(".bzr" | ".hg" | ".svn")));
            if is_version_control || is_vendored(&name, since_1_24) {
                continue;
            }
            ensure!(base.to_str().is_some(), "the name of {} is not UTF-8", path.display());
            if kind.is_dir() {
                directories.push((path, format!("{name}/")));
            } else if kind.is_file() {
                files.insert(name, path);
            } else {
                eprintln!("{name:?} is left out: a module has only regular files.");
            }
        }
    }
    Ok(files)
}

fn entries(directory: &Path) -> io::Result<Vec<(std::ffi::OsString, fs::FileType)>> {
    let describe = |entry: fs::DirEntry| Ok((entry.file_name(), entry.file_type()?));
    directory.read_dir()?.map(|entry| entry.and_then(describe)).collect()
}

fn is_since_1_24(language: &str) -> bool {
    let mut numbers = language.split(|letter: char| !letter.is_ascii_digit()).map_while(|n| n.parse().ok());
    (numbers.next(), numbers.next()) >= (Some(1_u32), Some(24))
}

fn is_vendored(name: &str, since_1_24: bool) -> bool {
    if let Some(rest) = name.strip_prefix("vendor/") {
        return rest.contains('/') || (since_1_24 && rest == "modules.txt");
    }
    // For older modules go also drops the files directly in a nested vendor directory, and their hashes depend on that.
    name.split_once("/vendor/").is_some_and(|(_, rest)| !since_1_24 || rest.contains('/'))
}

/// What Git ignores may be a secret, and a version never changes. Leaving it out could lose generated code.
fn refuse_ignored(directory: &Path, files: &BTreeMap<String, PathBuf>) -> anyhow::Result<()> {
    if root_of_checkout(directory).is_none() {
        return Ok(());
    }
    let mut git = Command::new("git");
    git.current_dir(directory).args(["ls-files", "-z", "--others", "--ignored", "--exclude-standard"]);
    let unknown = "cannot ask git which files of this checkout it ignores; push a copy without .git";
    let listed = git.output().context(unknown)?;
    ensure!(listed.status.success(), "{unknown}: {}", String::from_utf8_lossy(&listed.stderr).trim());
    let listed = String::from_utf8_lossy(&listed.stdout);
    let ignored: Vec<_> = listed.split('\0').filter(|name| files.contains_key(*name)).collect();
    ensure!(
        ignored.is_empty(),
        "the module would have {} files that Git ignores, such as {}: remove them, or `git add --force` those that belong in it",
        ignored.len(),
        ignored.get(..NAMED_MAX).unwrap_or(&ignored).join(", ")
    );
    Ok(())
}

fn root_of_checkout(directory: &Path) -> Option<PathBuf> {
    directory.canonicalize().ok()?.ancestors().find(|above| above.join(".git").exists()).map(Path::to_owned)
}

/// go gives a module in a subdirectory the LICENSE at the root of its Git repository.
fn inherited_license(directory: &Path) -> Option<PathBuf> {
    let license = root_of_checkout(directory)?.join("LICENSE");
    license.symlink_metadata().ok()?.is_file().then_some(license)
}

/// Without the files' times and modes, so that the same content gives the same bytes.
fn write_zip(prefix: &str, files: &BTreeMap<String, PathBuf>) -> anyhow::Result<File> {
    let options =
        SimpleFileOptions::DEFAULT.compression_method(CompressionMethod::Deflated).system(System::Unix);
    let mut zip = ZipWriter::new(tempfile::tempfile().context("cannot create a temporary file")?);
    let mut left = MODULE_BYTES_MAX;
    for (name, path) in files {
        zip.start_file(format!("{prefix}/{name}"), options)?;
        let size = File::open(path).and_then(|file| io::copy(&mut file.take(left + 1), &mut zip));
        let size = size.with_context(|| format!("cannot pack {}", path.display()))?;
        left = left.checked_sub(size).with_context(|| format!("with {name}, the module exceeds 500 MiB"))?;
    }
    let mut zip = zip.finish().context("cannot write a temporary file")?;
    zip.rewind()?;
    Ok(zip)
}

fn unreadable(path: &Path) -> String {
    format!("cannot read {}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkout_with_a_file_that_git_ignores_is_refused() {
        let checkout = tempfile::tempdir().unwrap();
        let git = |arguments: &[&str]| {
            assert!(
                Command::new("git").current_dir(&checkout).args(arguments).output().unwrap().status.success()
            );
        };
        let module = checkout.path().join("lib");
        fs::create_dir(&module).unwrap();
        fs::write(checkout.path().join(".gitignore"), ".env\n").unwrap();
        fs::write(module.join("go.mod"), "module example.org/lib\n").unwrap();
        fs::write(module.join(".env"), "").unwrap();
        pack(&module, "v1.0.0").unwrap();
        git(&["init"]);
        assert!(pack(&module, "v1.0.0").unwrap_err().to_string().contains("such as .env"));
        git(&["add", "--force", "lib/.env"]);
        pack(&module, "v1.0.0").unwrap();
    }
}
