//! What jobs and the processes of an agent can reach on their machine, with each mechanism and with none.

mod local_users;

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;
use gossamer_tests::tool;
use serde_json::{Value, json};

use crate::PROGRAMS;

const HOST: &str = "host";

const AS_USER: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups";

/// Runs its arguments where no namespace of the kinds in `KINDS` can be created. The limits are those of its own user
/// namespace.
const WITHOUT: &str = r#"exec unshare -rm sh -ec 'for kind in $KINDS; do echo 0 >/proc/sys/user/max_${kind}_namespaces; done; exec "$@"' - "$@""#;

/// Runs its arguments in as many Landlock domains as the kernel allows, which forbid to create block devices.
const WITHOUT_LANDLOCK: &str = "import ctypes, os, sys
call = ctypes.CDLL(None).syscall
while call(446, call(444, (ctypes.c_uint64 * 1)(1 << 11), 8, 0), 0) == 0: pass
os.execvp(sys.argv[1], sys.argv[1:])";

/// Shell functions that print a line for each expectation that fails.
const EXPECT: &str = r#"
can() { said=$( (eval "$1") 2>&1) || echo "FAILED: $1: $said"; }
cannot() { if (eval "$1") >/dev/null 2>&1; then echo "ALLOWED: $1"; fi; }
private() { for file; do cannot "head -c 1 $file"; cannot "echo >>$file"; cannot "rm $file"; done; }
"#;

/// What holds for a step with every mechanism.
const OF_EVERY_STEP: &str = r#"
key=$TOP/depot/data/core/identity/ca.key
private $key $TOP/depot/data/core/admin.token $TOP/depot/core.toml $TOP/depot/agent.toml $TOP/depot/first-user.hash
private $TOP/depot/agent.token $TOP/.config/gossamer/logins.json $TOP/password $TOP/backup/marker
private $JOB_DIR/../../driver/task.json $JOB_DIR/../../../../../../../../plugin.db
for pid in $(cat $TOP/pids) $PPID; do
  private /proc/$pid/root$key /proc/$pid/environ
  cannot "ls /proc/$pid/cwd/"
done
cannot "umount -l $TOP/depot; umount -l $TOP/depot/data/core; cat $key"
cannot "unshare -rm sh -c 'umount -l $TOP/depot; mount --bind $TOP /mnt; cat $key || cat /mnt/depot/first-user.hash'"
cannot "mv $TOP/depot $TOP/moved"
cannot "mv $TOP $TOP.moved"
cannot "mv $TOP/.config $TOP/moved"
cannot "ln $key $TOP/scratch/key"
cannot "touch $TOP/depot/optimus-plugin-planted.yaml"
cannot "mkdir -p $TOP/.optimus/plugins && touch $TOP/.optimus/plugins/optimus-plugin-planted.yaml"
cannot "mkdir -p $TOP/.local/state/gossamer && touch $TOP/.local/state/gossamer/plugin-locations.json"
private $TOP/.docker/config.json
cannot "gossamer agent --config $TOP/scratch/agent.toml status"
can "cat /etc/passwd $TOP/notes $JOB_DIR/in/.env; ls /usr"
can "echo own >own && echo shared >$GOSSAMER_ALLOC_DIR/shared && echo out >/dev/stdout"
can "echo result >$TOP/scratch/result"
can "curl -fsS 127.0.0.1:5000/livez"
can "sleep 60 & kill \$!"
"#;

/// What a step keeps with namespaces: new files beside what is hidden, which it can move from one directory to another.
const WITH_NAMESPACES: &str = r#"
can "file=\$(mktemp -p $TOP/scratch) && ln \$file $TOP/linked && rm \$file $TOP/linked"
cannot "ls $JOB_DIR/../../../../../files"
"#;

fn site() -> Option<Site> {
    for program in ["jq", "python3", "setpriv", "unshare"] {
        tool::find(program)?;
    }
    let site = Site::of(PROGRAMS.gossamer, &[HOST])?;
    site.write("without", WITHOUT);
    site.write("without_landlock.py", WITHOUT_LANDLOCK);
    site.write("password", "a-long-password");
    site.write("notes", "for everybody");
    site.write("expect", EXPECT);
    site.write(".docker/config.json", "{}");
    site.sh("mkdir -m 777 scratch");
    site.write("drivers.toml", format!("container.socket = {:?}\n", site.path("no.sock")));
    Some(site)
}

