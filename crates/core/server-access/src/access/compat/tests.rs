//! The released principal says all that the core's own does.

use std::sync::Arc;

use gossamer_access::scope::{self, Kind, Scope};
use http::Extensions;

use super::{Principal, Scoped, export_principal, import_principal};
use crate::access::{self, Action, Holder, Restrictions};

fn with_access_token() -> access::Principal {
    let restrictions = Restrictions::new("1", &["team/**".to_owned()], &["pull".to_owned()]);
    access::Principal::Admin.restricted_to(Some(restrictions)).unwrap()
}

fn without_actions(name: &str) -> Scope {
    Scope { kind: Kind::Registry, name: name.to_owned(), actions: Vec::new() }
}

#[test]
fn every_kind_of_principal_comes_back_unchanged() {
    let names = ["anonymous", "admin", "core", "plugin/yum", "user/ann", "robot/ci", "oidc/idp/ann"];
    let mut principals = Vec::from(names.map(|name| name.parse::<access::Principal>().unwrap()));
    principals.push(with_access_token());
    for scopes in [Vec::new(), scope::parse(["repository:team/app:pull", "registry:catalog:*"]).unwrap()] {
        let scoped: Vec<_> = principals.iter().filter_map(|principal| principal.scoped_to(&scopes)).collect();
        principals.extend(scoped);
    }
    for principal in principals {
        assert_eq!(access::Principal::from(&Principal::from(&principal)), principal);
    }
}

#[test]
fn an_access_token_has_the_released_scopes_and_stays_restricted() {
    let scopes = ["id:1", "right:pull", "in:team/**", "session"].map(without_actions);
    let released = Principal::Scoped(Arc::new(Scoped { holder: Holder::Admin, access: scopes.into() }));
    assert_eq!(Principal::from(&with_access_token()), released);
    assert_eq!(released.holder(), released);
    for (action, name, expected) in
        [(Action::Pull, "team/app", true), (Action::Push, "team/app", false), (Action::Pull, "other", false)]
    {
        assert_eq!(released.is_in_scope(action, Some(&name.parse().unwrap())), expected, "{action:?} {name}");
    }
}

#[test]
fn the_scope_of_a_session_alone_allows_nothing() {
    let scoped = Scoped { holder: Holder::Admin, access: vec![without_actions("session")] };
    assert!(!Principal::Scoped(Arc::new(scoped)).is_in_scope(Action::Pull, Some(&"a".parse().unwrap())));
}

#[test]
fn the_core_goes_by_the_principal_that_a_program_leaves_in_a_request() {
    let mut extensions = Extensions::new();
    extensions.insert(access::Principal::Admin);
    export_principal(&mut extensions);
    assert_eq!(extensions.insert(Principal::Anonymous), Some(Principal::Admin));
    import_principal(&mut extensions);
    assert_eq!(extensions.get::<access::Principal>(), Some(&access::Principal::Anonymous));

    extensions.remove::<Principal>();
    import_principal(&mut extensions);
    assert_eq!(extensions.get::<access::Principal>(), None);
}
