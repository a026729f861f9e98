//! Merges the errata of one `updateinfo.xml` into another. It streams, since those of a distribution are large.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Read, Seek, Write};

use gossamer_sdk::Digest;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, Writer};

use crate::compressed;
use crate::mirror::walk::{Unreadable, Visit, attribute, decoded, walk};

/// The erratum of a large module has a few hundred kilobytes.
const ERRATUM_BYTES_MAX: u64 = 16 << 20;

/// The errata that are promoted at once, and the packages that they name. Each takes 65 bytes of memory.
const NAMES_MAX: usize = 2_000_000;

/// Which errata are promoted.
pub(crate) enum Wanted {
    All,
    /// Those that name one of these files.
    Of(BTreeSet<String>),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Merged {
    /// How many errata were added or replaced.
    pub(crate) changed: usize,
    /// The ids of those that stay as the target has them, because they name packages that the source's do not.
    pub(crate) conflicts: Vec<String>,
}

/// One element `update`.
struct Erratum {
    id: String,
    /// The names of its packages' files, both as stated and as they are usually spelt.
    files: BTreeSet<String>,
    xml: String,
}

/// What is remembered of a promoted erratum while the target's are read.
struct Offered {
    content: Digest,
    files: Vec<Digest>,
}

/// Writes the target's errata and the wanted ones of the source. With the same id, the source's replaces the target's,
/// unless a package would lose its erratum by that and `force` is not set.
pub(crate) fn merge(
    mut source: impl Read + Seek,
    target: Option<impl Read>,
    wanted: &Wanted,
    force: bool,
    mut output: impl Write,
) -> Result<Merged, Unreadable> {
    let mut due = offered(&mut source, wanted)?;
    let mut merged = Merged::default();
    output.write_all(b"<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<updates>\n")?;
    if let Some(target) = target {
        let mut settled = Vec::new();
        let mut replacing = BTreeSet::new();
        each(target, |present| {
            let id = hashed(&present.id);
            let content = hashed(&present.xml);
            let editions = due.get(&id).map(Vec::as_slice).unwrap_or_default();
            let rivals: Vec<_> = editions.iter().filter(|offered| present.is_edition_of(offered)).collect();
            if editions.iter().any(|offered| offered.content == content) {
                settled.push((id, content));
            } else if !rivals.is_empty() && (force || present.is_covered_by(&rivals)) {
                replacing.extend(rivals.iter().map(|offered| offered.content));
                return Ok(());
            } else if !rivals.is_empty() {
                settled.extend(rivals.iter().map(|offered| (id, offered.content)));
                merged.conflicts.push(present.id);
            }
            Ok(writeln!(output, "{}", present.xml)?)
        })?;
        for (id, content) in settled {
            if let Some(editions) = due.get_mut(&id) {
                editions.retain(|offered| offered.content != content || replacing.contains(&content));
            }
        }
    }
    source.rewind()?;
    each(source, |erratum| {
        let content = hashed(&erratum.xml);
        let editions = due.get(&hashed(&erratum.id));
        if editions.is_some_and(|editions| editions.iter().any(|offered| offered.content == content)) {
            merged.changed += 1;
            writeln!(output, "{}", erratum.xml)?;
        }
        Ok(())
    })?;
    output.write_all(b"</updates>\n")?;
    Ok(merged)
}

/// The wanted errata by the hashes of their ids. Some distributions repeat an id for each architecture.
fn offered(source: impl Read, wanted: &Wanted) -> Result<BTreeMap<Digest, Vec<Offered>>, Unreadable> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    let mut names = 0;
    each(source, |erratum| {
        if matches!(wanted, Wanted::Of(files) if files.is_disjoint(&erratum.files)) {
            return Ok(());
        }
        names += 1 + erratum.files.len();
        if names > NAMES_MAX {
            return Err(Unreadable::Content(
                "they name too many packages; promote fewer at a time".to_owned(),
            ));
        }
        let files = erratum.files.iter().map(|file| hashed(file)).collect();
        all.entry(hashed(&erratum.id)).or_default().push(Offered { content: hashed(&erratum.xml), files });
        Ok(())
    })?;
    Ok(all)
}

fn hashed(text: &str) -> Digest {
    Digest::sha256(text.as_bytes())
}

/// Visits each erratum of a document in any compression.
fn each(
    document: impl Read,
    mut visit: impl FnMut(Erratum) -> Result<(), Unreadable>,
) -> Result<(), Unreadable> {
    let (content, _ending) = compressed::open(document)?;
    let mut reader = Reader::from_reader(BufReader::new(decoded(content)?).take(ERRATUM_BYTES_MAX));
    let mut buffer = Vec::new();
    let mut element = Writer::new(Vec::new());
    let mut depth = 0_usize;
    loop {
        buffer.clear();
        let event = reader.read_event_into(&mut buffer)?;
        let was_inside = depth > 1;
        match &event {
            Event::Start(root) | Event::Empty(root)
                if depth == 0 && root.local_name().as_ref() != "updates" =>
            {
                return Err(Unreadable::Content("it is no list of errata".to_owned()));
            }
            Event::Start(_) => depth += 1,
            Event::End(_) => depth = depth.saturating_sub(1),
            Event::Eof if depth == 0 => return Ok(()),
            Event::Eof => return Err(Unreadable::Content("an erratum is cut off or too long".to_owned())),
            Event::Empty(_)
            | Event::Text(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_)
            | Event::GeneralRef(_) => {}
        }
        if was_inside || depth > 1 {
            element.write_event(event)?;
        }
        if was_inside && depth == 1 {
            visit(Erratum::parse(&std::mem::take(element.get_mut()))?)?;
            reader.get_mut().set_limit(ERRATUM_BYTES_MAX);
        }
    }
}

