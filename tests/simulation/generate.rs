//! Chooses the steps of a run from its seed.

mod at_once;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::model::{Model, Verdict};
use crate::names::{
    Blob, Build, Form, Grant, Item, Kind, Package, Pattern, Place, Repo, Role, Scope, Team, Version, Who,
};
use crate::step::{Change, Deleting, Keep, Operation, Setting, Step, Way};

/// How many looks follow a step.
const LOOKS: usize = 4;

/// From how many draws an action is chosen.
const CANDIDATES: usize = 50;

/// The shares of the actions that overlap with others, and that a kill interrupts. A restart takes as long as 20 actions.
const OVERLAPPING: f64 = 0.25;
const INTERRUPTED: f64 = 0.025;

/// Lower seeds have one action at a time, so that each run of them meets the same rules.
const FIRST_SEED_AT_ONCE: u64 = 1_000;

/// The builds that upstreams have.
pub const PUBLIC_BUILDS: [Build; 2] = [8, 9];

/// Draws a step for a repository, if its kind has such a step.
type Draw = fn(&mut Generator, Repo) -> Option<Step>;

/// Each action with how often it is chosen.
const ACTIONS: &[(u32, Draw)] = &[
    (120, |it, repo| {
        it.change(repo, |it| Change::Publish(it.item(repo), it.random.random_range(repo.0.builds())))
    }),
    (30, Generator::push),
    (12, |it, repo| it.change(repo, |it| Change::MoveLatest(it.item(repo))).filter(|_| repo.0 == Kind::Npm)),
    (30, |it, repo| it.change(repo, |it| Change::Attach(it.item(repo), it.one(Form::ALL)))),
    (50, Generator::delete),
    (10, |it, repo| it.change(repo, |it| Change::Forget(it.item(repo).0)).filter(|_| repo.0.has_groups())),
    (4, |it, repo| it.change(repo, |_| Change::DeleteRepository)),
    (6, |it, repo| {
        it.change(it.cache(repo)?, |it| Change::Purge(it.item(repo).0)).filter(|_| repo.0.has_groups())
    }),
    (35, |it, repo| it.change(repo, |it| Change::Undo(it.item(repo)))),
    (35, Generator::promote),
    (8, |it, repo| it.change(repo.beside(Place::Snapshot), |_| Change::Snapshot { from: repo.1 })),
    (5, |it, repo| it.change(repo.beside(Place::Snapshot), |_| Change::DeleteSnapshot)),
    (6, |it, repo| it.change(repo, |it| Change::Restore { overwrites: it.chance(0.5) })),
    (40, |it, repo| Some(Step::Look(it.one(Who::ALL), repo, Way::File(it.item(repo))))),
    (12, |it, repo| {
        it.set(|it| Setting::Role(repo.team(), it.one(Who::USERS), it.maybe(0.8, |it| it.one(Role::ALL))))
    }),
    (8, |it, repo| {
        it.set(|it| Setting::Quota(repo.team(), it.maybe(0.6, |it| it.random.random_range(2..14))))
    }),
    (8, |it, repo| {
        it.set(|it| Setting::Rule(it.one(Who::USERS), it.maybe(0.8, |it| (repo, it.one(Grant::ALL)))))
    }),
    (10, |it, repo| {
        it.set(|it| Setting::Reader(repo, it.one(&[Who::Eve, Who::Visitor, Who::Robot]), it.chance(0.6)))
    }),
    (8, |it, repo| {
        let reader = it.one(&[Who::Eve, Who::Visitor, Who::Robot]);
        it.set(|it| Setting::PatternReader(repo.0, it.one(Pattern::ALL), reader, it.chance(0.5)))
    }),
    (6, Generator::immutable_by_pattern),
    (5, |it, repo| it.set(|it| Setting::Upstream(repo.0, it.chance(0.8))).filter(|_| repo.0.has_upstream())),
    (6, Generator::minimum_age),
    (3, |it, repo| {
        it.set(|it| Setting::Reserve(repo.0, it.item(repo).0, it.chance(0.4))).filter(|_| repo.0.has_groups())
    }),
    (10, Generator::include),
    (5, |it, repo| {
        it.set(|it| Setting::UploadTo(repo.0, it.maybe(0.85, |_| repo.1))).filter(|_| repo.0.can_include())
    }),
    (40, Generator::in_follower),
    (4, |it, repo| {
        it.set(|it| Setting::Relist(repo.0, it.item(repo), it.chance(0.8))).filter(|_| repo.0.has_groups())
    }),
    (14, Generator::keep),
    (14, |it, repo| {
        it.set(|it| Setting::Immutable(repo.1, it.item(repo), it.chance(0.6)))
            .filter(|_| repo.0 == Kind::Image)
    }),
    (10, Generator::block),
    (12, |it, _| Some(Step::Operate(Operation::Wait { hours: it.one(&[2, 2, 72, 120]) }))),
    (10, |it, _| Some(Step::Operate(Operation::Collect { has_grace: it.chance(0.7) }))),
    (2, |_, _| Some(Step::Operate(Operation::Export))),
    (2, |_, _| Some(Step::Operate(Operation::Apply))),
    (3, |_, _| Some(Step::Operate(Operation::Backup))),
    (1, |_, _| Some(Step::Operate(Operation::Restore))),
    (1, |it, _| Some(Step::Operate(Operation::RestartCore { is_killed: it.chance(0.5) }))),
    (2, |_, repo| (repo.0 != Kind::Image).then_some(Step::Operate(Operation::RestartPlugin(repo.0)))),
    (25, Generator::offer),
    (3, |it, _| Some(Step::Operate(Operation::Outage(it.chance(0.15))))),
    (8, |it, _| Some(Step::Operate(Operation::Subscriber { is_late: it.chance(0.3) }))),
];

