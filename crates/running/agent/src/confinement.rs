//! What each process is given besides the system's files: its home, and the files that its manifest names.

mod author;
mod exemptions;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use gossamer_drivers::confinement::{
    Access, Confinement, Confiner, PathAuthor, installations, is_interpreter,
};
use gossamer_drivers::manifest::Argument;
use gossamer_drivers::{Error, Task, exec};
use gossamer_node::PrivatePaths;
use gossamer_wire::Finding;
use serde::Deserialize;
use tokio::sync::OnceCell;

use self::author::Author;
use crate::catalog;
use crate::config::{Config, Desired};
use crate::program::Program;
use crate::sidecar::PortRule;
use crate::workload::Workload;
use crate::{homes, variables};

/// How the refusal of a process that cannot be confined ends.
pub(crate) const ALLOWED_BY: &str = "to run it anyway, set `confine = false` in agent.toml";

/// The options of `gossamer plugin run` and `gossamer sidecar` that name something private.
const OPTIONS: [&str; 3] = ["--data", "--join-file", "--drivers"];

/// What the agent keeps in its data directory, which may also be that of the manifests.
const PARTS: [&str; 8] =
    [catalog::DIRECTORY, exemptions::FILE, "lock", "logs", "mesh", "notify", "processes", "runs"];

/// The keys of `agent.toml` that [`Config`] has no fields for. Programs construct that field by field.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Keys {
    /// Also runs the plugins that administrators add with `gossamer plugin add`, as far as the agent's join token names
    /// them. That lets them run any program on this machine, and read the logs of its plugins. `gossamer init` turns
    /// this on.
    pub(crate) catalog_plugins: bool,
    /// The name by which `gossamer plugin add --agents` chooses this agent. Several agents may share one. Without this
    /// key it is the machine's host name. Example: `"depot"`.
    pub(crate) name: Option<String>,
    /// Further files and directories to hide from confined processes, and from the jobs on this machine. Example:
    /// `["/srv/backups"]`.
    hide: Vec<PathBuf>,
    /// Gives the bundled plugins other than `jobs` the agent's `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`,
    /// unless their manifests have such a variable. `gossamer init` turns this on.
    share_proxy: bool,
    process: Vec<ProcessKeys>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct ProcessKeys {
    /// Overrides the agent's `confine` for this process. Example: `false`.
    confine: Option<bool>,
    /// Further files and directories that this process may read and change. `/` gives it all but the private files of
    /// Gossamer. Example: `["/etc/gossamer/notes.key"]`.
    expose: Vec<PathBuf>,
}

/// What one version of the configuration says.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    data: PathBuf,
    private: PrivatePaths,
    sockets: Vec<PathBuf>,
    /// What the settings of added plugins name. It is not in `private`, since that must tell what they cannot have.
    named_by_added: BTreeSet<PathBuf>,
    /// By the names of the processes that are confined.
    grants: BTreeMap<String, Grant>,
    /// By the names of processes, what turns a protection off for them.
    unsafe_settings: BTreeMap<String, String>,
    /// The processes that get the agent's variables about proxies.
    pub(crate) proxied: BTreeSet<String>,
    /// The processes in which Gossamer's own program runs a bundled plugin.
    pub(crate) bundled: BTreeSet<String>,
}

/// What a process has besides its home.
#[derive(Clone, Debug, Default)]
struct Grant {
    driver: String,
    given: BTreeSet<PathBuf>,
    /// Those of `given` that Gossamer's own settings name.
    named: BTreeSet<PathBuf>,
    readable: BTreeSet<PathBuf>,
    /// Its program and script, which others must not change.
    own_files: BTreeSet<PathBuf>,
    /// Its working directory.
    directory: Option<PathBuf>,
    /// What its command and variables name. It may read that, unless it is private.
    mentioned: BTreeSet<PathBuf>,
    /// The first word of its command, and its `PATH`.
    program: Option<(String, String, PathAuthor)>,
    /// The `PATH` that the operator has given to an added plugin.
    mentioned_path: Option<String>,
    /// Whether it sees all but private files, and runs also where it cannot be confined.
    is_trusted: bool,
    /// Below its home, what its program gets as `HOME`.
    user_home: Option<&'static str>,
    /// Whether its manifest is from the catalog, and not from the owner of this machine.
    is_added: bool,
}

