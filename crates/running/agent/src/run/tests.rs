//! What happens to a run whose driver fails to recover it, or that cannot be recorded.

use std::collections::BTreeMap;

use async_trait::async_trait;
use gossamer_drivers::{
    Capabilities, Event, ExecInputs, ExecOutputs, Fingerprint, Handle, Health, Manifest, Status, Task,
};
use tokio::sync::broadcast;

use super::*;
use crate::supervision::{Home, SeatName};

/// Cannot recover its only task until it is repaired. The task then runs until it is stopped.
struct BrokenDriver {
    /// The directory of the ledger, which is gone once a task was started.
    records: PathBuf,
    attempts: watch::Sender<u32>,
    is_repaired: watch::Sender<bool>,
    is_stopped: watch::Sender<bool>,
}

impl BrokenDriver {
    fn new(records: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            records,
            attempts: watch::Sender::new(0),
            is_repaired: watch::Sender::new(false),
            is_stopped: watch::Sender::new(false),
        })
    }

    fn check(&self, task: &TaskId) -> Result<(), Error> {
        if *self.is_repaired.borrow() { Ok(()) } else { Err(Error::UnknownTask(task.clone())) }
    }

    fn unsupported<T>(&self, verb: &'static str) -> Result<T, Error> {
        Err(Error::Unsupported { driver: self.name().to_owned(), verb })
    }
}

#[async_trait]
impl Driver for BrokenDriver {
    fn name(&self) -> &str {
        "broken"
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { signal: false, exec: false }
    }

    fn fingerprint(&self) -> watch::Receiver<Fingerprint> {
        let (description, attributes) = (String::new(), BTreeMap::new());
        let fingerprint = Fingerprint { health: Health::Unhealthy, description, attributes };
        watch::Sender::new(fingerprint).subscribe()
    }

    async fn start(&self, task: Task) -> Result<Handle, Error> {
        std::fs::remove_dir_all(&self.records).unwrap();
        Ok(Handle::before_start(self.name(), &task))
    }

    async fn recover(&self, _handle: &Handle) -> Result<(), Error> {
        self.attempts.send_modify(|attempts| *attempts += 1);
        if *self.is_repaired.borrow() { Ok(()) } else { Err(Error::failed("write")("the disk is full")) }
    }

    async fn wait(&self, task: &TaskId) -> Result<Exit, Error> {
        self.check(task)?;
        self.is_stopped.subscribe().wait_for(|is_stopped| *is_stopped).await.unwrap();
        Ok(Exit { ended: Ended::Code(0), oom_killed: false, timed_out: false })
    }

    async fn stop(&self, task: &TaskId, _signal: Signal, _grace: Duration) -> Result<(), Error> {
        self.check(task)?;
        self.is_stopped.send_replace(true);
        Ok(())
    }

    async fn destroy(&self, task: &TaskId, _force: bool) -> Result<(), Error> {
        self.check(task)
    }

    async fn inspect(&self, _task: &TaskId) -> Result<Status, Error> {
        self.unsupported("inspect")
    }

    async fn signal(&self, _task: &TaskId, _signal: Signal) -> Result<(), Error> {
        self.unsupported("signal")
    }

    async fn exec_streaming(
        &self,
        _task: &TaskId,
        _command: &[String],
        _tty: bool,
        _input: ExecInputs,
    ) -> Result<ExecOutputs, Error> {
        self.unsupported("exec")
    }

    async fn stats(&self, _task: &TaskId, _interval: Duration) -> Result<UsageStream, Error> {
        self.unsupported("stats")
    }

    fn events(&self) -> broadcast::Receiver<Event> {
        broadcast::Sender::new(1).subscribe()
    }
}

fn record() -> Record {
    let seat = SeatName { process: "notes".to_owned(), instance: 1 };
    let task = seat.task(RunId(7)).unwrap();
    Record {
        run: RunId(7),
        seat,
        home: Home(0),
        revision: String::new(),
        handle: Handle {
            driver: "broken".to_owned(),
            task,
            directory: PathBuf::new(),
            state: serde_json::Value::Null,
        },
        plugin: None,
        is_sidecar: false,
        is_ready: true,
        grace: Duration::from_secs(1),
        watchdog: Duration::from_secs(60),
    }
}