/// So many actions, each followed by some looks, and then looks at everything. They depend on the seed alone.
pub fn steps(seed: u64, actions: usize) -> Vec<Step> {
    let mut generator = Generator::new(seed);
    let mut model = Model::new(&generator.kinds);
    let mut steps = Vec::new();
    let mut add = |model: &mut Model, more: Vec<Step>| {
        more.iter().for_each(|step| model.play_dry(*step));
        steps.extend(more);
    };
    add(&mut model, generator.opening());
    for _ in 0..actions {
        let action = generator.action(&model);
        add(&mut model, vec![action]);
        let looks = generator.looks(&model, action);
        add(&mut model, looks);
    }
    steps.extend(last_looks(&model));
    steps
}

struct Generator {
    random: StdRng,
    kinds: Vec<Kind>,
    /// Each run prefers some actions and leaves out others, which reaches states that an even mix would undo too soon.
    actions: Vec<(u32, Draw)>,
    /// Whether the run begins with upstreams, and nobody publishes `ui`. A published name hides the upstream's for good,
    /// so other runs soon stop fetching.
    is_about_caches: bool,
    acts_at_once: bool,
    /// The steps that were chosen for their verdict.
    rare: Vec<(Step, Verdict)>,
}

impl Generator {
    /// Six seeds in a row have every kind. Half of them have a second kind, which shares the teams' quotas and rules.
    fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let mut kinds = vec![Kind::ALL[seed as usize % Kind::ALL.len()]];
        if random.random_bool(0.5) {
            kinds.push(*Kind::ALL.choose(&mut random).unwrap());
            kinds.dedup();
        }
        let mut actions = ACTIONS.to_vec();
        for (weight, _) in &mut actions[1..] {
            *weight *= [0, 1, 1, 1, 1, 3].choose(&mut random).unwrap();
        }
        let is_about_caches = random.random_bool(0.35) && kinds.iter().any(|kind| kind.has_upstream());
        Self {
            random,
            kinds,
            actions,
            is_about_caches,
            acts_at_once: seed >= FIRST_SEED_AT_ONCE,
            rare: Vec::new(),
        }
    }

    /// The roles and upstreams with which a run begins.
    fn opening(&self) -> Vec<Step> {
        let role = |team, user, role| Step::Set(Who::Admin, Setting::Role(team, user, Some(role)));
        let mut steps = vec![
            role(Team::Shop, Who::Ann, Role::Owner),
            role(Team::Shop, Who::Bob, Role::Developer),
            role(Team::Web, Who::Bob, Role::Maintainer),
        ];
        for kind in self.kinds.iter().copied().filter(|kind| self.is_about_caches && kind.has_upstream()) {
            let offer = |item| Step::Operate(Operation::Offer(kind, item, Some(PUBLIC_BUILDS[0])));
            steps.extend(Package::Ui.items().map(offer));
            steps.push(Step::Set(Who::Admin, Setting::Upstream(kind, true)));
        }
        steps
    }

    /// Most steps would be refused if they were drawn blindly, so three in four are ones that the model accepts.
    fn action(&mut self, model: &Model) -> Step {
        loop {
            let (_, draw) = *self.actions.choose_weighted(&mut self.random, |(weight, _)| *weight).unwrap();
            let candidates = self.candidates(model, draw);
            let chosen =
                if self.chance(0.25) { self.rarest(candidates) } else { first_accepted(model, candidates) };
            let Some(step) = chosen else { continue };
            let at_once = if !self.acts_at_once {
                None
            } else if self.chance(INTERRUPTED) {
                self.interruption(model, step)
            } else if self.chance(OVERLAPPING) {
                self.overlap(model, step)
            } else {
                None
            };
            return at_once.unwrap_or(step);
        }
    }

    fn candidates(&mut self, model: &Model, draw: Draw) -> Vec<(Step, Verdict)> {
        let mut candidates = Vec::new();
        for _ in 0..CANDIDATES {
            let repo = self.one(&model.repos());
            let Some(step) = draw(self, repo) else { continue };
            if !self.is_left_out(step) {
                candidates.push((step, model.judge(step)));
            }
        }
        candidates.retain(|(_, verdict)| *verdict != Verdict::Skip);
        candidates
    }

    fn is_left_out(&self, step: Step) -> bool {
        self.is_about_caches && matches!(step, Step::Change(_, _, Change::Publish(Item(Package::Ui, _), _)))
    }

    /// Nearly all refusals are for a missing right. This takes the verdict that the run has had least for such a step.
    fn rarest(&mut self, candidates: Vec<(Step, Verdict)>) -> Option<Step> {
        let count = |(step, verdict): &(Step, Verdict)| {
            self.rare.iter().filter(|earlier| earlier.0.is_like(*step) && earlier.1 == *verdict).count()
        };
        let rarest = candidates.into_iter().min_by_key(count)?;
        self.rare.push(rarest);
        Some(rarest.0)
    }

    /// Some looks at what a step has touched, or should have left alone. None of them fetches.
    fn looks(&mut self, model: &Model, step: Step) -> Vec<Step> {
        let mut looks = Vec::new();
        let (near, item) = touched(step);
        for _ in 0..LOOKS * 3 {
            let mut repos = model.repos();
            repos.retain(|repo| step.kind().is_none_or(|kind| repo.0 == kind));
            let repo = near.filter(|_| self.chance(0.6)).unwrap_or(self.one(&repos));
            let item = item.filter(|_| self.chance(0.7)).unwrap_or(self.item(repo));
            let who = if self.chance(0.4) { Who::Admin } else { self.one(Who::ALL) };
            let way = self.one(&ways(repo, item));
            if looks.len() < LOOKS && model.fetches(who, repo, way).is_none() {
                looks.push(Step::Look(who, repo, way));
            }
        }
        looks
    }

    fn delete(&mut self, repo: Repo) -> Option<Step> {
        let how = self.one(&[
            Deleting::Plain,
            Deleting::Plain,
            Deleting::Forget,
            Deleting::Forever,
            Deleting::ThroughV2,
        ]);
        let change = match (repo.0, how) {
            (Kind::Image, Deleting::Forget | Deleting::Forever) => Change::DeleteImage {
                build: self.random.random_range(repo.0.builds()),
                is_forever: self.chance(0.25),
            },
            // A version of Maven has two tags there, and only packages keep their names.
            (Kind::Maven, Deleting::ThroughV2) | (Kind::Static, Deleting::Forget) => return None,
            _ => Change::Delete(self.item(repo), how),
        };
        self.change(repo, |_| change)
    }

    fn push(&mut self, repo: Repo) -> Option<Step> {
        let platform = self.random.random_range(0..3);
        (repo.0 == Kind::Image).then(|| self.change(repo, |_| Change::Push(platform)))?
    }

    fn minimum_age(&mut self, Repo(kind, _): Repo) -> Option<Step> {
        kind.has_groups().then(|| self.set(|it| Setting::MinimumAge(kind, it.chance(0.6))))?
    }

    fn in_follower(&mut self, Repo(kind, _): Repo) -> Option<Step> {
        if !kind.has_follower() {
            return None;
        }
        let follower = Repo(kind, Place::Follower);
        let item = self.item(follower);
        match (self.random.random_range(0..20), kind) {
            (0..2, _) => self.set(|it| Setting::Follow(kind, it.chance(0.9))),
            (2, _) => {
                self.change(follower, |it| it.one(&[Change::DeleteRepository, Change::Publish(item, 0)]))
            }
            (3..6, _) => Some(self.offer_of(kind, item)),
            (_, Kind::Yum) => self.change(follower, |_| Change::Sync),
            (_, _) => Some(Step::Look(Who::Admin, follower, Way::File(item))),
        }
    }

    fn promote(&mut self, repo: Repo) -> Option<Step> {
        let from = self.one(&repo.0.places());
        self.change(repo, |it| Change::Promote { from, item: it.item(repo), is_forced: it.chance(0.5) })
    }

    fn include(&mut self, Repo(kind, place): Repo) -> Option<Step> {
        self.set(|it| Setting::Include(kind, place, it.chance(0.8)))
            .filter(|_| kind.can_include() && place != Place::Group)
    }

    fn keep(&mut self, repo: Repo) -> Option<Step> {
        let scope = self.scope(repo);
        let has_older_than = self.chance(0.35);
        // A team's rule is for packages too, whose uses the model does not know.
        let has_unused_for = repo.0 == Kind::Image && !matches!(scope, Scope::Team(_)) && self.chance(0.35);
        let has_untagged_for = repo.0 == Kind::Image && self.chance(0.5);
        let versions = self
            .maybe(if has_older_than || has_untagged_for || has_unused_for { 0.5 } else { 1.0 }, |it| {
                it.one(&[1, 1, 2])
            });
        let rule = Keep {
            versions,
            has_older_than,
            has_untagged_for,
            has_unused_for,
            protect: self.maybe(0.2, |it| it.one(Version::ALL)),
            is_only_fetched: repo.0.has_upstream() && self.chance(0.15),
        };
        self.set(|it| Setting::Keep(scope, it.maybe(0.6, |_| rule)))
    }

    fn immutable_by_pattern(&mut self, repo: Repo) -> Option<Step> {
        if repo.0 != Kind::Image {
            return None;
        }
        self.set(|it| Setting::PatternImmutable(it.one(Pattern::ALL), it.item(repo), it.chance(0.4)))
    }

    fn block(&mut self, repo: Repo) -> Option<Step> {
        let setting = Setting::Block(self.scope(repo), repo.0, self.item(repo), self.chance(0.15));
        self.set(|_| setting).filter(|_| repo.0.has_blocks())
    }

    fn offer(&mut self, repo: Repo) -> Option<Step> {
        let item = self.item(repo);
        repo.0.has_upstream().then(|| self.offer_of(repo.0, item))
    }

    fn offer_of(&mut self, kind: Kind, item: Item) -> Step {
        let build = self.maybe(0.7, |it| PUBLIC_BUILDS[usize::from(it.chance(0.15))]);
        Step::Operate(Operation::Offer(kind, item, build))
    }

    fn change(&mut self, repo: Repo, change: impl FnOnce(&mut Self) -> Change) -> Option<Step> {
        Some(Step::Change(self.one(Who::ALL), repo, change(self)))
    }

    fn set(&mut self, setting: impl FnOnce(&mut Self) -> Setting) -> Option<Step> {
        Some(Step::Set(self.one(Who::ALL), setting(self)))
    }

    fn cache(&self, repo: Repo) -> Option<Repo> {
        repo.0.has_upstream().then_some(repo.beside(Place::Shop))
    }

    fn scope(&mut self, repo: Repo) -> Scope {
        match self.random.random_range(0..5) {
            0 => Scope::Team(repo.team()),
            1 => Scope::Pattern(repo.0, self.one(Pattern::ALL)),
            _ => Scope::Repo(repo),
        }
    }

    fn item(&mut self, repo: Repo) -> Item {
        self.one(&repo.0.items())
    }

    fn one<T: Copy>(&mut self, all: &[T]) -> T {
        *all.choose(&mut self.random).unwrap()
    }

    fn chance(&mut self, chance: f64) -> bool {
        self.random.random_bool(chance)
    }

    fn maybe<T>(&mut self, chance: f64, draw: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.chance(chance).then(|| draw(self))
    }
}

