//! Failpoints, where a test kills this process or makes the storage fail: before and after every step towards
//! durability.
//!
//! They exist only in debug builds with the feature `failpoints`; in all other builds [`failpoint`] does nothing. The
//! environment selects the action: `GOSSAMER_FAILPOINT=publish.rename:3:kill` kills the process when it reaches that
//! place for the third time. `full`, `read-only` and `broken` make the step fail with the corresponding error of the
//! disk.
//!
//! With `GOSSAMER_HOLD=SOCKET`, a test can also hold a request before and after each of its commits, and let others
//! pass meanwhile.

use crate::catalog::Change;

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
pub(crate) use armed::{Hold, failpoint};

/// Nothing is held in this build.
#[cfg(not(all(feature = "failpoints", debug_assertions)))]
pub(crate) struct Hold;

#[cfg(not(all(feature = "failpoints", debug_assertions)))]
impl Hold {
    pub(crate) const fn of(_change: &Change) -> Self {
        Self
    }

    pub(crate) fn at(&self, _place: &str) -> std::future::Ready<()> {
        std::future::ready(())
    }
}

#[cfg(all(feature = "failpoints", debug_assertions))]
mod armed {
    use std::io;
    use std::path::PathBuf;
    use std::sync::LazyLock;
    use std::sync::atomic::{AtomicU64, Ordering};

    use rustix::io::Errno;
    use rustix::process::{Signal, getpid, kill_process};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::UnixStream;

    use super::Change;

    const VARIABLE: &str = "GOSSAMER_FAILPOINT";

    static PLAN: LazyLock<Option<Plan>> = LazyLock::new(|| Plan::parse(&std::env::var(VARIABLE).ok()?));
    static SEEN: AtomicU64 = AtomicU64::new(0);

    static HOLD_SOCKET: LazyLock<Option<PathBuf>> =
        LazyLock::new(|| std::env::var_os("GOSSAMER_HOLD").map(PathBuf::from));

    /// What a change is about, if a test can hold it.
    pub(crate) struct Hold(Option<String>);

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

    impl Hold {
        /// A blob alone is nothing that a rule protects, and the upkeep of the catalog is nobody's request.
        pub(crate) fn of(change: &Change) -> Self {
            if HOLD_SOCKET.is_none() || matches!(change, Change::LinkBlob(_) | Change::MountBlob(_)) {
                return Self(None);
            }
            let is_held = matches!(
                change,
                Change::Resources { .. } | Change::ForgetReleased { .. } | Change::Deleted(_)
            );
            Self(change.repository().map(ToString::to_string).or(is_held.then(String::new)))
        }

        /// Says where the request is, and waits until the test closes the connection. Mostly nobody listens.
        pub(crate) async fn at(&self, place: &str) {
            let (Some(socket), Self(Some(repository))) = (&*HOLD_SOCKET, self) else { return };
            let Ok(mut test) = UnixStream::connect(socket).await else { return };
            let _closed = test.write_all(format!("{place} {repository}\n").as_bytes()).await;
            let _closed = test.read_u8().await;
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
