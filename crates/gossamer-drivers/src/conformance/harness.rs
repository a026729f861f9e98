//! What the cases have in common: drivers, tasks, directories and timeouts.

use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::fmt;
use std::fs;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use super::Subject;
use crate::{Driver, Error, Exit, Handle, Manifest, Survival, Task, TaskId};

/// How long to wait for what should happen soon. Only a failure takes this long.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// The drivers and tasks of one case.
pub(super) struct Harness<'a> {
    subject: &'a dyn Subject,
    directory: PathBuf,
    handles: Mutex<Vec<Handle>>,
}

/// A named pipe `pipe` in a task's directory. Its reader sees the end once no process holds it open any more.
pub(super) struct Pipe {
    path: PathBuf,
    reader: tokio::task::JoinHandle<std::io::Result<Vec<u8>>>,
}

/// Why a case failed.
#[derive(Debug)]
pub(super) struct Failure(String);

/// Fails with `otherwise` unless `truth` is true.
pub(super) fn holds(truth: bool, otherwise: impl Into<String>) -> Result<(), Failure> {
    if truth { Ok(()) } else { Err(Failure(otherwise.into())) }
}

/// Returns the result of `future`, or fails after a while.
pub(super) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> Result<T, Failure> {
    tokio::time::timeout(PATIENCE, future).await.map_err(|_| Failure(format!("timed out waiting for {what}")))
}

/// Waits until `file` has content.
pub(super) async fn content(file: &Path) -> Result<String, Failure> {
    let written = async {
        loop {
            match fs::read_to_string(file) {
                Ok(text) if !text.is_empty() => break text,
                _ => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    soon(&format!("the task to write {}", file.display()), written).await
}

// === impl Harness ===

impl<'a> Harness<'a> {
    pub(super) fn new(subject: &'a dyn Subject, directory: PathBuf) -> Self {
        Self { subject, directory, handles: Mutex::default() }
    }

    pub(super) async fn driver(&self) -> Result<Arc<dyn Driver>, Failure> {
        Ok(self.subject.driver().await?)
    }

    /// Creates a task that runs `script` in its own directory.
    pub(super) fn shell(&self, script: &str) -> Result<Task, Failure> {
        self.shell_with(script, serde_json::json!({}))
    }

    /// Like [`shell`](Self::shell), with further attributes.
    pub(super) fn shell_with(&self, script: &str, attributes: serde_json::Value) -> Result<Task, Failure> {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let id: TaskId = format!("conformance-{}-{number}", std::process::id()).parse()?;
        let directory = self.directory.join(id.as_str());
        fs::create_dir_all(&directory)?;
        let script = format!("cd \"${}\" || exit 99\n{script}", crate::task::TASK_DIR);
        let mut document = serde_json::json!({ "name": "conformance", "command": ["sh", "-c", script] });
        if let (Some(document), serde_json::Value::Object(attributes)) =
            (document.as_object_mut(), attributes)
        {
            document.extend(attributes);
        }
        let manifest: Manifest = serde_json::from_value(document)?;
        let task = Task::new(&manifest, id, directory, &BTreeMap::new(), BTreeMap::new())?;
        Ok(self.subject.adapt(Task { survival: Survival::Forever, ..task }))
    }

    /// Starts a task that is removed when the case is over.
    pub(super) async fn start(&self, driver: &dyn Driver, task: Task) -> Result<Handle, Error> {
        let handle = driver.start(task).await?;
        self.handles.lock().unwrap_or_else(PoisonError::into_inner).push(handle.clone());
        Ok(handle)
    }

    /// Runs `task` until it ends.
    pub(super) async fn run(&self, task: Task) -> Result<Exit, Failure> {
        let driver = self.driver().await?;
        let handle = self.start(&*driver, task).await?;
        Ok(soon("the task to end", driver.wait(&handle.task)).await??)
    }

    /// Runs `task` until it ends, or returns `None` if the driver refuses exactly `attribute`.
    pub(super) async fn run_or_refuse(&self, task: Task, attribute: &str) -> Result<Option<Exit>, Failure> {
        let driver = self.driver().await?;
        match self.start(&*driver, task).await {
            Ok(handle) => Ok(Some(soon("the task to end", driver.wait(&handle.task)).await??)),
            Err(Error::Refused { attribute: refused, .. }) if refused.starts_with(attribute) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Stops what the case left running, whatever its result.
    pub(super) async fn clear(self) {
        let handles = std::mem::take(&mut *self.handles.lock().unwrap_or_else(PoisonError::into_inner));
        if let Ok(driver) = self.subject.driver().await {
            for handle in handles {
                // Most cases have destroyed their tasks already.
                let _ = driver.recover(&handle).await;
                let _ = driver.destroy(&handle.task, true).await;
            }
        }
        let _ = fs::remove_dir_all(&self.directory);
    }
}

// === impl Pipe ===

impl Pipe {
    pub(super) fn new(task: &Task) -> Result<Self, Failure> {
        let path = task.local().join("pipe");
        fs::create_dir_all(task.local())?;
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, rustix::fs::Mode::from_raw_mode(0o666))?;
        let read = path.clone();
        Ok(Self { path, reader: tokio::task::spawn_blocking(move || fs::read(read)) })
    }

    /// Waits until some process has held the pipe open and none does any more.
    pub(super) async fn let_go(mut self) {
        // It is readable, as it was just created.
        let _ = (&mut self.reader).await;
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        // Releases the reader in any case.
        let _ = fs::File::options().read(true).write(true).open(&self.path);
    }
}

// === impl Failure ===

impl<E: StdError> From<E> for Failure {
    fn from(error: E) -> Self {
        Self(gossamer_failure::chain(&error))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
