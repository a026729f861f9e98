//! Tests the `exec` driver with real processes. This program is its own executor, and also the agent that the tests
//! kill.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test with a `main` of its own")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;

use gossamer_drivers::conformance::{self, Outcome, Subject};
use gossamer_drivers::exec::{self, Config, Exec};
use gossamer_drivers::{Driver, Ended, Error, Exit, Handle, Manifest, Survival, Task};
use libtest_mimic::{Arguments, Trial};
use serde_json::json;
use tempfile::TempDir;

/// Longer than anything here takes, even while compilers run.
const LONG: Duration = Duration::from_secs(60);

const EXECUTOR: &str = "--be-an-executor";
const AGENT: &str = "--start-a-task-and-wait";

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        [EXECUTOR] => std::process::exit(i32::from(exec::executor_main() != ExitCode::SUCCESS)),
        [AGENT, survival, directory] => return agent(survival, Path::new(directory)),
        _ => {}
    }
    let trials = vec![
        trial("the_exec_driver_does_what_every_driver_does", conforms),
        trial("a_task_runs_as_the_user_that_it_names", user),
        trial("a_task_cannot_write_what_is_read_only_for_it", read_only),
        trial("a_task_has_a_tmp_of_its_own", private_tmp),
        trial("a_task_that_wants_too_much_memory_is_known_for_it", starved),
        trial("a_task_ends_with_the_agent_that_was_killed", killed_agent),
        trial("a_task_outlives_a_killed_agent_if_it_is_to", survival),
        trial("a_task_that_nobody_fetches_in_time_is_killed", unfetched),
        trial("a_task_that_is_found_again_has_its_limits", limits),
        trial("tasks_without_limits_share_a_group", shared),
        trial("the_tasks_of_an_agent_weigh_as_much_as_their_processes_up_to_eight", weights),
        trial("an_agent_takes_over_the_tasks_of_an_older_one_and_leaves_no_group_behind", homes),
        trial("what_an_earlier_agent_has_left_keeps_no_command_from_running_beside_a_task", beside),
    ];
    libtest_mimic::run(&Arguments::from_args(), trials).exit();
}

fn trial<F: Future<Output = ()> + 'static>(name: &str, test: fn() -> F) -> Trial {
    Trial::test(name, move || {
        runtime().block_on(test());
        Ok(())
    })
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

fn driver() -> Exec {
    Exec::new(Config { executor: std::env::current_exe().unwrap(), arguments: vec![EXECUTOR.into()] })
}

/// Not below /tmp or /var/tmp, which some of these tasks do not share, even if the repository is.
fn directory() -> TempDir {
    let program = std::env::current_exe().unwrap();
    let target = program.parent().unwrap();
    let is_hidden = ["/tmp", "/var/tmp"].iter().any(|hidden| target.starts_with(hidden));
    if !is_hidden {
        return TempDir::new_in(target).unwrap();
    }
    let home = std::env::var_os("HOME").unwrap();
    TempDir::new_in("/var/lib").or_else(|_| TempDir::new_in(home)).unwrap() // only root may write to the first
}

fn shell(directory: &Path, script: &str, attributes: serde_json::Value) -> Task {
    let mut document = json!({ "name": "it", "command": ["sh", "-c", script] });
    document.as_object_mut().unwrap().extend(attributes.as_object().unwrap().clone());
    let manifest: Manifest = serde_json::from_value(document).unwrap();
    let id = format!("it-{}", directory.file_name().unwrap().to_string_lossy().trim_start_matches('.'))
        .parse()
        .unwrap();
    Task::new(&manifest, id, directory.to_owned(), &BTreeMap::new(), BTreeMap::new()).unwrap()
}

/// Runs `script` as a task, and returns its exit and output.
async fn run(directory: &Path, script: &str, attributes: serde_json::Value) -> (Exit, String) {
    let driver = driver();
    let handle = driver.start(shell(directory, script, attributes)).await.unwrap();
    let exit = tokio::time::timeout(LONG, driver.wait(&handle.task)).await.unwrap().unwrap();
    (exit, fs::read_to_string(directory.join("stdout.log")).unwrap())
}