impl Erratum {
    fn parse(xml: &[u8]) -> Result<Self, Unreadable> {
        let xml = String::from_utf8_lossy(xml).into_owned();
        let mut id = None;
        let mut files = BTreeSet::new();
        walk(xml.as_bytes(), |visit| {
            match visit {
                Visit::Open(element) if element.local_name().as_ref() == "package" => {
                    files.insert(usual_name(element)?);
                }
                Visit::Close("filename", path) => {
                    files.insert(file_name(path).to_owned());
                }
                Visit::Close("id", text) if id.is_none() => id = Some(text.to_owned()),
                Visit::Open(_) | Visit::Close(..) => {}
            }
            Ok(())
        })?;
        let id = id.ok_or_else(|| Unreadable::Content("an erratum has no id".to_owned()))?;
        Ok(Self { id, files, xml })
    }

    /// With the same id, errata that share no package stand side by side, such as those of two architectures.
    fn is_edition_of(&self, offered: &Offered) -> bool {
        let files: BTreeSet<_> = self.files.iter().map(|file| hashed(file)).collect();
        files.is_empty() || offered.files.iter().any(|file| files.contains(file))
    }

    fn is_covered_by(&self, editions: &[&Offered]) -> bool {
        let named: BTreeSet<_> = editions.iter().flat_map(|offered| &offered.files).collect();
        self.files.iter().all(|file| named.contains(&hashed(file)))
    }
}

fn usual_name(package: &BytesStart<'_>) -> Result<String, Unreadable> {
    let name = attribute(package, "name")?.unwrap_or_default();
    let version = attribute(package, "version")?.unwrap_or_default();
    let release = attribute(package, "release")?.unwrap_or_default();
    let architecture = attribute(package, "arch")?.unwrap_or_default();
    Ok(format!("{name}-{version}-{release}.{architecture}.rpm"))
}

/// Without its directory, which differs between a mirror and the repository that gets its packages.
pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    fn erratum(id: &str, packages: &[&str]) -> String {
        let element = |name| format!(r#"<package name="{name}" version="1" release="1" arch="noarch"/>"#);
        let packages: Vec<_> = packages.iter().map(element).collect();
        format!(
            "<update><id>{id}</id><title>a &amp; b</title><pkglist>{}</pkglist></update>",
            packages.concat()
        )
    }

    fn merged(source: &[&String], target: &[&String], wanted: &Wanted, force: bool) -> (Merged, Vec<String>) {
        let [source, target] = [source, target].map(|errata| {
            let errata: String = errata.iter().map(|erratum| erratum.as_str()).collect();
            Cursor::new(format!("<updates>{errata}</updates>"))
        });
        let mut output = Vec::new();
        let merged = merge(source, Some(target), wanted, force, &mut output).unwrap();
        let mut errata = Vec::new();
        each(output.as_slice(), |erratum| {
            errata.push(erratum.xml);
            Ok(())
        })
        .unwrap();
        (merged, errata)
    }

    #[test]
    fn the_target_keeps_its_errata_and_gets_those_of_the_promoted_packages() {
        let [own, of_a, of_b] = [erratum("1", &["c"]), erratum("2", &["a"]), erratum("3", &["b"])];
        let wanted = Wanted::Of(["a-1-1.noarch.rpm".to_owned()].into());
        let (result, errata) = merged(&[&of_a, &of_b], &[&own], &wanted, false);
        assert_eq!((result.changed, errata), (1, vec![own.clone(), of_a.clone()]));
        assert_eq!(merged(&[&of_a, &of_b], &[&own, &of_a], &wanted, false).0, Merged::default());
        assert_eq!(merged(&[&of_a, &of_b], &[&own, &of_a], &Wanted::All, false).1, [own, of_a, of_b]);
    }

    #[test]
    fn a_package_loses_its_erratum_only_by_force() {
        let [narrow, wide] = [erratum("1", &["a"]), erratum("1", &["a", "b"])];
        assert_eq!(merged(&[&wide], &[&narrow], &Wanted::All, false).1, [wide.as_str()]);
        let (result, errata) = merged(&[&narrow], &[&wide], &Wanted::All, false);
        assert_eq!((result.conflicts, errata), (vec!["1".to_owned()], vec![wide.clone()]));
        assert_eq!(merged(&[&narrow], &[&wide], &Wanted::All, true).1, [narrow]);
    }

    #[test]
    fn the_editions_of_an_erratum_for_other_packages_stand_side_by_side() {
        let [of_a, of_b] = [erratum("1", &["a"]), erratum("1", &["b"])];
        let wanted = Wanted::Of(["b-1-1.noarch.rpm".to_owned()].into());
        for force in [false, true] {
            let (result, errata) = merged(&[&of_a, &of_b], &[&of_a], &wanted, force);
            assert_eq!((result.conflicts.len(), errata), (0, vec![of_a.clone(), of_b.clone()]));
        }
    }

    #[test]
    fn a_list_that_is_cut_off_is_refused() {
        let source = Cursor::new(format!("<updates>{}<update>", erratum("1", &["a"])));
        assert!(merge(source, None::<&[u8]>, &Wanted::All, false, std::io::sink()).is_err());
    }
}
