//! Compares messages with the bytes in `wire/`. A module of the unit tests of each crate that encodes messages.

use std::fmt::Debug;
use std::io::Write as _;

/// A file in `wire/`, with a line for each message: its name, and its bytes in hex.
pub(crate) struct Golden(pub(crate) &'static str);

impl Golden {
    /// Checks both directions: the release reads what we send, and we read what it sends.
    pub(crate) fn message<T: Debug, B: AsRef<[u8]>>(
        &self,
        name: &str,
        value: T,
        encode: impl FnOnce(&T) -> B,
        decode: impl FnOnce(&[u8]) -> T,
    ) {
        let bytes = encode(&value);
        self.bytes(name, &bytes);
        let decoded = decode(bytes.as_ref());
        // Not every message has `PartialEq`, and `Debug` hides secrets, which the bytes above cover.
        assert_eq!(format!("{decoded:?}"), format!("{value:?}"), "{name} is read differently");
    }

    /// With `GOSSAMER_RECORD`, adds a missing line. An existing one never changes.
    pub(crate) fn bytes(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = format!("../../tests/compat/wire/{}.txt", self.0);
        let hex: String = bytes.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        if let Some(recorded) = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')) {
            assert_eq!(hex, recorded, "{name} has changed: see tests/compat/README.md");
        } else {
            assert!(std::env::var_os("GOSSAMER_RECORD").is_some(), "{name} is not in {path}");
            let mut file = std::fs::File::options().create(true).append(true).open(path).unwrap();
            file.write_all(format!("{name}={hex}\n").as_bytes()).unwrap();
        }
    }
}
