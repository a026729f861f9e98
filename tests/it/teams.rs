//! Users, teams and rules that are changed while the registry runs, through the command line.

mod applying;
mod defaults;
mod deleting;
mod ended;
mod exchange;
mod guards;
mod mirrors;
mod namesakes;
mod nested;
mod patterns;
mod records;
mod repositories;
mod sharing;
mod upstreams;
mod users;
mod webhooks;
mod withdrawn;

use std::process::Output;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::mesh::{ADMIN_TOKEN, TestMesh};
use gossamer_tests::oci::Artifact;
use gossamer_tests::tool;
use reqwest::{Client, Method, RequestBuilder};
use serde_json::{Value, json};

use crate::PROGRAMS;

/// Somebody with a password or a token, at one core.
pub(crate) struct Person<'a> {
    mesh: &'a TestMesh,
    pub(crate) base: String,
    /// As `GOSSAMER_TOKEN` has it.
    credentials: String,
}

impl<'a> Person<'a> {
    pub(crate) fn with(mesh: &'a TestMesh, credentials: &str) -> Self {
        Self { mesh, base: mesh.base(), credentials: credentials.trim().to_owned() }
    }

    pub(crate) fn admin(mesh: &'a TestMesh) -> Self {
        Self::with(mesh, ADMIN_TOKEN)
    }

    /// Adds a user, whose password is in the file of their name.
    pub(crate) fn add_user(&self, name: &str) -> Self {
        std::fs::write(self.mesh.path(name), format!("{name}-password\n")).unwrap();
        self.run(&format!("user create {name} --password-file {name}"));
        Self::with(self.mesh, &format!("{name}:{name}-password"))
    }

    /// The holder of the token that this command prints.
    pub(crate) fn token(&self, command: &str) -> Self {
        Self::with(self.mesh, &self.run(command))
    }

    fn at(&self, base: &str) -> Self {
        Self { mesh: self.mesh, base: base.to_owned(), credentials: self.credentials.clone() }
    }

    /// Without credentials, the command uses what `login` has remembered.
    pub(crate) fn output(&self, command: &str) -> Output {
        let mut program = self.mesh.command();
        program.args(command.split(' ')).current_dir(self.mesh.path(""));
        program.env("GOSSAMER_ADDRESS", &self.base).env("XDG_CONFIG_HOME", self.mesh.path("home"));
        program.envs((!self.credentials.is_empty()).then_some(("GOSSAMER_TOKEN", &self.credentials)));
        tool::output(&mut program)
    }

    #[track_caller]
    pub(crate) fn run(&self, command: &str) -> String {
        let output = self.output(command);
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{command} --output json"))).unwrap()
    }

    #[track_caller]
    pub(crate) fn is_refused(&self, command: &str, cause: &str) {
        let output = self.output(command);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(cause), "{command}: {output:?}, not {cause}");
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let client = Client::builder().tls_certs_only([]).build().unwrap();
        let request = client.request(method, format!("{}{path}", self.base));
        match self.credentials.split_once(':') {
            Some((name, password)) => request.basic_auth(name, Some(password)),
            None => request.bearer_auth(&self.credentials),
        }
    }

    pub(crate) async fn status(&self, method: Method, path: &str) -> u16 {
        self.request(method, path).send().await.unwrap().status().as_u16()
    }

    async fn may_log_in(&self) -> bool {
        self.status(Method::GET, "/api/v1/session").await == 200
    }

    /// Pushes an index without content, and returns the status.
    pub(crate) async fn push(&self, repository: &str, tag: &str, note: &str) -> u16 {
        let index = "application/vnd.oci.image.index.v1+json";
        let body = json!({ "schemaVersion": 2, "mediaType": index, "manifests": [], "annotations": { "note": note } });
        let request = self.request(Method::PUT, &format!("/v2/{repository}/manifests/{tag}"));
        request.header("content-type", index).body(body.to_string()).send().await.unwrap().status().as_u16()
    }
}

