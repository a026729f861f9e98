//! Carries out plans: first the lock is completed and written, then each plugin is installed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use futures::stream::{self, StreamExt as _};
use gossamer_oci::{Digest, PluginName};

use crate::config::Entry;
use crate::go::names::Revision;
use crate::plan::{Content, Desired, Reason, State, Step};
use crate::provider::Located;
use crate::store::hash;
use crate::unpack::{Limits, unpack};
use crate::{Config, Disk, Error, Lock, Mesh, Pin, Platform, Published, Release, Store};

/// Plugins that are downloaded at once: enough to fill a line, and polite to the servers.
const PARALLEL: usize = 4;

/// Where artifacts come from.
#[derive(Clone, Copy, Debug)]
pub enum Origin<'a> {
    /// The providers of a configuration, which also says what is wanted.
    Config(&'a Config),
    /// A core, whose lock says what is wanted.
    Published(&'a Published),
    /// Only this machine.
    Nowhere,
}

/// Installs plugins into a store.
#[derive(Clone, Copy)]
pub struct Installer<'a> {
    pub store: &'a Store,
    pub origin: Origin<'a>,
    /// Told how far it is.
    pub progress: &'a dyn Fn(Progress<'_>),
}

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Only these plugins; all if there are none.
    pub only: BTreeSet<PluginName>,
    /// Whether to look again for what is already pinned.
    pub update: bool,
    /// Whether to fail instead of changing the lock.
    pub locked: bool,
    /// Plugins whose installed files are not to be trusted.
    pub distrusted: BTreeSet<PluginName>,
}

#[derive(Clone, Copy, Debug)]
pub enum Progress<'a> {
    /// Another process changes the store.
    Waiting,
    Downloading {
        plugin: &'a PluginName,
        done: u64,
        total: Option<u64>,
    },
    Downloaded {
        plugin: &'a PluginName,
    },
}

/// What was done. A plugin that failed does not keep the others from being installed.
#[derive(Debug, Default)]
pub struct Installed {
    pub steps: Vec<Step>,
    pub failures: Vec<(PluginName, Error)>,
}

// === impl Origin ===

impl Origin<'_> {
    pub fn desired(&self) -> Option<Desired> {
        match self {
            Self::Config(config) => Some(config.desired()),
            Self::Published(_) | Self::Nowhere => None,
        }
    }

    fn builds(&self, plugin: &PluginName) -> bool {
        match self {
            Self::Config(config) => config.entries.get(plugin).is_some_and(Entry::is_built),
            Self::Published(_) | Self::Nowhere => false,
        }
    }
}

// === impl Installer ===

