//! Upstreams behind a proxy, with passwords, a private authority and client certificates.

use super::World;

#[test]
fn mirrors_use_the_proxy_the_certificates_and_the_passwords_of_their_process_and_keep_the_guard() {
    let Some(world) = World::new(&["tinyproxy", "rsync", "createrepo_c"]) else { return };
    world.write("proxy.conf", "Port 3128\nListen 127.0.0.1\nBasicAuth eve proxy-secret\nLogLevel Connect\n");
    world.write(
        "netrc",
        "\u{feff}# upstreams\r\nmachine mirror.example.org\r\n  login bob\r\n  password \"the-secret\"\r\n  repositories **\r\n",
    );
    world.write(
        "env",
        "export GOSSAMER_EGRESS_ALLOW=127.0.0.1 GOSSAMER_EGRESS_CERTS=$HOME/certs GOSSAMER_NETRC=$HOME/netrc \
        HTTPS_PROXY=http://eve:proxy-secret@127.0.0.1:3128 NO_PROXY=registry.example.org\n",
    );
    world.sh("d=certs/mirror.example.org:8443; mkdir -p $d certs/registry.example.org; cp ca.crt certs/registry.example.org; cp ca.crt $d; cp server.crt $d/own.cert; cp server.key $d/own.key; echo '**' >$d/repositories");
    let _proxy = world.listen("proxy", 3128, "tinyproxy -d -c proxy.conf");
    let _strict = world.listen("strict", 8443, "socat openssl-listen:8443,reuseaddr,fork,backlog=64,cert=server.crt,key=server.key,cafile=ca.crt tcp:127.0.0.1:8000");
    let world = world.with_web().with_rsync().with_core("", &["yum", "mirror"]);
    world.rpm("www", "a", "1.0");
    world.sh("createrepo_c www");
    let sync = |url: &str| format!("gossamer yum mirror os {url}; gossamer yum sync os");

    world.sh(&sync("https://mirror.example.org:8443"));
    world.sh(&sync("https://registry.example.org"));
    world.sh("gossamer mirror set os rsync://mirror.example.org/private; gossamer mirror sync os");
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
    // A new client certificate holds without a restart, and this one is not trusted.
    world.sh("cd certs/mirror*; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout own.key -out own.cert");
    world.refuses(&sync("https://mirror.example.org:8443"), "mirror.example.org");
    world.refuses("sed -i s/the-/another-/ netrc; gossamer mirror sync os", "auth failed");
}
