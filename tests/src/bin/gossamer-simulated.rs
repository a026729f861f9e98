//! The `gossamer` command line with a calendar that a test can move forward, so that days pass without waiting.
//!
//! The file in `SIMULATED_CLOCK` holds the seconds that are added to the time of day. The monotonic clock stays as it
//! is, or every connection would time out at each jump.
#![expect(unsafe_code, reason = "it takes the place of a function of the C library")]

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::process::ExitCode;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};

type ClockGettime = unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> libc::c_int;

static AHEAD: OnceLock<&AtomicI64> = OnceLock::new();

/// The linker prefers this to the C library's, also for the standard library.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> libc::c_int {
    static REAL: OnceLock<ClockGettime> = OnceLock::new();
    // SAFETY: the next definition of this name is the C library's, which has this type.
    let real = REAL.get_or_init(|| unsafe {
        std::mem::transmute::<*mut libc::c_void, ClockGettime>(libc::dlsym(
            libc::RTLD_NEXT,
            c"clock_gettime".as_ptr(),
        ))
    });
    // SAFETY: the caller gives a valid pointer, as the C library demands.
    unsafe {
        let result = real(clock, time);
        if let (0, libc::CLOCK_REALTIME, Some(ahead)) = (result, clock, AHEAD.get()) {
            (*time).tv_sec += ahead.load(Ordering::Relaxed);
        }
        result
    }
}

/// Maps the file, so that all processes see a change of it at the same moment.
fn shared_number(file: &File) -> &'static AtomicI64 {
    assert_eq!(file.metadata().unwrap().len(), size_of::<i64>() as u64);
    // SAFETY: the mapping is aligned to a page, has the size of the number, and is never removed.
    unsafe {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let number =
            libc::mmap(std::ptr::null_mut(), size_of::<i64>(), access, libc::MAP_SHARED, file.as_raw_fd(), 0);
        assert_ne!(number, libc::MAP_FAILED);
        AtomicI64::from_ptr(number.cast())
    }
}

fn main() -> ExitCode {
    // The core starts its evaluators without an environment. Policies are given the time.
    if let Some(path) = std::env::var_os("SIMULATED_CLOCK") {
        AHEAD.get_or_init(|| shared_number(&File::options().read(true).write(true).open(path).unwrap()));
    }
    gossamer::run()
}
