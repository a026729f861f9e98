//! The manifest in a package.

use std::fs;
use std::io::Read;

use gossamer_format::multipart::Part;
use gossamer_format::xml::{self, Element};
use gossamer_format::{About, Content, Error, File, Kind, Readme, Result, archive};
use serde_json::{Map, Value};
use url::Url;

use super::metadata::{Dependency, DependencyGroup, Metadata};
use super::names::{self, Identity};
use super::version::{self, Version};

const BYTES_MAX: u64 = 4 << 20;
/// The public registry's limit for a description.
const TEXT_CHARS_MAX: usize = 4000;

pub(super) struct Nuspec {
    bytes: Vec<u8>,
    package: Element,
}

impl Nuspec {
    /// Reads a whole package.
    pub(super) fn unpack(part: &Part, body: &fs::File) -> Result<Self> {
        let not_one = || Error::invalid("a package has one .nuspec file in its top directory");
        let mut found = None;
        archive::zip_in(part.open(body)?, &mut |member| {
            let is_manifest =
                member.path.to_lowercase().ends_with(".nuspec") && !member.path.contains(['/', '\\']);
            if is_manifest && found.replace(Self::read(member.content)?).is_some() {
                return Err(not_one());
            }
            Ok(())
        })?;
        found.ok_or_else(not_one)
    }

    pub(super) fn read(content: impl Read) -> Result<Self> {
        let mut bytes = Vec::new();
        if content.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
            return Err(Error::invalid("the .nuspec file has more than 4 MiB"));
        }
        Ok(Self { package: xml::parse(&xml::decode(&*bytes)?, "package")?, bytes })
    }

    pub(super) fn identity(&self) -> Result<Identity> {
        Identity::parse(self.text("id"), self.text("version"))
    }

    /// The package, which has this content, and its manifest.
    pub(super) fn files(self, content: Content) -> Result<[File; 2]> {
        let metadata = self.metadata()?;
        check(&metadata)?;
        let mut package = metadata.file()?;
        package.content = content;
        package.kind = Kind::Once; // `--skip-duplicate` expects 409
        let mut manifest = self.identity()?.manifest();
        manifest.content = Content::Bytes(self.bytes.into());
        Ok([package, manifest])
    }

    pub(super) fn metadata(&self) -> Result<Metadata> {
        let types = self.package.children("metadata/packageTypes").iter();
        Ok(Metadata {
            id: self.text("id").into(),
            version: Version::parse(self.text("version"))?.to_string(),
            dependency_groups: self.dependency_groups(),
            types: types.map(|element| element.attribute("name").into()).collect(),
            yanked: false,
            details: self.details(),
        })
    }

    fn details(&self) -> Map<String, Value> {
        let texts = ["authors", "description", "summary", "title"].map(|key| (key, self.text(key)));
        let links = ["iconUrl", "licenseUrl", "projectUrl"].map(|key| (key, self.text(key)));
        let links = links.into_iter().filter(|(_, link)| Url::parse(link).is_ok());
        let mut details = Map::new();
        for (key, text) in texts.into_iter().chain(links).chain([("licenseExpression", self.license())]) {
            if !text.is_empty() {
                details.insert(key.into(), format!("{text:.TEXT_CHARS_MAX$}").into());
            }
        }
        details.insert("tags".into(), self.tags().into());
        let must_accept = self.text("requireLicenseAcceptance").eq_ignore_ascii_case("true");
        details.insert("requireLicenseAcceptance".into(), must_accept.into());
        details
    }

    /// Old manifests have their dependencies without a group.
    fn dependency_groups(&self) -> Vec<DependencyGroup> {
        let Some(all) = self.package.find("metadata/dependencies") else { return Vec::new() };
        let groups: Vec<_> = all.named("group").map(dependency_group).collect();
        if groups.is_empty() { vec![dependency_group(all)] } else { groups }
    }

    pub(super) fn about(&self, package: &mut fs::File) -> Result<About> {
        let mut about = About {
            description: self.text("description").into(),
            license: self.license().into(),
            keywords: self.tags(),
            ..About::default()
        };
        about.link("Homepage", self.text("projectUrl"));
        about.link(
            "Source",
            self.package.find("metadata/repository").map_or("", |source| source.attribute("url")),
        );
        for DependencyGroup { target_framework, dependencies } in self.dependency_groups() {
            let kind = target_framework
                .map_or("Dependencies".into(), |framework| format!("Dependencies for {framework:.100}"));
            for Dependency { id, range } in dependencies.unwrap_or_default() {
                about.depend(&kind, &format!("{id} {}", range.unwrap_or_default()));
            }
        }
        let readme = self.text("readme").replace('\\', "/");
        archive::zip(package, &mut |member| {
            if member.path.replace("%20", " ").eq_ignore_ascii_case(&readme) {
                about.readme = Some(Readme::read(member.content, true)?);
            }
            Ok(())
        })?;
        Ok(about)
    }

    fn text(&self, name: &str) -> &str {
        self.package.text(&format!("metadata/{name}"))
    }

    fn license(&self) -> &str {
        let expression =
            self.package.find("metadata/license").filter(|license| license.attribute("type") == "expression");
        expression.map_or("", |license| license.text(""))
    }

    fn tags(&self) -> Vec<String> {
        let tags = format!("{:.TEXT_CHARS_MAX$}", self.text("tags"));
        tags.replace([',', ';'], " ").split_whitespace().map(str::to_owned).collect()
    }
}

fn dependency_group(group: &Element) -> DependencyGroup {
    let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let dependency = |element: &Element| Dependency {
        id: element.attribute("id").into(),
        range: given(element.attribute("version")),
    };
    DependencyGroup {
        target_framework: given(group.attribute("targetFramework")),
        dependencies: Some(group.named("dependency").map(dependency).collect()),
    }
}

/// Refuses what would harm other versions: clients fail on a registration with one range that they cannot read.
fn check(metadata: &Metadata) -> Result<()> {
    if metadata.types.iter().any(|name| name.eq_ignore_ascii_case("SymbolsPackage")) {
        return Err(Error::invalid(
            "a package of symbols would take the place of its package; embed the symbols instead",
        ));
    }
    for Dependency { id, range } in
        metadata.dependency_groups.iter().flat_map(|group| &group.dependencies).flatten()
    {
        names::id(id)?;
        if let Some(range) = range.as_ref().filter(|range| !version::is_range(range)) {
            return Err(Error::invalid(format!("the dependency {id} has the invalid range {range:?}")));
        }
    }
    Ok(())
}
