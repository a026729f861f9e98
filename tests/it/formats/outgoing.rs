//! Upstreams behind a proxy, with passwords, a private authority and client certificates.

use super::World;

#[test]
fn mirrors_use_the_proxy_and_the_authorities_of_their_process_with_their_own_logins_and_keep_the_guard() {
    let Some(world) = World::new(&["tinyproxy", "rsync", "createrepo_c"]) else { return };
    world.write("proxy.conf", "Port 3128\nListen 127.0.0.1\nBasicAuth eve proxy-secret\nLogLevel Connect\n");
    world.write("upstream.password", "\u{feff}the-secret\r\n");
    world.write(
        "env",
        "export GOSSAMER_EGRESS_ALLOW=127.0.0.1 GOSSAMER_EGRESS_CERTS=$HOME/certs \
        HTTPS_PROXY=http://eve:proxy-secret@127.0.0.1:3128 NO_PROXY=registry.example.org\n",
    );
    world.sh("d=certs/mirror.example.org:8443; mkdir -p $d certs/registry.example.org; cp ca.crt certs/registry.example.org; cp ca.crt $d");
    let _proxy = world.listen("proxy", 3128, "tinyproxy -d -c proxy.conf");
    let _strict = world.listen("strict", 8443, "socat openssl-listen:8443,reuseaddr,fork,backlog=64,cert=server.crt,key=server.key,cafile=ca.crt tcp:127.0.0.1:8000");
    let world = world.with_web().with_rsync().with_core("", &["yum", "mirror"]);
    world.rpm("www/rpms", "a", "1.0");
    world.sh("createrepo_c www/rpms");
    let set = |server: &str| format!("gossamer repo set yum/os --upstream {server}/rpms");
    let sync = |server: &str| format!("{}; gossamer yum sync os", set(server));
    let present = |name: &str| {
        let certificate = format!("--upstream-certificate {name}.crt --upstream-key {name}.key");
        world.sh(&format!("{} {certificate}", set("https://mirror.example.org:8443")));
    };
    let log_in = "gossamer repo set mirror/os --upstream rsync://mirror.example.org/private \
        --upstream-user bob --upstream-password-file upstream.password";

    present("server");
    world.sh("gossamer yum sync os");
    // A new client certificate holds without a restart, and this one is not trusted.
    world.sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout other.key -out other.crt");
    present("other");
    world.eventually("! gossamer yum sync os 2>said && grep mirror.example.org said");
    world.sh(&sync("https://registry.example.org"));
    world.sh(&format!("{log_in}; gossamer mirror sync os"));
    world.refuses(&sync("https://mirror.example.org"), "GOSSAMER_EGRESS_CERTS");
    world.refuses(&sync("https://registry.example.org:8443"), "registry.example.org");
    world.refuses(&sync("https://127.0.0.2:8443"), "is loopback");

    let proxied = world.read("proxy.log");
    assert!(
        proxied.contains("CONNECT mirror.example.org:8443")
            && proxied.contains("CONNECT mirror.example.org:873"),
        "{proxied}"
    );
    assert!(!proxied.contains("registry.example.org") && !proxied.contains("127.0.0.2"), "{proxied}");
    assert!(!(world.read("yum.log") + &world.read("mirror.log")).contains("secret"));
    world.sh(&format!("echo another-secret >upstream.password; {log_in}"));
    world.eventually("gossamer mirror sync os 2>&1 | grep 'auth failed'");
}
