//! What the core itself does for package clients: logins, refusals that they show, and admission by package.

use super::{URL, World};

/// Without nginx, which would hide how the core treats a connection.
const DIRECT: &str = "http://127.0.0.1:5000/artifacts";

const EXAMPLE: &str = include_str!("../../../../policies/packages.rego");

/// `pack NAME VERSION` writes `NAME-VERSION.tgz`. `login NAME PASSWORD` prints the answer.
const FUNCTIONS: &str = r#"
export NODE_EXTRA_CA_CERTS=$HOME/ca.crt PIP_CERT=$HOME/ca.crt TWINE_CERT=$HOME/ca.crt
export npm_config_registry=$REGISTRY/ npm_config_userconfig=$HOME/.npmrc npm_config_cache=$HOME/npm-cache
export npm_config_globalconfig=/dev/null npm_config_update_notifier=false npm_config_audit=false npm_config_fetch_retries=0
pack() { mkdir -p package; echo "{\"name\": \"$1\", \"version\": \"$2\"}" >package/package.json; tar czf $1-$2.tgz package; }
login() { curl -sS -X PUT -H 'Authorization: Bearer stale' -d "{\"name\": \"$1\", \"password\": \"$2\"}" $REGISTRY/-/user/org.couchdb.user:$1; }
use_token() { echo "${REGISTRY#*:}/:_authToken=$1" >.npmrc; }
"#;

/// Sends all of a large body before it reads, as Java's clients do.
const UPLOAD: &str = "import http.client
connection = http.client.HTTPConnection('127.0.0.1', 5000)
connection.request('PUT', '/artifacts/maven/team/a/b/1/b-1.jar', bytes(64 << 20))
answer = connection.getresponse()
print(answer.status, answer.reason)";

/// The indexes of `other`, whose version 3.0.0 is new, in npm's form and in pypi's.
const UPSTREAM: &str = "import hashlib, json, time
times = {'1.0.0': '2020-01-01T00:00:00Z', '2.0.0': '2020-01-02T00:00:00Z', '3.0.0': time.strftime('%FT%TZ', time.gmtime())}
digest = lambda kind, name: hashlib.new(kind, open('www/' + name, 'rb').read()).hexdigest()
dist = lambda name: {'tarball': 'https://mirror.example.org/' + name, 'shasum': digest('sha1', name)}
versions = {v: {'name': 'other', 'version': v, 'dist': dist(f'other-{v}.tgz')} for v in times}
json.dump({'name': 'other', 'versions': versions, 'time': times, 'dist-tags': {'latest': '3.0.0'}}, open('www/other', 'w'))
with open('www/simple/other/index.html', 'w') as page:
    for version, published in times.items():
        name = f'other-{version}-py3-none-any.whl'
        page.write('<a href=\"/%s#sha256=%s\" data-upload-time=\"%s\">%s</a>' % (name, digest('sha256', name), published, name))";

fn use_registry(world: &World, artifacts: &str) {
    world.write("functions", format!("REGISTRY={artifacts}/npm/team{FUNCTIONS}"));
    world.sh("cat functions >>env");
}

#[track_caller]
fn shows(world: &World, script: &str, parts: &[&str]) {
    let said = world.sh(script);
    for part in parts {
        assert!(said.contains(part), "{script}: expected {part:?} in: {said}");
    }
}

#[test]
fn the_core_logs_clients_in_and_refuses_them_in_their_own_form() {
    let Some(world) = World::new(&["npm", "nginx"]) else { return };
    world.sh("echo export GOSSAMER_LOG=info,access=debug >>env");
    let settings =
        "decisions.log.file = 'decisions.log'\ngateway.mounts = [{ prefix = '/js', plugin = 'npm' }]";
    let world = world.with_packages(settings, &["npm", "maven", "cargo"]);
    use_registry(&world, &format!("{URL}/artifacts"));
    logins(&world);
    logouts(&world);
    forms(&world);
    paths(&world);
}

