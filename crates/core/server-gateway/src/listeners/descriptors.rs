//! Raises the limit on open files: each connection needs one descriptor, and often a second for a file or a plugin.

use gossamer_server_base::{info, warn};
use rustix::process::{Resource, getrlimit, setrlimit};

/// Raises the soft limit to the hard limit. The soft limit is often 1 024, for programs that use `select`.
pub fn raise_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    if limit.current == limit.maximum {
        return;
    }
    let before = limit.current;
    limit.current = limit.maximum;
    match setrlimit(Resource::Nofile, limit) {
        Ok(()) => {
            info!(?before, now = ?getrlimit(Resource::Nofile).current, "Raised the limit on open files")
        }
        Err(error) => warn!(%error, ?before, "Cannot raise the limit on open files"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_becomes_the_hard_one() {
        let limit = getrlimit(Resource::Nofile);
        let Some(lower) = limit.maximum.or(limit.current).map(|most| most - 1) else { return };
        setrlimit(Resource::Nofile, rustix::process::Rlimit { current: Some(lower), ..limit }).unwrap();
        raise_limit();
        assert_eq!(getrlimit(Resource::Nofile).current, limit.maximum);
    }
}