/// A look is an action only if it fetches something.
fn first_accepted(model: &Model, candidates: Vec<(Step, Verdict)>) -> Option<Step> {
    let is_idle =
        |step| matches!(step, Step::Look(who, repo, way) if model.fetches(who, repo, way).is_none());
    let mut accepted = candidates.into_iter().filter(|(_, verdict)| *verdict == Verdict::Accept);
    accepted.find(|(step, _)| !is_idle(*step)).map(|(step, _)| step)
}

/// The looks that end a run: the administrator's at everything, and everybody's at each repository by each way.
fn last_looks(model: &Model) -> Vec<Step> {
    let mut looks = Vec::new();
    for repo in model.repos() {
        let published = model.at(repo).published();
        let shown = published.keys().next().copied().unwrap_or(repo.0.items()[0]);
        for item in repo.0.items() {
            looks.extend(
                [Way::File(item), Way::Attachments(item)].map(|way| Step::Look(Who::Admin, repo, way)),
            );
        }
        looks.extend(
            repo.0.packages().iter().map(|package| Step::Look(Who::Admin, repo, Way::Index(*package))),
        );
        let is_other_build = |way: &Way| matches!(way, Way::Digest { build, .. } | Way::Image(build) if published.get(&shown) != Some(build));
        for way in ways(repo, shown).into_iter().filter(|way| !is_other_build(way)) {
            looks.extend(Who::ALL.iter().map(|who| Step::Look(*who, repo, way)));
        }
    }
    for kind in model.kinds.iter().copied().filter(|kind| kind.has_follower()) {
        let follower = Repo(kind, Place::Follower);
        looks.extend(kind.items().into_iter().map(|item| Step::Look(Who::Admin, follower, Way::File(item))));
    }
    looks.retain(
        |look| !matches!(look, Step::Look(who, repo, way) if model.fetches(*who, *repo, *way).is_some()),
    );
    looks.extend([false, true].map(|is_late| Step::Operate(Operation::Subscriber { is_late })));
    looks
}

