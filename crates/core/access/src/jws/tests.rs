//! Tests of parsing tokens. How they are used is tested where that happens.

use super::*;

fn part(json: &str) -> String {
    URL_SAFE_NO_PAD.encode(json)
}

#[test]
fn only_asymmetric_algorithms_have_a_name_here() {
    for name in ["HS256", "HS384", "HS512", "none", "", "es256", "ES256K", "RSA1_5"] {
        let token = format!("{}.{}.AA", part(&format!(r#"{{"alg":"{name}"}}"#)), part("{}"));
        assert_eq!(Unverified::parse(&token).unwrap().algorithm(), Err(Refused::Algorithm), "{name}");
    }
    let token = format!("{}.{}.AA", part("{}"), part("{}"));
    assert_eq!(Unverified::parse(&token).unwrap().algorithm(), Err(Refused::Algorithm));
}

#[test]
fn header_and_claims_are_objects() {
    for (header, claims) in
        [("[]", "{}"), ("{}", "[]"), ("{}", "\"x\""), ("", "{}"), ("{}", ""), ("{}", "{}{}")]
    {
        let token = format!("{}.{}.AA", part(header), part(claims));
        assert_eq!(Unverified::parse(&token).unwrap_err(), Refused::Malformed, "{header} {claims}");
    }
}

#[test]
fn depth_is_bounded() {
    let deep = format!("{{\"a\":{}{}}}", "[".repeat(5000), "]".repeat(5000));
    let token = format!("{}.{}.AA", part("{}"), part(&deep));
    assert_eq!(Unverified::parse(&token).unwrap_err(), Refused::Malformed);
}
