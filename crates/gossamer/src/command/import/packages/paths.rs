//! What the path of a file at the source tells, by the parser of its format. Pure.

use gossamer_format::{Download, Request, Source, Target};
use gossamer_plugin_packages::{Apt, Cargo, Gems, Go, Helm, Maven, Npm, Nuget};
use gossamer_plugin_pypi::import as pypi;

use super::cargo;
use super::plan::Format;

const CHECKSUMS: [&str; 4] = [".md5", ".sha1", ".sha256", ".sha512"];

/// A file of a package, or a tag or a digest of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Located {
    /// At which clients ask for it here, below the repository.
    pub(super) path: String,
    /// As an index has it.
    pub(super) name: String,
    pub(super) package: String,
    pub(super) version: String,
    /// The index that lists its version, if there is one.
    pub(super) index: Option<String>,
    /// Whether a proxy finds it without that index.
    pub(super) is_found_by_path: bool,
}

impl Format {
    pub(super) fn parser(self) -> Option<&'static dyn gossamer_format::Format> {
        match self {
            Self::Apt => Some(&Apt),
            Self::Cargo => Some(&Cargo),
            Self::Gems => Some(&Gems),
            Self::Go => Some(&Go),
            Self::Helm => Some(&Helm),
            Self::Maven => Some(&Maven),
            Self::Npm => Some(&Npm),
            Self::Nuget => Some(&Nuget),
            Self::Pypi => Some(pypi::format()),
            Self::Files | Self::Images | Self::Yum => None,
        }
    }

    fn route(self, path: &str) -> Option<Target> {
        let mut request = Request::default();
        request.method = "GET".to_owned();
        request.path = path.to_owned();
        self.parser()?.route(&request).ok()
    }

    /// Whether a file is an index or the like, which is made again here. Whatever is not known to be one is uploaded,
    /// so that the format refuses it by name if it is no package either.
    pub(super) fn derives(self, path: &str) -> bool {
        let name = last_segment(path);
        let ends = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
        let is_hidden = path.split('/').any(|segment| segment.starts_with('.'));
        let first = path.split('/').next().unwrap_or_default();
        let is_index = |path| matches!(self.route(path), Some(Target::Index(_) | Target::Reply(_)));
        match self {
            Self::Files | Self::Images => false,
            _ if self.is_package(path) => false,
            _ if is_hidden || ends(&CHECKSUMS) => true,
            Self::Apt => ["dists", "metadata", "snapshots"].contains(&first) || is_flat_index(path),
            Self::Cargo => is_index(path) || is_index(&format!("index/{path}")),
            Self::Gems => {
                is_index(path)
                    || ["api", "dependencies", "quick"].contains(&first)
                    || name.contains("specs.4.8")
            }
            // All but the archive is read from that.
            Self::Go => self.route(path).is_some(),
            Self::Helm => name == "index.yaml",
            Self::Maven => {
                let known = ["archetype-catalog.xml", "index.html", "resolver-status.properties"];
                let is_metadata = name.starts_with("maven-metadata") && name.contains(".xml");
                known.contains(&name) || is_metadata || ends(&[".lastUpdated", ".repositories"])
            }
            Self::Npm => first == "-" || name.ends_with(".json") || (is_index(path) && !path.contains("/-/")),
            Self::Nuget => ends(&[".json", ".nuspec"]),
            Self::Pypi => {
                let is_page = first == "simple" && path.trim_end_matches('/').matches('/').count() <= 1;
                is_page || ends(&[".html", ".json", ".metadata"])
            }
            Self::Yum => {
                path.split('/').any(|segment| segment == "repodata")
                    && !["comps.xml", "modules.yaml"].contains(&name)
            }
        }
    }

    /// Wherever it lies, and whatever it is called.
    fn is_package(self, path: &str) -> bool {
        let endings: &[&str] = match self {
            Self::Apt => &["deb"],
            Self::Cargo => &[".crate", "/download"],
            Self::Gems => &[".gem"],
            Self::Go => &[".zip"],
            Self::Helm => &[".tgz", ".prov"],
            Self::Npm => &[".tgz", ".tar.gz"],
            Self::Nuget => &[".nupkg"],
            Self::Yum => &[".rpm"],
            Self::Files | Self::Images => &[""],
            Self::Maven => {
                // Maven notes a failed download beside the place of the file.
                return !path.ends_with(".lastUpdated") && matches!(self.route(path), Some(Target::File(_)));
            }
            Self::Pypi => return pypi::identify(last_segment(path)).is_ok(),
        };
        endings.iter().any(|ending| path.ends_with(ending))
    }

    /// None unless clients can ask a proxy of this format for the file.
    pub(super) fn locate(self, path: &str) -> Option<Located> {
        let name = last_segment(path);
        let here = match self {
            Self::Images => return image(path),
            Self::Files | Self::Yum => return Some(Located { path: path.to_owned(), ..Located::default() }),
            Self::Apt => return (!self.derives(path)).then(|| debian(path)),
            Self::Cargo => cargo::identify(path)
                .map(|(name, version)| format!("api/v1/crates/{name}/{version}/download"))?,
            Self::Gems => format!("gems/{name}"),
            Self::Helm | Self::Pypi => name.to_owned(),
            Self::Nuget if !self.derives(path) && !name.ends_with(".nupkg") => nuget_name(path),
            Self::Nuget if name.ends_with(".nupkg") => nuget_name(&nuget_identity(name)?),
            Self::Go | Self::Maven | Self::Npm | Self::Nuget => path.to_owned(),
        };
        let Target::File(download) = self.route(&here)? else { return None };
        let version = self.version(&download).unwrap_or_default();
        let (index, is_found_by_path) = match download.source {
            Source::Index(index) => (Some(index), false),
            Source::Path { index } => (index, true),
            Source::Local | Source::Listing | _ => (None, true),
        };
        Some(Located {
            path: here,
            name: download.name,
            package: download.package,
            version,
            index,
            is_found_by_path,
        })
    }

    /// A file of a package that nobody has, if the format has an index for it.
    pub(super) fn absent(self) -> Option<Located> {
        self.locate(match self {
            Self::Cargo => "crates/gossamer-absent/1.0.0/download",
            Self::Gems => "gems/gossamer-absent-1.0.gem",
            Self::Go => "example.org/gossamer-absent/@v/v1.0.0.zip",
            Self::Helm => "gossamer-absent-1.0.0.tgz",
            Self::Maven => "org/example/gossamer-absent/1.0/gossamer-absent-1.0.jar",
            Self::Npm => "gossamer-absent/-/gossamer-absent-1.0.0.tgz",
            Self::Nuget => "gossamer-absent/1.0.0",
            Self::Pypi => "gossamer_absent-1.0.tar.gz",
            Self::Apt | Self::Files | Self::Images | Self::Yum => return None,
        })
    }

    fn version(self, Download { name, package, version, .. }: &Download) -> Option<String> {
        let file = last_segment(name);
        let after_name = || file.get(last_segment(package).len() + 1..);
        let version = match self {
            Self::Cargo => after_name()?.strip_suffix(".crate")?,
            Self::Gems => after_name()?.strip_suffix(".gem")?.split('-').next()?,
            Self::Helm | Self::Npm => after_name()?.trim_end_matches(".prov").strip_suffix(".tgz")?,
            Self::Nuget => name.split('/').nth(1)?,
            Self::Pypi => return Some(pypi::identify(file).ok()?.1),
            Self::Apt | Self::Files | Self::Go | Self::Images | Self::Maven | Self::Yum => version,
        };
        Some(version.to_owned())
    }
}

