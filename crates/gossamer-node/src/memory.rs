//! What a process does with memory that it no longer needs.

/// Returns the memory of large buffers to the system once they are freed. The SDK's `main` calls this; a program
/// with a `main` of its own should call it first.
///
/// By default, glibc does so only once: when a large buffer has been freed, it takes the next ones from the heap, which
/// keeps them. A plugin would keep the buffers of the connection over which it joined, and of its largest request.
pub fn return_freed_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::return_freed_memory();
}

/// Returns the memory of many small buffers that were just freed. Otherwise the heap of each thread would keep as much
/// as its largest work has needed.
#[doc(hidden)]
pub fn trim_heaps() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    glibc::trim_heaps();
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc {
    /// Buffers of at least this size get a mapping of their own, in bytes. Smaller ones are frequent, and the system
    /// would have to clear their pages every time.
    const MAPPED_BYTES_MIN: i32 = 1024 * 1024;

    /// Free memory that a heap may keep at its end, in bytes: enough for one more buffer that is not mapped.
    const SPARE_BYTES_MAX: i32 = 1024 * 1024;

    #[expect(unsafe_code, reason = "no library offers it without")]
    pub(super) fn return_freed_memory() {
        for (parameter, bytes) in
            [(libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN), (libc::M_TRIM_THRESHOLD, SPARE_BYTES_MAX)]
        {
            // SAFETY: mallopt(3) takes two numbers and locks the heap while it changes a parameter.
            unsafe { libc::mallopt(parameter, bytes) };
        }
    }

    #[expect(unsafe_code, reason = "no library offers it without")]
    pub(super) fn trim_heaps() {
        // SAFETY: malloc_trim(3) takes a number, and locks each heap while it releases its free pages.
        unsafe { libc::malloc_trim(0) };
    }
}

#[cfg(test)]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod tests;