/// Confines the processes of an agent. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Confining {
    executor: exec::Config,
    confiner: Arc<OnceCell<Confiner>>,
    rules: Arc<Mutex<Arc<Rules>>>,
}

/// Confines the task of one run.
#[derive(Debug)]
pub(crate) struct RunConfinement {
    confining: Confining,
    rules: Arc<Rules>,
    grant: Grant,
}

// === impl Keys ===

impl Keys {
    pub(crate) const TOP: [&str; 4] = ["catalog_plugins", "name", "hide", "share_proxy"];
    pub(crate) const OF_PROCESS: [&str; 2] = ["confine", "expose"];

    /// The agent's own keys, for a process that has none.
    pub(crate) fn for_one_process(&self) -> Self {
        Self { process: vec![ProcessKeys::default()], ..self.clone() }
    }

    /// Makes the paths lead from `directory`. `confine` is the agent's.
    pub(crate) fn within(mut self, directory: &Path, confine: bool) -> Result<Self, String> {
        if self.name.as_deref().is_some_and(|name| !is_agent_name(name)) {
            return Err("`name` must have 1 to 128 letters, digits, dots, hyphens and underscores".to_owned());
        }
        for process in &self.process {
            if !process.expose.is_empty() && !process.confine.unwrap_or(confine) {
                return Err("`expose` has no effect on a process with `confine = false`".to_owned());
            }
        }
        for path in
            self.hide.iter_mut().chain(self.process.iter_mut().flat_map(|process| &mut process.expose))
        {
            *path = directory.join(&*path);
        }
        if self.hide.iter().any(|path| path.canonicalize().is_ok_and(|real| real.parent().is_none())) {
            return Err("`hide` cannot name the root directory".to_owned());
        }
        Ok(self)
    }
}

fn is_agent_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    (1..=128).contains(&name.len()) && name.bytes().all(is_allowed)
}

// === impl Rules ===

impl Rules {
    /// `file` is that of `config`. A confined process gets another revision in `desired`. Blocks.
    pub(crate) fn new(file: &Path, config: &Config, keys: &Keys, desired: &mut Desired) -> Self {
        let drivers = config.drivers.as_deref().map(read_drivers).unwrap_or_default();
        let mut private = PrivatePaths::of_process();
        private.hidden.extend([file.to_owned(), config.data.clone(), config.control()]);
        private.hidden.extend(PARTS.map(|part| config.data.join(part)));
        private.hidden.extend(config.join_file.iter().chain(&config.drivers).chain(&keys.hide).cloned());
        private.hidden.extend(drivers.secret_files());
        private.protected.extend(drivers.programs());
        private.installed.extend(config.plugins.clone());
        let sockets = drivers.daemon_sockets();
        let exempt = exemptions::read(&config.data);
        let mut rules = Self { data: config.data.clone(), private, sockets, ..Self::default() };
        for (process, own) in config.processes.iter().zip(&keys.process) {
            let Some(workload) = desired.workloads.get(&process.name) else { continue };
            let author = Author::of(process, workload, config.plugins.as_deref());
            let mut grant = rules.grant(workload, &author);
            if grant.is_trusted {
                rules.bundled.insert(process.name.clone());
            }
            if process.installed.is_none() {
                rules.private.hidden.insert(process.manifest.clone());
            }
            let own_manifest = process.installed.is_none().then(|| process.manifest.clone());
            grant.readable.extend(workload.sidecar.clone().or(own_manifest));
            grant.readable.extend(config.drivers.clone().filter(|_| workload.sidecar.is_some()));
            if let Some(program) = workload.sidecar.as_deref().and_then(|file| Program::read(file).ok()) {
                rules.private.protected.extend(program.mesh_files().iter().cloned());
                grant.readable.extend(program.mesh_files().iter().cloned());
                grant.mentioned.extend(drivers.programs());
                grant
                    .mentioned
                    .extend(grant.user_home.is_none().then(|| drivers.login_files()).into_iter().flatten());
            }
            grant.given.extend(own.expose.iter().cloned());
            if keys.share_proxy && variables::takes_proxy(&workload.manifest, author.has_own_command) {
                desired.revise(&process.name, "proxied");
                rules.proxied.insert(process.name.clone());
            }
            let is_exempt = !grant.is_trusted && exempt.contains(&process.name);
            grant.is_trusted |= is_exempt;
            let is_confined = own.confine.unwrap_or(config.confine);
            let unsafe_setting = if !is_confined {
                Some("has `confine = false`".to_owned())
            } else if own.expose.iter().any(|path| path.parent().is_none()) {
                Some("has `/` in `expose`".to_owned())
            } else {
                is_exempt.then(|| {
                    format!("sees its user's files, by {}", config.data.join(exemptions::FILE).display())
                })
            };
            rules.unsafe_settings.extend(unsafe_setting.map(|setting| (process.name.clone(), setting)));
            if is_confined {
                let how = if grant.is_trusted { "confined" } else { "restricted" };
                desired.revise(&process.name, &format!("{how} {:?} {:?}", keys.hide, own.expose));
                rules.grants.insert(process.name.clone(), grant);
            }
        }
        rules
    }