impl Installer<'_> {
    /// Brings the lock in the file `path` and the store to the desired state.
    ///
    /// # Errors
    ///
    /// Problems that concern all plugins. Those of single ones are in the result.
    pub async fn install(&self, path: &Path, options: &Options) -> Result<Installed, Error> {
        let _held = self.store.hold(|| (self.progress)(Progress::Waiting))?;
        // Read only now, because another process may have changed it until then.
        let mut lock = match self.origin {
            Origin::Published(published) => published.lock().await?,
            Origin::Config(_) | Origin::Nowhere => Lock::read(path)?,
        };
        let here = Platform::here();
        let desired = self.origin.desired();
        let mut installed = Installed::default();

        let steps = plan(desired.as_ref(), &lock, &self.disk(options)?, &here, options);
        let changes: Vec<_> = steps.into_iter().filter(Step::changes_lock).collect();
        if options.locked && !changes.is_empty() {
            let plugins: BTreeSet<_> = changes.iter().filter_map(Step::plugin).cloned().collect();
            return Err(Error::Frozen { plugins: plugins.into_iter().collect() });
        }
        let groups = changes.chunk_by(|one, next| {
            one.plugin() == next.plugin() && one.plugin().is_some_and(|plugin| self.origin.builds(plugin))
        });
        let pinned = groups.map(|steps| self.pin_together(steps, &lock));
        let pinned: Vec<_> = stream::iter(pinned).buffered(PARALLEL).collect().await;
        for (result, step) in pinned.into_iter().flatten() {
            match (&step, result) {
                (Step::Pin { plugin, platform, .. }, Ok(Some(pin))) => {
                    if let Some(wanted) = desired.as_ref().and_then(|desired| desired.get(plugin)) {
                        lock.pin(plugin, wanted, platform, pin);
                    }
                }
                (Step::Unpin { plugin }, _) => drop(lock.plugins.remove(plugin)),
                (step, Err(error)) => {
                    installed.failures.extend(step.plugin().map(|plugin| (plugin.clone(), error)));
                    continue;
                }
                (_, Ok(_)) => {}
            }
            installed.steps.push(step);
        }
        lock.write(path)?;

        let settled = Options { update: false, ..options.clone() };
        let steps = plan(desired.as_ref(), &lock, &self.disk(options)?, &here, &settled);
        let failed: BTreeSet<_> = installed.failures.iter().map(|(plugin, _)| plugin.clone()).collect();
        let steps =
            steps.into_iter().filter(|step| step.plugin().is_none_or(|plugin| !failed.contains(plugin)));
        let lock = &lock;
        let done = steps.map(async |step| (self.carry_out(&step, lock, &here).await, step));
        let done: Vec<_> = stream::iter(done).buffered(PARALLEL).collect().await;
        for (result, step) in done {
            match (result, step.plugin()) {
                (Err(error), Some(plugin)) => installed.failures.push((plugin.clone(), error)),
                (Err(error), None) => return Err(error),
                // A step that pins something was reported above, if it succeeded.
                (Ok(()), _) if step.changes_lock() => {}
                (Ok(()), _) => installed.steps.push(step),
            }
        }
        Ok(installed)
    }

    /// Removes what neither the configuration nor the lock in the file `path` names, and returns the steps. A dry run only
    /// returns them.
    pub fn clean(&self, path: &Path, dry_run: bool) -> Result<Vec<Step>, Error> {
        let _held = self.store.hold(|| (self.progress)(Progress::Waiting))?;
        let lock = Lock::read(path)?;
        let (desired, disk, here, mesh) =
            (self.origin.desired(), self.store.disk()?, Platform::here(), Mesh::new());
        let state = State {
            desired: desired.as_ref(),
            lock: &lock,
            disk: &disk,
            mesh: &mesh,
            here: &here,
            refresh: false,
        };
        let steps = state.cleanup();
        if dry_run {
            return Ok(steps);
        }
        for step in &steps {
            match step {
                Step::Remove { plugin, release } => self.store.remove(plugin, release)?,
                Step::Discard { digest } => self.store.discard(digest)?,
                Step::Pin { .. }
                | Step::Unpin { .. }
                | Step::Install { .. }
                | Step::Unavailable { .. }
                | Step::Leftover { .. }
                | Step::Differs { .. }
                | Step::Spare { .. } => {}
            }
        }
        self.store.discard_partial()?;
        Ok(steps)
    }

    /// Downloads whatever artifacts of the lock are missing, for all platforms, and returns their files.
    pub async fn artifacts(&self, lock: &Lock) -> Result<BTreeMap<Digest, PathBuf>, Error> {
        let _held = self.store.hold(|| (self.progress)(Progress::Waiting))?;
        let plugins = lock.plugins.iter();
        let pins = plugins.flat_map(|(plugin, locked)| locked.artifacts.iter().map(move |pin| (plugin, pin)));
        let mut files = BTreeMap::new();
        for (plugin, (platform, pin)) in pins {
            files.insert(pin.digest, self.obtain(plugin, platform, pin).await?);
        }
        Ok(files)
    }

    /// The store, without what is not to be trusted.
    fn disk(&self, options: &Options) -> Result<Disk, Error> {
        let mut disk = self.store.disk()?;
        disk.plugins.retain(|plugin, _| !options.distrusted.contains(plugin));
        Ok(disk)
    }

    async fn locate(
        &self,
        plugin: &PluginName,
        platform: &Platform,
        pin: Option<&Pin>,
    ) -> Result<Located, Error> {
        match (self.origin, pin) {
            (Origin::Config(config), pin) => {
                let entry = config.entries.get(plugin);
                let entry = entry.ok_or_else(|| Error::Missing(format!("{plugin} in the configuration")))?;
                entry.locate(platform, pin.and_then(|pin| pin.revision.as_deref())).await
            }
            (Origin::Published(published), Some(pin)) => Ok(published.locate(pin)),
            (Origin::Published(_) | Origin::Nowhere, _) => {
                Err(Error::Missing(format!("the artifact of {plugin} on this machine")))
            }
        }
    }

    /// Pins the platforms of a plugin that is built, or takes a single other step. All get one revision, even if `latest`
    /// has moved since the first was pinned. If one fails, only that one is returned.
    async fn pin_together(&self, steps: &[Step], lock: &Lock) -> Vec<(Result<Option<Pin>, Error>, Step)> {
        let only_adds = steps.iter().all(|step| matches!(step, Step::Pin { reason: Reason::New, .. }));
        let plugin =
            steps.first().and_then(Step::plugin).filter(|plugin| only_adds && self.origin.builds(plugin));
        let mut sibling =
            plugin.and_then(|plugin| lock.plugins.get(plugin)?.artifacts.values().next().cloned());
        let mut pinned = Vec::new();
        for step in steps {
            sibling = match self.pin(step, sibling.as_ref()).await {
                Ok(pin) => pin,
                Err(error) => return vec![(Err(error), step.clone())],
            };
            pinned.push((Ok(sibling.clone()), step.clone()));
        }
        pinned
    }

    /// Finds out what a source has now, or at the revision of `sibling`. None for steps that only forget something.
    async fn pin(&self, step: &Step, sibling: Option<&Pin>) -> Result<Option<Pin>, Error> {
        let Step::Pin { plugin, platform, source, .. } = step else { return Ok(None) };
        let Located { remote, file, revision, digest } = self.locate(plugin, platform, sibling).await?;
        let stage = self.store.stage()?;
        let mut artifact = stage.path().join("artifact");
        let mut commit = None;
        match digest.map(|digest| self.store.artifact(&digest)).filter(|artifact| artifact.exists()) {
            Some(known) => artifact = known,
            None => commit = remote.download(&artifact, false, &self.watch(plugin)).await?,
        }
        let (actual, size) = checksum(&artifact).await?;
        if let Some(expected) = digest.filter(|expected| *expected != actual) {
            return Err(changed(source, expected, actual));
        }
        self.store.keep(&artifact, &actual)?;
        (self.progress)(Progress::Downloaded { plugin });
        let built = commit.as_deref().and_then(|text| text.parse::<Revision>().ok());
        let file = built.map_or(file, |built| built.file(plugin, platform));
        Ok(Some(Pin { source: source.clone(), revision: revision.or(commit), file, digest: actual, size }))
    }

    async fn carry_out(&self, step: &Step, lock: &Lock, here: &Platform) -> Result<(), Error> {
        let Step::Install { plugin, release, content, .. } = step else { return Ok(()) };
        if *content == Content::Installed {
            return self.store.switch(plugin, release);
        }
        let pinned = lock.plugins.get(plugin).and_then(|locked| locked.pin(here));
        let Some((platform, pin)) = pinned else { return Ok(()) };
        let artifact = self.obtain(plugin, platform, pin).await?;
        let (store, plugin, release, pin) =
            (self.store.clone(), plugin.clone(), release.clone(), pin.clone());
        blocking(move || unpack_release(&store, (&plugin, &release), &pin, &artifact)).await
    }

    /// The artifact that the lock pins: from this machine if it is there, or else from its source.
    async fn obtain(&self, plugin: &PluginName, platform: &Platform, pin: &Pin) -> Result<PathBuf, Error> {
        let artifact = self.store.artifact(&pin.digest);
        if artifact.exists() {
            if checksum(&artifact).await?.0 == pin.digest {
                return Ok(artifact);
            }
            self.store.discard(&pin.digest)?;
        }
        let partial = self.store.partial(&format!("{plugin}-{}", pin.digest.hex()));
        // What an interrupted download left may be the beginning of another content.
        let mut is_continued = partial.exists();
        loop {
            let is_complete = partial.metadata().is_ok_and(|partial| partial.len() == pin.size);
            if !is_complete {
                let located = self.locate(plugin, platform, Some(pin)).await?;
                located.remote.download(&partial, true, &self.watch(plugin)).await?;
            }
            let (actual, _) = checksum(&partial).await?;
            if actual == pin.digest {
                (self.progress)(Progress::Downloaded { plugin });
                return self.store.keep(&partial, &actual);
            }
            std::fs::remove_file(&partial).map_err(Error::files("remove", &partial))?;
            if !is_continued {
                return Err(changed(&pin.source, pin.digest, actual));
            }
            is_continued = false;
        }
    }

    fn watch<'a>(&'a self, plugin: &'a PluginName) -> impl Fn(u64, Option<u64>) + 'a {
        move |done, total| (self.progress)(Progress::Downloading { plugin, done, total })
    }
}

