//! Plays steps in the product and in the model, and finds where the two disagree.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::generate::touched;
use crate::model::{Model, Verdict, exceptions};
use crate::names::{Kind, Repo, Team, Who};
use crate::product::{Answer, Product, Storage, formats};
use crate::step::{Change, Operation, Setting, Step, Way};

thread_local! {
    /// How long the product may take for what takes effect later. Each run has a thread of its own.
    pub static PATIENCE: Cell<Duration> = const { Cell::new(Duration::from_secs(30)) };
}

pub struct Game {
    pub model: Model,
    product: Product,
}

/// Where the product and the model disagree.
#[derive(Clone, Debug)]
pub struct Fault {
    /// A shrunk run must break the same promise.
    pub promise: &'static str,
    pub detail: String,
}

impl Game {
    pub async fn start(kinds: &[Kind], storage: Storage) -> Self {
        Self { model: Model::new(kinds), product: Product::start(kinds, storage).await }
    }

    /// Returns whether the step has changed the model.
    pub async fn play(&mut self, step: Step) -> Result<bool, Fault> {
        let verdict = self.model.judge(step);
        if verdict == Verdict::Skip {
            return Ok(false);
        }
        self.product.choose_core(step);
        let is_later = exceptions::takes_effect_later(&self.model, step);
        if let Step::Look(who, repo, way) = step {
            self.look(who, repo, way).await.map_err(broken("everybody reads what the model allows"))?;
            let has_fetched = self.model.fetches(who, repo, way).is_some();
            self.model.apply(step);
            if !has_fetched {
                return Ok(false);
            }
        } else if !self.act(step, verdict).await? {
            self.compare_usage().await.map_err(broken("a refused step changes nothing"))?;
            return Ok(false);
        }
        self.catch_up(step).await?;
        if is_later {
            patiently(async || self.compare_indexes(step).await).await.map_err(broken("indexes follow"))?;
            patiently(async || self.compare_usage().await).await
        } else {
            self.compare_usage().await
        }
        .map_err(broken("usage is the sum of what is live"))?;
        Ok(true)
    }

    /// Returns whether the product has accepted the step.
    async fn act(&mut self, step: Step, verdict: Verdict) -> Result<bool, Fault> {
        let before = if verdict == Verdict::Accept { None } else { Some(self.traces(step).await) };
        let answer = self
            .product
            .act(&self.model, step)
            .await
            .map_err(broken("previews and subscribers are right"))?;
        let compared = compare_answer(verdict, &answer);
        let compared = compared.map_err(|detail| format!("{detail}\n  usage before: {:?}", self.model.usage));
        compared.map_err(broken("a step is accepted if the model allows it"))?;
        if answer.is_success() {
            self.model.apply(step);
            return Ok(true);
        }
        if let Step::Change(who, repo, change) = step {
            self.model.refuse(who, repo, change);
        }
        let after = self.traces(step).await;
        if let Some(before) = before.filter(|before| *before != after) {
            let detail = format!("the answer is {answer}\n  before: {before}\n  after: {after}");
            return Err(broken("a refused step changes nothing")(detail));
        }
        Ok(false)
    }

