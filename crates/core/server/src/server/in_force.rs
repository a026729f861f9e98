//! What of its configuration a running core has adopted, and how that differs from what the files say now.
//!
//! A core adopts each section of its configuration, with the files that the section names, at its start or at a reload. Some
//! files it also follows: it reads them again by itself, and what they say is in force as long as it can be used.

mod followed;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_node::Chain;
use gossamer_oci::Digest;
use gossamer_wire::Finding;

use crate::health::Configuration;
use crate::settings::Settings;
use crate::settings::sections::{Written, section_of};

/// The sections of `access` that are not reloaded.
const FIXED_IN_ACCESS: [&str; 2] = ["access.tokens", "access.admin_token_file"];

/// The sections that must be the same on all cores, or the answer to a request depends on the core that gets it.
const SHARED: [&str; 11] = [
    "access.issuers",
    "access.ldap",
    "access.mode",
    "access.policy",
    "access.sso",
    "access.token_days_max",
    "admission",
    "gateway.claims",
    "gateway.conflicts",
    "gateway.subscriptions",
    "join",
];

/// The configuration that is in force. Its methods read files, and block for that.
pub(crate) struct InForce {
    /// None if the settings came from no file that can be read again.
    file: Option<PathBuf>,
    state: Mutex<State>,
}

#[derive(Clone)]
struct State {
    sections: Sections,
    /// Why the last reload has adopted nothing.
    reload_failure: Option<String>,
}

/// The sections of a configuration, as they were at one time.
#[derive(Clone)]
pub(super) struct Sections(BTreeMap<String, Section>);

#[derive(Clone)]
struct Section {
    /// None if the settings came from no file.
    written: Option<Written>,
    files: Vec<NamedFile>,
    /// All the settings that were read with it.
    settings: Arc<Settings>,
}

#[derive(Clone)]
struct NamedFile {
    key: &'static str,
    path: PathBuf,
    content: Result<Digest, String>,
}

/// Something that the files say and that is not in force.
struct Difference {
    section: String,
    remedy: Remedy,
    evidence: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Remedy {
    CorrectFile,
    CorrectTls,
    Reload,
    Restart,
}

// === impl InForce ===

impl InForce {
    /// Call it before the files are read for use. A change in between then shows as a difference, and is not missed.
    pub(super) fn at_start(settings: &Settings) -> Self {
        let file = settings.program.file.clone().filter(|file| file.is_file());
        Self { file, state: Mutex::new(State { sections: Sections::read(settings), reload_failure: None }) }
    }

    /// Notes that a reload has adopted what it can of `read`. Returns the keys that wait for a restart.
    pub(super) fn reloaded(&self, read: &Sections) -> Vec<String> {
        let mut state = self.lock();
        state.reload_failure = None;
        state.sections.reload(read);
        let sections = state.sections.clone();
        drop(state);
        let waiting = sections.differences(Some(&read.written())).into_iter();
        let waiting = waiting.filter(|difference| difference.remedy == Remedy::Restart);
        let keys: BTreeSet<_> = waiting.map(|difference| key_for_log(difference.section)).collect();
        keys.into_iter().collect()
    }