/// Nexus has a package at `ID/VERSION`.
pub(super) fn nuget_name(path: &str) -> String {
    format!("{path}/{}.nupkg", path.replace('/', ".")).to_lowercase()
}

/// `ID/VERSION` from `ID.VERSION.nupkg`, which Artifactory has in any directory. Both can have dots and numbers.
fn nuget_identity(file: &str) -> Option<String> {
    let stem = file.strip_suffix(".nupkg")?;
    let is_version = |text: &str| {
        let numbers: Vec<_> = text.split(['-', '+']).next().unwrap_or_default().split('.').collect();
        (2..=4).contains(&numbers.len()) && numbers.iter().all(|number| number.parse::<u64>().is_ok())
    };
    let splits = stem.match_indices('.').filter_map(|(at, _)| stem.get(..at).zip(stem.get(at + 1..)));
    splits.filter(|(_, version)| is_version(version)).map(|(id, version)| format!("{id}/{version}")).next()
}

/// `IMAGE:TAG` or `IMAGE@DIGEST`, if this is where Nexus or Artifactory keeps a manifest.
pub(super) fn image_reference(path: &str) -> Option<String> {
    let of_nexus = || path.strip_prefix("v2/")?.rsplit_once("/manifests/");
    let of_artifactory = || {
        let directory = path.strip_suffix("/manifest.json").or(path.strip_suffix("/list.manifest.json"));
        directory?.rsplit_once('/')
    };
    let (image, reference) = of_nexus().or_else(of_artifactory)?;
    let reference = reference.replacen("sha256__", "sha256:", 1);
    Some(format!("{image}{}{reference}", if reference.contains(':') { '@' } else { ':' }))
}

fn image(reference: &str) -> Option<Located> {
    let (image, version) = reference.split_once('@').or(reference.split_once(':'))?;
    Some(Located {
        path: reference.to_owned(),
        name: version.to_owned(),
        package: image.to_owned(),
        version: version.to_owned(),
        index: (!reference.contains('@')).then(|| image.to_owned()),
        is_found_by_path: false,
    })
}