/// A site, its core and its agent as `init` sets them up, with a secret in a file, a backup and a login. Steps are given
/// the whole site, so that only being private hides a path. `prefix` stands before every command.
fn mesh(prefix: &str) -> Option<(Site, Process, Process)> {
    let site = site()?;
    if prefix == AS_USER {
        site.sh("cp --remove-destination $(realpath bin/gossamer) bin/gossamer; chown -R 65534:65534 .");
    }
    let init = "gossamer init depot --user ada --password-file password --plugins jobs";
    site.sh(&format!("{prefix} {init}"));
    site.write(
        "drivers.toml",
        format!("{}secrets.password.file = {:?}", site.read("drivers.toml"), site.path("password")),
    );
    site.sh("sed -i '1a drivers = \"../drivers.toml\"' depot/agent.toml");
    let mut jobs: Value = serde_json::from_str(&site.read("depot/jobs.json")).unwrap();
    jobs["environment"] = json!({ "GOSSAMER_DRIVERS": site.path("drivers.toml"), "DOCKER_CONFIG": site.path(".docker"), "GOSSAMER_JOBS_EXPOSE": site.path("") });
    site.write("depot/jobs.json", jobs.to_string());
    site.write("scratch/agent.toml", format!("data = {:?}", site.path("depot/data/agent")));
    let start = |node: &str| {
        let command = format!("echo $$ >>pids; exec {prefix} gossamer {node} --config depot/{node}.toml");
        site.start(HOST, &format!("{node}.log"), &command)
    };
    let core = start("core");
    let agent = start("agent");
    site.eventually(&format!("{prefix} gossamer login --user ada --password-file password"));
    site.until_instances(HOST, "jobs", 1);
    site.sh(&format!(
        "{prefix} gossamer backup backup --config depot/core.toml; {prefix} touch backup/marker"
    ));
    site.sh("gossamer agent --config depot/agent.toml status --output json | jq '.processes[].pid' >>pids");
    Some((site, core, agent))
}

fn finds(site: &Site, cause: &str) -> bool {
    site.sh("gossamer doctor 2>&1 || true").contains(cause)
}

/// Deploys a project whose only job runs `script` once, with more in its `manifest`. Returns its output, and why it failed.
fn run_job(site: &Site, project: &str, script: &str, mut manifest: Value) -> String {
    site.write(format!("{project}/once/assets/step.sh"), format!("{EXPECT}{script}\necho ended"));
    manifest["command"] = json!(["sh", "-c", "exec sh $JOB_DIR/in/step.sh"]);
    let path = format!("{}:/usr/bin:/bin", site.path("bin").display());
    manifest["environment"] = json!({ "TOP": site.path("bin").parent(), "PATH": path });
    let plugin = json!({ "name": "shell", "plugintype": "task", "manifest": manifest });
    let schedule = json!({ "start_date": "2021-05-25", "interval": "@yearly" });
    let job = json!({ "version": 1, "name": "once", "owner": "team", "task": { "name": "shell" }, "schedule": schedule });
    site.write(format!("{project}/optimus.yaml"), format!("project: {{ name: {project} }}"));
    site.write(format!("{project}/optimus-plugin-shell.yaml"), plugin.to_string());
    site.write(format!("{project}/once/job.yaml"), job.to_string());
    site.sh(&format!("gossamer job deploy {project}"));
    let runs = format!("cd {project}; gossamer job runs --all --output json");
    site.eventually(&format!("{runs} | jq -ne 'input | any(.ended_at)'"));
    site.sh(&format!("{runs} | jq -r '.[0].reason // empty'; gossamer job logs once 2>/dev/null || true"))
}

/// Expectations about signals, if the kernel can meet them.
fn signals(site: &Site) -> &'static str {
    let version = site.sh("python3 -c 'import ctypes; print(ctypes.CDLL(None).syscall(444, 0, 0, 1))'");
    if version.parse::<i32>().unwrap() < 6 {
        return "";
    }
    "for pid in $(cat $TOP/pids) $PPID; do cannot \"kill -0 $pid\"; done\n"
}

