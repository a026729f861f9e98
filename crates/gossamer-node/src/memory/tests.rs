//! The process keeps none of the large buffers that it has freed.

use std::hint::black_box;

use super::return_freed_memory;

const ALONE: &str = "MEMORY_TEST_IS_ALONE";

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
    // Other tests take and free memory at the same time, so this one gets a process of its own.
    if std::env::var_os(ALONE).is_none() {
        let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
        let output = alone.env(ALONE, "1").arg("freed_buffers_use_no_memory").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        return;
    }
    return_freed_memory();
    let before = resident_mib();
    for _ in 0..3 {
        let buffer = black_box(vec![1_u8; (BUFFER_MIB * MIB) as usize]);
        assert!(resident_mib() >= before + BUFFER_MIB / 2, "the buffer uses no memory");
        drop(buffer);
    }
    assert!(resident_mib() < before + BUFFER_MIB / 2, "{} MiB, and {before} before", resident_mib());
}
