//! When the last whole backup ended. The command records that where every core finds it: in PostgreSQL if the cores
//! share one, and otherwise in a file, since only the core writes to its SQLite catalog.

use gossamer_disk::Readers;
use time::OffsetDateTime;

use super::BackupError;
use crate::blobs::files::{Files, present};
use crate::catalog::snapshot;
use crate::catalog::sql::params;
use crate::{Config, Error, Registry, blocking};

/// The row of `leases` that ends with the backup.
const LEASE: &str = "backed-up";

pub(super) fn write(config: &Config) -> Result<(), BackupError> {
    if config.postgres.is_none() {
        let path = Files::at(&config.directory).last_backup();
        let seconds = format!("{}\n", OffsetDateTime::now_utc().unix_timestamp());
        return gossamer_disk::replace(&path, seconds.as_bytes(), Readers::Everybody)
            .map_err(BackupError::at(&path));
    }
    let (catalog, _) = snapshot::open_source(config)?;
    let sql = "INSERT INTO leases (name, holder, until) VALUES (?1, '', ?2)
        ON CONFLICT (name) DO UPDATE SET until = excluded.until";
    catalog.transaction(|| catalog.prepare_cached(sql)?.execute(params![LEASE, catalog.clock()?]))?;
    Ok(())
}

impl Config {
    /// Whether a whole backup of this registry is recorded. Blocks.
    pub fn was_backed_up(&self) -> Result<bool, BackupError> {
        if self.postgres.is_none() {
            return Ok(Files::at(&self.directory).last_backup().exists());
        }
        let (catalog, _) = snapshot::open_source(self)?;
        let select = catalog.prepare_cached("SELECT 1 FROM leases WHERE name = ?1")?;
        Ok(select.exists(params![LEASE])?)
    }
}

impl Registry {
    /// When the last backup that lacks nothing ended, if it could record that.
    pub async fn last_backup(&self) -> Result<Option<OffsetDateTime>, Error> {
        if self.inner.is_shared {
            return self.query(|catalog| catalog.lease_end(LEASE)).await;
        }
        let path = self.inner.files.last_backup();
        let text = blocking::run(move || Ok(present(gossamer_disk::text::read_value(path))?)).await?;
        Ok(text.and_then(|text| OffsetDateTime::from_unix_timestamp(text.parse().ok()?).ok()))
    }
}
