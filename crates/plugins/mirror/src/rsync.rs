//! A client of rsync daemons that lists a tree and downloads whole files, in version 30 of the protocol (rsync 3.0).
//!
//! The program `rsync` could only write to a disk, and would connect past the egress guard.

mod session;
mod transfer;
mod wire;

use std::io::{self, ErrorKind};

use futures::FutureExt as _;
use gossamer_egress::{Client, Fetch, Retries, SendError};
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{Context, PluginError};

use self::session::Session;
use self::transfer::Store;
use crate::entry::Entry;
use crate::listing::Listing;
use crate::settings::Source;

/// Connects again while the daemon is busy or breaks off.
pub(crate) struct Daemon<'a> {
    pub(crate) client: &'a Client,
    pub(crate) context: &'a Context,
    pub(crate) source: &'a Source,
}

impl Daemon<'_> {
    pub(crate) async fn list(&self) -> Result<Listing, PluginError> {
        let (session, listing) = self.open(&mut Fetch::PATIENT.retries()).await?;
        session.close().await;
        Ok(listing)
    }

    /// Passes each of the `wanted` files that is still as listed to `store`, and removes it from them. It has a session of
    /// its own: servers end one that is silent for as long as a comparison may take.
    pub(crate) async fn download(
        &self,
        wanted: &Inventory<Entry>,
        store: &Store<'_>,
    ) -> Result<(), PluginError> {
        let mut retries = Fetch::PATIENT.retries();
        while let left @ 1.. = wanted.count()? {
            let (mut session, listing) = self.open(&mut retries).await?;
            let Err(error) = transfer::run(&mut session, &listing.entries, wanted, store).boxed().await
            else {
                session.close().await;
                break;
            };
            drop(session);
            if wanted.count()? < left {
                retries.reset();
            }
            self.wait(error, &mut retries).await?;
        }
        Ok(())
    }

    async fn open(&self, retries: &mut Retries) -> Result<(Session, Listing), PluginError> {
        loop {
            let listing = Listing::new(self.context)?;
            match Session::open(self.client, self.source, &listing).await {
                Ok(session) => return Ok((session, listing)),
                Err(error) => self.wait(error, retries).await?,
            }
        }
    }

    /// Fails with the error, unless another attempt is due.
    async fn wait(&self, error: PluginError, retries: &mut Retries) -> Result<(), PluginError> {
        let lost = [
            ErrorKind::ConnectionAborted,
            ErrorKind::ConnectionReset,
            ErrorKind::BrokenPipe,
            ErrorKind::TimedOut,
        ];
        let kind = error.downcast_ref().map(io::Error::kind);
        let may_pass = kind.is_some_and(|kind| lost.contains(&kind))
            || error.downcast_ref().is_some_and(SendError::may_pass);
        let is_due = match kind {
            Some(ErrorKind::ResourceBusy) => retries.wait_while_busy().await,
            Some(_) | None => may_pass && retries.wait().await,
        };
        if is_due {
            return Ok(());
        }
        let host = self.source.url.host_str().unwrap_or_default();
        Err(if kind.is_some() { format!("rsync from {host} failed: {error}").into() } else { error })
    }
}