/// The ways to an item.
fn ways(repo: Repo, item: Item) -> Vec<Way> {
    let mut ways = vec![Way::File(item), Way::Index(item.0)];
    if ![Place::Group, Place::Follower].contains(&repo.1) {
        ways.extend([
            Way::Manifest(item),
            Way::Attachments(item),
            Way::Console(item.0),
            Way::Search,
            Way::Deletions,
        ]);
        let public =
            PUBLIC_BUILDS.into_iter().take(usize::from(repo.1 == Place::Shop && repo.0.has_upstream()));
        for build in repo.0.builds().chain(public) {
            let digest = Way::Digest { item, build, is_in_console: build % 2 == 1 };
            ways.extend(Blob::unless_index(repo.0, item, build).and(Some(digest)));
            ways.extend((repo.0 == Kind::Image).then_some(Way::Image(build)));
        }
    }
    ways
}

/// The repository and the item that a step names.
pub fn touched(step: Step) -> (Option<Repo>, Option<Item>) {
    match step {
        Step::Change(
            _,
            repo,
            Change::Publish(item, _)
            | Change::MoveLatest(item)
            | Change::Attach(item, _)
            | Change::Delete(item, _)
            | Change::Undo(item)
            | Change::Promote { item, .. },
        )
        | Step::Look(_, repo, Way::File(item))
        | Step::Set(_, Setting::Block(Scope::Repo(repo), _, item, _)) => (Some(repo), Some(item)),
        Step::Change(_, repo, _)
        | Step::Look(_, repo, _)
        | Step::Set(
            _,
            Setting::Reader(repo, ..)
            | Setting::Keep(Scope::Repo(repo), _)
            | Setting::Rule(_, Some((repo, _))),
        ) => (Some(repo), None),
        Step::Set(_, Setting::Block(_, _, item, _)) => (None, Some(item)),
        Step::Set(_, Setting::Immutable(place, tag, _)) => (Some(Repo(Kind::Image, place)), Some(tag)),
        Step::Set(_, Setting::PatternImmutable(pattern, tag, _)) => {
            (Some(pattern.example(Kind::Image)), Some(tag))
        }
        Step::Set(_, Setting::PatternReader(kind, pattern, ..)) => (Some(pattern.example(kind)), None),
        Step::Set(_, Setting::Follow(kind, _)) => (Some(Repo(kind, Place::Follower)), None),
        Step::Operate(Operation::Offer(kind, item, _)) if kind.has_follower() => {
            (Some(Repo(kind, Place::Follower)), Some(item))
        }
        Step::Set(_, Setting::Include(kind, ..) | Setting::UploadTo(kind, _)) => {
            (Some(Repo(kind, Place::Group)), None)
        }
        Step::Set(
            _,
            Setting::Upstream(kind, _) | Setting::MinimumAge(kind, _) | Setting::Reserve(kind, ..),
        ) => (Some(Repo(kind, Place::Shop)), None),
        Step::Operate(Operation::Offer(kind, item, _)) | Step::Set(_, Setting::Relist(kind, item, _)) => {
            (Some(Repo(kind, Place::Shop)), Some(item))
        }
        Step::Overlap(_) | Step::Interrupt(_) => touched(step.parts()[0]),
        Step::Set(..) | Step::Operate(_) => (None, None),
    }
}
