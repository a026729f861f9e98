//! What a backup tells the cores. The command records it where every core finds it: in PostgreSQL if the cores share
//! one, and otherwise in a file, since only the core writes to its SQLite catalog.

use std::path::PathBuf;

use gossamer_disk::Readers;
use time::{Duration, OffsetDateTime};

use super::BackupError;
use crate::blobs::files::{Files, present};
use crate::catalog::snapshot;
use crate::catalog::sql::params;
use crate::{Config, Error, Registry, blocking};

/// How long a round that copies only the newest blobs may take.
const CATCH_UP_MAX: Duration = Duration::minutes(10);

/// A moment of a backup, of which the latest is recorded.
#[derive(Clone, Copy)]
pub(super) enum Moment {
    /// It has ended, and is whole.
    Ended,
    /// Blobs have left the store under it, so it begins another round.
    CatchesUp,
}

impl Moment {
    /// The row of `leases` that ends with it.
    fn lease(self) -> &'static str {
        match self {
            Self::Ended => "backed-up",
            Self::CatchesUp => "backup-catches-up",
        }
    }

    fn path(self, files: &Files) -> PathBuf {
        match self {
            Self::Ended => files.last_backup(),
            Self::CatchesUp => files.last_backup().with_file_name(self.lease()),
        }
    }
}

pub(super) fn write(config: &Config, moment: Moment) -> Result<(), BackupError> {
    if config.postgres.is_none() {
        let path = moment.path(&Files::at(&config.directory));
        let seconds = format!("{}\n", OffsetDateTime::now_utc().unix_timestamp());
        return gossamer_disk::replace(&path, seconds.as_bytes(), Readers::Everybody)
            .map_err(BackupError::at(&path));
    }
    let (catalog, _) = snapshot::open_source(config)?;
    let sql = "INSERT INTO leases (name, holder, until) VALUES (?1, '', ?2)
        ON CONFLICT (name) DO UPDATE SET until = excluded.until";
    catalog
        .transaction(|| catalog.prepare_cached(sql)?.execute(params![moment.lease(), catalog.clock()?]))?;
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
        Ok(select.exists(params![Moment::Ended.lease()])?)
    }
}

impl Registry {
    /// When the last backup that lacks nothing ended, if it could record that.
    pub async fn last_backup(&self) -> Result<Option<OffsetDateTime>, Error> {
        self.latest(Moment::Ended).await
    }

    /// Whether a backup needs the blobs that are being replaced, or else would never have a whole snapshot.
    pub(crate) async fn is_backup_catching_up(&self) -> Result<bool, Error> {
        let began = self.latest(Moment::CatchesUp).await?;
        Ok(began.is_some_and(|began| (OffsetDateTime::now_utc() - began).abs() < CATCH_UP_MAX))
    }

    async fn latest(&self, moment: Moment) -> Result<Option<OffsetDateTime>, Error> {
        if self.inner.is_shared {
            return self.query(move |catalog| catalog.lease_end(moment.lease())).await;
        }
        let path = moment.path(&self.inner.files);
        let text = blocking::run(move || Ok(present(gossamer_disk::text::read_value(path))?)).await?;
        Ok(text.and_then(|text| OffsetDateTime::from_unix_timestamp(text.parse().ok()?).ok()))
    }
}
