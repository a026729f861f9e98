//! Every role of a team against every kind of request of every format, also through `/v2`.

mod routes;

use gossamer_tests::mesh::TestMesh;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::formats::{self, Format, Upload};
use crate::PROGRAMS;
use crate::teams::Person;

/// Each may do what those before it may.
const ROLES: [&str; 5] = ["stranger", "reader", "developer", "maintainer", "owner"];
const READER: usize = 1;
const DEVELOPER: usize = 2;
const MAINTAINER: usize = 3;

const FORMATS: [&Format; 10] = [
    &formats::APT,
    &formats::CARGO,
    &formats::GEMS,
    &formats::GO,
    &formats::HELM,
    &formats::MAVEN,
    &formats::NPM,
    &formats::NUGET,
    &formats::PYPI,
    &formats::YUM,
];

/// The tag of the settings of a package format.
const SETTINGS_TAG: &str = "cde0fb0dec1400c54a0f7e7eafa73624c53e4da258bbd34b3380a0defeba95c1";

/// A member, and the differences from the table of roles that their requests have shown.
struct Trial<'a> {
    person: Person<'a>,
    rank: usize,
    wrong: Vec<String>,
}

impl Trial<'_> {
    /// The request must succeed from the rank `lowest` on, and get 403 below it.
    async fn expect(&mut self, lowest: usize, request: RequestBuilder) {
        let (client, request) = request.build_split();
        let request = request.unwrap();
        let what = format!("{} {}", request.method(), request.url().path());
        let answer = client.execute(request).await.unwrap();
        let status = answer.status();
        if if self.rank >= lowest { !status.is_success() } else { status != 403 } {
            self.wrong.push(format!(
                "{}: {what}: {status} {}",
                ROLES[self.rank],
                answer.text().await.unwrap()
            ));
        }
    }

    async fn get(&mut self, path: &str) {
        self.expect(READER, self.person.request(Method::GET, path)).await;
    }

    /// A call of the management API about the team's repository.
    async fn call(&mut self, lowest: usize, plugin: &str, (method, call): (Method, &str), mut fields: Value) {
        fields["repository"] = json!(format!("artifacts/{plugin}/shop"));
        let request = self.person.request(method, &format!("/artifacts/{plugin}/api/v1/repository{call}"));
        self.expect(lowest, request.json(&fields)).await;
    }

    /// Stores what is there again with a note, as a client that goes round the plugin would.
    async fn push_changed(&mut self, lowest: usize, admin: &Person<'_>, path: &str) {
        let document = admin.request(Method::GET, path).header("gossamer-document", "1");
        let mut manifest: Value = document.send().await.unwrap().json().await.unwrap();
        manifest["annotations"]["by"] = json!(ROLES[self.rank]);
        let request = self
            .person
            .request(Method::PUT, path)
            .header("content-type", manifest["mediaType"].as_str().unwrap());
        self.expect(lowest, request.body(manifest.to_string())).await;
    }
}

fn upload(person: &Person<'_>, format: &Format, repository: &str, minor: usize) -> RequestBuilder {
    let version = format!("{}1.{minor}.0", format.version_prefix);
    let Upload { method, path, content_type, body } =
        (format.upload)(&version, (format.content)(&version, ""));
    let request = person.request(method, &format!("/artifacts/{}/{repository}/{path}", format.name));
    request.header("content-type", content_type).body(body)
}

async fn try_format(trial: &mut Trial<'_>, admin: &Person<'_>, format: &Format) {
    let name = format.name;
    let minor = 2 + trial.rank;
    let file = |minor: usize| {
        format!("/artifacts/{name}/shop/{}", (format.file)(&format!("{}1.{minor}.0", format.version_prefix)))
    };
    // The list of all charts needs the upstream, which does not exist.
    let index = if name == "helm" { "api/charts/demo" } else { format.index };
    trial.get(&format!("/artifacts/{name}/shop/{index}")).await;
    trial.get(&file(1)).await;
    trial.get(&format!("/api/v1/content/repository?repository=artifacts/{name}/shop")).await;
    trial.expect(DEVELOPER, upload(&trial.person, format, "shop", minor)).await;
    trial.expect(ROLES.len(), upload(&trial.person, format, "other", minor)).await;
    trial
        .call(
            MAINTAINER,
            name,
            (Method::POST, "/promote"),
            json!({ "from": format!("artifacts/{name}/shop-testing") }),
        )
        .await;
    trial
        .call(MAINTAINER, name, (Method::PUT, "/retention"), json!({ "keep_versions": 90 + trial.rank }))
        .await;
    if name == "yum" {
        let properties = json!({ "properties": { "compression": if trial.rank.is_multiple_of(2) { "zstd" } else { "gzip" } } });
        trial.call(MAINTAINER, name, (Method::PUT, ""), properties).await;
        trial.push_changed(MAINTAINER, admin, "/v2/artifacts/yum/shop/repodata/manifests/properties").await;
        return trial.expect(MAINTAINER, trial.person.request(Method::DELETE, &file(minor))).await;
    }
    trial.call(READER, name, (Method::GET, "/settings"), json!({})).await;
    trial.call(READER, name, (Method::GET, "/packages"), json!({})).await;
    trial.call(MAINTAINER, name, (Method::PUT, "/settings"), settings(admin, ROLES[trial.rank])).await;
    let place = if name == "pypi" {
        "simple.index/manifests/upstream"
    } else {
        &format!("settings/manifests/{SETTINGS_TAG}")
    };
    trial.push_changed(MAINTAINER, admin, &format!("/v2/artifacts/{name}/shop/{place}")).await;
    trial.call(MAINTAINER, name, (Method::DELETE, "/fetched"), json!({})).await;
    let version =
        json!({ "package": format.package, "version": format!("{}1.{minor}.0", format.version_prefix) });
    trial.call(MAINTAINER, name, (Method::DELETE, "/packages"), version).await;
}

