//! What `doctor` hears as files change around a core.

use tempfile::TempDir;

use super::*;

const CONFIG: &str = "
    access.admin_token_file = 'DIRECTORY/token'
    admission = { policy = 'DIRECTORY/policy', data = 'DIRECTORY/data.json' }
    ca = { certificate = 'DIRECTORY/ca.crt', key = 'DIRECTORY/ca.key' }
";

struct Core {
    directory: TempDir,
    in_force: InForce,
}

fn write(directory: &Path, name: &str, text: &str) {
    std::fs::write(directory.join(name), text.replace("DIRECTORY", directory.to_str().unwrap())).unwrap();
}

fn configure(directory: &Path, lines: &str) {
    write(directory, "core.toml", &format!("mesh = 'test'\ndata = 'DIRECTORY/core'\n{lines}"));
}

impl Core {
    fn start(more: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        std::fs::create_dir(path.join("policy")).unwrap();
        write(path, "policy/main.rego", "package admission\n");
        for name in ["token", "data.json", "ca.crt", "ca.key"] {
            write(path, name, &"1".repeat(64));
        }
        configure(path, &format!("{CONFIG}{more}"));
        let in_force = InForce::at_start(&Settings::read(&path.join("core.toml")).unwrap());
        Self { directory, in_force }
    }

    fn write(&self, name: &str, text: &str) {
        write(self.directory.path(), name, text);
    }

    fn configure(&self, lines: &str) {
        configure(self.directory.path(), lines);
    }

    fn reload(&self) -> Vec<String> {
        self.in_force
            .reloaded(&Sections::read(&Settings::read(&self.directory.path().join("core.toml")).unwrap()))
    }

    /// Each cause with the first word of each line of its evidence.
    fn findings(&self) -> Vec<String> {
        let brief = |finding: &Finding| {
            let words = finding.evidence().iter().filter_map(|line| line.split([' ', ':']).next());
            format!("{}: {}", finding.cause(), words.collect::<Vec<_>>().join(" "))
        };
        self.in_force.findings().iter().map(brief).collect()
    }
}

#[test]
fn a_followed_file_is_reported_only_while_it_cannot_be_used() {
    let core = Core::start("");
    std::fs::remove_file(core.directory.path().join("token")).unwrap();
    assert_eq!(core.findings(), ["file-unusable: access.admin_token_file"]);
    core.write("token", &"2".repeat(64));
    assert_eq!(core.findings(), [""; 0]);
}

#[test]
fn a_change_is_reported_until_the_core_has_adopted_it() {
    let core = Core::start("");
    core.configure(&format!("# A comment, and a default.\naccess.mode = 'private'\n{CONFIG}"));
    assert_eq!(core.findings(), [""; 0]);
    core.configure(&format!("{CONFIG}access.token_days_max = 7\ngrace_ms = 1"));
    core.write("policy/more.rego", "package admission\n");
    core.write("ca.crt", "renewed");
    let restart = "restart-needed: grace_ms ca.certificate";
    assert_eq!(core.findings(), ["reload-needed: access.token_days_max admission.policy", restart]);
    assert_eq!(core.reload(), ["ca", "grace_ms"]);
    assert_eq!(core.findings(), [restart]);
}

#[test]
fn an_admission_policy_that_was_removed_stays_in_force_over_a_reload() {
    let core = Core::start("");
    let before = core.in_force.shared();
    core.configure(&CONFIG.replace("admission =", "# admission ="));
    assert_eq!(core.reload(), ["admission"]);
    assert_eq!(core.findings(), ["restart-needed: admission"]);
    assert_eq!(core.in_force.shared(), before);
}

#[test]
fn a_failed_reload_is_reported_until_the_files_say_what_is_in_force() {
    let core = Core::start("");
    core.configure(&format!("{CONFIG}acess.mode = 'open'"));
    assert_eq!(core.findings(), ["file-unusable: cannot"]);
    core.configure(CONFIG);
    core.write("data.json", "{");
    core.in_force.reload_failed("no JSON".to_owned());
    assert_eq!(core.findings(), ["reload-failed: the admission.data"]);
    core.write("data.json", &"1".repeat(64));
    assert_eq!(core.findings(), [""; 0]);
}

#[test]
fn cores_differ_by_the_rules_in_force_and_not_by_paths_or_order() {
    let first = "{ name = 'a', issuer = 'https://a.test', audience = ['a'] }";
    let second = "{ audience = ['a'], name = 'b', issuer = 'https://b.test' }";
    let one = Core::start(&format!("access.issuers = [{first}, {second}]"));
    let other = Core::start(&format!("access.issuers = [{second}, {first}]\naccess.mode = 'private'"));
    let differing = || {
        let theirs = other.in_force.shared();
        let ours = one.in_force.shared().into_iter();
        ours.filter(|(key, digest)| theirs[key] != *digest).map(|(key, _)| key).collect::<Vec<_>>()
    };
    other.configure(&format!("{CONFIG}access.issuers = [{first}]"));
    other.write("data.json", "{}");
    assert_eq!(differing(), [""; 0]);
    other.reload();
    assert_eq!(differing(), ["access.issuers", "admission"]);
}