fn context(ledger: Ledger, news: mpsc::Sender<Input>) -> RunContext {
    RunContext {
        ledger,
        mesh: Mesh::default(),
        sidecar: Vec::new(),
        secrets: Secrets::default(),
        survival: Survival::For(Duration::from_secs(60)),
        news,
    }
}

fn workload() -> Workload {
    Workload {
        manifest: Manifest::named("notes".parse().unwrap()),
        revision: String::new(),
        driver: "broken".to_owned(),
        sidecar: None,
        claim: None,
        grace: Duration::from_secs(1),
        watchdog: Duration::from_secs(60),
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_that_is_stopped_before_it_is_recovered_is_not_forgotten() {
    let directory = tempfile::tempdir().unwrap();
    let known = || Ledger::open(directory.path().to_owned()).unwrap();
    let (ledger, record) = (known().0, record());
    ledger.keep(&record).unwrap();
    let driver = BrokenDriver::new(directory.path().to_owned());
    let (tell, mut news) = mpsc::channel(1);
    let notify = NotifySocket::at(directory.path().join("notify")).unwrap();
    let place = (directory.path().to_owned(), notify);
    let (run, handle) = Run::new(record, Arc::<BrokenDriver>::clone(&driver), place, context(ledger, tell));
    handle.stop.send_replace(Some(StopMode::Drain));

    let watching = async {
        driver.attempts.subscribe().wait_for(|attempts| *attempts >= 3).await.unwrap();
        assert!(news.try_recv().is_err(), "it is not known to have ended");
        assert_eq!(known().1.records.len(), 1, "the next agent would find it");
        driver.is_repaired.send_replace(true);
        assert!(matches!(news.recv().await, Some(Input::Ended { run: RunId(7), .. })));
        assert!(*driver.is_stopped.borrow(), "it was stopped as soon as that was possible");
        assert_eq!(known().1.records.len(), 0);
    };
    let both = async { tokio::join!(run.recover(), watching) };
    assert!(timeout(Duration::from_secs(30), both).await.is_ok(), "the driver was not asked again");
}

#[tokio::test(start_paused = true)]
async fn a_run_that_cannot_be_recorded_is_looked_after_like_any_other() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    std::fs::create_dir(at("records")).unwrap();
    let (ledger, _) = Ledger::open(at("records")).unwrap();
    let driver = BrokenDriver::new(at("records"));
    driver.is_repaired.send_replace(true);
    let (tell, mut news) = mpsc::channel(1);
    let place = (at("home"), NotifySocket::at(at("notify")).unwrap());
    let record = Record { is_ready: false, ..record() };
    let (run, handle) = Run::new(record, Arc::<BrokenDriver>::clone(&driver), place, context(ledger, tell));

    let watching = async {
        assert_eq!(news.recv().await, Some(Input::Ready(RunId(7))));
        handle.stop.send_replace(Some(StopMode::Drain));
        assert!(matches!(news.recv().await, Some(Input::Ended { run: RunId(7), .. })));
        assert!(*driver.is_stopped.borrow(), "nothing is left of it");
    };
    let both = async { tokio::join!(run.launch(workload(), at("log")), watching) };
    assert!(timeout(Duration::from_secs(30), both).await.is_ok(), "nobody looks after it");
}

#[tokio::test]
async fn a_disk_that_cannot_be_written_is_no_failure_of_the_program() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    std::fs::create_dir(at("records")).unwrap();
    let (ledger, _) = Ledger::open(at("records")).unwrap();
    std::fs::remove_dir(at("records")).unwrap();
    let (tell, mut news) = mpsc::channel(1);
    let place = (at("home"), NotifySocket::at(at("notify")).unwrap());
    let (run, _handle) = Run::new(record(), BrokenDriver::new(at("records")), place, context(ledger, tell));
    run.launch(workload(), at("log")).await;
    let Some(Input::Ended { end, .. }) = news.recv().await else { panic!("it did not end") };
    assert_eq!(end.kind, EndKind::NotYet, "{}", end.reason);
}
