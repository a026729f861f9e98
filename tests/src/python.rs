//! Python packages that tests publish, and the programs of the Python ecosystem that publish and install them.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::tool;

/// A distribution: its name and content.
#[derive(Clone, Debug)]
pub struct Distribution {
    pub project: String,
    pub version: String,
    pub file: String,
    pub content: Vec<u8>,
}

/// A build backend (PEP 517) without dependencies that packs the files next to it into a wheel.
const BACKEND: &str = r#"
import base64, hashlib, os, zipfile
def build_wheel(directory, settings=None, metadata=None):
    fields = dict(line.split(": ") for line in open("PKG-INFO").read().split("\n\n")[0].splitlines())
    stem = f"{fields['Name']}-{fields['Version']}"
    files = {f"{fields['Name']}.py": open(f"{fields['Name']}.py").read(),
             f"{stem}.dist-info/METADATA": open("PKG-INFO").read(),
             f"{stem}.dist-info/WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n"}
    files[f"{stem}.dist-info/RECORD"] = "".join(f"{name},,\n" for name in files) + f"{stem}.dist-info/RECORD,,\n"
    with zipfile.ZipFile(os.path.join(directory, f"{stem}-py3-none-any.whl"), "w") as wheel:
        for name, content in files.items():
            wheel.writestr(name, content)
    return f"{stem}-py3-none-any.whl"
"#;

pub fn metadata(project: &str, version: &str, requires: &[&str]) -> String {
    let requires: String = requires.iter().map(|wanted| format!("Requires-Dist: {wanted}\n")).collect();
    format!("Metadata-Version: 2.1\nName: {project}\nVersion: {version}\n{requires}\nFor a test.\n")
}

fn module(project: &str, version: &str) -> String {
    format!("what = '{project} {version}'\n")
}

// === impl Distribution ===

impl Distribution {
    /// A wheel with one module that has the name of the project and whose `what` contains project and version.
    pub fn wheel(project: &str, version: &str, requires: &[&str]) -> Self {
        Self::wheel_with(project, version, requires, &[])
    }

    /// The same with a data file, if `data` is not empty.
    pub fn wheel_with(project: &str, version: &str, requires: &[&str], data: &[u8]) -> Self {
        let information = format!("{project}-{version}.dist-info");
        let files = [
            (format!("{project}.py"), module(project, version)),
            (format!("{information}/METADATA"), metadata(project, version, requires)),
            (
                format!("{information}/WHEEL"),
                "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n".to_owned(),
            ),
        ];
        let mut record: String = files.iter().map(|(name, _)| format!("{name},,\n")).collect();
        if !data.is_empty() {
            record.push_str(&format!("{project}.bin,,\n"));
        }
        let record = (format!("{information}/RECORD"), format!("{record}{information}/RECORD,,\n"));
        let mut zip = ZipWriter::new(std::io::Cursor::new(Vec::new()));
        for (name, content) in files.iter().chain([&record]) {
            zip.start_file(name.as_str(), SimpleFileOptions::default()).unwrap();
            zip.write_all(content.as_bytes()).unwrap();
        }
        if !data.is_empty() {
            zip.start_file(format!("{project}.bin"), SimpleFileOptions::default()).unwrap();
            zip.write_all(data).unwrap();
        }
        let content = zip.finish().unwrap().into_inner();
        Self::new(project, version, "-py3-none-any.whl", content)
    }

    /// A source distribution of the same, which contains its own build backend.
    pub fn source(project: &str, version: &str) -> Self {
        let toml = "[build-system]\nrequires = []\nbuild-backend = \"backend\"\nbackend-path = [\".\"]\n";
        let files = [
            ("PKG-INFO", metadata(project, version, &[])),
            ("pyproject.toml", toml.to_owned()),
            ("backend.py", BACKEND.to_owned()),
            (&format!("{project}.py"), module(project, version)),
        ];
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (name, content) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            header.set_mode(0o644);
            let path = format!("{project}-{version}/{name}");
            tar.append_data(&mut header, path, content.as_bytes()).unwrap();
        }
        Self::new(project, version, ".tar.gz", tar.into_inner().unwrap().finish().unwrap())
    }

    fn new(project: &str, version: &str, ending: &str, content: Vec<u8>) -> Self {
        let file = format!("{project}-{version}{ending}");
        Self { project: project.to_owned(), version: version.to_owned(), file, content }
    }

    /// The form that `twine` and similar programs post, and its content type.
    pub fn form(&self) -> (String, Vec<u8>) {
        const BOUNDARY: &str = "a-boundary-of-the-test";
        let Self { project, version, file, content } = self;
        let mut form = Vec::new();
        for (name, value) in [(":action", "file_upload"), ("name", project), ("version", version)] {
            let field =
                format!("--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
            form.extend(field.into_bytes());
        }
        let head = format!(
            "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"content\"; filename=\"{file}\"\r\n\r\n"
        );
        form.extend(head.into_bytes());
        form.extend(content);
        form.extend(format!("\r\n--{BOUNDARY}--\r\n").into_bytes());
        (format!("multipart/form-data; boundary={BOUNDARY}"), form)
    }

    /// Writes the file into a directory, for programs that upload it.
    pub fn write_to(&self, directory: &Path) -> PathBuf {
        std::fs::create_dir_all(directory).unwrap();
        let path = directory.join(&self.file);
        std::fs::write(&path, &self.content).unwrap();
        path
    }
}

/// One of `pip`, `uv` and `twine`, without this machine's configuration for it. None if it is not installed.
pub fn program(name: &str) -> Option<Command> {
    let mut command = Command::new(tool::find_python(name)?);
    for (variable, _) in std::env::vars_os() {
        let text = variable.to_string_lossy();
        if ["PIP_", "UV_", "TWINE_", "PYTHON"].iter().any(|prefix| text.starts_with(prefix)) {
            command.env_remove(&variable);
        }
    }
    command.env("PIP_CONFIG_FILE", "/dev/null").env("PIP_DISABLE_PIP_VERSION_CHECK", "1");
    command.env("UV_NO_CONFIG", "1").env("UV_PYTHON_DOWNLOADS", "never").env("NO_PROXY", "*");
    Some(command)
}
