//! Tests of which policies may run on the caller's thread.

use super::*;
use crate::PolicySource;
use crate::recorded::Recorded;
use crate::recorder::Recorder;

const SLOW: Duration = Duration::from_millis(50);
const QUICK: Duration = Duration::from_micros(50);

fn trusted(rules: &str) -> TrustedPolicy {
    let source = PolicySource::parse(Digest::sha256(b""), format!("package router\n{rules}"), "").unwrap();
    TrustedPolicy::new(source, Duration::from_secs(1)).unwrap()
}

#[test]
fn a_policy_that_is_slow_again_and_again_moves_to_the_threads_for_good() {
    let trusted = trusted("output := {}");
    assert!(trusted.is_quick());
    for _ in 0..2 {
        trusted.took(SLOW);
    }
    assert!(trusted.is_quick());
    trusted.took(SLOW);
    assert!(!trusted.is_quick());
}

#[test]
fn an_interruption_now_and_then_is_borne() {
    let trusted = trusted("output := {}");
    for number in 0..1000 {
        trusted.took(if number % 10 == 0 { SLOW } else { QUICK });
        assert!(trusted.is_quick());
    }
}

#[test]
fn a_long_chain_of_rules_never_runs_on_the_callers_stack() {
    let chain = |rules: usize| {
        let links: String = (2..rules).map(|rule| format!("r{rule} := r{}\n", rule - 1)).collect();
        format!("output := {{\"x\": r{}}}\nr1 := 1\n{links}", rules - 1)
    };
    assert!(trusted(&chain(DEPTH_MAX)).is_quick());
    assert!(!trusted(&chain(DEPTH_MAX + 1)).is_quick());
}

#[tokio::test]
async fn a_long_evaluation_leaves_the_callers_thread_and_still_decides() {
    let rules = "output := {\"found\": count([1 | some _ in numbers.range(1, 300); some _ in numbers.range(1, 300)]) > 0}";
    let source = PolicySource::parse(Digest::sha256(b""), format!("package router\n{rules}"), "").unwrap();
    let trusted = TrustedPolicy::new(source, Duration::from_secs(60)).unwrap();
    let host = Recorder::new(Arc::new(Recorded::default()), crate::Body::Absent);
    let evaluation = Evaluation { input: "{}".to_owned(), host, explain: false };
    assert!(matches!(trusted.evaluate(&evaluation), Err(EvalError::Exceeded(_))));
    TrustedThreads::start(1).unwrap().evaluate(&trusted, evaluation).await.unwrap();
}