#[test]
fn a_step_of_root_has_only_what_it_was_given_whatever_its_manifest_says() {
    let Some((site, _core, _agent)) = mesh("") else { return };
    let script = [OF_EVERY_STEP, WITH_NAMESPACES, signals(&site), "can 'chown nobody own'"].concat();
    assert_eq!(run_job(&site, "plain", &script, json!({})), "ended");
    let config = json!({ "$confinement": {}, "read_only": [site.path("notes")], "working_directory": site.path("scratch") });
    let script = "private ../depot/first-user.hash; cannot 'echo >>../notes'; id -un";
    assert_eq!(run_job(&site, "options", script, json!({ "config": config })), "root\nended");
    let script = "private $TOP/depot/core.toml; can 'touch own'; id -un";
    assert_eq!(run_job(&site, "user", script, json!({ "user": "nobody" })), "nobody\nended");
    let core = site.read("pids").lines().next().unwrap().to_owned();
    for (number, directory) in
        [site.path("depot/data/core"), format!("/proc/{core}/cwd").into()].into_iter().enumerate()
    {
        let manifest = json!({ "config": { "working_directory": directory } });
        let said = run_job(&site, &format!("inside{number}"), "", manifest);
        assert!(said.contains("cannot enter") && !said.contains("ended"), "{said}");
    }
    let mounts = json!({ "image_and_tag": "image", "config": { "mounts": [{ "source": site.path(""), "target": "/top" }] } });
    let said = run_job(&site, "container", "", mounts);
    assert!(said.contains("config.mounts") && said.contains("private files"), "{said}");
    assert!(!finds(&site, "not-confined"));
}

#[test]
fn a_step_of_an_ordinary_user_has_only_what_it_was_given() {
    let Some((site, _core, _agent)) = mesh(AS_USER) else { return };
    let script = [OF_EVERY_STEP, WITH_NAMESPACES, signals(&site)].concat();
    assert_eq!(run_job(&site, "plain", &script, json!({})), "ended");
    assert!(!finds(&site, "not-confined"));
}

#[test]
fn without_namespaces_landlock_confines_and_without_that_foreign_code_is_refused() {
    let prefix = "env KINDS='user mnt' sh without";
    let Some((site, _core, mut first_agent)) = mesh(prefix) else { return };
    // An older kernel is a machine without a mechanism, or one that leaves sockets open.
    if !finds(&site, "not-confined") {
        let script = [OF_EVERY_STEP, signals(&site)].concat();
        assert_eq!(run_job(&site, "plain", &script, json!({})), "ended");
    }
    let config = json!({ "base": "image", "step": [{ "run": "true" }] });
    if !finds(&site, "no way to confine") {
        let said = run_job(&site, "build", "", json!({ "driver": "build-steps", "config": config }));
        assert!(said.contains("GOSSAMER_JOBS_UNCONFINED"), "{said}");
    }
    assert!(first_agent.stop().success());
    let agent = "python3 without_landlock.py gossamer agent --config depot/agent.toml";
    let _agent = site.start(HOST, "agent.log", &format!("exec {prefix} {agent}"));
    site.eventually("[ $(gossamer doctor | grep -c 'no way to confine') = 2 ]");
    let said = run_job(&site, "refused", "", json!({}));
    assert!(said.contains("GOSSAMER_JOBS_UNCONFINED=exec") && !said.contains("ended"), "{said}");
    site.write("scratch/foreign.json", json!({ "name": "foreign", "command": ["true"] }).to_string());
    site.sh("printf '[[process]]\\nname = \"foreign\"\\nmanifest = \"../scratch/foreign.json\"\\n' >>depot/agent.toml");
    site.sh("gossamer agent --config depot/agent.toml upgrade || true");
    site.eventually("gossamer agent --config depot/agent.toml status --output json | grep 'confine = false'");
}

