//! Access tokens with real clients, behind the manual's nginx, at two cores with PostgreSQL.

use std::process::Command;

use gossamer_test_stores::{Postgres, S3};
use gossamer_tests::process::Process;
use serde_json::json;

use super::manual::{blocks, blocks_in, section};
use super::{HOST, World};

const URL: &str = "https://registry.example.org";
const ADMIN: &str = "GOSSAMER_TOKEN_FILE=admin.token gossamer";
const WITH_TOKEN: &str = "GOSSAMER_TOKEN_FILE=token gossamer";

fn two_cores(s3: &S3) -> Option<World> {
    let database = Postgres::shared()?.database();
    let mut world = World::new(&["nginx", "podman", "dnf", "skopeo"])?.with_python()?;
    // The bucket is outside the host's network.
    let port = s3.endpoint().rsplit(':').next().unwrap().parse().unwrap();
    let mut outside = Command::new("socat");
    outside
        .args(["unix-listen:s3,fork,backlog=64", &format!("tcp:127.0.0.1:{port}")])
        .current_dir(world.path(""));
    world.processes.push(Process::start(&mut outside, &world.path("outside.log")));
    world.eventually("test -S s3");
    world.processes.push(world.listen(
        "s3",
        port,
        &format!("socat tcp-listen:{port},fork,backlog=64 unix:s3"),
    ));
    let shared = "ca = { certificate = 'ca.crt', key = 'ca.key' }\ncluster.seeds = ['127.0.0.1:5002']";
    let realm = format!("access.tokens.realm = '{URL}/token'");
    let settings =
        [&crate::stores::shared(&database, s3), shared, &realm, &blocks("operating/reverse-proxy", "toml")]
            .join("\n");
    let mut world = world.with_core(&settings, &["yum", "pypi"]);
    world.sh(r#"sed "/listen =/s/:500/:501/; s/:9090/:9091/; s|/core\"|/core2\"|; 1i listen = '127.0.0.1:5010'" core.toml >core2.toml"#);
    world.processes.push(world.listen("core2", 5010, "gossamer core --config core2.toml"));
    world.eventually(&format!("[ $({ADMIN} --address 127.0.0.1:5010 mesh plugins | grep -c admitted) = 2 ]"));
    world.processes.push(world.nginx(HOST, &blocks("operating/reverse-proxy", "nginx")));
    world.sh(&format!("gossamer login {URL} --user ada --password-file password"));
    Some(world)
}

#[test]
fn podman_twine_and_dnf_work_with_a_token_behind_nginx_until_it_is_revoked() {
    let s3 = S3::start();
    let Some(world) = two_cores(&s3) else { return };
    let robots = blocks_in(&section("operating/access-tokens", "An administrator's robot"), "sh").concat();
    let own = blocks("operating/access-tokens", "sh").replace(&robots, "");
    world.sh(&format!("{own}export GOSSAMER_TOKEN_FILE=admin.token\n{robots}"));
    world.rpm("rpms", "tool", "1");
    world.wheel("dist", "app", "1.0");
    let podman = "export REGISTRY_AUTH_FILE=auth.json; podman";
    let twine = format!(
        "TWINE_PASSWORD=$(cat token) twine upload --cert ca.crt -u __token__ dist/* --repository-url {URL}/artifacts/pypi"
    );
    world.sh(&format!(
        "head -c 2000000 /dev/urandom >big; tar cf big.tar big; podman import -q big.tar app
        {podman} login -u token --password-stdin registry.example.org <token
        podman push -q app registry.example.org/shop/app:1; podman pull -q --creds any:$(cat robot-token) registry.example.org/shop/app:1
        {twine}/shop/; echo machine registry.example.org login token password $(cat token) >.netrc
        pip install --cert ca.crt --index-url {URL}/artifacts/pypi/shop/simple/ app; rm .netrc
        {WITH_TOKEN} push yum --repo shop rpms"
    ));
    // The first push to a repository may be answered before an instance owns it and publishes.
    world.eventually(&format!("curl -fu any:$(cat token) {URL}/artifacts/yum/shop/repo/repodata/repomd.xml"));
    world.sh(&format!(
        "dnf -qy --repofrompath=r,{URL}/artifacts/yum/shop/repo --setopt=sslcacert=$HOME/ca.crt --setopt=r.username=token \
            --setopt=r.password=$(cat token) --nogpgcheck install tool"
    ));
    world.refuses(&format!("{podman} push app registry.example.org/other:1"), "denied");
    world.refuses(&format!("{twine}/other/"), "403");
    world.refuses(&format!("{WITH_TOKEN} repo delete -y artifacts/yum/shop"), "`delete`");
    world.eventually("gossamer access-token list --output json | jq -ne 'input | .tokens[0].last_used'");
    let id = &world.read("token")[5..21];
    let commits = world.logged("Committed");
    let ours = commits
        .iter()
        .filter(|line| line["token"] == id && line["user"] == "user/ada" && line["client"] == "127.0.0.1:0");
    let mut writers: Vec<_> = ours.map(|line| line["principal"].as_str().unwrap()).collect();
    writers.sort_unstable();
    assert_eq!(writers, ["plugin/pypi", "plugin/yum", "user/ada"]);
    world.sh("curl -f 127.0.0.1:9090/metrics | grep gossamer_access");
    assert_eq!(world.status("", "/metrics"), "404");

    world.sh(&format!(
        "curl -fu any:$(cat token) '{URL}/token?scope=repository:shop/app:pull' | jq -r .token >scoped
        curl -fu any:$(cat token) -X POST {URL}/api/v1/session | jq -r .token >session"
    ));
    let statuses = "for port in 5000 5010; do for file in token scoped session; do
        curl -so /dev/null -w '%{http_code}\\n' -H \"Authorization: $(cat $file)\" 127.0.0.1:$port/v2/shop/app/tags/list; done; done | uniq";
    assert_eq!(world.sh(statuses), "200");
    assert_eq!(world.sh(&format!("gossamer access-token revoke laptop >&2; sleep 2.1; {statuses}")), "401");

    let names = "gossamer repo list --output json | jq -c '[.repositories[].name]'";
    assert_eq!(world.sh(names), json!(["artifacts/pypi/shop", "artifacts/yum/shop", "shop/app"]).to_string());
    world.refuses("gossamer repo delete shop/app", "--yes");
    world.refuses("gossamer repo delete -y yum/sho", "Did you mean yum/shop?");
    world.sh(&format!("gossamer repo delete -y yum/shop; for name in artifacts/pypi/shop shop/app; do {ADMIN} repo delete -y $name; done"));
    assert_eq!(world.sh(names), "[]");
}

#[test]
fn a_token_stays_within_its_scope_and_its_owner_and_survives_a_restore() {
    let Some(world) = World::new(&[]) else { return };
    let mut world = world.with_core("", &["static"]);
    world.sh("echo 1 >a; for name in open secret; do gossamer push static --repo $name a; done
        gossamer access-token create ci --repositories 'artifacts/static/open/**,artifacts/static/new/**' --rights pull,create >token
        gossamer access-token create brief --repositories '**' --ttl 1s >brief");
    world.sh(&format!("{WITH_TOKEN} repo promote static/open static/new; echo 2 >a"));
    for (command, cause) in [
        ("push static --repo open a", "`update`"),
        ("push static --repo secret a", "with this access token"),
        ("repo promote static/secret static/new", "with this access token"),
        ("access-token create more --repositories '**'", "cannot create another"),
        ("access-token create more --repositories '**' --robot ci", "cannot create another"),
        ("access-token list", "403"),
    ] {
        world.refuses(&format!("{WITH_TOKEN} {command}"), cause);
    }
    let seen =
        world.sh(&format!("{WITH_TOKEN} repo list; curl -fu any:$(cat token) 127.0.0.1:5000/v2/_catalog"));
    assert!(seen.contains("static/open/files") && !seen.contains("secret"), "{seen}");
    world.refuses("gossamer access-token create ci --repositories a", "has a token named ci");
    world.sh("for _ in $(seq 8); do gossamer access-token create same --repositories a >>same & done; wait");
    assert_eq!(world.sh("wc -l <same; gossamer access-token list | grep -c same"), "1\n1");
    world.refuses("gossamer access-token create long --repositories a --ttl 367d", "token_days_max");
    let bob = "GOSSAMER_TOKEN=bob:a-long-password gossamer access-token";
    world.refuses(&format!("{bob} revoke $(cut -d_ -f2 token)"), "404");
    world.refuses(&format!("{bob} create a --repositories a --robot ci"), "`administer`");
    let administering =
        format!("GOSSAMER_TOKEN=$({ADMIN} access-token create ops --rights administer) gossamer");
    world.refuses(
        &format!("{administering} access-token create a --repositories a --robot ci"),
        "cannot create another",
    );
    world.refuses(&format!("{bob} list --all"), "403");
    world.refuses(&format!("GOSSAMER_TOKEN=$({bob} create all --repositories '**' --rights '*') gossamer push static --repo bob a"), "user/bob lacks");
    world.eventually("GOSSAMER_TOKEN_FILE=brief gossamer whoami 2>&1 | grep 'brief has expired'");

    world.sh("gossamer backup backups --config core.toml");
    world.fails(HOST, "grep -rq $(cut -d_ -f3 token) core core.log backups");
    world.processes.clear();
    let said = world.sh(
        "mv core/backup.key .; rm -r core admin.token; gossamer restore backups --config core.toml --age-key backup.key",
    );
    assert!(said.contains("Put back") && said.contains("admin.token"), "{said}");
    world.processes.push(world.listen("core", 5000, "gossamer core --config core.toml"));
    world.eventually(&format!("{WITH_TOKEN} whoami | grep user/ada"));
    world.sh(&format!("{ADMIN} user passwd ada --password-file password"));
    world.eventually(&format!("{WITH_TOKEN} whoami 2>&1 | grep 'password of the account has changed'"));

    // A namesake gets no token of a deleted user.
    world.sh(&format!(
        "GOSSAMER_TOKEN=ada:a-long-password gossamer access-token create again --repositories a >token; {WITH_TOKEN} whoami
        {ADMIN} user delete ada; {ADMIN} user create ada --password-file password"
    ));
    world.refuses(&format!("{WITH_TOKEN} whoami"), "401");
}
