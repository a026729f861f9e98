//! Finds the rules that a list of steps meets, so that the short run's seeds can be chosen to meet all.
//!
//! A refusal is met when the model gives it. A setting or a flag is met if a product that ignored it would be found out.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::{Model, Rule, Verdict};
use crate::names::{Kind, Scope};
use crate::step::{Change, Deleting, Keep, Operation, Setting, Step, kinds_of};

/// Among how many seeds a choice is made.
const SEEDS: u64 = 100;

/// What a faulty product makes of a step. None if it leaves the step out.
type Ignoring = fn(Step) -> Option<Step>;

const IGNORED: &[(&str, Ignoring)] = &[
    ("--protect of packages", |step| in_rule(step, false, |rule| rule.protect = None)),
    ("--protect of images", |step| in_rule(step, true, |rule| rule.protect = None)),
    ("the number of packages to keep", |step| {
        in_rule(step, false, |rule| rule.versions = rule.versions.map(|_| 3))
    }),
    ("the number of images to keep", |step| {
        in_rule(step, true, |rule| rule.versions = rule.versions.map(|_| 3))
    }),
    ("--older-than of packages", |step| in_rule(step, false, |rule| rule.has_older_than = false)),
    ("--older-than of images", |step| in_rule(step, true, |rule| rule.has_older_than = false)),
    ("--untagged-for", |step| in_rule(step, true, |rule| rule.has_untagged_for = false)),
    ("--unused-for", |step| in_rule(step, true, |rule| rule.has_unused_for = false)),
    ("--only fetched", |step| in_rule(step, false, |rule| rule.is_only_fetched = false)),
    ("a team's clean-up", |step| unless(step, |it| matches!(it, Setting::Keep(Scope::Team(_), _)))),
    ("a pattern's clean-up", |step| unless(step, |it| matches!(it, Setting::Keep(Scope::Pattern(..), _)))),
    ("a repository's block", |step| unless(step, |it| matches!(it, Setting::Block(Scope::Repo(_), ..)))),
    ("a team's block", |step| unless(step, |it| matches!(it, Setting::Block(Scope::Team(_), ..)))),
    ("a pattern's block", |step| unless(step, |it| matches!(it, Setting::Block(Scope::Pattern(..), ..)))),
    ("a block of images", |step| unless(step, |it| matches!(it, Setting::Block(_, Kind::Image, ..)))),
    ("the end of a role", |step| unless(step, |it| matches!(it, Setting::Role(_, _, None)))),
    ("an access rule", |step| unless(step, |it| matches!(it, Setting::Rule(..)))),
    ("a reader", |step| unless(step, |it| matches!(it, Setting::Reader(..)))),
    ("a pattern's reader", |step| unless(step, |it| matches!(it, Setting::PatternReader(..)))),
    ("a pattern's immutable tag", |step| unless(step, |it| matches!(it, Setting::PatternImmutable(..)))),
    ("a member of a group of images", |step| {
        unless(step, |it| matches!(it, Setting::Include(Kind::Image, ..)))
    }),
    ("--minimum-age", |step| unless(step, |it| matches!(it, Setting::MinimumAge(..)))),
    ("--reserve", |step| unless(step, |it| matches!(it, Setting::Reserve(..)))),
    ("--upload-to", |step| unless(step, |it| matches!(it, Setting::UploadTo(..)))),
    ("--refuse", |step| (!step.is_against_malware()).then_some(step)),
    ("a cache of images", |step| unless(step, |it| matches!(it, Setting::Follow(Kind::Image, _)))),
    ("a sync", |step| (!matches!(step, Step::Change(.., Change::Sync))).then_some(step)),
    ("--relist", |step| unless(step, |it| matches!(it, Setting::Relist(..)))),
    ("--forget", |step| instead_of(step, Deleting::Forget)),
    ("--forever", |step| instead_of(step, Deleting::Forever)),
    ("--overwrite", |step| {
        in_change(step, Change::Restore { overwrites: true }, Change::Restore { overwrites: false })
    }),
    ("apply", |step| (step != Step::Operate(Operation::Apply)).then_some(step)),
    ("restore", |step| (step != Step::Operate(Operation::Restore)).then_some(step)),
    ("an outage", |step| (step != Step::Operate(Operation::Outage(true))).then_some(step)),
];