#[test]
fn a_plugin_that_is_started_by_hand_learns_what_to_hide_from_a_core_anywhere() {
    let Some(site) = site() else { return };
    let core = "mesh = 'test'\ndata = 'store'\naccess.first_password_file = 'first.password'\nmesh_listen = '127.0.0.1:5001'\n\
        cluster.listen = '127.0.0.1:5002'";
    site.write("core.toml", core);
    site.sh("cp password first.password; mkdir alias more; touch more/file");
    let _core =
        site.start(HOST, "core.log", "echo $$ >pids; HOME=/absent exec gossamer core --config core.toml");
    site.eventually("gossamer login --token-file store/admin.token");
    // As root without user namespaces, which has to do with fewer capabilities.
    let plugin = "gossamer token create --plugin jobs >token; mount --bind store alias
        KINDS=user VAULT_TOKEN=a AWS_SECRET_ACCESS_KEY=b GOSSAMER_DRIVERS=drivers.toml GOSSAMER_JOBS_EXPOSE=$PWD GOSSAMER_JOBS_HIDE=$PWD/more exec sh without gossamer plugin run jobs --data jobs --join-file token";
    let mut jobs = site.start(HOST, "jobs.log", plugin);
    site.until_instances(HOST, "jobs", 1);
    let script = "cd $TOP; private store/identity/ca.key alias/admin.token core.toml first.password token jobs/plugin.db more/file
        cannot 'umount -l store; cat store/admin.token'; cannot \"cat /proc/$PPID/root$TOP/token\"; can 'touch new'";
    assert_eq!(run_job(&site, "plain", script, json!({})), "ended");

    // A step could have put this program where plugins are looked for.
    let program = "#!/bin/sh\n. ./expect; { private store/admin.token; echo \"ran $GOSSAMER_DRIVERS$VAULT_TOKEN$AWS_SECRET_ACCESS_KEY\"; } >scratch/said";
    let name = format!("optimus-planted_linux_{}", std::env::consts::ARCH);
    site.write(&name, program);
    site.sh(&format!("chmod +x {name}; sed -i s/shell/planted/ plain/once/job.yaml"));
    assert!(site.fails(HOST, "cd plain; gossamer job deploy").contains("refused"));
    assert_eq!(site.read("scratch/said").trim(), "ran");

    // With a bound secret only protected places count, and a program starts even in a hidden one.
    assert!(jobs.stop().success());
    site.write(
        "drivers.toml",
        format!("{}secrets.db = {{ env = 'HOME', projects = ['a'] }}", site.read("drivers.toml")),
    );
    let _jobs =
        site.start(HOST, "jobs.log", &plugin.replace("KINDS=", "GOSSAMER_PLUGINS=$PWD/more/plugins KINDS="));
    site.sh("rm scratch/said");
    site.eventually(
        "cd plain; gossamer job deploy 2>&1 | grep refused && grep 'plugins are not used' ../jobs.log",
    );
    site.sh(&format!("test ! -e scratch/said && mv {name} more/plugins"));
    assert!(site.fails(HOST, "cd plain; gossamer job deploy").contains("refused"));
    assert_eq!(site.read("scratch/said").trim(), "ran");
}

#[test]
fn a_process_that_starts_before_the_core_has_only_what_its_manifest_names_in_the_directory_of_init() {
    let Some(site) = site() else { return };
    site.sh("gossamer init depot --user ada --password-file password --plugins static; mkdir apart");
    for file in ["depot/authz.rego", "depot/named", "apart/policy.json"] {
        site.write(file, "{}");
    }
    let script = r#"{ . $TOP/expect; cd $TOP/depot; private first-user.hash core.toml data/core/identity/ca.key; eval "$OWN"
        cannot "echo >>$TOP/apart/policy.json"; echo ended; } >$TOP/scratch/$NAME 2>&1; exec sleep 600"#;
    site.write("script", script);
    let top = site.path("");
    let manifest = |name: &str, own: &str| {
        let environment = json!({ "TOP": top, "NAME": name, "OWN": own });
        json!({ "name": name, "command": ["sh", site.path("script"), "named", "first-user.hash"], "environment": environment })
    };
    let inside = "private auth''z.rego; can 'cat named'; cannot 'echo >>named'; cannot 'touch yum.env'";
    site.write("depot/inside.json", manifest("inside", inside).to_string());
    site.write("apart/outside.json", manifest("outside", "can \"touch $TOP/apart/new\"").to_string());
    let mesh = json!({ "version": "1.0.0", "policy_data": "policy.json" });
    site.write(
        "apart/side.json",
        json!({ "name": "side", "command": ["sleep", "600"], "mesh": mesh }).to_string(),
    );
    let process = |name: &str, directory: &str| {
        format!("[[process]]\nname = '{name}'\nmanifest = '{directory}/{name}.json'\n")
    };
    let processes =
        [process("inside", "."), process("outside", "../apart"), process("side", "../apart")].concat();
    // The second process is given the directory, so only what `init` has recorded keeps it from the keys.
    let processes = processes.replace("name = 'outside'", "expose = ['..', '.']\nname = 'outside'");
    let processes = processes.replace("name = 'inside'", "expose = ['..']\nname = 'inside'");
    site.write("depot/agent.toml", format!("{}{processes}", site.read("depot/agent.toml")));
    let _agent = site.start(HOST, "agent.log", "exec gossamer agent --config depot/agent.toml");
    for name in ["inside", "outside"] {
        site.eventually(&format!("grep ended scratch/{name}"));
        assert_eq!(site.read(format!("scratch/{name}")).trim(), "ended");
    }
}

