//! How the suite speaks to each format: one package, `demo`, whose versions are numbered.

use gossamer_test_stores::packages;
use gossamer_tests::python::Distribution;
use gossamer_tests::rpms::Rpm;
use reqwest::Method;

/// Paths are relative to a repository.
pub(super) struct Format {
    pub(super) name: &'static str,
    /// The package, as the management API names it.
    pub(super) package: &'static str,
    /// What comes before `1.2.0` in a version.
    pub(super) version_prefix: &'static str,
    /// The file of a version. A note makes its content differ.
    pub(super) content: fn(version: &str, note: &str) -> Vec<u8>,
    pub(super) upload: fn(version: &str, content: Vec<u8>) -> Upload,
    /// Where clients download a version.
    pub(super) file: fn(version: &str) -> String,
    /// The document that lists the versions.
    pub(super) index: &'static str,
    /// If that document only names a list that is compressed with gzip, the path of the list.
    pub(super) list_in_index: fn(index: &str) -> Option<String>,
    /// What another repository takes as its upstream.
    pub(super) root: &'static str,
    /// If one index lists all packages, another package, which keeps that index from becoming empty.
    pub(super) neighbour: Option<fn() -> Upload>,
}

pub(super) struct Upload {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) content_type: String,
    pub(super) body: Vec<u8>,
}

pub(super) const NPM: Format = Format {
    name: "npm",
    package: "demo",
    version_prefix: "",
    content: |version, note| packages::npm_tarball("demo", version, note),
    upload: |version, content| {
        put("demo", packages::npm_publish("demo", version, &content).to_string().into())
    },
    file: |version| format!("demo/-/demo-{version}.tgz"),
    index: "demo",
    list_in_index: |_| None,
    root: "",
    neighbour: None,
};

pub(super) const MAVEN: Format = Format {
    name: "maven",
    package: "org.example:demo",
    version_prefix: "",
    content: |version, note| {
        let more = format!("<packaging>pom</packaging><name>{note}</name>");
        packages::pom("org.example", "demo", version, &more).into()
    },
    upload: |version, content| put(&pom_path(version), content),
    file: pom_path,
    index: "org/example/demo/maven-metadata.xml",
    list_in_index: |_| None,
    root: "",
    neighbour: None,
};

pub(super) const APT: Format = Format {
    name: "apt",
    package: "demo",
    version_prefix: "",
    content: |version, note| packages::deb("demo", version, note),
    upload: |_, content| put("upload", content),
    file: |version| format!("pool/stable/-/main/demo/demo_{version}_all.deb"),
    index: "dists/stable/main/binary-amd64/Packages",
    list_in_index: |_| None,
    root: "",
    neighbour: Some(|| put("upload", packages::deb("other", "7.0.0", ""))),
};

pub(super) const CARGO: Format = Format {
    name: "cargo",
    package: "demo",
    version_prefix: "",
    content: |version, note| packages::crate_archive("demo", version, note),
    upload: |version, content| put("api/v1/crates/new", packages::cargo_publish("demo", version, &content)),
    file: |version| format!("api/v1/crates/demo/{version}/download"),
    index: "index/de/mo/demo",
    list_in_index: |_| None,
    root: "index/",
    neighbour: None,
};

pub(super) const GO: Format = Format {
    name: "go",
    package: "example.org/demo",
    version_prefix: "v",
    content: |version, note| packages::go_zip("example.org/demo", version, note),
    upload: |version, content| put(&zip_path(version), content),
    file: zip_path,
    index: "example.org/demo/@v/list",
    list_in_index: |_| None,
    root: "",
    neighbour: None,
};

pub(super) const NUGET: Format = Format {
    name: "nuget",
    package: "demo",
    version_prefix: "",
    content: |version, note| packages::nupkg("Demo", version, &format!("<title>{note}</title>")),
    upload: |_, content| put("v3/package", content),
    file: |version| format!("v3/content/demo/{version}/demo.{version}.nupkg"),
    index: "v3/content/demo/index.json",
    list_in_index: |_| None,
    root: "v3/index.json",
    neighbour: None,
};

pub(super) const GEMS: Format = Format {
    name: "gems",
    package: "demo",
    version_prefix: "",
    content: |version, note| packages::gem("demo", version, note),
    upload: |_, content| Upload { method: Method::POST, ..put("api/v1/gems", content) },
    file: |version| format!("gems/demo-{version}.gem"),
    index: "info/demo",
    list_in_index: |_| None,
    root: "",
    neighbour: Some(|| Upload {
        method: Method::POST,
        ..put("api/v1/gems", packages::gem("other", "7.0.0", ""))
    }),
};

pub(super) const HELM: Format = Format {
    name: "helm",
    package: "demo",
    version_prefix: "",
    content: |version, note| packages::chart("demo", version, note),
    upload: |version, content| put(&format!("demo-{version}.tgz"), content),
    file: |version| format!("charts/demo-{version}.tgz"),
    index: "index.yaml",
    list_in_index: |_| None,
    root: "",
    neighbour: Some(|| put("other-7.0.0.tgz", packages::chart("other", "7.0.0", ""))),
};

pub(super) const PYPI: Format = Format {
    name: "pypi",
    package: "demo",
    version_prefix: "",
    content: |version, note| Distribution::wheel_with("demo", version, &[], note.as_bytes()).content,
    upload: |version, content| {
        let (content_type, body) =
            Distribution { content, ..Distribution::wheel("demo", version, &[]) }.form();
        Upload { method: Method::POST, path: String::new(), content_type, body }
    },
    file: |version| format!("simple/demo/demo-{version}-py3-none-any.whl"),
    index: "simple/demo/",
    list_in_index: |_| None,
    root: "simple/",
    neighbour: None,
};

pub(super) const YUM: Format = Format {
    name: "yum",
    package: "demo",
    version_prefix: "",
    content: |version, note| Rpm::with("demo", version, note.into()).content,
    upload: |version, content| put(&rpm_path(version), content),
    file: rpm_path,
    index: "repo/repodata/repomd.xml",
    list_in_index: |index| {
        index.split('"').find(|text| text.ends_with("-primary.xml.gz")).map(|path| format!("repo/{path}"))
    },
    root: "repo/",
    neighbour: None,
};

fn put(path: &str, body: Vec<u8>) -> Upload {
    Upload {
        method: Method::PUT,
        path: path.to_owned(),
        content_type: "application/octet-stream".to_owned(),
        body,
    }
}

fn pom_path(version: &str) -> String {
    format!("org/example/demo/{version}/demo-{version}.pom")
}

fn zip_path(version: &str) -> String {
    format!("example.org/demo/@v/{version}.zip")
}

fn rpm_path(version: &str) -> String {
    format!("repo/demo-{version}-1.noarch.rpm")
}