    /// Also notes what `workload` names, to keep it from the others.
    fn grant(&mut self, workload: &Workload, author: &Author) -> Grant {
        let is_added = author.is_added;
        let manifest = &workload.manifest;
        let directory =
            manifest.config.get("working_directory").and_then(|value| value.as_str()).map(Path::new);
        let whole = |path: &Path| directory.unwrap_or(Path::new("/")).join(path);
        let variable = |name: &str| {
            let found = author.variables.iter().find(|variable| variable.name.to_string() == name);
            found.map(|variable| OsString::from(&variable.value))
        };
        let mut grant = Grant { driver: workload.driver.clone(), is_added, ..Grant::default() };
        grant.is_trusted = variables::bundled_plugin(manifest, author.has_own_command).is_some();
        grant.user_home = match (&workload.sidecar, manifest.driver_name()) {
            (None, _) => Some(homes::OF_TASK),
            (Some(_), "exec") => Some(homes::OF_PROGRAM),
            // The sidecar looks for the logins of images in the real one.
            (Some(_), _) => None,
        };
        // The paths of a container mean nothing on this machine.
        if manifest.image_and_tag.is_none() {
            let words: Vec<_> = manifest.command.iter().flatten().filter_map(text).collect();
            let granting = if author.is_operator { words.as_slice() } else { &[] };
            let mut named: BTreeSet<_> =
                PrivatePaths::named_by(variable).chain(options(granting)).map(|path| whole(&path)).collect();
            if let Some(file) = variable("GOSSAMER_DRIVERS") {
                let drivers = read_drivers(&whole(Path::new(&file)));
                named.extend(drivers.secret_files().map(|path| whole(&path)));
                self.private.protected.extend(drivers.programs());
                grant.given.insert(drivers.container.socket);
            }
            grant.own_files =
                program_files(&words, |word| Some(whole(Path::new(word))).filter(|path| path.is_file()));
            let path = manifest.environment.iter().find(|variable| variable.name.as_str() == "PATH");
            let path = path.map_or(exec::PATH, |path| &path.value).to_owned();
            if !author.is_operator && variable("PATH").is_some() {
                grant.mentioned_path = Some(path.clone());
            }
            let by = if author.is_operator { PathAuthor::Operator } else { PathAuthor::Plugin };
            grant.program = words.first().map(|program| ((*program).to_owned(), path, by));
            let values = author.variables.iter().map(|variable| variable.value.as_str());
            let texts = granting.iter().copied().chain(values);
            let parts = texts.flat_map(|text| text.split([' ', '=', ':', ',', ';']).chain([text]));
            grant.mentioned =
                parts.filter(|part| !part.is_empty()).map(|part| whole(Path::new(part))).collect();
            self.private.protected.extend(grant.own_files.iter().cloned());
            let hidden = if is_added { &mut self.named_by_added } else { &mut self.private.hidden };
            hidden.extend(named.iter().cloned());
            grant.given.extend(named.iter().cloned());
            // What only serves to join may be renewed every few minutes.
            let tokens =
                ["GOSSAMER_JOIN_FILE", "GOSSAMER_WORKLOAD_TOKEN_FILE"].into_iter().filter_map(variable);
            for token in tokens {
                named.remove(&whole(Path::new(&token)));
            }
            grant.named = named;
            grant.directory = directory.filter(|directory| author.may_name(directory)).map(Path::to_owned);
            // A plugin that could change its own manifest could have the agent give it any file.
            if let Some(files) = directory.filter(|_| is_added) {
                self.private.hidden.insert(files.to_owned());
                grant.readable.insert(files.to_owned());
            }
        }
        // These start tasks themselves, with limits and perhaps in containers.
        let is_jobs = workload.claim.as_ref().is_some_and(|claim| claim.plugin.as_str() == "jobs");
        if is_jobs {
            // It looks for task plugins there at any time, and hides the directory from steps itself.
            grant.mentioned.extend(grant.directory.clone());
        }
        if is_jobs || workload.sidecar.is_some() {
            grant.given.insert("/sys/fs/cgroup".into());
        }
        if is_jobs || (workload.sidecar.is_some() && manifest.driver_name() != "exec") {
            grant.given.extend(self.sockets.iter().cloned());
        }
        grant
    }

