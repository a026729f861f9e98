//! A private mesh with accounts, for tests of what its policies let users do and of how that is explained.

use gossamer_tests::mesh::{Environment, TestMesh};
use gossamer_tests::tool;
use reqwest::{Client, Method, RequestBuilder};
use serde_json::{Value, json};

use crate::{PROGRAMS, resources};

pub(crate) const PASSWORD: &str = "the password of all";

/// A core with `rules`, the account `ann` in the group `dev` and `sam` in `signers`, and this admission policy.
pub(crate) async fn start(rules: &str, admission: Option<&str>) -> TestMesh {
    start_with("", rules, admission).await
}

/// Like [`start`], with these lines in `[access]`.
pub(crate) async fn start_with(access: &str, rules: &str, admission: Option<&str>) -> TestMesh {
    let environment = Environment { ip: "127.0.0.2".to_owned(), enter: Vec::new() };
    let mut mesh = TestMesh::new(PROGRAMS, "", environment);
    if let Some(module) = admission {
        std::fs::write(mesh.path("admission.rego"), module).unwrap();
        mesh.set_settings(&format!("admission.policy = {:?}\n", mesh.path("admission.rego")));
    }
    mesh.set_access(access);
    mesh.start_core();
    let users =
        [("ann", "dev"), ("sam", "signers")].map(|(name, group)| resources::user(name, PASSWORD, &[group]));
    mesh.apply(json!({ "users": users, "rules": resources::rules(rules) })).await;
    mesh
}

/// A request of an account, or of `anonymous`.
pub(crate) fn request(mesh: &TestMesh, user: &str, method: Method, path: &str) -> RequestBuilder {
    let client = Client::builder().tls_certs_only([]).redirect(reqwest::redirect::Policy::none());
    let request = client.build().unwrap().request(method, format!("{}{path}", mesh.base()));
    if user == "anonymous" { request } else { request.basic_auth(user, Some(PASSWORD)) }
}

/// What the administrator's `gossamer explain` prints.
pub(crate) fn explain_in_words(mesh: &TestMesh, arguments: &[&str]) -> String {
    let mut command = mesh.command();
    tool::run(
        command.env("GOSSAMER_TOKEN_FILE", mesh.path("core/admin.token")).arg("explain").args(arguments),
    )
}

pub(crate) fn explain(mesh: &TestMesh, arguments: &[&str]) -> Value {
    serde_json::from_str(&explain_in_words(mesh, &[&["--output", "json"], arguments].concat())).unwrap()
}
