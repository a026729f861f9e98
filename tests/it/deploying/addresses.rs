//! DNS names, networks that come late, addresses that change, and IPv6 alone.

use gossamer_tests::process::Process;
use gossamer_tests::site::Site;

use super::{CURL, core, site};

const NAMED: &str = "cluster.advertise = 'core.test:5002'";

fn plugin(site: &Site, environment: &str) -> Process {
    let run = "gossamer plugin run static --join-file token --data plugin";
    site.start(
        "plugin",
        "plugin.log",
        &format!("exec env GOSSAMER_HEALTH=localhost:9100 {environment} {run}"),
    )
}

/// Returns how long it took until an upload through the plugin succeeded.
fn works(site: &Site) -> std::time::Duration {
    let began = std::time::Instant::now();
    site.until("core", &format!("{CURL} -m 2 -X PUT -d text 127.0.0.1:5000/artifacts/static/docs/file/a"));
    began.elapsed()
}

fn readdress(site: &Site, host: &str, address: &str) {
    site.run(host, &format!("ip address flush dev eth0 scope global; ip address add {address} dev eth0"));
}

#[test]
fn a_mesh_heals_when_every_address_changes_while_it_runs_and_while_it_is_down() {
    let Some(site) = site(&["core", "plugin"], &[]) else { return };
    let move_to = |network: &str| {
        readdress(&site, "core", &format!("{network}.1/24"));
        readdress(&site, "plugin", &format!("{network}.2/24"));
        site.name(&[("core.test", format!("{network}.1"))]);
    };
    move_to("10.1.0");
    let first = core(&site, "core", NAMED);
    site.run("core", "gossamer token create --plugin static >token");
    let running = (first, plugin(&site, ""));
    works(&site);
    move_to("10.2.0");
    println!("healed after {:?}", works(&site));
    drop(running);
    move_to("10.3.0");
    let _running = (plugin(&site, ""), core(&site, "core", NAMED));
    println!("healed after {:?}", works(&site));
    site.until("plugin", "curl -sf localhost:9100/readyz");
}

#[test]
fn a_plugin_waits_for_its_network_and_its_name_and_is_not_ready_while_it_is_cut_off() {
    let Some(site) = site(&["core", "plugin"], &[]) else { return };
    site.name(&[("core.test", site.net.address("core").to_string())]);
    let _core = core(&site, "core", NAMED);
    site.run("core", "gossamer token create --plugin static >token");
    site.run("plugin", "ip address flush dev eth0");
    let _plugin = plugin(&site, "GOSSAMER_ADVERTISE=plugin.test");
    site.until("plugin", "curl -s localhost:9100/readyz | grep '^.-. serving: waits'");
    // The first address is the one that the route would choose.
    site.run("plugin", "ip address add 10.77.0.2/24 dev eth0; ip address add 10.77.0.9/24 dev eth0");
    site.until("plugin", "grep 'cannot resolve plugin.test' plugin.log");
    site.name(&[
        ("core.test", site.net.address("core").to_string()),
        ("plugin.test", "10.77.0.9".to_owned()),
    ]);
    works(&site);
    site.run("core", "gossamer mesh members | grep 10.77.0.9");
    site.until("plugin", "curl -sf localhost:9100/readyz");
    site.run("plugin", "ip link set eth0 down");
    site.until("plugin", "[ $(curl -so /dev/null -w '%{http_code}' localhost:9100/readyz) = 503 ]");
    site.run("plugin", "ip link set eth0 up");
    site.until("plugin", "curl -sf localhost:9100/readyz");
}

#[test]
fn a_mesh_runs_where_there_is_only_ipv6() {
    let Some(site) = site(&["core", "plugin"], &[]) else { return };
    readdress(&site, "core", "fd00::1/64 nodad");
    readdress(&site, "plugin", "fd00::2/64 nodad");
    site.name(&[("core.test", "fd00::1".to_owned())]);
    let _core = core(&site, "core", "listen = '0.0.0.0:5000'\ncluster.seeds = ['core.test:5002']");
    site.run("core", "gossamer token create --plugin static >token");
    let _plugin = plugin(&site, "GOSSAMER_LISTEN=0.0.0.0:5001 GOSSAMER_BIND=0.0.0.0:5002");
    works(&site);
    assert_eq!(site.run("plugin", &format!("{CURL} core.test:5000/artifacts/static/docs/file/a")), "text");
}
