//! Plans are compared with a model that carries them out, in states that proptest makes up.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{Digest, PluginName};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;

use super::*;
use crate::{DiskPlugin, Pin};

const NAMES: [&str; 4] = ["bq", "notes", "yum", "old"];
const VERSIONS: [&str; 3] = ["1.0.0", "1.1.0", "2.0.0"];

fn here() -> Platform {
    "linux/amd64".parse().unwrap()
}

fn pin(source: String, content: u8) -> Pin {
    Pin { source, revision: None, file: "f".to_owned(), digest: Digest::sha256(&[content]), size: 1 }
}

fn version() -> impl Strategy<Value = Option<Version>> {
    option::of(prop::sample::select(&VERSIONS[..]).prop_map(|version| version.parse().unwrap()))
}

fn platform() -> impl Strategy<Value = Platform> {
    prop::sample::select(&["any", "linux/amd64", "linux/arm64"][..]).prop_map(|text| text.parse().unwrap())
}

fn name() -> impl Strategy<Value = PluginName> {
    prop::sample::select(&NAMES[..]).prop_map(|name| name.parse().unwrap())
}

fn wanted() -> impl Strategy<Value = Wanted> {
    let source = prop::sample::select(&["a/{os}-{arch}", "b", "c/{os}"][..]);
    (version(), source, btree_set(platform(), 0..2)).prop_map(|(version, source, mut platforms)| {
        platforms.remove(&Platform::Any);
        Wanted { version, source: source.to_owned(), universal: !Platform::is_in(source), platforms }
    })
}

fn locked() -> impl Strategy<Value = LockedPlugin> {
    let source = prop::sample::select(&["a/linux-amd64", "a/linux-arm64", "b", "c/linux"][..]);
    let pins = btree_map(platform(), (source, 0..4_u8).prop_map(|(at, is)| pin(at.to_owned(), is)), 0..3);
    (version(), pins).prop_map(|(version, artifacts)| LockedPlugin { version, artifacts })
}

fn installed() -> impl Strategy<Value = DiskPlugin> {
    let release = (version(), 0..4_u8)
        .prop_map(|(version, content)| Release::of(version.as_ref(), &Digest::sha256(&[content])));
    (vec(release, 0..4), any::<bool>(), any::<bool>()).prop_map(|(releases, has_current, runs)| DiskPlugin {
        current: releases.first().filter(|_| has_current).cloned(),
        in_use: releases.last().filter(|_| runs).cloned().into_iter().collect(),
        releases: releases.into_iter().collect(),
    })
}

#[derive(Clone, Debug)]
struct World {
    desired: Option<Desired>,
    lock: Lock,
    disk: Disk,
    mesh: Mesh,
}

fn world() -> impl Strategy<Value = World> {
    let desired = option::weighted(0.8, btree_map(name(), wanted(), 0..4));
    let disk = (btree_map(name(), installed(), 0..4), btree_set(0..4_u8, 0..4));
    let announced = btree_set(prop::sample::select(&VERSIONS[..]).prop_map(str::to_owned), 0..3);
    let mesh = btree_map(name(), announced, 0..3);
    (desired, btree_map(name(), locked(), 0..4), disk, mesh).prop_map(|(desired, plugins, disk, mesh)| {
        let artifacts = disk.1.into_iter().map(|content| Digest::sha256(&[content])).collect();
        let lock = Lock { plugins, ..Lock::default() };
        World { desired, lock, disk: Disk { plugins: disk.0, artifacts }, mesh }
    })
}

impl World {
    fn state<'a>(&'a self, here: &'a Platform, refresh: bool) -> State<'a> {
        let Self { desired, lock, disk, mesh } = self;
        State { desired: desired.as_ref(), lock, disk, mesh, here, refresh }
    }

    /// Carries out the steps, as the installer does.
    fn apply(&mut self, steps: Vec<Step>) {
        for step in steps {
            match step {
                Step::Pin { plugin, platform, source, .. } => {
                    let wanted = self.desired.as_ref().unwrap()[&plugin].clone();
                    assert_eq!(source, wanted.source(&platform));
                    self.lock.pin(&plugin, &wanted, &platform, pin(source, 9));
                }
                Step::Unpin { plugin } => drop(self.lock.plugins.remove(&plugin).unwrap()),
                Step::Install { plugin, release, replaces, .. } => {
                    let installed = self.disk.plugins.entry(plugin).or_default();
                    assert_eq!(installed.current, replaces);
                    installed.releases.insert(release.clone());
                    installed.current = Some(release);
                }
                Step::Remove { plugin, release } => {
                    let installed = self.disk.plugins.get_mut(&plugin).unwrap();
                    assert!(!installed.in_use.contains(&release) && installed.releases.remove(&release));
                    installed.current = installed.current.take().filter(|current| *current != release);
                }
                Step::Discard { digest } => assert!(self.disk.artifacts.remove(&digest)),
                Step::Unavailable { .. }
                | Step::Leftover { .. }
                | Step::Differs { .. }
                | Step::Spare { .. } => {}
            }
        }
    }
}

