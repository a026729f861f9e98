//! Orders of hooks, by hand and by seed.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{HookOrder, Next, Outcome, Phase, Plan, Skip};

const PHASES: [Phase; 3] = [Phase::Pre, Phase::Post, Phase::Fail];

fn hook(name: &str, phase: Phase, depends_on: &[&str]) -> HookOrder {
    let depends_on = depends_on.iter().map(|need| (*need).to_owned()).collect();
    HookOrder { name: name.parse().unwrap(), phase, depends_on }
}

/// Runs the plan with steps called `failing` that fail, and returns what became of each.
fn run(hooks: &[HookOrder], failing: &[&str]) -> Vec<String> {
    let plan = Plan::new(&"task".parse().unwrap(), hooks).unwrap();
    let mut outcomes = Vec::new();
    loop {
        outcomes.push(match plan.next(&outcomes) {
            Next::Run(step) if failing.contains(&step.name.as_str()) => Outcome::Failed,
            Next::Run(_) => Outcome::Succeeded,
            Next::Skip(_, why) => Outcome::Skipped(why),
            Next::End => break,
        });
    }
    let told = |(step, outcome): (&super::Step, &Outcome)| match outcome {
        Outcome::Succeeded => format!("{} ran", step.name),
        Outcome::Failed => format!("{} failed", step.name),
        Outcome::Skipped(Skip::Needs(need)) => format!("{} needs {need}", step.name),
        Outcome::Skipped(Skip::NothingFailed) => format!("{} is not needed", step.name),
    };
    plan.steps().iter().zip(&outcomes).map(told).collect()
}

fn example() -> [HookOrder; 6] {
    [
        hook("alert", Phase::Fail, &[]),
        hook("page", Phase::Fail, &["alert"]),
        hook("notify", Phase::Post, &["publish", "unknown"]),
        hook("publish", Phase::Post, &[]),
        hook("audit", Phase::Post, &["publish"]),
        hook("check", Phase::Pre, &[]),
    ]
}

#[test]
fn hooks_run_before_and_after_the_task_and_after_what_they_need() {
    assert_eq!(
        run(&example(), &[]),
        [
            "check ran",
            "task ran",
            "publish ran",
            "notify ran",
            "audit ran",
            "alert is not needed",
            "page is not needed",
        ]
    );
}

#[test]
fn a_failure_skips_what_needs_it_and_runs_the_hooks_for_failures() {
    assert_eq!(
        run(&example(), &["check", "alert"]),
        [
            "check failed",
            "task needs check",
            "publish needs task",
            "notify needs task",
            "audit needs task",
            "alert failed",
            "page needs alert",
        ]
    );
    let after = run(&example(), &["notify"]);
    assert_eq!(after[3..], ["notify failed", "audit ran", "alert ran", "page ran"]);
}

#[test]
fn circles_are_refused() {
    let circle = |hooks: &[HookOrder]| Plan::new(&"task".parse().unwrap(), hooks).unwrap_err().to_string();
    let own = circle(&[hook("a", Phase::Post, &["a"])]);
    assert!(own.ends_with("circle: a after a"), "{own}");
    let two =
        circle(&[hook("x", Phase::Pre, &[]), hook("a", Phase::Post, &["b"]), hook("b", Phase::Post, &["a"])]);
    assert!(two.ends_with("a after b after a"), "{two}");
    let phases = circle(&[hook("early", Phase::Pre, &["late"]), hook("late", Phase::Post, &[])]);
    assert!(phases.contains("late after task after early"), "{phases}");
}

#[test]
fn whatever_hooks_need_no_step_runs_without_it() {
    let seeds = match std::env::var("GOSSAMER_SEED") {
        Ok(seed) => vec![seed.parse().unwrap()],
        Err(_) => (0..2000).collect(),
    };
    let mut planned = 0;
    for seed in seeds {
        let mut rng = StdRng::seed_from_u64(seed);
        let count = rng.random_range(0..8);
        let names: Vec<String> = (0..count).map(|number| format!("h{number}")).collect();
        let hooks: Vec<HookOrder> = names
            .iter()
            .map(|name| {
                let needs: Vec<&str> =
                    names.iter().filter(|_| rng.random_bool(0.15)).map(String::as_str).collect();
                hook(name, PHASES[rng.random_range(0..3)], &needs)
            })
            .collect();
        let Ok(plan) = Plan::new(&"task".parse().unwrap(), &hooks) else { continue };
        planned += 1;
        assert_eq!(plan.steps().len(), hooks.len() + 1, "seed {seed}");
        let mut outcomes: Vec<Outcome> = Vec::new();
        loop {
            let outcome = match plan.next(&outcomes) {
                Next::End => break,
                Next::Skip(_, why) => Outcome::Skipped(why),
                Next::Run(step) => {
                    let became = |name: &str| {
                        let earlier = plan.steps().iter().zip(&outcomes);
                        earlier
                            .filter(|(step, _)| step.name.as_str() == name)
                            .map(|(_, outcome)| outcome)
                            .next()
                    };
                    let order = hooks.iter().find(|hook| hook.name == step.name);
                    let is_for_failures = step.phase == Some(Phase::Fail);
                    assert!(!is_for_failures || outcomes.contains(&Outcome::Failed), "seed {seed}");
                    for need in order.iter().flat_map(|hook| &hook.depends_on) {
                        let became =
                            became(need).unwrap_or_else(|| panic!("seed {seed}: {need} comes later"));
                        assert!(is_for_failures || *became == Outcome::Succeeded, "seed {seed}: {need}");
                    }
                    if step.phase == Some(Phase::Post) {
                        assert_eq!(became("task"), Some(&Outcome::Succeeded), "seed {seed}");
                    }
                    if rng.random_bool(0.3) { Outcome::Failed } else { Outcome::Succeeded }
                }
            };
            outcomes.push(outcome);
        }
    }
    assert!(planned > 0);
}
