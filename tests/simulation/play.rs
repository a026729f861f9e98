//! Plays steps in the product and in the model, and finds where the two disagree.

mod at_once;
mod usage;

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::generate::touched;
use crate::model::{Model, Verdict, exceptions};
use crate::names::{Kind, Place, Repo, Who};
use crate::possible::Possible;
use crate::product::{Answer, Product, Storage};
use crate::step::{Change, Operation, Setting, Step, Way, kinds_of};

thread_local! {
    /// How long the product may take for what takes effect later. Each run has a thread of its own.
    pub static PATIENCE: Cell<Duration> = const { Cell::new(Duration::from_secs(30)) };
}

/// How long a format may take to clean up after an upload.
const CLEAN_UP_DELAY: Duration = Duration::from_secs(3);

pub struct Game {
    possible: Possible,
    product: Product,
    /// How often a request was held while another action passed, or a process was killed.
    pub holds: usize,
}

/// Where the product and the model disagree.
#[derive(Clone, Debug)]
pub struct Fault {
    /// A shrunk run must break the same promise.
    pub promise: &'static str,
    pub detail: String,
}

impl Game {
    /// It starts only the plugins that the steps need.
    pub async fn start(steps: &[Step], storage: Storage) -> Self {
        let mut model = Model::new(&kinds_of(steps));
        model.has_two_cores = storage == Storage::Shared;
        let mut product = Product::start(&model.kinds, storage).await;
        if steps.iter().flat_map(|step| step.parts()).any(Step::is_against_malware) {
            product.start_advisories().await;
        }
        Self { possible: Possible::new(model), product, holds: 0 }
    }

    pub fn model(&self) -> &Model {
        self.possible.first()
    }

    /// Returns whether the step has changed the model.
    pub async fn play(&mut self, step: Step) -> Result<bool, Fault> {
        if self.model().judge(step) == Verdict::Skip {
            return Ok(false);
        }
        self.product.choose_address(step);
        let is_later = self.possible.all().iter().any(|model| exceptions::takes_effect_later(model, step));
        let has_changed = match step {
            Step::Overlap(overlap) => return self.overlap(overlap).await.map(|()| true),
            Step::Interrupt(interruption) => return self.interrupt(interruption).await.map(|()| true),
            Step::Look(who, repo, way) => {
                self.look(who, repo, way).await.map_err(broken("everybody reads what the model allows"))?;
                let has_fetched = self.model().fetches(who, repo, way).is_some();
                self.possible.each(|model| model.apply(step));
                if !has_fetched {
                    return Ok(false);
                }
                true
            }
            Step::Change(..) | Step::Set(..) | Step::Operate(_) => self.act(step).await?,
        };
        if !has_changed {
            self.compare_usage().await.map_err(broken("a refused step changes nothing"))?;
            return Ok(false);
        }
        self.catch_up(step).await?;
        if is_later {
            self.until_agreed(&looks_at_indexes(self.model(), self.model().in_member(step)))
                .await
                .map_err(broken("indexes follow"))?;
        } else {
            self.compare_usage().await.map_err(broken("usage is the sum of what is live"))?;
        }
        Ok(true)
    }

    /// Returns whether the product has accepted the step.
    async fn act(&mut self, step: Step) -> Result<bool, Fault> {
        if let Step::Operate(Operation::Subscriber { is_late }) = step {
            let compared = self.product.compare_subscriber(self.possible.all(), is_late).await;
            compared.map_err(broken("subscribers know what is published"))?;
        }
        let is_certain = self.model().judge(step) == Verdict::Accept;
        let before = if is_certain { None } else { Some(self.traces(self.model().in_member(step)).await) };
        let answer = self.product.act(self.possible.first(), step).await;
        let answer = answer.map_err(broken("a preview equals its run"))?;
        let compared = self.possible.keep(|model| compare_answer(model.judge(step), &answer));
        let compared =
            compared.map_err(|detail| format!("{detail}\n  usage before: {:?}", self.model().usage));
        compared.map_err(broken("a step is accepted if the model allows it"))?;
        if answer.is_success() {
            self.possible.each(|model| model.apply(step));
            return Ok(true);
        }
        self.possible.each(|model| model.refuse(step));
        let after = self.traces(self.model().in_member(step)).await;
        if let Some(before) = before.filter(|before| *before != after) {
            let detail = format!("the answer is {answer}\n  before: {before}\n  after: {after}");
            return Err(broken("a refused step changes nothing")(detail));
        }
        Ok(false)
    }