    /// Adds the processes of another configuration of the same agent.
    pub(crate) fn extend(&mut self, other: &Self) {
        self.private.hidden.extend(other.private.hidden.iter().cloned());
        self.private.protected.extend(other.private.protected.iter().cloned());
        self.named_by_added.extend(other.named_by_added.iter().cloned());
        self.grants.extend(other.grants.clone());
        self.unsafe_settings.extend(other.unsafe_settings.clone());
        self.bundled.extend(other.bundled.iter().cloned());
        self.proxied.extend(other.proxied.iter().cloned());
    }

    /// Tells the other nodes of this machine, whether or not this agent confines anything. Blocks.
    pub(crate) fn record(&self) {
        self.private.record(&self.data);
    }

    /// Fixes which processes ran before the upgrade. This must come before the first process starts. Blocks.
    pub(crate) fn record_exemptions(&self) -> io::Result<()> {
        exemptions::record(&self.data, &self.grants.keys().collect())
    }
}

// === impl Grant ===

impl Grant {
    /// An added plugin gets nothing that is hidden by naming it. Its own files it reads anyway. Blocks.
    fn keep_to_open_paths(&mut self, hidden: &BTreeSet<PathBuf>) -> Result<(), Error> {
        let own = self.directory.as_deref().and_then(|directory| directory.canonicalize().ok());
        let is_own = |real: &Path| own.as_ref().is_some_and(|own| real.starts_with(own));
        self.given.retain(|path| path.canonicalize().is_ok_and(|real| !is_own(&real)));
        let Some(path) = self.given.iter().find(|path| !is_open(path, hidden)) else { return Ok(()) };
        let reason = format!(
            "an added plugin cannot have {}, which is hidden or contains what is: put the file elsewhere",
            path.display()
        );
        Err(Error::refused("environment", reason))
    }

    /// Gives what the program needs of the files that a hidden root directory has. Blocks.
    fn add_program(&self, home: &Path, task: &mut Task, confinement: &mut Confinement) {
        confinement.add(Access::Visible, &self.mentioned);
        if let Some((program, path, author)) = &self.program {
            let directory = self.directory.as_deref().unwrap_or(home);
            confinement.add(Access::Visible, installations(program, path, *author, directory));
            if let Some(path) = &self.mentioned_path {
                confinement.add(Access::Visible, installations("", path, PathAuthor::Operator, directory));
            }
        }
        if let Some(below) = self.user_home {
            task.environment.entry("HOME".to_owned()).or_insert(home.join(below).display().to_string());
        }
        // The agent's directory may be named through a link, which the process needs too.
        confinement.add(Access::Given, [home]);
    }

    /// Gives the working directory. A hidden one, such as /etc/gossamer, is that of other nodes too, so there the process
    /// only reads what its manifest mentions. Blocks.
    fn add_directory(&self, hidden: &BTreeSet<PathBuf>, confinement: &mut Confinement) {
        let Some(directory) = &self.directory else { return };
        let hidden: BTreeSet<_> = hidden.iter().filter_map(|path| path.canonicalize().ok()).collect();
        let Some(directory) = directory.canonicalize().ok().filter(|real| hidden.contains(real)) else {
            return confinement.add(Access::Given, [directory]);
        };
        // A word may be the name of a private file by chance.
        let is_plain =
            |real: &PathBuf| real.ancestors().find(|above| hidden.contains(*above)) == Some(&directory);
        let mentioned = self.mentioned.iter().filter_map(|path| path.canonicalize().ok());
        confinement.add(Access::Readable, mentioned.filter(is_plain));
    }
}

