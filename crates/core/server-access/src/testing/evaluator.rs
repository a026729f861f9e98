//! Policies with the test binary as their evaluator. Each crate whose tests need them compiles this file.

use gossamer_policy::{Config, Policies, Tuning};

/// Evaluates policies as a core does. The child runs [`evaluator_child`] and nothing else.
pub(crate) async fn policies() -> Policies {
    let (_crate_name, child) = concat!(module_path!(), "::evaluator_child").split_once("::").unwrap();
    let arguments = ["--exact", child, "--ignored", "--quiet", "--test-threads=1"];
    let config = Config {
        program: std::env::current_exe().unwrap(),
        arguments: arguments.map(Into::into).to_vec(),
        tuning: Tuning::default(),
    };
    config.start().await.unwrap()
}

#[test]
#[ignore = "not a test: other tests start it as their evaluator"]
fn evaluator_child() -> std::process::ExitCode {
    gossamer_policy::evaluator_main()
}