/// The upstream is never asked, since all names are reserved.
fn settings(person: &Person<'_>, note: &str) -> Value {
    json!({ "settings": { "upstream": format!("{}/{note}/", core_by_name(person)), "reserved": ["**"] } })
}

/// A URL with the address of loopback would be refused as soon as it is set.
fn core_by_name(person: &Person<'_>) -> String {
    person.base.replace("127.0.0.1", "localhost")
}

async fn try_images_and_files(trial: &mut Trial<'_>) {
    let role = ROLES[trial.rank];
    for path in ["/v2/shop/web/manifests/v1", "/v2/shop/web/tags/list", "/artifacts/static/shop/file/a"] {
        trial.get(path).await;
    }
    for (repository, tag) in
        [("shop/web".to_owned(), role), ("shop/web".to_owned(), "v1"), (format!("shop/{role}"), "v1")]
    {
        let status = trial.person.push(&repository, tag, role).await;
        let expected = if trial.rank >= DEVELOPER { 201 } else { 403 };
        trial
            .wrong
            .extend((status != expected).then(|| format!("{role}: pushing {repository}:{tag}: {status}")));
    }
    let promotion = json!({ "from": "shop/web", "repository": "shop/prod", "force": true });
    trial
        .expect(MAINTAINER, trial.person.request(Method::POST, "/api/v1/images/promote").json(&promotion))
        .await;
    let file = format!("/artifacts/static/shop/file/{role}");
    trial.expect(DEVELOPER, trial.person.request(Method::PUT, &file).body(role)).await;
    for path in [file, format!("/v2/shop/web/manifests/{role}"), format!("/api/v1/repositories/shop/{role}")]
    {
        trial.expect(MAINTAINER, trial.person.request(Method::DELETE, &path)).await;
    }
    trial.expect(ROLES.len(), trial.person.request(Method::GET, "/api/v1/members")).await;
}

async fn fill(admin: &Person<'_>) {
    let send = async |request: RequestBuilder| {
        let answer = request.send().await.unwrap();
        assert!(answer.status().is_success(), "{}: {}", answer.url().clone(), answer.text().await.unwrap());
    };
    for format in FORMATS {
        let call = |method, call: &str, mut fields: Value| {
            fields["repository"] = json!(format!("artifacts/{}/shop", format.name));
            admin
                .request(method, &format!("/artifacts/{}/api/v1/repository{call}", format.name))
                .json(&fields)
        };
        if format.name == "yum" {
            send(call(Method::POST, "", json!({ "properties": { "compression": "gzip" } }))).await;
        } else {
            send(call(Method::PUT, "/settings", settings(admin, "first"))).await;
        }
        send(upload(admin, format, "shop", 1)).await;
        send(upload(admin, format, "shop-testing", 9)).await;
    }
    send(admin.request(Method::PUT, "/artifacts/static/shop/file/a").body("a")).await;
    assert_eq!(admin.push("shop/web", "v1", "").await, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_may_do_exactly_what_the_table_of_roles_says() {
    let mut mesh = TestMesh::start_private(PROGRAMS, "", "").await;
    for name in FORMATS.map(|format| format.name).into_iter().chain(["static", "ostree", "mirror"]) {
        mesh.start_plugin(name, name).await;
    }
    let admin = Person::admin(&mesh);
    admin.run("team create shop --own */shop-*");
    fill(&admin).await;
    let mut wrong = Vec::new();
    let mut people = Vec::new();
    for (rank, role) in ROLES.into_iter().enumerate() {
        let mut trial = Trial { person: admin.add_user(role), rank, wrong: Vec::new() };
        if rank >= READER {
            admin.run(&format!("team add shop user/{role} --role {role}"));
        }
        try_images_and_files(&mut trial).await;
        for format in FORMATS {
            try_format(&mut trial, &admin, format).await;
        }
        wrong.extend(trial.wrong);
        people.push(trial.person);
    }
    wrong.extend(routes::try_all(&people).await);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_for_publishing_changes_no_settings() {
    let mesh = TestMesh::start_private(PROGRAMS, "", "").await.plugin("npm").await;
    let admin = Person::admin(&mesh);
    admin.run("rule set all --principals robot/* --repositories ** --rights *");
    for (rank, rights) in ["pull,push", "configure"].into_iter().enumerate() {
        let create =
            format!("access-token create t{rank} --robot ci --repositories npm/shop --rights {rights}");
        let mut trial = Trial { person: admin.token(&create), rank, wrong: Vec::new() };
        trial.expect(0, upload(&trial.person, &formats::NPM, "shop", 1 + rank)).await;
        trial.call(1, "npm", (Method::PUT, "/settings"), settings(&admin, "a")).await;
        assert_eq!(trial.wrong, [""; 0], "{rights}");
    }
}