/// From `NAME_VERSION_ARCHITECTURE.deb`.
fn debian(path: &str) -> Located {
    let mut words = last_segment(path).split('_').map(str::to_owned);
    let [package, version] = [(); 2].map(|()| words.next().unwrap_or_default());
    Located { path: path.to_owned(), package, version, ..Located::default() }
}

fn is_flat_index(path: &str) -> bool {
    ["Packages", "Release", "InRelease"].contains(&path.split('.').next().unwrap_or_default())
}

fn last_segment(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_known_as_an_index_is_skipped_whatever_a_package_is_called() {
        let cases: [(Format, &[&str], &[&str]); 8] = [
            (
                Format::Maven,
                &["g/a/maven-metadata.xml", "g/a/1/a-1.jar.sha1", ".index/x.gz", "g/a/1/a-1.pom.lastUpdated"],
                &[
                    "g/maven-metadata-tool/1/maven-metadata-tool-1.xml",
                    "g/a/1/a-1.repositories",
                    "g/a/odd.jar",
                ],
            ),
            (Format::Npm, &["p", "@s/p", "p/package.json", "-/all"], &[".hidden/p-1.0.0.tgz", "p/-/p.zip"]),
            (
                Format::Pypi,
                &["simple/p", "simple/p/", "simple", "p/p-1.0.tar.gz.metadata"],
                &["simple/p-1.0.tar.gz", "p/1.0/odd"],
            ),
            (
                Format::Cargo,
                &["te/xt/text", "index/config.json"],
                &["crates/a/1.0.0/download", "a/a-1.tar.gz"],
            ),
            (Format::Gems, &["names", "info/a", "specs.4.8.gz"], &["namespaces.zip", "api/a-1.gem"]),
            (
                Format::Go,
                &["a.org/m/@v/list", "a.org/m/@v/v1.0.0.mod"],
                &["a.org/m/@v/v1.0.0.zip", "wishlist"],
            ),
            (Format::Apt, &["dists/a/Release", "Packages.gz"], &["dists/a/x.deb", "Release-notes_1.dsc"]),
            (Format::Yum, &["9/repodata/repomd.xml"], &["repodata/a.rpm", ".new/a.rpm"]),
        ];
        for (format, skipped, uploaded) in cases {
            skipped.iter().for_each(|path| assert!(format.derives(path), "{format:?} {path}"));
            uploaded.iter().for_each(|path| assert!(!format.derives(path), "{format:?} {path}"));
        }
    }

    #[test]
    fn each_format_with_groups_has_a_package_to_ask_a_proxy_for() {
        use Format::{Cargo, Gems, Go, Helm, Maven, Npm, Nuget, Pypi};
        for format in [Cargo, Gems, Go, Helm, Maven, Npm, Nuget, Pypi] {
            assert!(format.absent().is_some_and(|file| file.index.is_some()), "{format:?}");
        }
    }

    #[test]
    fn a_path_tells_the_package_and_the_version_by_which_guards_judge() {
        for (format, path, expected) in [
            (Format::Maven, "org/x/a/1.0/a-1.0.jar", "org.x:a 1.0"),
            (Format::Npm, "@s/p/-/p-1.0.0-rc.1.tgz", "@s/p 1.0.0-rc.1"),
            (Format::Pypi, "packages/my-lib/1.0/my_lib-1.0-py3-none-any.whl", "my-lib 1.0"),
            (Format::Cargo, "crates/text/1.0.0/download", "text 1.0.0"),
            (Format::Gems, "gems/a-b-1.0-x86_64-linux.gem", "a-b 1.0"),
            (Format::Helm, "web-app-1.0.0.tgz", "web-app 1.0.0"),
            (Format::Nuget, "A.B/1.0.0", "a.b 1.0.0"),
            (Format::Nuget, "newtonsoft.json.13.0.1.nupkg", "newtonsoft.json 13.0.1"),
            (Format::Nuget, "A.2.B/A.2.B.1.0-rc.1.nupkg", "a.2.b 1.0.0-rc.1"),
            (Format::Go, "a.org/m/@v/v1.0.0.zip", "a.org/m v1.0.0"),
            (Format::Apt, "pool/main/h/hello_1.0-1_all.deb", "hello 1.0-1"),
            (Format::Images, &image_reference("v2/library/app/manifests/1").unwrap(), "library/app 1"),
            (Format::Images, &image_reference("app/sha256__ab/manifest.json").unwrap(), "app sha256:ab"),
        ] {
            let Located { package, version, .. } = format.locate(path).expect(path);
            assert_eq!(format!("{package} {version}"), expected);
        }
    }
}
