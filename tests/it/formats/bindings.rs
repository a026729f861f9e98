//! Logins and client certificates serve only the repository that has them, and those of a process serve none.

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

/// It has the right password, so a repository that took it would get in.
const NETRC: &str = "\u{feff}machine mirror.example.org\r\n  login bob\r\n  password \"the-secret\"\r\n";

const URL: &str = "http://mirror.example.org:8001";
const STRICT: &str = "https://registry.example.org:8443";
const LOGIN: &str = "--upstream-user bob --upstream-password-file upstream.password";
const ADMIN: &str = "GOSSAMER_TOKEN_FILE=admin.token gossamer";

fn withheld(repository: &str) -> String {
    format!("was withheld from {repository}, because a repository takes logins only from its settings")
}

#[test]
fn a_repository_gets_only_its_own_logins_and_certificates_and_doctor_names_those_of_a_process() {
    // `doctor` reports a node whose timers are late.
    gossamer_tests::running::alone();
    let Some(world) = World::new(&["rsync", "createrepo_c", "ostree"]) else { return };
    world.write("upstream.py", UPSTREAM);
    world.write("netrc", NETRC);
    world.write("upstream.password", "the-secret\n");
    world.sh("echo 'export GOSSAMER_NETRC=$HOME/netrc GOSSAMER_EGRESS_CERTS=$HOME/certs' >>env
        d=certs/registry.example.org:8443; mkdir -p $d; cp server.crt $d/own.cert; cp server.key $d/own.key");
    world.rpm("www/rpms", "a", "1.0");
    world.wheel("www/simple/app", "app", "1.0");
    world.write("www/open/mirrorlist", format!("{URL}/rpms\n"));
    world.sh("createrepo_c www/rpms; ostree init --repo=www/ostree --mode=archive
        ostree commit --repo=www/ostree -b stable www/open; ostree summary --repo=www/ostree -u");
    let _upstream = world.listen("upstream", 8001, "python3 upstream.py");
    let _strict = world.listen("strict", 8443, "socat openssl-listen:8443,reuseaddr,fork,backlog=64,cert=server.crt,key=server.key,cafile=ca.crt tcp:127.0.0.1:8000");
    let world = world.with_web().with_rsync().with_core("", &["yum", "mirror", "ostree", "pypi"]);
    // A core fetches for repositories only once it has a cache.
    world.sh(&format!("{ADMIN} repo set ours --upstream {URL} --upstream-allow 127.0.0.1 {LOGIN}"));
    doctor_names_the_logins_of_processes(&world);
    each_format_logs_in(&world);
    a_login_for_another_server_serves_a_redirect_and_a_link(&world);
    a_cache_of_images_logs_in(&world);
    the_logins_of_a_process_serve_requests_for_no_repository(&world);

    let page = world.fails(super::HOST, &format!("{ADMIN} doctor"));
    assert!(page.contains("upstream-failing") && !page.contains("secret"), "{page}");
    assert!(!world.sh("cat core.log yum.log mirror.log ostree.log pypi.log").contains("-secret"));
}

fn doctor_names_the_logins_of_processes(world: &World) {
    world.eventually(&format!("{ADMIN} doctor >page; {ADMIN} doctor --output json >page.json"));
    let page = world.read("page");
    assert!(page.contains("There are warnings.") && page.contains("login-unused (warning)"), "{page}");
    assert!(!page.contains("secret"), "{page}");
    let answer: Value = serde_json::from_str(&world.read("page.json")).unwrap();
    let [unused] = &answer["warnings"].as_array().unwrap()[..] else { panic!("{answer}") };
    assert_eq!(unused["nodes"].as_array().unwrap().len(), 5, "four plugins and the core");
    let evidence = unused["evidence"][0].as_str().unwrap();
    assert!(evidence.starts_with("the login for mirror.example.org (line 1)"), "{unused}");
}

fn each_format_logs_in(world: &World) {
    let tree = "gossamer mirror plan $r; gossamer mirror sync $r";
    let wheel = format!(
        "curl -sSL --fail-with-body {CORE}/artifacts/pypi/$r/simple/app/app-1.0-py3-none-any.whl -o got || ! cat got >&2"
    );
    let certificate = "--upstream-certificate server.crt --upstream-key server.key";
    let cases = [
        ("yum", format!("{URL}/rpms"), LOGIN, "gossamer yum sync $r"),
        ("yum", format!("{STRICT}/rpms"), certificate, "gossamer yum sync $r"),
        ("mirror", format!("{URL}/simple/"), LOGIN, tree),
        ("mirror", "rsync://mirror.example.org/private/open".to_owned(), LOGIN, tree),
        ("ostree", format!("{URL}/ostree --option no_gpg_verify=true"), LOGIN, "gossamer ostree sync $r"),
        ("pypi", format!("{URL}/simple/"), LOGIN, &wheel),
    ];
    for (number, (plugin, upstream, login, fetch)) in cases.iter().enumerate() {
        let set = format!("gossamer repo set {plugin}/$r --upstream {upstream}");
        // The repository with the login comes first, so that its connections are there to be taken.
        world.sh(&format!("r=ours-{number}; {set} {login}; {fetch}"));
        world.sh(&format!("r=theirs-{number}; {set}"));
        let cause = withheld(&format!("artifacts/{plugin}/theirs-{number}"));
        world.refuses(&format!("r=theirs-{number}; {fetch}"), &cause);
    }
    world.sh(&format!(
        "echo old-secret | gossamer repo set yum/stale --upstream {URL}/rpms --upstream-user bob --upstream-password-file -"
    ));
    world.refuses("gossamer yum sync stale", "401 Unauthorized for");

    // The plugin itself may reach only 127.0.0.1.
    let near = format!("{ADMIN} repo set mirror/$r --upstream rsync://127.0.0.2/private/open {LOGIN}");
    world.sh(&format!("r=allowed; {near} --upstream-allow 127.0.0.2; {tree}"));
    world.refuses(&format!("r=barred; {near}; {tree}"), "is loopback");
}

fn a_login_for_another_server_serves_a_redirect_and_a_link(world: &World) {
    for (name, path) in [("moved", "moved/rpms"), ("listed", "open/mirrorlist")] {
        let set = format!("gossamer repo set yum/$r --upstream http://registry.example.org:8001/{path}");
        world.sh(&format!(
            "r={name}; {set}; gossamer repo set yum/$r --login-for {URL} {LOGIN}; r={name}-theirs; {set} {LOGIN}"
        ));
        world.eventually(&format!("gossamer yum sync {name}"));
        // It gets neither the other repository's login, nor its own for the first server.
        let cause = withheld(&format!("artifacts/yum/{name}-theirs"));
        world.refuses(&format!("gossamer yum sync {name}-theirs"), &cause);
    }
    let shown = world.sh("gossamer repo show yum/moved; gossamer repo show yum/moved --output json");
    assert!(shown.contains("logins") && shown.contains(URL) && !shown.contains("the-secret"), "{shown}");
    world.sh(&format!("gossamer repo set yum/moved --login-for {URL} --no-upstream-login"));
    world.eventually("gossamer yum sync moved 2>&1 | grep '401 Unauthorized'");
}

/// The upstream's token for `bob` is there to be taken, since both caches ask for the same name.
fn a_cache_of_images_logs_in(world: &World) {
    world.sh(&format!("{ADMIN} repo set theirs --upstream {URL} --upstream-allow 127.0.0.1"));
    assert!(world.get("/v2/ours/library/app/tags/list").contains(r#"["1"]"#));
    let manifest = |name: &str| format!("curl -sS --fail-with-body {CORE}/v2/{name}/manifests/1 >&2");
    world.refuses(&manifest("theirs/library/app"), &withheld("theirs/library/app"));
    world.sh(&format!("{ADMIN} repo set ours --no-upstream-login"));
    world.refuses(&manifest("ours/library/app"), &withheld("ours/library/app"));
}

fn the_logins_of_a_process_serve_requests_for_no_repository(world: &World) {
    for (name, url, variable) in
        [("login", URL, "GOSSAMER_NETRC"), ("certificate", STRICT, "GOSSAMER_EGRESS_CERTS")]
    {
        let provider = format!("providers: [{{ type: url, name: web, url: '{url}' }}]");
        let plugin = "plugins: [{ provider: web, output: tool, path: rpms/repodata/repomd.xml }]";
        world.write(
            format!("{name}/plugins.yaml"),
            format!("plugins:\n  install_location: plugins\n  {provider}\n  {plugin}"),
        );
        let install = format!("cd {name}; gossamer plugin install -c plugins.yaml");
        world.fails(super::HOST, &format!(". ./env; unset {variable}; {install}"));
        world.sh(&install);
    }
}
