//! Logins and client certificates that are bound to repositories.

use serde_json::Value;

use super::{CORE, World};

/// Serves `www` to the user `bob`, as a registry with tokens below `/v2`, and redirects `/moved` to its other name.
const UPSTREAM: &str = r#"
import base64, http.server
LOGIN = 'Basic ' + base64.b64encode(b'bob:the-secret').decode()
class Handler(http.server.SimpleHTTPRequestHandler):
    def answer(self, status, body=b'', **headers):
        self.send_response(status)
        for name, value in {**headers, 'Content_Length': len(body)}.items():
            self.send_header(name.replace('_', '-'), value)
        self.end_headers()
        self.wfile.write(body)
    def send_head(self):
        given = self.headers['Authorization']
        if self.path.startswith('/moved/'):
            return self.answer(302, Location='http://mirror.example.org:8001' + self.path[6:])
        if self.path.startswith('/token'):
            return self.answer(200, b'{"token":"%s"}' % (b'of-bob' if given == LOGIN else b'anonymous'))
        if self.path.startswith('/v2/'):
            if given == 'Bearer of-bob':
                return self.answer(200, b'{"tags":["1"]}')
            return self.answer(401, WWW_Authenticate='Bearer realm="http://registry.example.org:8001/token"')
        if given == LOGIN or self.path.startswith('/open/'):
            return super().send_head()
        self.answer(401)
server = http.server.ThreadingHTTPServer(('127.0.0.1', 8001), lambda *all: Handler(*all, directory='www'))
server.serve_forever()
"#;

