//! Failpoints, where a test kills this process or makes the storage fail: before and after every step towards
//! durability.
//!
//! They exist only in debug builds with the feature `failpoints`; in all other builds [`failpoint`] does nothing. The
//! environment selects the action: `GOSSAMER_FAILPOINT=publish.rename:3:kill` kills the process when it reaches that
//! place for the third time. `full`, `read-only` and `broken` make the step fail with the corresponding error of the
//! disk.

/// All places, in the order in which a push reaches them. The crash test covers each of them.
#[cfg(all(feature = "failpoints", debug_assertions))]
pub(crate) const PLACES: [&str; 17] = [
    "upload.open",
    "upload.write",
    "upload.written",
    "upload.sync",
    "upload.sync-folder",
    "upload.advance",
    "publish.rename",
    "publish.folder",
    "publish.sync-folder",
    "publish.link",
    "discard.remove",
    "sweep.remove",
    "commit.begin",
    "commit.change",
    "commit.commit",
    "commit.committed",
    "commit.answer",
];

/// The places reached when a registry is moved.
#[cfg(all(feature = "failpoints", debug_assertions))]
pub(crate) const MOVES: [&str; 5] = ["move.begun", "move.blobs", "move.rows", "move.leave", "move.left"];

/// Called before each step.
///
/// # Errors
/// The error of the storage that the test asks for.
#[cfg(not(all(feature = "failpoints", debug_assertions)))]
#[inline(always)]
#[expect(clippy::unnecessary_wraps, reason = "the other build has errors")]
pub(crate) const fn failpoint(_place: &'static str) -> std::io::Result<()> {
    Ok(())
}

#[cfg(all(feature = "failpoints", debug_assertions))]
pub(crate) use armed::failpoint;

#[cfg(all(feature = "failpoints", debug_assertions))]
mod armed {
    use std::io;
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU64, Ordering};

    use rustix::io::Errno;
    use rustix::process::{Signal, getpid, kill_process};

    const VARIABLE: &str = "GOSSAMER_FAILPOINT";

    static PLAN: LazyLock<Option<Plan>> = LazyLock::new(|| Plan::parse(&std::env::var(VARIABLE).ok()?));
    static SEEN: AtomicU64 = AtomicU64::new(0);

    /// What to do once: the place, the number of the visit, and the action.
    struct Plan {
        place: String,
        visit: u64,
        act: Act,
    }

    enum Act {
        Kill,
        Fail(Errno),
    }

    pub(crate) fn failpoint(place: &'static str) -> io::Result<()> {
        let is_known = super::PLACES.contains(&place) || super::MOVES.contains(&place);
        debug_assert!(is_known, "{place} is not in the lists");
        let Some(plan) = PLAN.as_ref().filter(|plan| plan.place == place) else { return Ok(()) };
        if SEEN.fetch_add(1, Ordering::SeqCst) + 1 != plan.visit {
            return Ok(());
        }
        match plan.act {
            Act::Fail(errno) => Err(errno.into()),
            Act::Kill => loop {
                // This does not return: the signal cannot be caught.
                let _sent = kill_process(getpid(), Signal::KILL);
                #[expect(clippy::disallowed_methods, reason = "the process is ending")]
                std::thread::park();
            },
        }
    }

    impl Plan {
        /// Parses `<place>:<visit>:<act>`; `None` if the text is invalid.
        fn parse(text: &str) -> Option<Self> {
            let (rest, act) = text.rsplit_once(':')?;
            let (place, visit) = rest.rsplit_once(':')?;
            let act = match act {
                "kill" => Act::Kill,
                "full" => Act::Fail(Errno::NOSPC),
                "read-only" => Act::Fail(Errno::ROFS),
                "broken" => Act::Fail(Errno::IO),
                _ => return None,
            };
            Some(Self { place: place.to_owned(), visit: visit.parse().ok()?, act })
        }
    }
}
