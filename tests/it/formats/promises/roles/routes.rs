//! Sends each request of `routes.txt` in each role, and checks that the table lacks no call of a management API.

use gossamer_oci::Digest;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::ROLES;
use crate::teams::Person;

const HOSTED: &str = "apt,cargo,gems,go,helm,maven,npm,nuget";
const ALL: &str = "apt,cargo,gems,go,helm,maven,npm,nuget,pypi,yum,static,ostree,mirror";

/// It has no upstream, so no request leaves the core.
const REPOSITORY: &str = "shop-testing";

/// The files below `crates` that have the routers of management APIs, and the plugins that serve them.
const ROUTERS: [(&str, &str); 7] = [
    ("gossamer-format/src/host/api.rs", HOSTED),
    ("gossamer-sdk/src/lifecycle.rs", ALL),
    ("plugins/mirror/src/api.rs", "mirror"),
    ("plugins/ostree/src/api.rs", "ostree"),
    ("plugins/pypi/src/management.rs", "pypi"),
    ("plugins/static/src/api.rs", "static"),
    ("plugins/yum/src/api.rs", "yum"),
];

struct Route {
    lowest: usize,
    plugin: &'static str,
    method: &'static str,
    path: &'static str,
    body: &'static str,
}

fn routes() -> Vec<Route> {
    let mut routes = Vec::new();
    for line in include_str!("routes.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let words: Vec<_> = line.split_whitespace().collect();
        let lowest = ROLES.iter().chain(&["nobody"]).position(|role| *role == words[0]).unwrap();
        let plugins = match words[1] {
            "all" => ALL,
            "hosted" => HOSTED,
            listed => listed,
        };
        let path = words[3];
        let body = words.get(4).copied().unwrap_or("{}");
        for plugin in plugins.split(',') {
            routes.extend(words[2].split(',').map(|method| Route { lowest, plugin, method, path, body }));
        }
    }
    routes
}

impl Route {
    fn request(&self, person: &Person<'_>) -> RequestBuilder {
        let Self { plugin, method, path, body, .. } = self;
        let repository = format!("artifacts/{plugin}/{REPOSITORY}");
        let digest = Digest::sha256(b"{}").to_string();
        let fill = |text: &str| {
            text.replace("$R", &repository).replace("$D", &digest).replace("$U", &super::core_by_name(person))
        };
        let mut body: Value = serde_json::from_str(&fill(body)).unwrap();
        let mut path = fill(path);
        if !path.starts_with('/') {
            path = format!("/artifacts/{plugin}/api/v1/{path}");
            body.as_object_mut().unwrap().entry("repository").or_insert(json!(repository));
        }
        person.request(method.parse().unwrap(), &path).json(&body)
    }
}

/// `people` are in the order of the roles. Returns the differences from the table.
pub(super) async fn try_all(people: &[Person<'_>]) -> Vec<String> {
    let mut wrong = Vec::new();
    for route in routes() {
        for (rank, person) in people.iter().enumerate() {
            let answer = route.request(person).send().await.unwrap();
            let status = answer.status().as_u16();
            // What a request names may not exist, or a lower role has just created or deleted it.
            let is_let_through = matches!(status, 200..=204 | 400 | 404 | 409);
            let is_right = if rank < route.lowest { status == 403 } else { is_let_through };
            if !is_right {
                let Route { plugin, method, path, .. } = route;
                let said = answer.text().await.unwrap();
                wrong.push(format!("{}: {plugin} {method} {path}: {status} {said}", ROLES[rank]));
            }
        }
    }
    wrong
}

#[test]
fn the_table_has_every_call_of_the_management_apis() {
    let routes = routes();
    let mut missing = Vec::new();
    for (file, plugins) in ROUTERS {
        let source = std::fs::read_to_string(crate::tidy::root().join("crates").join(file)).unwrap();
        assert!(source.contains(".route("), "{file} has no router");
        for call in source.split(".route(").skip(1).map(|rest| rest.split(';').next().unwrap()) {
            let name = call.split('"').nth(1).unwrap().rsplit('/').next();
            let methods = ["GET", "POST", "PUT", "PATCH", "DELETE"].into_iter();
            for method in methods.filter(|method| call.contains(&format!("{}(", method.to_lowercase()))) {
                let is_it = |route: &&Route| route.method == method && route.path.rsplit('/').next() == name;
                let lacks = |plugin: &&str| !routes.iter().filter(is_it).any(|route| route.plugin == *plugin);
                missing.extend(
                    plugins.split(',').filter(lacks).map(|plugin| format!("{plugin} {method} {name:?}")),
                );
            }
        }
    }
    assert!(missing.is_empty(), "add these to routes.txt: {missing:#?}");
}