pub fn all() -> BTreeSet<String> {
    let kinds = Kind::ALL.iter().map(Kind::to_string);
    let ignored = IGNORED.iter().map(|(name, _)| (*name).to_owned());
    Rule::ALL.iter().map(Rule::to_string).chain(kinds).chain(ignored).collect()
}

pub fn met(steps: &[Step]) -> BTreeSet<String> {
    let mut model = Model::new(&kinds_of(steps));
    let mut met: BTreeSet<_> = model.kinds.iter().map(Kind::to_string).collect();
    // A faulty product is like the model until it ignores something.
    let mut faulty = BTreeMap::<usize, Model>::new();
    for step in steps.iter().copied() {
        let verdict = model.judge(step);
        if let Verdict::Refuse(rule) = verdict {
            met.insert(rule.to_string());
        }
        if verdict == Verdict::Skip {
            continue;
        }
        for (number, (name, ignore)) in IGNORED.iter().enumerate() {
            if verdict == Verdict::Accept && ignore(step) != Some(step) && !met.contains(*name) {
                faulty.entry(number).or_insert_with(|| model.clone());
            }
        }
        let before = model.clone();
        model.play_dry(step);
        faulty.retain(|number, other| {
            let (name, ignore) = IGNORED[*number];
            let mut is_found = answers_differ([&before, other], step);
            ignore(step).into_iter().for_each(|step| other.play_dry(step));
            is_found |= !step.is_look()
                && model.repos().iter().any(|it| model.at(*it).blobs() != other.at(*it).blobs());
            met.extend(is_found.then(|| name.to_owned()));
            !is_found
        });
    }
    met
}

/// Few seeds that meet these rules between them, in words.
pub fn choice(mut open: BTreeSet<String>, met_by: impl Fn(u64) -> BTreeSet<String>) -> String {
    let met: Vec<_> = (0..SEEDS).map(|seed| (seed, met_by(seed))).collect();
    let rarity = |rule: &String| 1.0 / met.iter().filter(|(_, its)| its.contains(rule)).count() as f64;
    let mut chosen = Vec::new();
    loop {
        let weights: BTreeMap<_, _> = open.iter().map(|rule| (rule, rarity(rule).sqrt())).collect();
        let gain = |its: &BTreeSet<String>| its.iter().filter_map(|rule| weights.get(rule)).sum::<f64>();
        let (seed, best) = met.iter().max_by(|one, other| gain(&one.1).total_cmp(&gain(&other.1))).unwrap();
        if best.is_disjoint(&open) {
            return format!("the seeds {chosen:?} miss only {open:?}");
        }
        open = &open - best;
        chosen.push(*seed);
    }
}

fn answers_differ([model, other]: [&Model; 2], step: Step) -> bool {
    if let Step::Look(who, repo, way) = step {
        let examples: Vec<_> =
            other.expect(who, repo, way).iter().map(|expected| expected.example()).collect();
        return !examples.is_empty()
            && examples.iter().all(|found| model.check_look(who, repo, way, found).is_err());
    }
    matches!(
        [model.judge(step), other.judge(step)],
        [Verdict::Accept, Verdict::Refuse(_)] | [Verdict::Refuse(_), Verdict::Accept]
    )
}

fn unless(step: Step, is_ignored: fn(Setting) -> bool) -> Option<Step> {
    Some(step).filter(|step| !matches!(step, Step::Set(_, setting) if is_ignored(*setting)))
}

/// For the rule of a repository or a pattern, which is either for images or for packages.
fn in_rule(step: Step, is_for_images: bool, change: fn(&mut Keep)) -> Option<Step> {
    let Step::Set(who, Setting::Keep(scope, Some(mut rule))) = step else { return Some(step) };
    if step.kind().is_some_and(|kind| (kind == Kind::Image) == is_for_images) {
        change(&mut rule);
    }
    Some(Step::Set(who, Setting::Keep(scope, Some(rule))))
}

fn instead_of(step: Step, ignored: Deleting) -> Option<Step> {
    let Step::Change(_, _, Change::Delete(item, _)) = step else { return Some(step) };
    in_change(step, Change::Delete(item, ignored), Change::Delete(item, Deleting::Plain))
}

fn in_change(step: Step, from: Change, to: Change) -> Option<Step> {
    let Step::Change(who, repo, change) = step else { return Some(step) };
    Some(Step::Change(who, repo, if change == from { to } else { change }))
}
