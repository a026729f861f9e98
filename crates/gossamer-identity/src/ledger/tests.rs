//! The life of tokens in the ledger, and on disk.

use gossamer_wire::{NodeId, Role};
use time::Duration;
use time::macros::datetime;

use super::*;
use crate::files::{self, Readers};

const NOON: OffsetDateTime = datetime!(2030-01-01 12:00 UTC);
const TTL: Duration = Duration::minutes(15);

fn token() -> JoinToken {
    let pin = "00".repeat(32).parse().unwrap();
    let mesh = "dev".parse().unwrap();
    JoinToken::new(NodeId::random(), Vec::new(), mesh, pin, Grant::role(Role::Agent)).unwrap()
}

fn ledger_with(token: &JoinToken) -> Ledger {
    let mut ledger = Ledger::default();
    ledger.create(token, NOON + TTL, NOON).unwrap();
    ledger
}

fn digest(text: &str) -> Digest {
    Digest::sha256(text.as_bytes())
}

#[test]
fn a_token_lets_one_key_in_and_is_burnt_by_its_confirmation() {
    let token = token();
    let mut ledger = ledger_with(&token);
    let (id, secret) = (token.id(), token.secret());

    assert_eq!(ledger.attest(id, secret, digest("key"), NOON), Ok(token.grant().clone()));
    ledger.issued(id, digest("certificate"));
    assert_eq!(ledger.open(NOON), 1);
    assert_eq!(ledger.confirm(id, secret, digest("certificate")), Ok(()));
    assert_eq!(ledger.open(NOON), 0);

    assert_eq!(ledger.attest(id, secret, digest("key"), NOON), Err(TokenRefused::Used));
    assert_eq!(ledger.attest(id, secret, digest("other key"), NOON), Err(TokenRefused::Used));
}

#[test]
fn a_token_with_several_uses_counts_keys_and_a_revoked_one_lets_nobody_in() {
    for (uses, admitted) in [(Uses::Limited(3), 3), (Uses::Unlimited, 9)] {
        let (token, mut ledger) = (token(), Ledger::default());
        ledger.create_for(&token, uses, NOON + TTL, NOON).unwrap();
        let attest = |ledger: &mut Ledger, key: u8| {
            ledger.attest(token.id(), token.secret(), Digest::sha256(&[key]), NOON)
        };
        assert!(attest(&mut ledger, 0).is_ok());
        assert_eq!(
            ledger.list(NOON).iter().map(|open| (open.uses, open.used)).collect::<Vec<_>>(),
            [(uses, 1)]
        );
        assert_eq!((0..9).filter(|key| attest(&mut ledger, *key).is_ok()).count(), admitted);
        assert!(attest(&mut ledger, 0).is_ok(), "a node whose answer was lost may ask again");
        assert!(ledger.revoke(token.id()) && ledger.is_revoked(token.id(), token.secret()));
        assert!(attest(&mut ledger, 0).is_err() && ledger.list(NOON).is_empty());
    }
}

#[test]
fn until_it_is_confirmed_the_same_key_may_come_again_but_no_other() {
    let token = token();
    let mut ledger = ledger_with(&token);
    let (id, secret) = (token.id(), token.secret());

    ledger.attest(id, secret, digest("key"), NOON).unwrap();
    ledger.issued(id, digest("lost"));
    assert_eq!(ledger.attest(id, secret, digest("other key"), NOON), Err(TokenRefused::OtherKey));
    ledger.attest(id, secret, digest("key"), NOON).unwrap();
    ledger.issued(id, digest("received"));

    assert_eq!(ledger.confirm(id, secret, digest("lost")), Err(TokenRefused::OtherCertificate));
    assert_eq!(ledger.confirm(id, secret, digest("received")), Ok(()));
    assert_eq!(ledger.confirm(id, secret, digest("received")), Ok(()), "its answer was lost");
    assert_eq!(ledger.confirm(id, secret, digest("lost")), Err(TokenRefused::OtherCertificate));
}

#[test]
fn a_wrong_secret_is_refused_as_an_unknown_token_is() {
    let token = token();
    let mut ledger = ledger_with(&token);
    let wrong = Secret::random().unwrap();

    assert_eq!(ledger.attest(token.id(), &wrong, digest("key"), NOON), Err(TokenRefused::Unknown));
    let unknown = TokenId::random(token.id().maker()).unwrap();
    assert_eq!(ledger.attest(unknown, token.secret(), digest("key"), NOON), Err(TokenRefused::Unknown));
    assert_eq!(ledger.confirm(token.id(), &wrong, digest("certificate")), Err(TokenRefused::Unknown));
}

#[test]
fn a_token_expires_at_the_second_it_says() {
    let token = token();
    let mut ledger = ledger_with(&token);
    let (id, secret) = (token.id(), token.secret());

    let last = NOON + TTL - Duration::SECOND;
    assert!(ledger.attest(id, secret, digest("key"), last).is_ok());
    assert_eq!(ledger.attest(id, secret, digest("key"), NOON + TTL), Err(TokenRefused::Expired));
    assert_eq!(ledger.open(NOON + TTL), 0);
}

