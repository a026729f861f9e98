//! Tests of hashed passwords.

use super::*;

/// `htpasswd -nbB u secret`, cost 5.
const BCRYPT: &str = "$2y$05$OuaFdqjtTRyGb2o8sTLa1.xLZ8vTsFNG8s0cx7bQ9iGhlNxuQWWOu";

#[test]
fn a_password_is_known_by_its_hash_in_either_scheme() {
    for scheme in [Scheme::Argon2id, Scheme::Bcrypt] {
        let hash = HashedPassword::of("correct horse", scheme).unwrap();
        let read: HashedPassword = hash.as_str().parse().unwrap();
        assert_eq!(read.scheme(), scheme);
        assert!(read.is_of("correct horse"), "{scheme:?}");
        assert!(!read.is_of("correct horsf"), "{scheme:?}");
        assert!(!read.is_of(""), "{scheme:?}");
    }
}

#[test]
fn hashes_of_the_reference_implementation_are_checked_with_their_own_parameters() {
    for text in [
        "$argon2id$v=19$m=67,t=1,p=4$c29tZXNhbHQ$7sYM3qRFi/aFWALgvYIagw",
        "$argon2id$v=16$m=64,t=2,p=1$c29tZXNhbHQ$\
         MNbEW/At1WJRbBaCY36id3qJMmnnpBcTH7dK2nXrFTzvCyab1GIdYKsP7qHO+E6+vmlnFplqj1qB/ohRCsKxgQ",
        "$argon2id$v=19$m=40000,t=1,p=2$c29tZXNhbHQ$5NUXzRcwq7n8DRZ6V7RAyoXIkk0yMzNstr3C4HDI3oc",
    ] {
        let hash: HashedPassword = text.parse().unwrap();
        assert!(hash.is_of("secret") && !hash.is_of("secreu"), "{text}");
    }
}

#[test]
fn two_hashes_of_one_password_differ() {
    let hash = || HashedPassword::of("secret", Scheme::Argon2id).unwrap();
    assert_ne!(hash().as_str(), hash().as_str());
}

#[test]
fn hashes_that_are_weak_or_cost_too_much_are_refused() {
    let cases = [
        ("{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", InvalidHash::Scheme),
        ("$apr1$salt$3JhAAAAAAAAAAAAAAAAAA/", InvalidHash::Scheme),
        ("plain", InvalidHash::Scheme),
        ("", InvalidHash::Scheme),
        ("$argon2i$v=19$m=19456,t=2,p=1$c29tZXNhbHQ$aGFzaGhhc2hoYXNo", InvalidHash::Scheme),
        ("$2y$05$short", InvalidHash::Malformed),
        ("$argon2id$v=19$m=19456,t=2,p=1$c29tZXNhbHQ", InvalidHash::Malformed),
        ("$argon2id$v=19$m=4194304,t=2,p=1$c29tZXNhbHQ$aGFzaGhhc2hoYXNo", InvalidHash::Cost),
        ("$argon2id$v=19$m=19456,t=900,p=1$c29tZXNhbHQ$aGFzaGhhc2hoYXNo", InvalidHash::Cost),
        (&BCRYPT.replace("$05$", "$31$"), InvalidHash::Cost),
    ];
    for (text, expected) in cases {
        assert_eq!(text.parse::<HashedPassword>().unwrap_err(), expected, "{text}");
    }
    assert!(BCRYPT.parse::<HashedPassword>().is_ok());
}

#[test]
fn what_bcrypt_would_cut_off_is_refused() {
    let long = "x".repeat(72);
    assert_eq!(HashedPassword::of(&long, Scheme::Bcrypt), Err(PasswordRefused::TooLong(71)));
    let hash = HashedPassword::of(&long[..71], Scheme::Bcrypt).unwrap();
    assert!(!hash.is_of(&long));
    assert!(HashedPassword::of(&long, Scheme::Argon2id).unwrap().is_of(&long));
    assert_eq!(HashedPassword::of("", Scheme::Argon2id), Err(PasswordRefused::Empty));
}

#[test]
fn a_hash_does_not_print_itself() {
    let hash: HashedPassword = BCRYPT.parse().unwrap();
    assert_eq!(format!("{hash:?}"), "HashedPassword(Bcrypt)");
}