/// Whether the path exists, and neither lies in a hidden one nor contains one. Blocks.
fn is_open(path: &Path, hidden: &BTreeSet<PathBuf>) -> bool {
    let mut hidden = hidden.iter().filter_map(|path| path.canonicalize().ok());
    path.canonicalize().is_ok_and(|real| hidden.all(|it| !real.starts_with(&it) && !it.starts_with(&real)))
}

/// The program of a command, and its script. Other files that it names may be data, which others write too.
fn program_files(words: &[&str], file: impl Fn(&str) -> Option<PathBuf>) -> BTreeSet<PathBuf> {
    let Some((program, arguments)) = words.split_first() else { return BTreeSet::new() };
    // After these options comes the code itself or the name of a module, and then its arguments.
    let mut candidates = arguments.iter().take_while(|word| !matches!(**word, "-c" | "-m"));
    let script =
        if is_interpreter(Path::new(program)) { candidates.find_map(|word| file(word)) } else { None };
    file(program).into_iter().chain(script).collect()
}

pub(crate) fn text(argument: &Argument) -> Option<&str> {
    match argument {
        Argument::Text(text) => Some(text),
        Argument::Parameter(_) => None,
    }
}

/// The values of [`OPTIONS`], if the command is one of this program. Others may mean anything by them.
fn options(words: &[&str]) -> Vec<PathBuf> {
    if !matches!(words, [_, "plugin" | "sidecar", ..]) {
        return Vec::new();
    }
    let mut words =
        words.iter().flat_map(|word| word.splitn(if word.starts_with("--") { 2 } else { 1 }, '='));
    let mut values = Vec::new();
    while words.any(|word| OPTIONS.contains(&word)) {
        values.extend(words.next().map(PathBuf::from));
    }
    values
}

/// A file that cannot be used is reported by the process that needs it, which then reads none of its secrets.
fn read_drivers(file: &Path) -> gossamer_drivers::Config {
    gossamer_disk::text::read(file).ok().and_then(|text| toml::from_str(&text).ok()).unwrap_or_default()
}

// === impl Confining ===

impl Confining {
    /// `program` is this binary.
    pub(crate) fn new(program: PathBuf, rules: Arc<Rules>) -> Self {
        let executor = exec::Config { executor: program, arguments: vec!["executor".into()] };
        Self { executor, confiner: Arc::default(), rules: Arc::new(Mutex::new(rules)) }
    }

    /// They hold for the runs that begin from now on.
    pub(crate) fn adopt(&self, rules: Arc<Rules>) {
        let earlier = self.rules();
        let is_removed = |process: &&String| !rules.grants.contains_key(*process);
        exemptions::end(&rules.data, &earlier.grants.keys().filter(is_removed).collect());
        *self.rules.lock().unwrap_or_else(PoisonError::into_inner) = rules;
    }

    /// `None` if the process is not to be confined by the agent. A container has only what its manifest mounts.
    pub(crate) fn of(&self, process: &str, rules: Arc<Rules>) -> Option<RunConfinement> {
        let grant = rules.grants.get(process).filter(|grant| grant.driver != "container")?.clone();
        Some(RunConfinement { confining: self.clone(), rules, grant })
    }

    /// Empty unless the process is confined.
    pub(crate) fn files_of_settings(&self, process: &str) -> BTreeSet<PathBuf> {
        self.of(process, self.rules()).map(|run| run.grant.named).unwrap_or_default()
    }

    pub(crate) async fn findings(&self) -> Vec<Finding> {
        let rules = self.rules();
        let settings =
            rules.unsafe_settings.iter().map(|(name, setting)| format!("the process {name} {setting}"));
        let settings: Vec<_> = settings.collect();
        let advice = "List what each needs in `expose` instead, remove that setting or its line in the agent's file `exempt`, \
            and run `gossamer agent upgrade`.";
        // Warning `unsafe-setting`: A process of an agent sees more than the system's files and what it was given.
        let unsafe_setting = (!settings.is_empty()).then(|| Finding::new("unsafe-setting", settings, advice));
        unsafe_setting.into_iter().chain(self.gaps(&rules).await).collect()
    }

