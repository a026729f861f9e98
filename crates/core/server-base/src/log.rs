//! The logging macros of the server's parts: those of `tracing`, with `gossamer_server` in place of the crate's name.
//!
//! Operators select lines with filters such as `gossamer_server::fanout=debug`, and JSON lines show their target. Neither
//! may depend on the crate in which a module is compiled.

const SERVER: &str = "gossamer_server";

/// Calls a macro of `tracing` with the target of the calling module.
#[macro_export]
macro_rules! log_as_server {
    ($level:ident, $($line:tt)*) => {{
        const LOG_TARGET: &str = $crate::log::as_text(
            &$crate::log::target::<{ $crate::log::target_length(module_path!()) }>(module_path!()),
        );
        $crate::tracing::$level!(target: LOG_TARGET, $($line)*)
    }};
}

/// Like `tracing::debug!`.
#[macro_export]
macro_rules! debug {
    ($($line:tt)*) => { $crate::log_as_server!(debug, $($line)*) };
}

/// Like `tracing::info!`.
#[macro_export]
macro_rules! info {
    ($($line:tt)*) => { $crate::log_as_server!(info, $($line)*) };
}

/// Like `tracing::warn!`.
#[macro_export]
macro_rules! warn {
    ($($line:tt)*) => { $crate::log_as_server!(warn, $($line)*) };
}

/// Like `tracing::error!`.
#[macro_export]
macro_rules! error {
    ($($line:tt)*) => { $crate::log_as_server!(error, $($line)*) };
}

/// The number of bytes in the [`target`] of `module`.
pub const fn target_length(module: &str) -> usize {
    SERVER.len() + after_crate_name(module).len()
}

/// The path of `module` with the server's name as its first segment. `LENGTH` must be its [`target_length`].
pub const fn target<const LENGTH: usize>(module: &str) -> [u8; LENGTH] {
    let mut target = [0; LENGTH];
    let (crate_name, rest) = target.split_at_mut(SERVER.len());
    crate_name.copy_from_slice(SERVER.as_bytes());
    rest.copy_from_slice(after_crate_name(module));
    target
}

/// A [`target`] as text.
pub const fn as_text(target: &[u8]) -> &str {
    match str::from_utf8(target) {
        Ok(text) => text,
        Err(_) => SERVER,
    }
}

const fn after_crate_name(module: &str) -> &[u8] {
    let mut rest = module.as_bytes();
    while let [first, others @ ..] = rest
        && *first != b':'
    {
        rest = others;
    }
    rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_root_of_a_part_is_the_server_itself() {
        assert_eq!(as_text(&target::<{ target_length("part") }>("part")), "gossamer_server");
    }

    #[test]
    fn lines_are_selected_and_shown_by_their_path_below_the_server() {
        let logged = |filter: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            let lines =
                tracing_subscriber::fmt().json().with_env_filter(filter).with_writer(file.reopen().unwrap());
            tracing::subscriber::with_default(lines.finish(), || crate::debug!(count = 1, "Counted"));
            std::fs::read_to_string(file.path()).unwrap()
        };
        assert!(logged("gossamer_server::log=debug").contains(r#""target":"gossamer_server::log::tests""#));
        assert_eq!(logged("gossamer_server::fanout=debug"), "");
        assert_eq!(logged("debug,gossamer_server::log=info"), "");
    }
}
