//! A file lock that ends when its holder says so.

use std::fs::File;

/// A file that has been locked. Dropping it releases the lock.
///
/// Closing the file is not enough: while another thread starts a program, the child has a copy of every open file, and
/// the lock lasts until all copies are closed.
#[derive(Debug)]
pub struct Locked(pub File);

impl Drop for Locked {
    fn drop(&mut self) {
        drop(self.0.unlock()); // closing releases it at the latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_open_file_does_not_prolong_the_lock() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let locked = Locked(file.reopen().unwrap());
        locked.0.try_lock().unwrap();
        let _inherited = locked.0.try_clone().unwrap();
        file.as_file().try_lock().unwrap_err();
        drop(locked);
        file.as_file().try_lock().unwrap();
    }
}