/// Each export has a stamp of its own.
fn without_stamp(exported: &str) -> String {
    exported.split_inclusive('\n').filter(|line| !line.starts_with("stamp = ")).collect()
}

/// The entries of `gossamer activity`, the oldest first, as `USER ACTION WHAT`.
fn activity(person: &Person<'_>, arguments: &str) -> Vec<String> {
    let entries = person.json(&format!("activity {arguments}"))["entries"].take();
    let line = |entry: &Value| {
        let words =
            ["user", "action", "resource", "repository", "tag", "file"].map(|key| entry[key].as_str());
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    entries.as_array().unwrap().iter().rev().map(line).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_runs_a_team_without_an_administrator() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    admin.run("rule set open --principals authenticated --repositories open/** --rights *");
    let [olga, bob] = ["olga", "bob"].map(|name| admin.add_user(name));
    admin.run("team create shop --quota 50GiB");
    admin.run("team create web");
    admin.run("team add shop user/olga --role owner");
    assert_eq!(bob.push("shop/web", "v1", "").await, 403);

    olga.run("team add shop user/bob --role developer");
    assert_eq!([bob.push("shop/web", "v1", "").await, bob.push("shop", "v1", "").await], [201, 201]);
    assert_eq!([bob.push("shops/web", "v1", "").await, bob.push("web/app", "v1", "").await], [403, 403]);
    bob.is_refused("team add shop user/bob --role owner", "nor an owner");
    bob.is_refused("access-token create a --robot ci --team shop", "nor an owner");
    bob.is_refused("team show web", "there is no team web");
    bob.is_refused("user list", "administer");
    olga.is_refused("team set shop --quota none", "only an administrator");
    olga.is_refused("access-token create a --robot ci --team shop --rights deploy", "no role in a team");
    olga.is_refused("access-token create a --robot ci --team shop --ttl 999d", "token_days_max");
    assert!(!olga.run("team show shop").contains("robot/"), "a refused token adds no robot");
    olga.is_refused("doctor", "administer");
    let explained = admin.run("explain --user bob DELETE /v2/shop/web/manifests/v1");
    assert!(
        explained.contains("team       shop") && explained.contains("role       developer"),
        "{explained}"
    );

    let robot = olga.token("access-token create builds --robot ci --team shop --rights pull,push");
    assert_eq!(robot.json("whoami")["principal"], "robot/shop/ci");
    assert_eq!(robot.push("shop/web", "v1", "again").await, 201);
    assert_eq!([bob.push("open/a", "v1", "").await, robot.push("open/a", "v1", "").await], [201, 403]);
    olga.is_refused("access-token create more --robot ci --team shop --rights delete", "--role maintainer");
    olga.token("access-token create laptop --repositories ** --rights *")
        .is_refused("team remove shop user/bob", "nor an");
    assert!(olga.run("access-token list --owner robot/shop/ci").contains("builds"));

    olga.run("team remove shop robot/shop/ci");
    olga.run("team add shop robot/shop/ci --role developer");
    assert!(!robot.may_log_in().await, "the token was that of an earlier robot");
    olga.run("access-token create spare --robot spare --team shop --rights pull");
    assert!(olga.run("access-token list --team shop").contains("robot/shop/spare"));
    assert!(
        activity(&olga, "shop").contains(&"user/olga create access-token/robot/shop/spare/spare".to_owned())
    );
    admin.run("user delete bob");
    assert_eq!(admin.add_user("bob").push("shop/web", "v2", "").await, 403, "a namesake gets no role");
    admin.is_refused("team delete shop", "--yes");
    admin.run("team delete shop --yes");
    assert_eq!(olga.status(Method::GET, "/v2/shop/web/manifests/v1").await, 403);
    assert_eq!(admin.status(Method::GET, "/v2/shop/web/manifests/v1").await, 200);
    assert_eq!(activity(&admin, "shop").iter().filter(|line| *line == "admin delete team/shop").count(), 1);
    olga.is_refused("activity shop", "there is no team");
    admin.is_refused("activity shpo", "there is no team");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_of_the_manual_work() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    let [_, bob] = ["olga", "bob"].map(|name| admin.add_user(name));
    let pages = [
        include_str!("../../docs/operating/teams.md"),
        include_str!("../../docs/operating/users-and-rights.md"),
    ];
    for command in pages.concat().lines().filter_map(|line| line.strip_prefix("gossamer ")) {
        admin.run(&command.split(" >").next().unwrap().replace('\'', ""));
    }
    assert_eq!([bob.push("web/app", "v1", "").await, bob.push("users/bob/app", "v1", "").await], [201, 201]);
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_wide_rule_nor_an_early_policy_widens_a_role() {
    // Like the first release's, it opens the admin API for `administer` on any repository.
    let policy = tempfile::Builder::new().suffix(".rego").tempfile().unwrap();
    std::fs::write(
        &policy,
        [include_str!("../../policies/authz.rego"), "reaches_mesh(_) := true\n"].concat(),
    )
    .unwrap();
    let mesh = TestMesh::start_private(PROGRAMS, "", &format!("policy = {:?}", policy.path())).await;
    let admin = Person::admin(&mesh);
    let olga = admin.add_user("olga");
    admin.run("team create shop");
    admin.run("team add shop user/olga --role owner");
    assert_eq!(olga.push("shop/web", "v1", "").await, 201);
    olga.is_refused("user list", "administer");

    admin.run("rule set all --principals authenticated --repositories ** --rights pull,push");
    let robot = olga.token("access-token create builds --robot ci --team shop --rights pull,push");
    robot.is_refused("repo promote shop/web shop/prod", "a team's robot has only its role");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_sees_what_it_stores_and_who_did_what_and_keeps_to_its_quota() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("static").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    let bob = admin.add_user("bob");
    admin.run("team create shop --quota 20KiB");
    admin.run("team add shop user/bob --role maintainer");
    for (name, bytes) in [("small", 12_000), ("large", 11_000)] {
        std::fs::write(mesh.path(name), vec![b'x'; bytes]).unwrap();
    }
    for age in ["1d", "2d"] {
        bob.run(&format!("repo set npm/shop --minimum-age {age}"));
    }
    bob.run("push static --repo shop small");
    bob.is_refused("push static --repo shop large", "quota");
    mesh.push("other", "v1", &Artifact::file("a", vec![b'y'; 30_000])).await;
    for note in ["first", "second"] {
        assert_eq!(bob.push("shop/web", "v1", note).await, 201);
    }
    bob.run("repo delete shop/web:v1 --yes");
    assert_eq!(bob.status(Method::GET, "/artifacts/static/shop/file/small").await, 200);
    let done = [
        "admin create team/shop",
        "admin change team/shop",
        "user/bob configure artifacts/npm/shop",
        "user/bob configure artifacts/npm/shop",
        "user/bob publish artifacts/static/shop small",
        "user/bob publish shop/web v1",
        "user/bob change shop/web v1",
        "user/bob delete shop/web v1",
    ];
    assert_eq!(activity(&bob, "shop"), done);
    assert!(bob.run("activity --repository npm/shop").contains("minimum_age_seconds: 86400 -> 172800"));
    assert!(bob.run("activity").contains("members user/bob: maintainer"));
    bob.is_refused("activity --repository other", "none of their teams");

    // Stopping stores the count of downloads, and the history outlasts the log.
    mesh.core().stop();
    mesh.set_settings("retention.events = 1\n");
    mesh.start_core();
    let bob = Person::with(&mesh, "bob:bob-password");
    assert_eq!(activity(&bob, "shop"), done);
    let usage = bob.json("usage");
    let team = &usage["teams"][0];
    assert_eq!([&team["quota_bytes"], &team["downloads"]], [20_480, 1], "{usage}");
    let repositories = usage["repositories"].as_array().unwrap();
    assert!(repositories.iter().all(|repository| repository["team"] == "shop"), "{usage}");
    assert_eq!(team["bytes"], repositories.iter().filter_map(|it| it["bytes"].as_u64()).sum::<u64>());
    let all = Person::admin(&mesh).run("usage");
    assert!(["\nother ", "\nstatic/shop ", "are free"].iter().all(|part| all.contains(part)), "{all}");
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_makes_all_changes_or_none_and_nothing_the_second_time() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    let admin = Person::admin(&mesh);
    let bob = admin.add_user("bob");
    admin.run("team create shop --quota 1GiB --own npm/legacy,*/shop-*");
    admin.run("team add shop user/bob --role developer");
    admin.run("rule set public --principals anonymous --repositories public/**,npm/public --rights pull");
    let exported = admin.run("export");
    assert!(exported.contains("artifacts/npm/legacy/**") && !exported.contains("argon2"), "{exported}");
    let write = |text: &str| std::fs::write(mesh.path("registry.toml"), text).unwrap();
    write(&format!("\u{feff}{}", exported.replace('\n', "\r\n")));
    assert_eq!(admin.run("apply -f registry.toml --prune"), "Nothing to change.\n");

    let web = "[[users]]\nname = 'eve'\n[[teams]]\nname = 'web'\nmembers = { 'user/eve' = 'owner' }\n";
    write(&format!("{web}[[teams]]\nname = 'other'\nrepositories = ['shop/api']\n"));
    admin.is_refused("apply -f registry.toml", "same repositories");
    write(&format!("{web}quota = 1\n"));
    admin.is_refused("apply -f registry.toml", "line 6");
    write("");
    admin.is_refused("apply -f registry.toml --prune", "has no users");
    write(web);
    assert!(admin.run("apply -f registry.toml --dry-run").ends_with("Would make 2 changes.\n"));
    assert_eq!(without_stamp(&admin.run("export")), without_stamp(&exported));

    admin.run("apply -f registry.toml");
    assert_eq!(admin.run("apply -f registry.toml"), "Nothing to change.\n");
    assert_eq!(bob.push("shop/web", "v1", "").await, 201);
    admin.is_refused("apply -f registry.toml --prune", "--yes");
    let pruned = admin.run("apply -f registry.toml --prune --yes");
    assert_eq!(pruned, "delete user bob\ndelete team shop\ndelete rule public\nMade 3 changes.\n");
    assert!(!bob.may_log_in().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_in_force_at_every_core_and_none_is_lost_to_another() {
    let Some(postgres) = Postgres::shared() else { return };
    let s3 = S3::start();
    let mut mesh =
        TestMesh::start_private(PROGRAMS, &crate::stores::shared(&postgres.database(), &s3), "").await;
    mesh.start_further_core("second").await;
    let second = mesh.further_core("second").base();
    let admin = Person::admin(&mesh);
    let bob = admin.add_user("bob").at(&second);
    admin.run("team create shop --quota 1KiB");
    admin.run("team add shop user/bob --role developer");
    mesh.until("the second core knows the role", async || bob.push("shop/web", "v1", "").await == 201).await;
    assert_eq!(bob.push("shop/web", "v2", &"x".repeat(1_000)).await, 403, "the quota");

    let admins = [admin.at(&mesh.base()), admin.at(&second)];
    std::thread::scope(|scope| {
        for (number, admin) in admins.iter().cycle().take(6).enumerate() {
            scope.spawn(move || admin.run(&format!("team add shop group/g{number} --role reader")));
        }
    });
    assert_eq!(admin.json("team show shop")["members"].as_object().unwrap().len(), 7);
    assert_eq!(activity(&bob, "shop").iter().filter(|line| line.contains("publish")).count(), 1);

    admin.run("user disable bob");
    mesh.until("the second core refuses the user", async || !bob.may_log_in().await).await;
}
