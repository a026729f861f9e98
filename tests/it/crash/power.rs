//! Power failures: data that the kernel had not written is lost, but nothing that was acknowledged.
//!
//! The core's data is on its own filesystem in an image. The core is killed under load, and the image is copied in that
//! state, without what was only in memory. The next core starts on the copy.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use gossamer_tests::standalone::StandaloneCore;
use gossamer_tests::tool;
use tempfile::TempDir;

use super::pushers::Ledger;
use super::{checks, pushers, settings};
use crate::PROGRAMS;

/// Number of power failures.
const ROUNDS: usize = 3;

/// How long clients push before: shorter than the kernel keeps anything in memory by default.
const PUSHING: Duration = Duration::from_millis(1_200);

/// Data reaches the disk neither by timeout nor because a file replaces another, only by a sync.
const OPTIONS: &str = "loop,noatime,commit=1000,noauto_da_alloc";

/// A filesystem in an image, mounted in a namespace that only its keeper sees. It is unmounted with the keeper, which
/// exits with this process, however that ends.
struct Disk {
    keeper: Child,
    image: PathBuf,
    mount: PathBuf,
}

// === impl Disk ===

impl Disk {
    fn make(folder: &Path) -> Option<Self> {
        for program in ["mkfs.ext4", "unshare", "nsenter"] {
            tool::find(program)?;
        }
        let image = folder.join("disk-0");
        std::fs::File::create(&image).unwrap().set_len(256 << 20).unwrap();
        tool::run(Command::new("mkfs.ext4").args(["-q", "-E", "lazy_itable_init=1"]).arg(&image));
        Self::mount(image, &folder.join("mount"))
    }

    /// Without loop devices or permission to mount, reports that the calling test is skipped. No package provides
    /// either.
    fn mount(image: PathBuf, mount: &Path) -> Option<Self> {
        std::fs::create_dir_all(mount).unwrap();
        let script = format!("mount -o {OPTIONS} \"$1\" \"$2\" && echo mounted && exec cat");
        let mut keeper = Command::new("unshare")
            .args(["--mount", "--propagation", "private", "sh", "-c", &script, "keeper"])
            .args([&image, mount])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(keeper.stdout.take().unwrap()).read_line(&mut line).unwrap();
        if line.is_empty() {
            keeper.wait().unwrap();
            return gossamer_tests::tool::skip("an image cannot be mounted here");
        }
        Some(Self { keeper, image, mount: mount.to_owned() })
    }

    /// What is left after the power failure, mounted again.
    fn without_power(self, round: usize) -> Self {
        let left = self.image.with_file_name(format!("disk-{round}"));
        tool::run(Command::new("cp").arg("--sparse=always").args([&self.image, &left]));
        let mount = self.mount.clone();
        std::fs::remove_file(&self.image).unwrap();
        drop(self);
        Self::mount(left, &mount).unwrap()
    }

    /// A core with its data on this disk.
    fn core(&self) -> StandaloneCore {
        let enter = ["nsenter", "--target", &self.keeper.id().to_string(), "--mount"].map(str::to_owned);
        let data = self.mount.join("data");
        StandaloneCore::at(PROGRAMS.gossamer, &settings(), &data, enter.into()).seen(&self.data())
    }

    /// The path of the data for other processes.
    fn data(&self) -> PathBuf {
        let mount = self.mount.strip_prefix("/").unwrap();
        Path::new("/proc").join(self.keeper.id().to_string()).join("root").join(mount).join("data")
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // The keeper exits when its input ends.
        drop(self.keeper.stdin.take());
        drop(self.keeper.wait());
    }
}

#[test]
fn a_core_that_loses_power_keeps_what_it_acknowledged() {
    let folder = TempDir::new().unwrap();
    let Some(mut disk) = Disk::make(folder.path()) else { return };
    let mut ledger = Ledger::default();
    for round in 1..=ROUNDS {
        let mut core = disk.core();
        core.start();
        checks::everything_acknowledged_is_there(&core, &mut ledger);
        let pushing = pushers::start(core.address(), round);
        std::thread::sleep(PUSHING);
        core.kill();
        disk = disk.without_power(round);
        ledger.add(pushing.end());
    }
    ledger.checked.clear();
    // The checks also open the SQLite database, which requires a path without symbolic links.
    let left = folder.path().join("left");
    tool::run(Command::new("cp").arg("-a").args([&disk.data(), &left]));
    let mut core = StandaloneCore::at(PROGRAMS.gossamer, &settings(), &left, Vec::new());
    core.start();
    checks::everything_acknowledged_is_there(&core, &mut ledger);
    checks::forget_uploads_without_a_byte(&core, &mut ledger);
    checks::uploads_go_on(&core, &ledger);
    checks::the_log_tells_what_happened(&core, &ledger);
    println!("acknowledged: {ledger}");
    assert!(ledger.blobs.len() > 10 && !ledger.uploads.is_empty(), "hardly anything was pushed: {ledger}");
}