#[test]
fn a_certificate_issued_in_time_may_be_confirmed_late() {
    let token = token();
    let mut ledger = ledger_with(&token);
    ledger.attest(token.id(), token.secret(), digest("key"), NOON).unwrap();
    ledger.issued(token.id(), digest("certificate"));
    assert_eq!(ledger.confirm(token.id(), token.secret(), digest("certificate")), Ok(()));
}

#[test]
fn nothing_is_confirmed_before_it_is_issued() {
    let token = token();
    let mut ledger = ledger_with(&token);
    let refused = Err(TokenRefused::OtherCertificate);
    assert_eq!(ledger.confirm(token.id(), token.secret(), digest("certificate")), refused);
    ledger.attest(token.id(), token.secret(), digest("key"), NOON).unwrap();
    assert_eq!(ledger.confirm(token.id(), token.secret(), digest("certificate")), refused);
}

#[test]
fn the_ledger_is_bounded_and_forgets_what_has_expired() {
    let mut ledger = Ledger::default();
    for _ in 0..TOKENS_MAX {
        ledger.create(&token(), NOON + TTL, NOON).unwrap();
    }
    assert_eq!(ledger.create(&token(), NOON + TTL, NOON), Err(LedgerFull));
    assert_eq!(ledger.create(&token(), NOON + TTL * 2, NOON + TTL), Ok(()));
    assert_eq!(ledger.tokens.len(), 1);
}

#[test]
fn the_ledger_survives_a_restart_without_any_secret_on_disk() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tokens.json");
    let token = token();
    let mut file = LedgerFile::open(&path).unwrap();
    file.update(|ledger| -> Result<_, LedgerFileError> {
        ledger.create(&token, NOON + TTL, NOON).unwrap();
        ledger.attest(token.id(), token.secret(), digest("key"), NOON).unwrap();
        Ok(())
    })
    .unwrap();

    let text = std::fs::read_to_string(&path).unwrap();
    assert!(!text.contains(&token.secret().reveal()));
    let mut again = LedgerFile::open(&path).unwrap();
    again
        .update(|ledger| -> Result<_, LedgerFileError> {
            let refused = ledger.attest(token.id(), token.secret(), digest("other key"), NOON);
            assert_eq!(refused, Err(TokenRefused::OtherKey));
            assert!(ledger.attest(token.id(), token.secret(), digest("key"), NOON).is_ok());
            Ok(())
        })
        .unwrap();
}

#[test]
fn a_change_that_cannot_be_written_did_not_happen() {
    let directory = tempfile::tempdir().unwrap();
    let mut file = LedgerFile::open(&directory.path().join("blocked/tokens.json")).unwrap();
    files::replace(&directory.path().join("blocked"), b"a file, no directory", Readers::Owner).unwrap();

    let refused = file.update(|ledger| -> Result<(), LedgerFileError> {
        ledger.create(&token(), NOON + TTL, NOON).unwrap();
        Ok(())
    });
    assert!(matches!(refused, Err(LedgerFileError::File { .. })));
    assert_eq!(file.ledger().open(NOON), 0);
}

#[test]
fn a_damaged_file_is_an_error_not_an_empty_ledger() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tokens.json");
    files::replace(&path, b"{", Readers::Owner).unwrap();
    assert!(matches!(LedgerFile::open(&path), Err(LedgerFileError::Damaged { .. })));
}

#[test]
fn the_pins_of_a_token_are_stored_where_older_releases_ignore_them() {
    let token = token();
    let mut stored = serde_json::to_value(ledger_with(&token)).unwrap();
    let entry = stored["tokens"][token.id().to_string()].as_object().unwrap();
    assert_eq!(entry.len(), 4, "older releases refuse any key but secret, grant, expires and state");

    let other: Pin = "11".repeat(32).parse().unwrap();
    let mut ledger: Ledger = serde_json::from_value(stored.clone()).unwrap();
    ledger.assume_pins(&[other]);
    assert_eq!(ledger.list(NOON)[0].pins, token.pins());

    stored.as_object_mut().unwrap().remove("pins");
    let mut of_older_release: Ledger = serde_json::from_value(stored).unwrap();
    assert!(of_older_release.list(NOON)[0].pins.is_empty());
    of_older_release.assume_pins(&[other]);
    assert_eq!(of_older_release.list(NOON)[0].pins, [other]);
}

#[test]
fn the_pins_of_a_token_are_forgotten_with_it() {
    let mut ledger = ledger_with(&token());
    let next = token();
    ledger.create(&next, NOON + TTL * 2, NOON + TTL).unwrap();
    assert_eq!(ledger.pins, BTreeMap::from([(next.id(), next.pins())]));
}