    pub(super) fn reload_failed(&self, reason: String) {
        self.lock().reload_failure = Some(reason);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Configuration for InForce {
    fn findings(&self) -> Vec<Finding> {
        let State { sections, reload_failure } = self.lock().clone();
        let mut evidence = BTreeMap::<Remedy, Vec<String>>::new();
        let written = match self.file.as_deref().map(Settings::read).transpose() {
            Ok(settings) => settings.map(|settings| settings.program.sections),
            Err(error) => {
                evidence.insert(Remedy::CorrectFile, vec![Chain(&error).to_string()]);
                None
            }
        };
        for difference in sections.differences(written.as_ref()) {
            evidence.entry(difference.remedy).or_default().push(difference.evidence);
        }
        let mut findings = Vec::new();
        // A failure is of no concern once the files say again what is in force.
        let is_pending = evidence.contains_key(&Remedy::Reload) || written.is_none();
        if let Some(reason) = reload_failure.filter(|_| is_pending) {
            let mut lines = vec![format!("the last reload has adopted nothing: {reason}")];
            lines.extend(evidence.remove(&Remedy::Reload).unwrap_or_default());
            let advice =
                "Correct the files, and send the core SIGHUP. The earlier rules stay in force meanwhile.";
            // Fault `reload-failed`: A core could not adopt its changed configuration after SIGHUP. The earlier rules
            // stay in force.
            findings.push(Finding::new("reload-failed", lines, advice));
        }
        findings.extend(evidence.into_iter().map(|(remedy, lines)| remedy.finding(lines)));
        findings
    }

    fn shared(&self) -> BTreeMap<String, Digest> {
        let Sections(sections) = self.lock().sections.clone();
        let digest = |key: &str| match sections.get(key) {
            Some(section) => section.portable(),
            None => self.file.as_ref().map(|_| Digest::sha256(b"")),
        };
        SHARED.into_iter().filter_map(|key| Some((key.to_owned(), digest(key)?))).collect()
    }
}

/// `Server::reload` names whole tables, except in `access`.
fn key_for_log(section: String) -> String {
    if section.starts_with("gateway.") { "gateway".to_owned() } else { section }
}

// === impl Sections ===

impl Sections {
    pub(super) fn read(settings: &Settings) -> Self {
        let settings = Arc::new(settings.clone());
        let section = |written| Section { written, files: Vec::new(), settings: Arc::clone(&settings) };
        let written = settings.program.sections.iter();
        let mut sections: BTreeMap<_, _> =
            written.map(|(key, written)| (key.clone(), section(Some(*written)))).collect();
        for (key, path) in settings.files_in_use() {
            let file = NamedFile { key, content: content(&settings, key, &path), path };
            sections.entry(section_of(key)).or_insert_with(|| section(None)).files.push(file);
        }
        Self(sections)
    }

    fn written(&self) -> BTreeMap<String, Written> {
        self.0.iter().filter_map(|(key, section)| Some((key.clone(), section.written?))).collect()
    }

    /// What makes a core adopt the section `key` of a file that has the sections `written`.
    fn remedy(&self, key: &str, written: Option<&BTreeMap<String, Written>>) -> Remedy {
        let is_reloaded = match key {
            // A reload replaces an admission policy, but neither adds nor removes one.
            "admission" => {
                self.0.contains_key(key) && written.is_none_or(|written| written.contains_key(key))
            }
            "join" => true,
            _ => key.starts_with("access.") && !FIXED_IN_ACCESS.contains(&key),
        };
        if is_reloaded { Remedy::Reload } else { Remedy::Restart }
    }

    fn reload(&mut self, read: &Self) {
        let written = read.written();
        let keys: BTreeSet<_> = self.0.keys().chain(read.0.keys()).cloned().collect();
        for key in keys {
            if self.remedy(&key, Some(&written)) == Remedy::Reload {
                self.0.remove(&key);
                self.0.extend(read.0.get(&key).map(|section| (key, section.clone())));
            }
        }
    }

    /// Compares these sections with the configuration file, if what is `written` there is known, and with the files that
    /// they name.
    fn differences(&self, written: Option<&BTreeMap<String, Written>>) -> Vec<Difference> {
        let mut differences = Vec::new();
        if let Some(now) = written {
            let adopted = self.written();
            let keys: BTreeSet<_> = adopted.keys().chain(now.keys()).collect();
            for key in keys {
                let change = match (adopted.get(key), now.get(key)) {
                    (Some(adopted), Some(now)) if adopted.exact == now.exact => continue,
                    (Some(_), Some(_)) => "changed in",
                    (None, _) => "added to",
                    (_, None) => "removed from",
                };
                let evidence = format!("{key} was {change} the configuration");
                differences.push(Difference {
                    section: key.clone(),
                    remedy: self.remedy(key, written),
                    evidence,
                });
            }
        }
        for (key, section) in &self.0 {
            let remedy = self.remedy(key, written);
            differences
                .extend(section.files.iter().filter_map(|file| file.difference(&section.settings, remedy)));
        }
        differences
    }
}

// === impl Section ===

impl Section {
    /// A digest that cores with the same rules share. None if it is unknown.
    fn portable(&self) -> Option<Digest> {
        let mut lines = Vec::new();
        for file in &self.files {
            if followed::check_of(file.key).is_none() {
                lines.push(format!("{} {}", file.key, file.content.as_ref().ok()?));
            }
        }
        lines.sort();
        Some(Digest::sha256(format!("{}\n{}", self.written?.portable, lines.join("\n")).as_bytes()))
    }
}

// === impl NamedFile ===

impl NamedFile {
    /// `remedy` is what makes a core adopt the file's section.
    fn difference(&self, settings: &Settings, remedy: Remedy) -> Option<Difference> {
        let Self { key, path, content: adopted } = self;
        let now = content(settings, key, path);
        if now == *adopted {
            return None;
        }
        let correction = if key.starts_with("tls.") { Remedy::CorrectTls } else { Remedy::CorrectFile };
        let (remedy, what) = match (now, followed::check_of(key)) {
            (_, Some(check)) => (correction, check(settings, path).err()?),
            (Err(reason), None) => (correction, reason),
            (Ok(_), None) => (remedy, format!("{} has changed", path.display())),
        };
        Some(Difference { section: section_of(key), remedy, evidence: format!("{key}: {what}") })
    }
}

/// A digest of what a file says. The bucket's credentials are left out, because the registry follows them.
fn content(settings: &Settings, key: &str, path: &Path) -> Result<Digest, String> {
    let text = match &settings.registry.objects {
        Some(objects) if key == "registry.objects.options_file" && path.is_file() => {
            objects.fixed_options().map_err(|error| error.to_string())?
        }
        Some(_) | None => text(path)?,
    };
    Ok(Digest::sha256(text.as_bytes()))
}

/// The text of a file, or of a directory of policies. A pipe counts as empty, since reading it would block or take
/// what the core is to read.
fn text(path: &Path) -> Result<String, String> {
    if path.metadata().is_ok_and(|about| !about.is_file() && !about.is_dir()) {
        return Ok(String::new());
    }
    gossamer_policy::read_policy(path).map_err(|error| Chain(&error).to_string())
}

// === impl Remedy ===

impl Remedy {
    fn finding(self, evidence: Vec<String>) -> Finding {
        let (cause, advice) = match self {
            // Fault `file-unusable`: A core cannot use its configuration or a file that the configuration names, such
            // as a key with a typo. What the file says is not in force.
            Self::CorrectFile => (
                "file-unusable",
                "Correct the file. What it says is not in force, and the core may not start again with it.",
            ),
            // Fault `tls-unusable`: The files of `tls` were replaced with unusable ones. The core still serves the
            // previous certificate, but would not start again.
            Self::CorrectTls => (
                "tls-unusable",
                "Correct the files of `tls`. The core serves the previous ones, and would not start again.",
            ),
            // Fault `reload-needed`: A core's configuration or one of its files has changed. Send the core SIGHUP to
            // adopt the change.
            Self::Reload => {
                ("reload-needed", "Send the core SIGHUP. The earlier rules stay in force meanwhile.")
            }
            // Fault `restart-needed`: A core's configuration or one of its files has changed in a way that needs a
            // restart.
            Self::Restart => {
                ("restart-needed", "Restart the core. The earlier settings stay in force meanwhile.")
            }
        };
        Finding::new(cause, evidence, advice)
    }
}