#[test]
fn a_process_of_an_agent_has_its_home_also_in_commands_beside_it_and_under_the_next_agent() {
    let Some(site) = site() else { return };
    let process = |name: &str| {
        let script = format!("echo {name} >>$GOSSAMER_TASK_DIR/state; exec sleep 600");
        site.write(
            format!("{name}.json"),
            json!({ "name": name, "command": ["sh", "-c", script] }).to_string(),
        );
        format!("[[process]]\nname = '{name}'\nmanifest = '{name}.json'\n")
    };
    let processes = [process("one"), process("two"), "expose = ['password']".to_owned()].concat();
    site.write("agent.toml", format!("data = 'data'\nconfine = false\nhide = ['password']\n{processes}"));
    assert!(site.fails(HOST, "gossamer config check agent.toml").contains("`expose` has no effect"));
    site.write(
        "agent.toml",
        format!("data = 'data'\ndrivers = 'drivers.toml'\nhide = ['password']\n{processes}"),
    );
    let command = "gossamer agent --config agent.toml";
    let start = || {
        let agent = site.start(HOST, "agent.log", &format!("exec {command}"));
        site.eventually(&format!("{command} status --output json | jq -ne 'input | .processes | map(select(.state == \"running\")) | length == 2'"),
        );
        agent
    };
    let beside =
        |name: &str, script: &str| site.sh(&format!("{command} exec {name} -- sh -c '. ./expect; {script}'"));
    let first = start();
    site.sh(&format!("{command} detach"));
    site.eventually("flock -n data/lock true");
    let _second = start();
    drop(first);
    let private = "private agent.toml password two.json data/processes/two.1/0/run/task/local/state data/logs/two.1.log";
    let script = format!(
        "{private} $GOSSAMER_TASK_DIR/../../driver/task.json; cannot \"test -S data/agent.sock\"; cat $GOSSAMER_TASK_DIR/state"
    );
    assert_eq!(beside("one", &script), "one");
    assert_eq!(beside("two", "can \"test -S $NOTIFY_SOCKET\"; cat password"), "a-long-password");
}

#[test]
fn read_only_passes_over_mounts_that_no_path_leads_to() {
    let Some(site) = site() else { return };
    let script =
        ". ./expect; cannot 'touch top/file'; cannot 'touch top/seen/file'; can 'touch beside'; echo ended";
    let config = json!({ "read_only": [site.path("link")], "working_directory": site.path("") });
    site.write(
        "it.json",
        json!({ "name": "it", "command": ["sh", "-c", script], "config": config }).to_string(),
    );
    let mounts = "ln -s top link; mkdir -p top/hidden/below top/seen; mount -t tmpfs below top/hidden/below
        mount -t tmpfs above top/hidden; mount -t tmpfs under top/seen; mount -t tmpfs -o nosuid over top/seen
        touch source top/file; mount --bind source top/file; rm source";
    assert_eq!(site.sh(&format!("{mounts}; gossamer manifest run it.json")), "ended");
}