fn logins(world: &World) {
    shows(world, "curl -si -d {} $REGISTRY/-/v1/login", &[" 404 "]);
    shows(world, "login ada a-wrong-password", &[r#"{"error":"these credentials are not valid"}"#]);
    assert!(world.logged("Refused credentials").iter().any(|line| line["account"] == "ada"));
    shows(world, "login ada ''", &["name and password"]);
    world.sh("test $(login anybody $TOKEN | jq -r .token) = $TOKEN");
    world.sh("login ada a-long-password | jq -er .token >made; use_token $(cat made); pack own 1.0.0; npm publish own-1.0.0.tgz");
    shows(world, &format!("curl -si -u x:$(cat made) {DIRECT}/npm/another/own"), &[" 403 "]);
    world.sh("REGISTRY=http://127.0.0.1:5000/js/team; login bob a-long-password | jq -er .token >bobs");
    world.refuses("use_token $(cat bobs); pack own 2.0.0; npm publish own-2.0.0.tgz", "user/bob");
}

fn logouts(world: &World) {
    world.sh("use_token $(cat made); npm logout");
    world.refuses("use_token $(cat made); npm view own", "these credentials are not valid");
    let again = "curl -sS -X DELETE --oauth2-bearer $(cat made) $REGISTRY/-/user/token/$(cat made)";
    shows(world, again, &[r#""ok":true"#, r#""revoked":false"#]);
    shows(world, "use_token $TOKEN; npm logout 2>&1; curl -fsS -u x:$TOKEN $REGISTRY/own", &["stays valid"]);
    world.sh(&format!(
        "for place in npm/team/below unknown/team; do curl -sS -X DELETE -u x:$TOKEN {DIRECT}/$place/-/user/token/$TOKEN; done"
    ));
    world.eventually("grep -qF 'unknown/team/-/user/token/***' decisions.log");
    assert_eq!(world.sh("grep -F -e $TOKEN -e $(cat made) -e a-long-password -e a-wrong core.log npm.log decisions.log || test $? = 1"), "");
    let mut changes = world.logged("Change");
    changes.retain(|line| line["principal"] == "user/ada" && line["change"].to_string().contains("login-"));
    assert_eq!(changes.iter().map(|line| &line["method"]).collect::<Vec<_>>(), ["PUT", "DELETE"]);
}

fn forms(world: &World) {
    const ANONYMOUS: &str = "401 credentials are required";
    let rows: [(&str, &str, &[&str]); 7] = [
        ("", "npm/team/own", &[ANONYMOUS, r#"{"error":"credentials"#]),
        ("", "../js/team/own", &[ANONYMOUS, r#"{"error":"credentials"#]),
        ("", "maven/team", &[ANONYMOUS, "text/plain", "artifacts/maven/team"]),
        ("", "cargo/team/index/config.json", &[ANONYMOUS, "authenticate: Basic", "authenticate: Cargo"]),
        (
            "-H 'Authorization: bad'",
            "cargo/team/index/config.json",
            &["403 these", r#"{"errors":[{"detail":"these"#],
        ),
        ("", "npm/api/v1/doc/format", &["401 Unauthorized", "application/problem+json"]),
        (
            "-H 'Authorization: bad'",
            "cargo/api/v1/doc/format",
            &["401 Unauthorized", "application/problem+json"],
        ),
    ];
    for (options, path, parts) in rows {
        shows(world, &format!("curl -si {options} {DIRECT}/{path}"), parts);
    }
    world.write("upload.py", UPLOAD);
    shows(world, "python3 upload.py", &[ANONYMOUS]);
}

fn paths(world: &World) {
    let curl = format!("curl -fsSi --path-as-is -u x:$TOKEN {DIRECT}/maven/team");
    world.sh(&format!("echo the-content >file; {curl}/a/b/1+x~y/b-1+x~y.txt -T file"));
    for path in ["a/b/1+x~y/b-1+x~y.txt", "a%2fb/1%2Bx%7Ey/./b-1%2bx~y.txt"] {
        shows(world, &format!("{curl}/{path} -A Gradle/9"), &["the-content", "last-modified: "]);
        shows(world, &format!("{curl}/{path} -I"), &["last-modified: "]);
    }
    assert!(world.get("/api/v1/browse/artifacts%2Fmaven%2Fteam%2Ffiles").contains("b-1+x~y.txt"));
}

#[test]
fn an_open_core_gives_a_token_for_any_password() {
    let Some(world) = World::new(&["npm"]) else { return };
    let _dev = world.listen("dev", 5000, "gossamer dev --data dev --plugins npm");
    use_registry(&world, DIRECT);
    world.eventually("curl -fsS $REGISTRY/-/ping");
    world.sh("use_token $(login me anything | jq -r .token); pack own 1.0.0; npm publish own-1.0.0.tgz");
    shows(&world, "gossamer access-token list --all", &["robot/dev", " npm/team "]);
    shows(&world, "gossamer access-token list --all --output json", &["artifacts/npm/team/**"]);
}

#[test]
fn one_admission_rule_covers_own_and_fetched_packages_of_every_format() {
    let Some(world) = World::new(&["npm", "nginx"]).and_then(World::with_python) else { return };
    let pushes =
        "output := deny(\"is unwanted\") if {\ninput.access.artifact.package.version == \"9.0.0\"\n} else :=";
    world.write("admission.rego", EXAMPLE.replacen("output :=", pushes, 1));
    let blocked = r#"{"own": ["2.0.0"], "other": ["2.0.0"]}"#;
    let capitals = blocked.to_uppercase();
    world.write("admission.json", format!(r#"{{"blocked": {{"npm": {blocked}, "pypi": {capitals}}}}}"#));
    let settings = "admission = { policy = 'admission.rego', data = 'admission.json' }";
    let world = world.with_packages(settings, &["npm", "pypi"]);
    use_registry(&world, &format!("{URL}/artifacts"));
    world.sh("mkdir -p www/simple/other; use_token $TOKEN");
    for (own, other) in [("1.0.0", "1.0.0"), ("2.0.0", "2.0.0"), ("9.0.0", "3.0.0")] {
        world.wheel(".", "own", own);
        world.wheel("www", "other", other);
        world.sh(&format!("pack own {own}; cd www; pack other {other}"));
    }
    world.write("upstream.py", UPSTREAM);
    world.sh("python3 upstream.py; gossamer repo set npm/team --upstream https://mirror.example.org/
        gossamer repo set pypi/team --upstream https://mirror.example.org/simple/; npm publish own-1.0.0.tgz; npm publish own-2.0.0.tgz");
    world.refuses("npm publish own-9.0.0.tgz", "own 9.0.0 is unwanted");
    world.refuses(
        &format!("twine upload -u x -p $TOKEN --repository-url {URL}/artifacts/pypi/team/ own-*.whl"),
        "403",
    );

    let index = "https://x:$TOKEN@registry.example.org/artifacts/pypi/team/simple";
    world.sh(&format!(
        "npm install --prefix app own@1.0.0 other@1.0.0; pip install -i {index} own==1.0.0 other==1.0.0"
    ));
    for (name, version, why) in [
        ("own", "2.0.0", "is blocked"),
        ("other", "2.0.0", "is blocked"),
        ("other", "3.0.0", "was published at 20"),
    ] {
        let reason = format!("refused by the admission policy: {name} {version} {why}");
        for url in [
            format!("$REGISTRY/{name}/-/{name}-{version}.tgz"),
            format!("{index}/{name}/{name}-{version}-py3-none-any.whl"),
        ] {
            shows(&world, &format!("curl -si -u x:$TOKEN {url}"), &[" 403 ", &reason]);
        }
    }
    let reason = "refused by the admission policy: other 2.0.0 is blocked";
    world.refuses("npm install --cache empty --prefix app other@2.0.0", reason);
    world.refuses(&format!("pip install -i {index} other==2.0.0"), "403");
    // With rules, pypi itself serves what it has fetched.
    world.sh("gossamer package delete npm/team own@2.0.0; gossamer repo set pypi/team --minimum-age 1s");
    shows(&world, &format!("curl -s {index}/other/other-2.0.0-py3-none-any.whl"), &["is blocked"]);
}

#[test]
fn a_block_names_a_package_as_its_users_do() {
    let Some(world) = World::new(&["nginx", "dpkg-deb"]) else { return };
    world.write("admission.rego", EXAMPLE);
    world.write(
        "admission.json",
        r#"{"blocked": {"cargo": {"My_Crate": ["1.0.0"]}, "maven": {"g:a": ["1-SNAPSHOT"]},
            "go": {"example.org/A": ["v1.0.0"]}, "apt": {"demo": ["1:1.0"]}}}"#,
    );
    let settings = "admission = { policy = 'admission.rego', data = 'admission.json' }";
    let world = world.with_packages(settings, &["cargo", "maven", "go", "apt"]);
    world.write("module/go.mod", "module example.org/A\n");
    world.write("My_Crate-1.0.0+b/Cargo.toml", "[package]\nname = 'My_Crate'\nversion = '1.0.0+b'");
    world.write("apt.sh", include_str!("apt/functions.sh"));
    world.sh("tar czf crate My_Crate-*; . ./apt.sh; push $(deb demo 1:1.0); gossamer push go --repo team --version v1.0.0 module");
    let parts =
        [br#"{"name": "My_Crate", "vers": "1.0.0+b"}"#.to_vec(), std::fs::read(world.path("crate")).unwrap()];
    world.write(
        "body",
        parts.map(|part| [(part.len() as u32).to_le_bytes().to_vec(), part].concat()).concat(),
    );
    let curl = format!("curl -sS --fail-with-body -u x:$TOKEN {URL}/artifacts");
    let build = "maven/team/g/a/1-SNAPSHOT/a-1-20260101.120000-1.txt";
    world.sh(&format!("{curl}/cargo/team/api/v1/crates/new -T body; {curl}/{build} -T body"));
    for path in [
        build,
        "cargo/team/api/v1/crates/My_Crate/1.0.0+b/download",
        "go/team/example.org/%21a/@v/v1.0.0.zip",
        "apt/shop/pool/stable/-/main/demo/1/demo_1.0_all.deb",
    ] {
        world.refuses(&format!("{curl}/{path}"), "is blocked");
    }
}

#[test]
fn an_rpm_is_blocked_under_any_file_name_and_a_mistake_lifts_no_block() {
    let Some(world) = World::new(&["nginx", "dnf"]) else { return };
    world.write("admission.rego", EXAMPLE);
    world.write("admission.json", r#"{"blocked": {"yum": {"xz": ["5.6.0"]}}}"#);
    let settings = "admission = { policy = 'admission.rego', data = 'admission.json' }";
    let world = world.with_packages(settings, &["yum"]);
    world.rpm("bad", "xz", "5.6.0");
    world.rpm("good", "xz", "5.6.2");
    let url = format!("{DIRECT}/yum/team/repo");
    let curl = format!("curl -sS --fail-with-body -u x:$TOKEN {url}");
    world.sh(&format!("{curl}/current.rpm -T bad/*.rpm; {curl}/ -T good/*.rpm"));
    world.refuses(&format!("{curl}/current.rpm"), "xz 5.6.0-1 is blocked");
    let login = "--setopt=r.username=x --setopt=r.password=$TOKEN";
    let install = format!("dnf -y --nogpgcheck --repofrompath=r,{url} {login} install");
    world.refuses(&format!("{install} xz-5.6.0"), "403");
    world.sh(&format!("{install} xz-5.6.2"));

    for (data, mistake) in
        [(r#"{"blocked": {"yum": {"xz": "5.6.0"}}}"#, "needs a list"), ("", "the file is empty")]
    {
        world.write("admission.json", data);
        world.refuses("gossamer config check core.toml", mistake);
        world.processes[0].signal(rustix::process::Signal::HUP);
        world.eventually(&format!("grep -q '{mistake}' core.log"));
        world.refuses(&format!("{curl}/current.rpm"), "is blocked");
    }
    world.write("admission.rego", EXAMPLE.replace("gossamer_mistakes", "unused"));
    shows(&world, "gossamer config check core.toml 2>&1", &["admission.json: the file is empty"]);
}