/// The steps for the plugins that the options name. What the mesh runs changes none of them.
fn plan(
    desired: Option<&Desired>,
    lock: &Lock,
    disk: &Disk,
    here: &Platform,
    options: &Options,
) -> Vec<Step> {
    let mesh = Mesh::new();
    let mut steps = State { desired, lock, disk, mesh: &mesh, here, refresh: options.update }.plan();
    steps.retain(|step| {
        options.only.is_empty() || step.plugin().is_some_and(|plugin| options.only.contains(plugin))
    });
    steps
}

fn changed(place: &str, expected: Digest, actual: Digest) -> Error {
    Error::Changed { place: place.to_owned(), expected: expected.into(), actual: actual.into() }
}

fn unpack_release(
    store: &Store,
    (plugin, release): (&PluginName, &Release),
    pin: &Pin,
    artifact: &Path,
) -> Result<(), Error> {
    let stage = store.stage()?;
    // Other users may read what is installed; temporary directories are private.
    let tree = stage.path().join("tree");
    std::fs::create_dir(&tree).map_err(Error::files("create", &tree))?;
    let files = unpack(artifact, &pin.file, &tree, Limits::default());
    let files = files.map_err(|source| Error::Archive { place: pin.source.clone(), source })?;
    store.install(plugin, release, &files)
}

async fn checksum(path: &Path) -> Result<(Digest, u64), Error> {
    let path = path.to_owned();
    blocking(move || hash(&path).map_err(Error::files("read", &path))).await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(Error::unsuitable("a plugin", error)))
}