const NETRC: &str = "\u{feff}machine mirror.example.org login bob password the-secret\r
  repositories artifacts/*/ours/**,hub/library/**\r
machine mirror.example.org login bob password old-secret repositories artifacts/yum/stale\r
machine common.example.org login bob password common-secret\r
machine slip.example.org login bob password slip-secret repositorys artifacts/yum/ours\r
";

const URL: &str = "http://mirror.example.org:8001";

fn withheld(repository: &str) -> String {
    format!("a login for mirror.example.org was withheld from {repository}, because it is bound")
}

#[test]
fn only_the_repositories_of_a_binding_get_its_login_or_certificate_and_doctor_names_the_unbound() {
    // `doctor` reports a node whose timers are late.
    gossamer_tests::running::alone();
    let Some(world) = World::new(&["rsync", "createrepo_c", "ostree"]) else { return };
    world.write("upstream.py", UPSTREAM);
    world.write("netrc", NETRC);
    world.sh("echo 'export GOSSAMER_NETRC=$HOME/netrc GOSSAMER_EGRESS_CERTS=$HOME/certs' >>env
        for d in certs/registry.example.org:8443 certs/common.example.org; do mkdir -p $d; cp server.crt $d/own.cert; cp server.key $d/own.key; done
        printf '# The team\\r\\nartifacts/yum/ours\\r\\n' >certs/registry.example.org:8443/repositories");
    world.rpm("www/rpms", "a", "1.0");
    world.wheel("www/simple/app", "app", "1.0");
    world.write("www/open/mirrorlist", format!("{URL}/rpms\n"));
    world.sh("createrepo_c www/rpms; ostree init --repo=www/ostree --mode=archive
        ostree commit --repo=www/ostree -b stable www/open; ostree summary --repo=www/ostree -u");
    let _upstream = world.listen("upstream", 8001, "python3 upstream.py");
    let _strict = world.listen("strict", 8443, "socat openssl-listen:8443,reuseaddr,fork,backlog=64,cert=server.crt,key=server.key,cafile=ca.crt tcp:127.0.0.1:8000");
    let cache = format!(
        "caches = [{{ prefix = 'hub', url = '{URL}', allow = ['127.0.0.1'], default_namespace = 'library' }}]"
    );
    let world = world.with_web().with_rsync().with_core(&cache, &["yum", "mirror", "ostree", "pypi"]);
    names_what_is_unbound_or_invalid(&world);

    // The bound repository comes first, so that its connections and tokens are there to be taken.
    let yum = |url: &str| format!("gossamer yum mirror $r {url}; gossamer yum sync $r");
    let tree =
        |url: &str| format!("gossamer mirror set $r {url}; gossamer mirror plan $r; gossamer mirror sync $r");
    for (plugin, sync) in [
        ("yum", yum(&format!("{URL}/rpms"))),
        ("yum", yum("http://registry.example.org:8001/moved/rpms")),
        ("yum", yum("http://registry.example.org:8001/open/mirrorlist")),
        ("mirror", tree(&format!("{URL}/simple/"))),
        ("mirror", tree("rsync://mirror.example.org/private/open")),
        ("ostree", format!("gossamer ostree mirror $r {URL}/ostree --no-gpg-verify")),
        (
            "pypi",
            format!(
                "gossamer pypi upstream $r {URL}/simple/; curl -sSL --fail-with-body {CORE}/artifacts/pypi/$r/simple/app/app-1.0-py3-none-any.whl -o got || ! cat got >&2"
            ),
        ),
    ] {
        world.sh(&format!("r=ours; {sync}"));
        world.refuses(&format!("r=theirs; {sync}"), &withheld(&format!("artifacts/{plugin}/theirs")));
    }
    world.refuses(&format!("r=stale; {}", yum(&format!("{URL}/rpms"))), "401 Unauthorized for");
    let sync = yum("https://registry.example.org:8443/rpms");
    world.sh(&format!("r=ours; {sync}"));
    world.refuses(&format!("r=theirs; {sync}"), "certificate for registry.example.org:8443 was withheld");

    // Both names are library/app at the upstream.
    let manifest = |name: &str| format!("curl -sS --fail-with-body {CORE}/v2/hub/{name}/manifests/1 >&2");
    assert!(world.get("/v2/hub/library/app/tags/list").contains(r#"["1"]"#));
    world.refuses(&manifest("app"), &withheld("hub/app"));
    world.refuses(&format!("gossamer import {URL}"), &withheld("a request that is for no repository"));
    world
        .sh(&format!("tail -c +4 netrc | tr -d '\\r' >plain; curl -f --netrc-file plain {URL}/rpms/ -o got"));

    let page = world.fails(super::HOST, "GOSSAMER_TOKEN_FILE=admin.token gossamer doctor");
    assert!(page.contains("upstream-failing") && !page.contains("secret"), "{page}");
    world.sh("sed -i 's|,hub/library/..||' netrc");
    world.refuses(&manifest("library/app"), &withheld("hub/library/app"));
    assert!(!world.sh("cat core.log yum.log mirror.log ostree.log pypi.log").contains("-secret"));
}

fn names_what_is_unbound_or_invalid(world: &World) {
    let doctor = "GOSSAMER_TOKEN_FILE=admin.token gossamer doctor";
    world.eventually(&format!("{doctor} >page; {doctor} --output json >page.json"));
    let page = world.read("page");
    assert!(page.contains("There are warnings.") && page.contains("login-unbound (warning)"), "{page}");
    assert!(!page.contains("secret") && !page.contains("mirror.example.org"), "{page}");
    let answer: Value = serde_json::from_str(&world.read("page.json")).unwrap();
    let [invalid, unbound] = &answer["warnings"].as_array().unwrap()[..] else { panic!("{answer}") };
    assert_eq!(invalid["cause"], "login-invalid");
    assert_eq!(unbound["nodes"].as_array().unwrap().len(), 5, "four plugins and the core");
    for (warning, line, start) in [
        (invalid, 0, "the login for slip.example.org (line 5)"),
        (unbound, 0, "the login for common.example.org (line 4)"),
        (unbound, 1, "the client certificate for common.example.org"),
    ] {
        assert!(warning["evidence"][line].as_str().unwrap().starts_with(start), "{warning}");
    }
}
