//! Completes the ledger of join tokens that an earlier release has written.

use gossamer_identity::{LedgerFileError, Pin};
use gossamer_node::Chain;
use gossamer_server_base::warn;
use time::OffsetDateTime;

use super::IssuerState;

impl IssuerState {
    /// Older releases did not record which roots a token pins. Such a token pins no newer root than those of today, so
    /// it ends with them at the latest.
    pub(super) fn complete_pins(&self) {
        let open = self.ledger(|file| file.ledger().list(OffsetDateTime::now_utc()));
        if open.iter().all(|token| !token.pins.is_empty()) {
            return;
        }
        let authority = self.authority.load();
        let pins: Vec<_> = authority.roots().iter().filter_map(|root| Pin::of(root).ok()).collect();
        let stored: Result<(), LedgerFileError> = self.ledger(|file| {
            file.update(|ledger| {
                ledger.assume_pins(&pins);
                Ok(())
            })
        });
        // The tokens work without it, so this does not keep the core from starting.
        if let Err(error) = stored {
            warn!(error = %Chain(&error), "Cannot record which root the older join tokens pin");
        }
    }
}
