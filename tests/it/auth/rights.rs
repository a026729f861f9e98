//! One meaning of a right: every route of every bundled plugin by every right, and what the core enforces for others.

mod foreign;
mod routes;

use std::collections::BTreeMap;
use std::process::Command;

use gossamer_tests::files::{Fault, FileServer};
use gossamer_tests::process::Process;
use gossamer_tests::rpms::Rpm;
use gossamer_tests::{tool, wait};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::stage::{ADMIN, Core, Stage, basic, bearer};
use crate::resources::{rules, user};

/// Each user is named after its rights, which it has on the repositories below `t` of every plugin.
const USERS: [&str; 12] = [
    "list",
    "pull",
    "create",
    "update",
    "delete",
    "pull-create",
    "pull-update-delete",
    "pull-create-delete",
    "pull-push",
    "pull-push-delete",
    "configure",
    "configure-delete",
];

/// Has every right, but in other repositories.
const STRANGER: &str = "stranger";

const PASSWORD: &str = "the same for all";

/// A request, in which `{r}` stands for the repository.
#[derive(Clone)]
struct Call {
    method: Method,
    path: String,
    body: Vec<u8>,
    content_type: String,
}

/// A request and the rights that it needs. `write` stands for either of `create` and `update`.
type Route = (Call, &'static str);

/// A private core with one plugin.
struct Mesh {
    _plugin: Process,
    core: Core,
    stage: Stage,
}

/// A request such as `GET /path`.
fn call(line: &str, body: impl Into<Vec<u8>>) -> Call {
    let (method, path) = line.split_once(' ').unwrap();
    let content_type = "application/octet-stream".to_owned();
    Call { method: method.parse().unwrap(), path: path.to_owned(), body: body.into(), content_type }
}

fn has(user: &str, right: &str) -> bool {
    let granted = |right| user.split('-').any(|word| word == right);
    match right {
        "write" => has(user, "create") || has(user, "update"),
        "create" | "update" => granted(right) || granted("push") || granted("configure"),
        "pull" => granted(right) || granted("configure"),
        right => granted(right),
    }
}

impl Mesh {
    async fn bundled(plugin: &str, access: &str) -> Self {
        let mut command = Command::new(crate::PROGRAMS.gossamer);
        command.args(["plugin", "run", plugin]).env("GOSSAMER_EGRESS_ALLOW", "127.0.0.1");
        Self::start(Stage::quiet(), (plugin, command), access).await
    }

    async fn start(stage: Stage, (plugin, mut command): (&str, Command), access: &str) -> Self {
        let rule = |user: &str, repositories: &[&str], actions: Vec<&str>| json!({ "name": user, "principals": [format!("user/{user}")], "repositories": repositories, "actions": actions });
        let mut rules =
            USERS.map(|user| rule(user, &["artifacts/*/t/**"], user.split('-').collect())).to_vec();
        rules.push(rule(
            STRANGER,
            &["artifacts/*/u/**", "artifacts/*/v/**", "artifacts/**/testing/**"],
            vec!["*"],
        ));
        let users: Vec<_> =
            USERS.into_iter().chain([STRANGER]).map(|name| user(name, PASSWORD, &[])).collect();
        let core = stage.start(access).with(&json!({ "users": users, "rules": rules }));
        let wish = json!({ "plugin": plugin, "media_types": ["*"], "ttl_seconds": 600 });
        command.env("GOSSAMER_JOIN", core.join_token(&wish).await).env("GOSSAMER_DATA", stage.path("plugin"));
        command.env("GOSSAMER_LISTEN", "127.0.0.1:0").env("GOSSAMER_BIND", "127.0.0.1:0");
        let mesh = Self { _plugin: Process::start(&mut command, &stage.path("plugin.log")), core, stage };
        let is_routed = async || {
            let routes = mesh.json("/api/v1/plugins").await;
            routes["plugins"][0]["instances"]
                .as_array()
                .is_some_and(|all| all.iter().any(|one| one["state"] == "admitted"))
        };
        wait::until("the plugin is routed to", is_routed).await;
        mesh
    }

    async fn json(&self, path: &str) -> Value {
        self.core.get_as(path, &bearer(ADMIN)).await.json().await.unwrap()
    }

    fn request(&self, user: &str, call: &Call, repository: &str) -> reqwest::RequestBuilder {
        let body = String::from_utf8(call.body.clone())
            .map_or_else(|_| call.body.clone(), |text| text.replace("{r}", repository).into_bytes());
        let url = self.core.url(&call.path.replace("{r}", repository));
        let request = self.core.client.request(call.method.clone(), url);
        let request = request.header("content-type", &call.content_type).body(body);
        match user {
            "anonymous" => request,
            "admin" => request.bearer_auth(ADMIN),
            user => request.header("authorization", basic((user, PASSWORD))),
        }
    }

    async fn send(&self, user: &str, call: &Call, repository: &str) -> (StatusCode, String) {
        let answer = self.request(user, call, repository).send().await.unwrap();
        (answer.status(), answer.text().await.unwrap())
    }

    /// Every tag below the repository, with the digest that it points at.
    async fn tags(&self, repository: &str) -> BTreeMap<String, String> {
        let mut found = BTreeMap::new();
        let catalog = self.json(&format!("/v2/_catalog?last={repository}&n=8")).await;
        let names = catalog["repositories"].as_array().unwrap().iter().map(|name| name.as_str().unwrap());
        for name in names.filter(|name| name.starts_with(&format!("{repository}/"))) {
            let tags = self.json(&format!("/v2/{name}/tags/list")).await;
            for tag in tags["tags"].as_array().into_iter().flatten().map(|tag| tag.as_str().unwrap()) {
                let manifest = self.core.get_as(&format!("/v2/{name}/manifests/{tag}"), &bearer(ADMIN)).await;
                found.insert(format!("{name}:{tag}"), format!("{:?}", manifest.headers().get("etag")));
            }
        }
        found
    }

    /// A new repository that the administrator has filled with these requests.
    async fn repository(&self, plugin: &str, fixture: &[Call]) -> String {
        let repository = format!("artifacts/{plugin}/t/r{}", rand::random::<u32>());
        for call in fixture {
            let (status, said) = self.send("admin", call, &repository).await;
            assert!(status.is_success(), "{} {}: {status} {said}", call.method, call.path);
        }
        repository
    }

    /// Each user makes each request. It succeeds with the rights; without, it is refused with the name of one that is
    /// missing, and changes nothing.
    async fn check(&self, plugin: &str, fixture: &[Call], routes: &[Route]) {
        let mut repository = self.repository(plugin, fixture).await;
        let mut before = self.tags(&repository).await;
        for (call, needed) in routes {
            for user in ["anonymous", STRANGER].into_iter().chain(USERS) {
                let (status, said) = self.send(user, call, &repository).await;
                let what = format!("{} {} by {user}: {status} {said}", call.method, call.path);
                let missing: Vec<_> = needed.split(' ').filter(|right| !has(user, right)).collect();
                let after = self.tags(&repository).await;
                if missing.is_empty() {
                    assert!(status.is_success(), "{what}");
                    if after != before {
                        repository = self.repository(plugin, fixture).await;
                        before = self.tags(&repository).await;
                    }
                    continue;
                }
                assert_eq!(after, before, "{what}");
                assert_eq!(status.as_u16(), if user == "anonymous" { 401 } else { 403 }, "{what}");
                // `push` is named to those who can write nothing, and grants both `create` and `update`.
                let is_named = |right: &&str| {
                    said.contains(&format!("`{right}`"))
                        || (said.contains("`push`")
                            && !has(user, "write")
                            && !["pull", "delete"].contains(right))
                };
                let names_all = said.contains(&format!("{user} lacks")) && said.contains(&repository);
                assert!(call.method == Method::HEAD || (names_all && missing.iter().any(is_named)), "{what}");
            }
        }
    }
}

/// An RPM repository with one package. None if createrepo_c is not installed.
async fn upstream(stage: &Stage) -> Option<FileServer> {
    let (createrepo, directory) = (tool::find("createrepo_c")?, stage.path("upstream"));
    let rpm = Rpm::new("theirs", "1");
    std::fs::create_dir(&directory).unwrap();
    std::fs::write(directory.join(rpm.file()), &rpm.content).unwrap();
    tool::run(Command::new(createrepo).arg("--quiet").arg(&directory));
    Some(FileServer::start(&directory, Fault::None).await)
}

#[tokio::test(flavor = "multi_thread")]
async fn administer_with_repositories_reaches_only_those_and_is_refused_without_delete() {
    let stage = Stage::new();
    let granted = rules(
        r#"{ principals = ["user/lead"], repositories = ["team/**"], actions = ["*", "administer"] },
           { principals = ["user/lead"], repositories = ["plain/**"], actions = ["*"] }"#,
    );
    let core = stage.start("").with(&json!({ "users": [user("lead", PASSWORD, &[])], "rules": granted }));
    let lead = basic(("lead", PASSWORD));
    for (name, status, missing) in
        [("team", 202, ""), ("plain", 403, "`administer`"), ("other", 403, "`administer`")]
    {
        core.push(&format!("{name}/app"), "1", ("admin", ADMIN)).await;
        let path = format!("/api/v1/repositories/{name}/app");
        let answer = core.request(Method::DELETE, &path, &lead).send().await.unwrap();
        assert_eq!(answer.status(), status, "{name}");
        assert!(answer.text().await.unwrap().contains(missing), "{name}");
    }
    let token = core.request(Method::POST, "/api/v1/tokens", &lead).json(&json!({ "core": true }));
    assert_eq!(token.send().await.unwrap().status(), 403);
    assert_eq!(core.get_as("/api/v1/members", &lead).await.status(), 403);

    for (principal, action, cause) in
        [("user/lead", "administer", "`administer` with `repositories`"), ("lead", "pull", "can never match")]
    {
        let rule = json!({ "principals": [principal], "repositories": ["kept/**"], "actions": [action] });
        let answer =
            core.request(Method::PUT, "/api/v1/rules/kept", &bearer(ADMIN)).json(&rule).send().await.unwrap();
        assert_eq!(answer.status(), 400, "{rule}");
        assert!(answer.text().await.unwrap().contains(cause), "{rule}");
    }
}