    /// Does what follows from a step outside the registry, or would happen in it within the hour.
    async fn catch_up(&mut self, step: Step) -> Result<(), Fault> {
        if let Step::Operate(Operation::Offer(kind, item, _)) = step {
            self.product.serve_offers(&self.model);
            if let Some(Step::Look(who, repo, way)) = self.model.look_at_offer(kind, item) {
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
            self.product.allow_upstreams(&self.model);
        }
        let is_operation =
            matches!(step, Step::Operate(Operation::Outage(_) | Operation::Apply | Operation::Restore));
        if is_operation || matches!(step, Step::Set(_, Setting::Upstream(..))) {
            self.product.until_upstreams_are_up(&self.model).await;
        }
        let mut due =
            if step == Step::Operate(Operation::Apply) { self.model.wide_rules() } else { Vec::new() };
        while let Some(step) = due.pop().or_else(|| self.model.hourly_clean_up()) {
            let answer = self.product.run_without_preview(step);
            compare_answer(Verdict::Accept, &answer).map_err(broken("a clean-up can be set again"))?;
            self.model.apply(step);
        }
        Ok(())
    }

    async fn look(&self, who: Who, repo: Repo, way: Way) -> Result<(), String> {
        let expected = self.model.expect(who, repo, way);
        if expected.is_empty() {
            return Ok(());
        }
        let (found, answer) = self.product.look(who, repo, way).await?;
        if expected.iter().any(|expected| expected.admits(&found)) {
            return Ok(());
        }
        Err(format!("{way:?} of {repo} finds {found:?}\n  expected: {expected:?}\n  answer: {answer}"))
    }

    async fn compare_indexes(&self, step: Step) -> Result<(), String> {
        // A list has the name of a plain file also if only the upstream's is stored.
        if let Step::Change(_, repo @ Repo(Kind::Static, _), Change::Publish(item, _)) = step {
            self.look(Who::Admin, repo, Way::Manifest(item)).await?;
        }
        let repos = touched(step).0.map_or(self.model.repos(), Repo::with_nested);
        for repo in repos {
            for package in repo.0.packages() {
                let way = if matches!(repo.0, Kind::Pypi | Kind::Yum) {
                    Way::Index(*package)
                } else {
                    Way::Console(*package)
                };
                if repo.1 != crate::names::Place::Group {
                    self.look(Who::Admin, repo, way).await?;
                }
            }
        }
        Ok(())
    }

    async fn compare_usage(&mut self) -> Result<(), String> {
        let usage = self.product.get(Who::Admin, "/api/v1/usage").await.json();
        let mut sums = BTreeMap::<Team, u64>::new();
        for repo in self.model.repos() {
            let bytes = bytes_in(&usage["repositories"], "repository", &repo.long());
            let expected = self.model.usage_of(repo, |blob| formats::content(blob).bytes.len() as u64);
            let is_above = bytes > *expected.end() && exceptions::keeps_replaced_indexes(repo.0);
            let excused = if is_above { self.product.bytes_of_stored_index(repo).await } else { 0 };
            if !(*expected.start()..=expected.end() + excused).contains(&bytes) {
                let listed = self.product.look(Who::Admin, repo, Way::Search).await.map(|(found, _)| found);
                let index = format!("{excused} more for its index");
                return Err(format!(
                    "{repo} takes {bytes} bytes, and not {expected:?} and {index}\n  it has {listed:?}"
                ));
            }
            *sums.entry(repo.team()).or_default() += bytes;
        }
        // Where the group of images records which member has a name.
        let records = format!("{}/gossamer.cache", crate::names::Place::Group);
        *sums.entry(Team::Web).or_default() += bytes_in(&usage["repositories"], "repository", &records);
        if let Some((team, sum)) =
            sums.iter().find(|(team, sum)| bytes_in(&usage["teams"], "name", &team.to_string()) != **sum)
        {
            return Err(format!("the repositories of {team} take {sum} bytes: {usage}"));
        }
        self.model.usage = sums;
        Ok(())
    }

    /// What a refusal must leave as it is: the last change, and the exact usage wherever no blob may stay behind.
    async fn traces(&self, step: Step) -> Value {
        let latest = self.product.get(Who::Admin, "/api/v1/activity?limit=100").await.json();
        let entries = latest["entries"].as_array().unwrap_or_else(|| panic!("the activity is {latest}"));
        // A guard's refusal of an earlier download is no change, and is recorded in the background.
        let activity = entries.iter().find(|entry| entry["action"] != "refuse");
        let is_uploaded_to = |repo| matches!(step, Step::Change(_, it, Change::Publish(..) | Change::Attach(..)) if it == repo);
        let mut repos = self.model.repos();
        repos.retain(|repo| self.model.is_at_rest(*repo) && !is_uploaded_to(*repo));
        let usage = self.product.get(Who::Admin, "/api/v1/usage").await.json();
        let bytes =
            |repo: Repo| (repo.to_string(), bytes_in(&usage["repositories"], "repository", &repo.long()));
        json!({ "activity": activity, "usage": repos.into_iter().map(bytes).collect::<BTreeMap<_, _>>() })
    }
}

/// The bytes that a list of `gossamer usage` states for this name, or 0 if it lacks the name.
fn bytes_in(list: &Value, field: &str, name: &str) -> u64 {
    let entry = list.as_array().unwrap().iter().find(|entry| entry[field] == name);
    entry.map_or(0, |entry| entry["bytes"].as_u64().unwrap())
}

fn compare_answer(verdict: Verdict, answer: &Answer) -> Result<(), String> {
    match verdict {
        _ if answer.is_fault() => Err(format!("the answer is {answer}")),
        Verdict::Accept if !answer.is_success() => Err(format!("it was refused: {answer}")),
        Verdict::Refuse(reason) if answer.is_success() => {
            Err(format!("it was accepted, although {reason}: {answer}"))
        }
        Verdict::Accept | Verdict::Refuse(_) | Verdict::Either | Verdict::Skip => Ok(()),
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
