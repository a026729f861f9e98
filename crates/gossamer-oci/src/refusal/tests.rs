//! Tests of how codes are sent and received.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_code_arrives_whatever_the_words_are(
        code in select(Code::ALL),
        status in 400..600_u16,
        reason in "(the quota of |refused by the guard of|there is no repository)?.{0,20}",
    ) {
        let answer = Code::ensure(code.mark(Response::builder().status(status).body(()).unwrap()));
        prop_assert_eq!(Code::of_answer(answer.status(), answer.headers(), &reason), code);
        let later = Code::received(answer.status(), Some("of_a_later_release"), &reason);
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

#[test]
fn the_refusals_of_releases_are_known_by_their_words() {
    for (status, reason, code) in [
        (404, "the admin API has no such path", Code::UnknownCall),
        (404, "there is no repository a with content that you may pull", Code::UnknownRepository),
        (502, "the upstream says: there is no repository", Code::Unavailable),
        (403, "the quota of 10 bytes below a is used up", Code::Quota),
        (403, "refused by the admission policy: the quota of risks is used up", Code::Policy),
        (403, "\"a.tgz\": refused by the guard of npm/a: blocked (decision 1f)", Code::Guard),
        (403, "held back by the guard of npm/a: not checked", Code::AwaitingVerdict),
        (401, "these credentials are not valid: the password is temporary", Code::TemporaryPassword),
        (403, "user/ada lacks the right `push` on a", Code::Forbidden),
    ] {
        assert_eq!(Code::received(StatusCode::from_u16(status).unwrap(), None, reason), code, "{reason}");
    }
}