async fn appearance(file: &Path) -> String {
    let written = async {
        loop {
            match fs::read_to_string(file) {
                Ok(text) if text.ends_with('\n') => break text.trim().to_owned(),
                _ => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    tokio::time::timeout(LONG, written).await.unwrap()
}

async fn end_of(pid: &str) {
    let process = PathBuf::from("/proc").join(pid);
    let gone = async {
        while process.exists() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(LONG, gone).await.unwrap();
}

async fn conforms() {
    struct Anew;

    #[async_trait::async_trait]
    impl Subject for Anew {
        async fn driver(&self) -> Result<Arc<dyn Driver>, Error> {
            Ok(Arc::new(driver()))
        }
    }

    let directory = directory();
    let reports = conformance::run(&Anew, directory.path()).await;
    let failed = reports.iter().filter(|report| report.outcome != Outcome::Passed);
    let failed = failed.map(|report| format!("\n{report}")).collect::<String>();
    assert!(failed.is_empty(), "{failed}");
}

async fn user() {
    let directory = directory();
    let config = json!({ "user": "nobody" });
    if !rustix::process::geteuid().is_root() {
        let refused = driver().start(shell(directory.path(), "exit", config)).await.unwrap_err().to_string();
        assert!(refused.starts_with("user: only root"), "{refused}");
        return;
    }
    fs::set_permissions(directory.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let (exit, said) = run(directory.path(), "id -un; id -G; echo mine > mine", config).await;
    assert!(exit.is_success(), "it {exit}");
    assert_eq!(said, "nobody\n65534\n");
}

async fn read_only() {
    let directory = directory();
    let script = "echo own > own || exit 1; echo no > ../../../not-its-own && exit 2; echo no > /etc/gossamer && exit 3; exit 0";
    let (exit, _) = run(directory.path(), script, json!({ "config": { "read_only": ["/"] } })).await;
    assert_eq!(exit.ended, Ended::Code(0));
}

async fn private_tmp() {
    let directory = directory();
    let left = tempfile::NamedTempFile::new_in("/tmp").unwrap();
    let script = format!("[ ! -e {} ] && echo here > /tmp/own", left.path().display());
    let (exit, _) = run(directory.path(), &script, json!({ "config": { "private_tmp": true } })).await;
    assert_eq!(exit.ended, Ended::Code(0));
    assert_eq!(fs::read_to_string(directory.path().join("task/tmp/own")).unwrap(), "here\n");
}

async fn starved() {
    let directory = directory();
    let by = driver().fingerprint().borrow().attributes["driver.exec.memory"].clone();
    let limited = json!({ "compute_environment": { "memory": 32 } });
    let (exit, _) =
        run(directory.path(), "head -c 300000000 /dev/zero | tail -c 200000000 > /dev/null", limited).await;
    assert!(!exit.is_success(), "it {exit}");
    // Only a control group reports this.
    assert_eq!(exit.oom_killed, by.starts_with("cgroup"), "by {by} it {exit}");
}

/// The main function when this program is the agent: starts a task, and waits to be killed.
fn agent(survival: &str, directory: &Path) {
    let survival = match survival {
        "none" => Survival::None,
        "forever" => Survival::Forever,
        milliseconds => Survival::For(Duration::from_millis(milliseconds.parse().unwrap())),
    };
    runtime().block_on(async {
        let driver = driver();
        let script = "setsid sleep 1000 & echo $! > child; echo $$ > pid; while [ ! -e end ]; do sleep 0.05; done; exit 7";
        let task = Task { survival, ..shell(directory, script, json!({})) };
        let handle = driver.start(task).await.unwrap();
        fs::write(directory.join("handle"), serde_json::to_string(&handle).unwrap() + "\n").unwrap();
        driver.wait(&handle.task).await.unwrap();
    });
}

/// Kills an agent that has started a task. Returns the task's handle and process id, and the id of the process that it
/// started.
async fn kill_agent(survival: &str, directory: &Path) -> (Handle, String, String) {
    let mut agent = Command::new(std::env::current_exe().unwrap())
        .args([AGENT, survival])
        .arg(directory)
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    let handle = serde_json::from_str(&appearance(&directory.join("handle")).await).unwrap();
    let task = appearance(&directory.join("task/local/pid")).await;
    let child = appearance(&directory.join("task/local/child")).await;
    agent.kill().unwrap();
    agent.wait().unwrap();
    (handle, task, child)
}

async fn killed_agent() {
    let directory = directory();
    let (_, task, child) = kill_agent("none", directory.path()).await;
    end_of(&task).await;
    end_of(&child).await;
}

async fn survival() {
    let directory = directory();
    let (handle, _, child) = kill_agent("forever", directory.path()).await;
    let driver = driver();
    driver.recover(&handle).await.unwrap();
    fs::write(directory.path().join("task/local/end"), "").unwrap();
    let exit = tokio::time::timeout(LONG, driver.wait(&handle.task)).await.unwrap().unwrap();
    assert_eq!(exit.ended, Ended::Code(7));
    end_of(&child).await;
}

async fn limits() {
    let directory = directory();
    let limited = json!({ "compute_environment": { "memory": 32 } });
    let (first, next) = (driver(), driver());
    let task = shell(directory.path(), "exec sleep 1000", limited);
    let handle = first.start(Task { survival: Survival::Forever, ..task }).await.unwrap();
    let record = fs::read(directory.path().join("driver/task.json")).unwrap();
    let record: serde_json::Value = serde_json::from_slice(&record).unwrap();
    // Not every machine allows control groups.
    if let Some(group) =
        record["surroundings"]["groups"][0].as_object().filter(|group| group["settings"][0].is_object())
    {
        let setting = &group["settings"][0];
        let file = Path::new(group["path"].as_str().unwrap()).join(setting["file"].as_str().unwrap());
        let limit = fs::read_to_string(&file).unwrap();
        fs::write(&file, (16 << 20).to_string()).unwrap();
        next.recover(&handle).await.unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), limit);
    } else {
        next.recover(&handle).await.unwrap();
    }
    next.destroy(&handle.task, true).await.unwrap();
}

fn has_groups() -> bool {
    let how = driver().fingerprint().borrow().attributes["driver.exec.vcpu"].clone();
    if !how.starts_with("cgroup") {
        assert!(std::env::var_os("GOSSAMER_NO_SKIP").is_none(), "limits for processors are {how}");
        eprintln!("skipped: limits for processors are {how}");
    }
    how.starts_with("cgroup")
}

async fn shared() {
    if !has_groups() {
        return;
    }
    let groups = async |attributes| run(directory().path(), "cat /proc/self/cgroup", attributes).await.1;
    let (first, second) = (groups(json!({})).await, groups(json!({})).await);
    assert_eq!(first, second);
    assert!(first.contains("/gossamer.tasks\n"), "{first}");
    let limited = groups(json!({ "compute_environment": { "vcpu": 1 } })).await;
    assert!(!limited.contains("gossamer.tasks"), "{limited}");
}

/// A task of one process.
async fn sleeper(driver: &Exec, attributes: serde_json::Value) -> (Handle, TempDir) {
    let directory = directory();
    let task = shell(directory.path(), "exec sleep 1000", attributes);
    (driver.start(Task { survival: Survival::Forever, ..task }).await.unwrap(), directory)
}

/// The group in which the kernel schedules a task, as a directory.
async fn group_of(driver: &Exec, handle: &Handle) -> PathBuf {
    let pid = driver.inspect(&handle.task).await.unwrap().pid.unwrap();
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    let path_of = |controller: &str| {
        let mut lines = groups.lines().map(|line| line.splitn(3, ':').collect::<Vec<_>>());
        lines.find(|line| line[1].split(',').any(|one| one == controller)).map(|line| line[2].to_owned())
    };
    let of_version_1 = path_of("cpu").map(|path| format!("/sys/fs/cgroup/cpu{path}"));
    of_version_1.unwrap_or_else(|| format!("/sys/fs/cgroup{}", path_of("").unwrap())).into()
}

/// As how many processes the kernel counts a group.
fn weight(group: &Path) -> usize {
    let read = |file: &str| fs::read_to_string(group.join(file)).ok()?.trim().parse::<usize>().ok();
    read("cpu.shares").map_or_else(|| read("cpu.weight").unwrap() / 100, |shares| shares / 1_024)
}

/// The agent's own group around a shared one. A delegated group of version 2 needs none.
fn home(shared: &Path) -> Option<&Path> {
    let above = shared.parent().unwrap();
    let is_delegated = above.join("gossamer-agent").exists();
    assert!(is_delegated || above.to_string_lossy().contains("/gossamer.agent-"), "{}", shared.display());
    (!is_delegated).then_some(above)
}

async fn weights() {
    if !has_groups() {
        return;
    }
    let (data, other_data) = (directory(), directory());
    let (agent, other) = (driver().of_agent(data.path()), driver().of_agent(other_data.path()));
    let mut tasks = vec![sleeper(&agent, json!({})).await];
    let shared = group_of(&agent, &tasks[0].0).await;
    for count in 2..=10 {
        tasks.push(sleeper(&agent, json!({})).await);
        assert_eq!(weight(&shared), count.min(8));
        assert_eq!(weight(home(&shared).unwrap_or(&shared)), count.min(8));
    }
    for (handle, _directory) in tasks.split_off(2) {
        agent.destroy(&handle.task, true).await.unwrap();
    }
    assert_eq!(weight(&shared), 2);

    if let Some(home) = home(&shared) {
        tasks.push(sleeper(&agent, json!({ "compute_environment": { "vcpu": 1 } })).await);
        assert_eq!(group_of(&agent, &tasks[2].0).await.parent(), Some(home));
        let (handle, _directory) = sleeper(&other, json!({})).await;
        let of_other = group_of(&other, &handle).await;
        assert_eq!((weight(home), weight(of_other.parent().unwrap())), (3, 1));
        other.destroy(&handle.task, true).await.unwrap();
    }
    for (handle, _directory) in tasks {
        agent.destroy(&handle.task, true).await.unwrap();
    }
}

async fn homes() {
    if !has_groups() {
        return;
    }
    let (data, other_data) = (directory(), directory());
    // Like an agent of a release, this driver has no group of its own.
    let (handle, _directory) = sleeper(&driver(), json!({})).await;
    let first = driver().of_agent(data.path());
    first.recover(&handle).await.unwrap();
    let shared = group_of(&first, &handle).await;
    let Some(home) = home(&shared) else { return first.destroy(&handle.task, true).await.unwrap() };

    drop(first);
    let next = driver().of_agent(data.path());
    next.recover(&handle).await.unwrap();
    assert_eq!(group_of(&next, &handle).await, shared);
    next.destroy(&handle.task, true).await.unwrap();

    let left = home.with_file_name(format!("gossamer.agent-{}", handle.task));
    // Agents of other tests may remove it at any time.
    drop(fs::create_dir_all(left.join("gossamer.tasks")));
    drop(driver().of_agent(other_data.path()));
    assert!(!left.exists(), "what a killed agent has left is removed");
    assert!(shared.exists(), "an agent that runs keeps its groups, also without tasks");
    drop(next);
    assert!(!home.exists());
}

async fn beside() {
    let directory = directory();
    let driver = driver();
    let handle = driver.start(shell(directory.path(), "exec sleep 1000", json!({}))).await.unwrap();
    for number in 0..100 {
        let left = directory.path().join(format!("driver/beside-{number}"));
        fs::create_dir(&left).unwrap();
        fs::write(left.join("stdin"), "").unwrap();
    }
    let said = driver.exec(&handle.task, &["echo".to_owned(), "here".to_owned()], Some(LONG)).await.unwrap();
    assert_eq!(said.stdout, b"here\n");
    driver.destroy(&handle.task, true).await.unwrap();
}

async fn unfetched() {
    let directory = directory();
    let (handle, task, _) = kill_agent("300", directory.path()).await;
    end_of(&task).await;
    let driver = driver();
    driver.recover(&handle).await.unwrap();
    let exit = tokio::time::timeout(LONG, driver.wait(&handle.task)).await.unwrap().unwrap();
    assert_eq!(exit.ended, Ended::Signal(9));
}