    async fn gaps(&self, rules: &Rules) -> Option<Finding> {
        if rules.grants.is_empty() {
            return None;
        }
        let mut evidence = BTreeSet::new();
        match self.confiner().await {
            Ok(confiner) => {
                evidence.extend(confiner.gap());
                evidence.extend(rules.grants.values().filter_map(|grant| confiner.obstacle(&grant.driver)));
            }
            Err(error) => evidence.extend([error.to_string()]),
        }
        evidence.extend(tokio::task::spawn_blocking(PrivatePaths::gap).await.ok().flatten());
        let advice = "Processes of this agent can reach the keys and data of the other nodes on its machine. Allow user \
            namespaces there, or accept that with `confine = false` in agent.toml.";
        // Warning `not-confined`: The processes of an agent can reach the files of other nodes on their machine. The
        // evidence says why.
        (!evidence.is_empty()).then(|| Finding::new("not-confined", Vec::from_iter(evidence), advice))
    }

    fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.rules.lock().unwrap_or_else(PoisonError::into_inner))
    }

    async fn confiner(&self) -> io::Result<&Confiner> {
        self.confiner.get_or_try_init(|| Confiner::probe(self.executor.clone())).await
    }
}

// === impl RunConfinement ===

impl RunConfinement {
    pub(crate) fn port_rule(&self) -> PortRule {
        if self.grant.is_trusted { PortRule::PrivateIfPossible } else { PortRule::Private }
    }

    /// `notify` is the directory of the run's socket.
    pub(crate) async fn apply(
        &self,
        mut task: Task,
        home: &Path,
        notify: Option<&Path>,
    ) -> Result<Task, Error> {
        let confiner = self.confining.confiner().await.map_err(Error::failed("confine it"))?.clone();
        match confiner.obstacle(&self.grant.driver) {
            Some(_) if self.grant.is_trusted => return Ok(task),
            Some(obstacle) => return Err(Error::refused("confine", format!("{obstacle}; {ALLOWED_BY}"))),
            None => {}
        }
        let mut paths = self.rules.private.clone();
        let mut confinement =
            if self.grant.is_trusted { Confinement::default() } else { Confinement::of_system() };
        confinement.add(Access::Hidden, &self.rules.sockets);
        confinement.add(Access::Readable, notify);
        let mut grant = self.grant.clone();
        let mut named_by_added = self.rules.named_by_added.clone();
        let home = home.to_owned();
        let confined = tokio::task::spawn_blocking(move || {
            paths.add_machine().map_err(Error::failed("learn what to hide from it"))?;
            if grant.is_added {
                grant.keep_to_open_paths(&paths.hidden)?;
            }
            named_by_added.retain(|path| is_open(path, &paths.hidden));
            confinement.add(Access::Hidden, named_by_added);
            grant.add_directory(&paths.hidden, &mut confinement);
            confinement.add(Access::Hidden, &paths.hidden);
            confinement.add(Access::Protected, paths.protected.difference(&grant.own_files));
            confinement.add(Access::Readable, paths.installed.iter().chain(&grant.readable));
            confinement.add(Access::Given, &grant.given);
            if confinement.hides_root() {
                grant.add_program(&home, &mut task, &mut confinement);
            }
            confinement.add(Access::Own, homes::own_directories(&home).map_err(Error::failed("confine it"))?);
            confiner.confine(&grant.driver, &mut task, confinement).map(|()| task)
        });
        confined.await.map_err(Error::failed("confine it"))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_options_of_this_program_name_private_paths() {
        let ours = ["gossamer", "plugin", "run", "yum", "--data=/a=b", "--join-file", "c=d", "--drivers"];
        assert_eq!(options(&ours), ["/a=b", "c=d"].map(PathBuf::from));
        assert!(options(&["curl", "--data", "/a"]).is_empty());
    }

    #[test]
    fn only_the_program_and_its_script_are_protected() {
        let file = |word: &str| word.starts_with('/').then(|| PathBuf::from(word));
        for (command, expected) in [
            ("/server /shared.db", "/server"),
            ("/bin/python3.12 -u /main.py /shared.db", "/bin/python3.12 /main.py"),
            ("python3 -m server /shared.db", ""),
        ] {
            let words: Vec<_> = command.split(' ').collect();
            assert_eq!(program_files(&words, file), expected.split_whitespace().map(PathBuf::from).collect());
        }
    }
}