fn is_work(step: &Step) -> bool {
    step.changes_lock() || matches!(step, Step::Install { .. } | Step::Remove { .. } | Step::Discard { .. })
}

proptest! {
    #[test]
    fn two_plans_lead_to_the_desired_state_and_a_third_has_nothing_to_do(
        mut world in world(),
        refresh in any::<bool>(),
    ) {
        let here = here();
        let first = world.state(&here, refresh).plan();
        prop_assert_eq!(&first, &world.clone().state(&here, refresh).plan(), "equal states, equal plans");
        world.apply(first);
        let second = world.state(&here, false).plan();
        prop_assert!(!second.iter().any(Step::changes_lock), "{:?}", second);
        world.apply(second);
        let third = world.state(&here, false).plan();
        prop_assert!(!third.iter().any(is_work), "{:?}", third);
        for plugin in world.desired.iter().flat_map(BTreeMap::keys) {
            let release = world.lock.plugins[plugin].release(&here);
            prop_assert!(release.is_some() && world.disk.plugins[plugin].current == release);
        }
    }

    #[test]
    fn cleaning_never_removes_what_is_named_or_runs(mut world in world()) {
        let here = here();
        world.apply(world.state(&here, false).plan());
        world.apply(world.state(&here, false).plan());
        let before = world.state(&here, false).plan();
        let steps = world.state(&here, false).cleanup();
        world.apply(steps);
        let left = world.state(&here, false).cleanup();
        prop_assert!(!left.iter().any(is_work), "{:?}", left);
        let after = world.state(&here, false).plan();
        prop_assert!(!after.iter().any(is_work), "{:?}", after);
        let differs = |steps: &[Step]| steps.iter().filter(|step| matches!(step, Step::Differs { .. })).count();
        prop_assert_eq!(differs(&before), differs(&after));
    }
}

#[test]
fn a_plugin_is_pinned_then_downloaded_then_left_alone_and_can_be_rolled_back() {
    let here = here();
    let bq: PluginName = "bq".parse().unwrap();
    let wanted = |version: &str| Wanted {
        version: Some(version.parse().unwrap()),
        source: format!("https://plugins.test/bq-{version}-{{os}}-{{arch}}.tar.gz"),
        universal: false,
        platforms: BTreeSet::new(),
    };
    let desired = Desired::from([(bq.clone(), wanted("1.0.0"))]);
    let mesh = Mesh::from([(bq.clone(), BTreeSet::from(["0.9.0".to_owned()]))]);
    let mut world =
        World { desired: Some(desired), lock: Lock::default(), disk: Disk::default(), mesh: mesh.clone() };
    let source = "https://plugins.test/bq-1.0.0-linux-amd64.tar.gz".to_owned();
    let (plugin, platform) = (bq.clone(), here.clone());
    assert_eq!(
        world.state(&here, false).plan(),
        [Step::Pin { plugin, platform, source, reason: Reason::New }]
    );

    world.apply(world.state(&here, false).plan());
    let release = world.lock.plugins[&bq].release(&here).unwrap();
    let steps = world.state(&here, false).plan();
    let content = Content::Remote { bytes: 1 };
    let install = Step::Install { plugin: bq.clone(), release: release.clone(), replaces: None, content };
    let running = mesh[&bq].clone();
    let differs = Step::Differs { plugin: bq.clone(), version: "1.0.0".parse().unwrap(), running };
    assert_eq!(steps, [install, differs.clone()]);
    world.apply(steps);
    assert_eq!(world.state(&here, false).plan(), [differs]);

    let (first_desired, first_lock) = (world.desired.clone(), world.lock.clone());
    world.desired = Some(Desired::from([(bq.clone(), wanted("1.1.0"))]));
    world.mesh.clear();
    world.apply(world.state(&here, false).plan());
    world.apply(world.state(&here, false).plan());
    assert_ne!(world.disk.plugins[&bq].current.as_ref(), Some(&release));

    (world.desired, world.lock) = (first_desired, first_lock);
    let steps = world.state(&here, false).plan();
    let [Step::Install { release: back, content: Content::Installed, .. }] = &steps[..] else {
        panic!("{steps:?}");
    };
    assert_eq!(back, &release);
}