    /// Does what follows from a step outside the registry, or would happen in it within the hour.
    async fn catch_up(&mut self, step: Step) -> Result<(), Fault> {
        if let Step::Operate(Operation::Offer(kind, item, _)) = step {
            self.product.serve_offers(self.possible.first());
            if let Some(Step::Look(who, repo, way)) = self.model().look_at_offer(kind, item) {
                self.look(who, repo, way).await.map_err(broken("indexes follow"))?;
            }
        }
        if matches!(
            step,
            Step::Set(..)
                | Step::Operate(_)
                | Step::Change(_, _, Change::DeleteRepository | Change::DeleteSnapshot | Change::Undo(_))
        ) {
            self.product.spread_settings().await;
        }
        if step == Step::Operate(Operation::Restore) {
            self.product.allow_upstreams(self.model());
        }
        if matches!(step, Step::Operate(Operation::Wait { .. } | Operation::Restore)) {
            self.product.sync_advisories().await;
        }
        let is_operation =
            matches!(step, Step::Operate(Operation::Outage(_) | Operation::Apply | Operation::Restore));
        if is_operation || matches!(step, Step::Set(_, Setting::Upstream(..) | Setting::Follow(..))) {
            self.product.until_upstreams_are_up(self.model()).await;
        }
        self.clean_up(if step == Step::Operate(Operation::Apply) {
            self.model().wide_rules()
        } else {
            Vec::new()
        })
    }

    /// Sets these rules again, and those that a format may be about to apply by itself.
    fn clean_up(&mut self, mut due: Vec<Step>) -> Result<(), Fault> {
        let hourly = |possible: &Possible| possible.all().iter().find_map(Model::hourly_clean_up);
        while let Some(step) = due.pop().or_else(|| hourly(&self.possible)) {
            let answer = self.product.run_without_preview(step);
            compare_answer(Verdict::Accept, &answer).map_err(broken("a clean-up can be set again"))?;
            self.possible.each(|model| model.apply(step));
        }
        Ok(())
    }

    async fn look(&mut self, who: Who, repo: Repo, way: Way) -> Result<(), String> {
        if self.model().expect(who, repo, way).is_empty() {
            return Ok(());
        }
        let (found, answer) = self.product.look(who, repo, way).await?;
        let compared = self.possible.keep(|model| model.check_look(who, repo, way, &found));
        compared.map_err(|detail| format!("{detail}\n  answer: {answer}"))
    }

    /// Waits until one model agrees with the usage and with all these looks of the administrator.
    async fn until_agreed(&mut self, looks: &[(Repo, Way)]) -> Result<(), String> {
        let began = Instant::now();
        let has_rule =
            |model: &Model| looks.iter().any(|(repo, _)| exceptions::is_cleaned_up_later(model, *repo));
        let may_clean_up = self.possible.all().iter().any(has_rule);
        patiently(async || {
            let mut seen = Vec::new();
            for (repo, way) in looks.iter().copied() {
                if !self.model().expect(Who::Admin, repo, way).is_empty() {
                    seen.push((repo, way, self.product.look(Who::Admin, repo, way).await?.0));
                }
            }
            let agrees = |model: &Model| {
                seen.iter()
                    .try_for_each(|(repo, way, found)| model.check_look(Who::Admin, *repo, *way, found))
            };
            // The state before a clean-up can fit a wrong model, and must not rule out the right one.
            if may_clean_up && began.elapsed() < CLEAN_UP_DELAY {
                return self.possible.all().iter().try_for_each(agrees);
            }
            self.possible.keep(agrees)
        })
        .await?;
        self.possible.each(|model| looks.iter().for_each(|(repo, way)| model.note_use(*repo, *way)));
        patiently(async || self.compare_usage().await).await
    }
}

fn looks_at_indexes(model: &Model, step: Step) -> Vec<(Repo, Way)> {
    let mut looks = Vec::new();
    // A list has the name of a plain file also if only the upstream's is stored.
    if let Step::Change(_, repo @ Repo(Kind::Static, _), Change::Publish(item, _)) = step {
        looks.push((repo, Way::Manifest(item)));
    }
    let mut repos = touched(step).0.map_or(model.repos(), Repo::with_nested);
    repos.retain(|repo| repo.1 != Place::Group);
    for repo in repos {
        let way = if matches!(repo.0, Kind::Pypi | Kind::Yum) { Way::Index } else { Way::Console };
        looks.extend(repo.0.packages().iter().map(|package| (repo, way(*package))));
    }
    looks
}

fn compare_answer(verdict: Verdict, answer: &Answer) -> Result<(), String> {
    match verdict {
        _ if answer.is_fault() => Err(format!("the answer is {answer}")),
        Verdict::Accept if !answer.is_success() => Err(format!("it was refused: {answer}")),
        Verdict::Refuse(reason) if answer.is_success() => {
            Err(format!("it was accepted, although {reason}: {answer}"))
        }
        Verdict::Skip => Err("the model cannot follow".to_owned()),
        Verdict::Accept | Verdict::Refuse(_) | Verdict::Either => Ok(()),
    }
}

fn broken(promise: &'static str) -> impl Fn(String) -> Fault {
    move |detail| Fault { promise, detail }
}

/// Compares until the two agree. Unlike `wait::until`, it returns the last difference, so that the run can be shrunk.
pub async fn patiently(mut compare: impl AsyncFnMut() -> Result<(), String>) -> Result<(), String> {
    let began = Instant::now();
    loop {
        let compared = compare().await;
        if compared.is_ok() || began.elapsed() > PATIENCE.get() {
            return compared;
        }
        tokio::time::sleep(Duration::from_millis(10) + began.elapsed() / 4).await;
    }
}
