//! Reads what clients deploy: POMs, Gradle's modules, archives and checksums.

use std::fs;

use gossamer_format::{Content, Error, Facts, File, Kind, Result, Upload, archive, json, xml};
use serde_json::json;

use super::layout::{Artifact, CHECKSUMS, sbt_plugin};
use super::{metadata, version};

pub(super) fn inspect(artifact: &Artifact, body: &mut fs::File) -> Result<Upload> {
    let Artifact { directory, classifier, extension, .. } = *artifact;
    let (mut file, mut plugin, size) = (artifact.file(), None, body.metadata()?.len());
    file.facts = Facts::new(&json!({ "listed_when_whole": true }))?;
    match extension {
        "pom" if classifier.is_empty() => {
            let pom = xml::parse(&xml::decode(body)?, "project")?;
            let inherited = |own, parent| pom.text(if pom.text(own).is_empty() { parent } else { own });
            let group = inherited("groupId", "parent/groupId");
            let is_of_sbt = sbt_plugin(directory.artifact_id) == Some(pom.text("artifactId"));
            let artifact_id = if is_of_sbt { directory.artifact_id } else { pom.text("artifactId") };
            check_name(&file, [group, artifact_id, inherited("version", "parent/version")])?;
            let main = match pom.text("packaging") {
                "" | "bundle" | "maven-plugin" => "jar",
                known @ ("jar" | "war" | "ear" | "aar") => known,
                _ => "pom",
            };
            let main = format!("{}{main}", artifact.path.strip_suffix("pom").unwrap_or(artifact.path));
            let dependencies = Facts::shortened(pom.children("dependencies").iter().map(coordinates));
            file.facts = Facts::new(
                &json!({ "main_file": main, "dependencies": dependencies, "listed_when_whole": true }),
            )?;
            file.description = Vec::from_iter(pom.text("description").split_whitespace().take(100)).join(" ");
        }
        "module" if classifier.is_empty() => check_module(&file, &xml::decode(body)?)?,
        "jar" | "war" | "ear" | "aar" | "zip" => {
            let descriptor = archive::check_zip(body, "META-INF/maven/plugin.xml")?;
            let descriptor = descriptor.filter(|_| (classifier, extension) == ("", "jar"));
            if let Some(descriptor) =
                descriptor.and_then(|text| xml::parse(&xml::decode(&*text).ok()?, "plugin").ok())
            {
                plugin = plugin_prefix(artifact, &descriptor)?;
            }
        }
        "tar" | "tgz" | "tar.gz" | "tar.bz2" | "tar.xz" | "tar.zst" => archive::check_tar(body, size)?,
        _ => {}
    }
    let prefix = format!("{}/{}/", directory.path, version::base(&file.version));
    // Platforms deploy their classifiers as separate builds, and retention must spare the last of each.
    let pointer = version::Build::of(&file.version).map(|_| {
        let mut pointer = artifact.file();
        (pointer.name, pointer.kind) = (format!("{prefix}.last-{classifier}.{extension}"), Kind::Pointer);
        pointer
    });
    let mut upload = Upload::default();
    upload.prefix = if plugin.is_some() { String::new() } else { prefix };
    upload.files.extend([Some(file), plugin, pointer].into_iter().flatten());
    Ok(upload)
}

/// Only the component is parsed: the variants of a module can be many.
pub(super) fn check_module(file: &File, text: &str) -> Result<()> {
    let module = json::members("the module", text.as_bytes())?;
    let component: serde_json::Value = json::member(&module, "component")?.unwrap_or_default();
    let field = |key: &str| component.get(key)?.as_str();
    // With a URL it is one platform's part of the component that it names.
    if field("url").is_some() {
        return Ok(());
    }
    check_name(file, ["group", "module", "version"].map(|key| field(key).unwrap_or_default()))
}

/// As the POM writes them, without what a parent or a property adds.
fn coordinates(dependency: &xml::Element) -> String {
    let parts = ["groupId", "artifactId", "version", "scope"].map(|name| dependency.text(name));
    parts.join(":").trim_end_matches(':').to_owned()
}

/// A file of the jar's version, so that both are promoted and deleted together. A shaded jar may have another's descriptor.
fn plugin_prefix(jar: &Artifact, descriptor: &xml::Element) -> Result<Option<File>> {
    let mut file = jar.file();
    metadata::set_plugin(&mut file, jar.directory.group_path, descriptor, "goalPrefix")?;
    file.content = Content::Bytes(descriptor.text("goalPrefix").to_owned().into());
    let package = format!("{}:{}", descriptor.text("groupId"), descriptor.text("artifactId"));
    Ok((package == file.package).then_some(file))
}

/// Only the build knows the value of a property such as `${revision}`.
fn check_name(file: &File, stated: [&str; 3]) -> Result<()> {
    let path = format!("{}:{}", file.package, version::base(&file.version));
    let agree =
        path.split(':').zip(stated).all(|(part, text)| text.contains("${") || version::base(text) == part);
    let reason = format!("the file describes {:.300}, but its path is that of {path}", stated.join(":"));
    if agree { Ok(()) } else { Err(Error::invalid(reason)) }
}

/// The digest in a checksum file, which may also have the file's name, before or after it.
pub(super) fn checksum(text: &str, algorithm: &str) -> Result<String> {
    let is_digest = |word: &&str| CHECKSUMS.contains(&(algorithm, word.len())) && hex::decode(word).is_ok();
    let digest = text.split_whitespace().find(is_digest).map(str::to_lowercase);
    digest.ok_or_else(|| Error::invalid(format!("the checksum file has no {algorithm} in hex")))
}

/// A loose test, since builds depend on old files that are not well-formed. Sources and documentation may be placeholders.
pub(super) fn is_substitute(name: &str, beginning: &[u8]) -> bool {
    let is = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
    // A POM may be in UTF-16.
    let text = || String::from_utf8_lossy(beginning).replace('\0', "");
    if is(&[".pom"]) {
        !["<project", ":project", "<model"].iter().any(|element| text().contains(element))
    } else if is(&[".module"]) {
        !text().contains("formatVersion")
    } else {
        // Every zip archive has control characters, also after a script that starts it.
        let is_text = beginning.iter().all(|byte| *byte >= b' ' || byte.is_ascii_whitespace());
        is(&[".jar", ".war", ".aar"])
            && !is(&["-sources.jar", "-javadoc.jar"])
            && is_text
            && !beginning.starts_with(b"#!")
    }
}
