//! Tests of cores that share a real catalog, and with it the names of single sign-on.

use futures::future::join_all;
use gossamer_oci::Digest;
use gossamer_registry::Registry;
use gossamer_registry::credentials::{CredentialChange, CredentialRow};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::access::authentication::claims_stamp;
use crate::access::settings::Settings;
use crate::access::{AdminToken, Administrators, Principal, Rules, TokensConfig};

const SAM: &str = "oidc/company/sam";

struct Catalog {
    registry: Registry,
    rules: Rules,
    _directory: TempDir,
}

impl Catalog {
    async fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let registry = gossamer_registry::Config::new(directory.path()).open().await.unwrap();
        let settings: Settings = serde_json::from_value(json!({
            "issuers": [{ "name": "company", "issuer": "https://sso.example.org", "audience": ["a"] }],
            "sso": [{ "issuer": "company", "client_id": "a" }],
        }))
        .unwrap();
        let rules = Rules::new(crate::testing::evaluator::policies().await, &settings, false).unwrap();
        Self { registry, rules, _directory: directory }
    }

    /// One that remembers nothing yet.
    fn core(&self) -> Access {
        let administrators = Administrators::OfCores {
            own: AdminToken::of(crate::testing::ADMIN_TOKEN),
            others: Default::default(),
            file: None,
        };
        let access = Access::with(self.rules.clone(), &TokensConfig::default(), administrators, None);
        access.storing_in(self.registry.clone())
    }

    async fn admits(&self, name: &str, person: &str) -> bool {
        match self.core().claim_name(name, person, now()).await {
            Ok(()) => true,
            Err(refusal) => {
                assert_eq!(refusal.kind, RefusalKind::Ended, "{refusal:?}");
                false
            }
        }
    }

    async fn put(&self, key: String, owner: &str, record: Value) {
        let row =
            CredentialRow { key, owner: owner.to_owned(), record: record.to_string(), expires: u64::MAX };
        self.registry.change_credential(CredentialChange::Put(row)).await.unwrap();
    }

    /// As a core of 0.3.0 does.
    async fn sign_in(&self, name: &str, person: &str) {
        let claims = claims_stamp(self.rules.issuers.source("company").unwrap().issuer());
        let record = json!({
            "name": name, "groups": [], "stamp": person, "claims_stamp": claims, "id": "first",
            "sessions_end": 0, "confirmed": now(), "kept_until": 0, "next_check": 0,
        });
        self.put(format!("user/{name}"), name, record).await;
    }

    async fn add_token(&self, name: &str, person: &str, created: u64) {
        let record = json!({
            "name": "laptop", "owner": name, "created_by": name, "repositories": [], "rights": [],
            "created": created, "expires": 0, "hash": Digest::sha256(b""), "stamp": person,
        });
        self.put(format!("token/{created}"), name, record).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_those_who_come_with_one_name_at_once_at_different_cores_one_gets_it() {
    let catalog = Catalog::new().await;
    for round in ["new", "opened"] {
        let people: Vec<_> = (0..8).map(|number| format!("{round} {number}")).collect();
        let admitted = join_all(people.iter().map(|person| catalog.admits(SAM, person))).await;
        assert_eq!(admitted.iter().filter(|is_admitted| **is_admitted).count(), 1, "{admitted:?}");
        for (person, is_admitted) in people.iter().zip(admitted) {
            assert_eq!(catalog.admits(SAM, person).await, is_admitted);
        }
        catalog.core().open_name(SAM).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_from_before_an_upgrade_stays_with_its_last_person_after_their_records_are_gone() {
    let catalog = Catalog::new().await;
    let [ann, bob, eve] = ["oidc/company/ann", "oidc/company/bob", "oidc/company/eve"];
    catalog.sign_in(SAM, "leaver").await;
    assert!(!catalog.admits(SAM, "newcomer").await);

    catalog.sign_in(ann, "leaver").await;
    catalog.add_token(bob, "earlier", 1).await;
    catalog.add_token(bob, "leaver", 2).await;
    catalog.core().adopt_names().await;
    for key in [format!("user/{ann}"), "token/1".to_owned(), "token/2".to_owned()] {
        catalog.registry.change_credential(CredentialChange::Remove { key }).await.unwrap();
    }
    for name in [ann, bob] {
        assert!(!catalog.admits(name, "newcomer").await, "{name}");
        assert!(catalog.admits(name, "leaver").await, "{name}");
    }
    assert!(!catalog.core().knows_name(eve).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sign_in_counts_only_while_its_person_has_the_name() {
    let catalog = Catalog::new().await;
    catalog.sign_in(SAM, "leaver").await;
    assert!(catalog.core().signed_in(SAM).await.is_ok());
    assert!(catalog.admits(SAM, "leaver").await);
    catalog.sign_in(SAM, "newcomer").await;
    assert!(catalog.core().signed_in(SAM).await.is_err(), "an older core has let the newcomer in");

    catalog.core().open_name(SAM).await.unwrap();
    assert!(catalog.core().signed_in(SAM).await.is_err());
    assert!(catalog.admits(SAM, "newcomer").await);
    assert!(catalog.core().signed_in(SAM).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn opening_an_issuer_opens_each_of_its_names_once_and_no_other() {
    let catalog = Catalog::new().await;
    let own = [SAM, "oidc/company/Sam", "oidc/company/a/b"];
    let others = ["oidc/company-2/sam", "oidc/company2/sam"];
    for name in own.into_iter().chain(others) {
        assert!(catalog.admits(name, name).await, "{name}");
    }
    catalog.sign_in("oidc/company/ann", "ann").await;
    assert_eq!(catalog.core().open_names_of("oidc/company/").await.unwrap(), 4);
    assert_eq!(catalog.core().open_names_of("oidc/company/").await.unwrap(), 0);
    for name in own.into_iter().chain(others) {
        assert_eq!(catalog.admits(name, "moved").await, own.contains(&name), "{name}");
        assert!(!catalog.admits(name, "third").await, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_from_before_a_release_reaches_the_next_person() {
    let catalog = Catalog::new().await;
    let earlier = now() - 1;
    catalog.sign_in(SAM, "leaver").await;
    catalog.add_token(SAM, "leaver", 1).await;
    let core = catalog.core();
    core.release_name(SAM).await.unwrap();
    assert_eq!(core.last_person(SAM).await.unwrap(), None);
    assert!(core.claim_name(SAM, "leaver", earlier).await.is_err());
    assert!(catalog.admits(SAM, "newcomer").await);

    let deployer: Principal = SAM.parse().unwrap();
    assert_eq!(core.current_deployer(&deployer, earlier).await, Ok(None));
    assert_eq!(core.current_deployer(&deployer, now()).await, Ok(Some(deployer.clone())));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_name_is_given_without_a_catalog() {
    let core = Access { store: crate::access::Store::default(), ..Catalog::new().await.core() };
    let refusal = core.claim_name(SAM, "anybody", now()).await.unwrap_err();
    assert_eq!(refusal.kind, RefusalKind::Unavailable);
}
