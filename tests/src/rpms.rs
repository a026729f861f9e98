//! RPM packages for tests, built without rpmbuild, and a dnf that installs them into its own directory.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use rpm::{BuildConfig, Dependency, FileOptions, PackageBuilder};

use crate::oci::Artifact;
use crate::tool;

/// A package that installs one file, `/opt/NAME`, which contains the version.
#[derive(Clone, Debug)]
pub struct Rpm {
    pub name: String,
    pub version: String,
    pub content: Vec<u8>,
}

/// An OpenPGP key that signs packages, in its own directory.
#[derive(Debug)]
pub struct Packager {
    home: PathBuf,
}

/// dnf on a machine with one repository and a directory as its root.
#[derive(Debug)]
pub struct Dnf {
    program: PathBuf,
    root: PathBuf,
    url: String,
    options: Vec<String>,
}

// === impl Rpm ===

impl Rpm {
    pub fn new(name: &str, version: &str) -> Self {
        Self::with(name, version, format!("{name} {version}\n").into_bytes())
    }

    /// A package whose file contains `data`.
    pub fn with(name: &str, version: &str, data: Vec<u8>) -> Self {
        let file = FileOptions::new(format!("/opt/{name}")).permissions(0o644);
        let mut builder = PackageBuilder::new(name, version, "MIT", "noarch", &format!("{name} for tests"));
        builder
            .using_config(BuildConfig::default().source_date(1_700_000_000))
            .with_file_contents(data, file)
            .unwrap()
            .provides(Dependency::eq(format!("{name}-api"), version))
            .add_changelog_entry("A Tester <t@example.org>", format!("- {version} & <more>"), 1_700_000_000);
        let mut content = Vec::new();
        builder.build().unwrap().write(&mut content).unwrap();
        Self { name: name.to_owned(), version: version.to_owned(), content }
    }

    /// The name of its file.
    pub fn file(&self) -> String {
        format!("{}-{}-1.noarch.rpm", self.name, self.version)
    }

    /// The package as Beskar's command line pushes it.
    pub fn artifact(&self) -> Artifact {
        Artifact {
            config_type: "application/vnd.ciq.rpm.package.v1.config+json",
            layer_type: "application/vnd.ciq.rpm.package.v1.rpm",
            title: self.file(),
            content: self.content.clone(),
        }
    }
}

// === impl Packager ===

impl Packager {
    /// Returns None and prints a line if gpg or rpmsign is not installed.
    pub fn find(home: &Path) -> Option<Self> {
        let gpg = tool::find("gpg")?;
        tool::find("rpmsign")?;
        std::fs::create_dir_all(home).unwrap();
        std::fs::set_permissions(home, std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();
        let new = ["--quick-generate-key", "packager@example.org", "rsa2048", "sign", "never"];
        tool::run(
            Command::new(gpg).arg("--homedir").arg(home).args(["--batch", "--passphrase", ""]).args(new),
        );
        Some(Self { home: home.to_owned() })
    }

    /// ASCII-armoured.
    pub fn public_key(&self) -> String {
        self.export("--export")
    }

    /// ASCII-armoured, in a file.
    pub fn secret_key(&self) -> PathBuf {
        let path = self.home.join("secret.asc");
        std::fs::write(&path, self.export("--export-secret-keys")).unwrap();
        path
    }

    fn export(&self, what: &str) -> String {
        tool::run(Command::new("gpg").arg("--homedir").arg(&self.home).args(["--batch", "--armor", what]))
    }

    /// Writes a detached signature of any file.
    pub fn sign_document(&self, document: &Path, signature: &Path) {
        let sign = ["--batch", "--yes", "--armor", "--detach-sign", "--output"];
        tool::run(
            Command::new("gpg").arg("--homedir").arg(&self.home).args(sign).arg(signature).arg(document),
        );
    }

    pub fn sign(&self, mut rpm: Rpm) -> Rpm {
        let path = self.home.join(rpm.file());
        std::fs::write(&path, &rpm.content).unwrap();
        let home = format!("_gpg_path {}", self.home.display());
        let program = format!("__gpg {}", tool::find("gpg").unwrap().display());
        let defined = [home.as_str(), "_gpg_name packager@example.org", &program];
        let defines = defined.iter().flat_map(|define| ["--define", define]);
        tool::run(Command::new("rpmsign").args(defines).arg("--addsign").arg(&path));
        rpm.content = std::fs::read(path).unwrap();
        rpm
    }

    /// Gives the package a signature of each packager, as rpm 6 does. Earlier versions of rpmsign keep only one.
    pub fn sign_by_all(packagers: &[&Self], mut rpm: Rpm) -> Rpm {
        const MAGIC: u32 = 0x8ead_e801;
        const OPENPGP: u32 = 278;
        const STRING_ARRAY: u32 = 8;
        let offsets =
            rpm::Package::parse(&mut &rpm.content[..]).unwrap().metadata.get_package_segment_offsets();
        let [signatures, header, payload] =
            [offsets.signature_header, offsets.header, offsets.payload].map(|offset| offset as usize);
        let mut texts = Vec::new();
        for packager in packagers {
            let [document, signature] = ["header", "header.asc"].map(|name| packager.home.join(name));
            std::fs::write(&document, &rpm.content[header..payload]).unwrap();
            packager.sign_document(&document, &signature);
            let armoured = std::fs::read_to_string(signature).unwrap();
            texts.extend(armoured.lines().filter(|line| !line.starts_with(['-', '='])).flat_map(str::bytes));
            texts.push(0);
        }
        let index = [MAGIC, 0, 1, texts.len() as u32, OPENPGP, STRING_ARRAY, 0, packagers.len() as u32];
        texts.resize(texts.len().next_multiple_of(8), 0);
        rpm.content.splice(signatures..header, index.into_iter().flat_map(u32::to_be_bytes).chain(texts));
        rpm
    }
}

impl Drop for Packager {
    fn drop(&mut self) {
        tool::output(Command::new("gpgconf").arg("--homedir").arg(&self.home).args(["--kill", "gpg-agent"]));
    }
}

// === impl Dnf ===

impl Dnf {
    /// Returns None and prints a line if dnf is not installed. It changes the owners of files, so it needs root.
    pub fn find(root: &Path, url: &str) -> Option<Self> {
        let program = tool::find("dnf")?;
        let options = ["gpgcheck=0", "repo_gpgcheck=0"].map(|option| format!("--setopt=mesh.{option}"));
        Some(Self { program, root: root.to_owned(), url: url.to_owned(), options: options.into() })
    }

    /// Adds options of the repository, such as `gpgcheck=1`.
    pub fn with(mut self, options: &[&str]) -> Self {
        self.options.extend(options.iter().map(|option| format!("--setopt=mesh.{option}")));
        self
    }

    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.arg(format!("--installroot={}", self.root.display()));
        command.arg(format!("--repofrompath=mesh,{}", self.url)).arg("--repo=mesh");
        command.args(["--releasever=9", "--setopt=reposdir=/dev/null", "--disableplugin=*", "-y"]);
        command.args(&self.options).args(arguments);
        command
    }

    /// Runs dnf; it must succeed.
    pub fn run(&self, arguments: &[&str]) -> String {
        tool::run(&mut self.command(arguments))
    }

    /// Runs dnf and returns its output, whatever its exit code.
    pub fn output(&self, arguments: &[&str]) -> Output {
        tool::output(&mut self.command(arguments))
    }

    /// Content of the file that the package `name` installed, or an empty string if it is not installed.
    pub fn installed(&self, name: &str) -> String {
        std::fs::read_to_string(self.root.join("opt").join(name)).unwrap_or_default()
    }
}
