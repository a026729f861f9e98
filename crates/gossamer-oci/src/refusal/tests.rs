//! Tests of how codes are sent and received.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_code_arrives_whatever_the_status_is(code in select(Code::ALL), status in 400..600_u16) {
        let answer = Code::ensure(code.mark(Response::builder().status(status).body(()).unwrap()));
        prop_assert_eq!(Code::of_answer(answer.status(), answer.headers()), code);
        let later = Code::received(answer.status(), Some("of_a_later_release"));
        prop_assert_eq!(later, Code::of_status(answer.status()));
    }
}

#[test]
fn every_refusal_gets_a_code_and_no_success_does() {
    for status in 100..600 {
        let answer = Code::ensure(Response::builder().status(status).body(()).unwrap());
        assert_eq!(answer.headers().contains_key(Code::HEADER), status >= 400, "{status}");
    }
}
