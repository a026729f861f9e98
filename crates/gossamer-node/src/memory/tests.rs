//! The process keeps none of the large buffers that it has freed.

use std::hint::black_box;

use super::return_freed_memory;

const MIB: u64 = 1024 * 1024;

/// As large as buffers can be that glibc would otherwise keep.
const BUFFER_MIB: u64 = 24;

/// Physical memory of this process, in MiB.
fn resident_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() * 1024 / MIB
}

#[test]
fn freed_buffers_use_no_memory() {
    return_freed_memory();
    let before = resident_mib();
    for _ in 0..3 {
        let buffer = black_box(vec![1_u8; (BUFFER_MIB * MIB) as usize]);
        assert!(resident_mib() >= before + BUFFER_MIB / 2, "the buffer uses no memory");
        drop(buffer);
    }
    // Half a buffer is more than other tests in this process use at the same time.
    assert!(resident_mib() < before + BUFFER_MIB / 2, "{} MiB, and {before} before", resident_mib());
}
