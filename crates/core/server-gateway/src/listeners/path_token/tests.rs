//! Which paths lose their last segment.

use super::*;

#[test]
fn only_a_token_is_taken_out_of_a_path() {
    let token = format!("gsat_{}_{}", "0".repeat(16), "1".repeat(40));
    for (last, left, taken) in
        [(&*token, "***", &*token), ("a%2Fb", "***", "a/b"), ("gsat_notes", "gsat_notes", "gsat_notes")]
    {
        let request = Request::delete(format!("https://r.test/token/{last}?a=b"));
        let mut request = request.header(AUTHORIZATION, "Bearer a/b").body(()).unwrap();
        PathToken::conceal(&mut request);
        assert_eq!(request.uri().to_string(), format!("https://r.test/token/{left}?a=b"));
        assert_eq!(PathToken::take(&mut request).0, taken);
        assert_eq!(request.uri().path(), "/token/***");
    }
}
