//! Tests of whom a core believes about a client.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const PROXY: &str = "10.0.0.1:1";
const STRANGER: &str = "192.0.2.9:1";

fn hop(peer: &str, public_url: Option<&str>) -> Hop {
    let public_url = public_url.map(|url| url.to_owned().try_into().unwrap());
    let realm = PublicUrl::at("realm.test", true);
    let proxies = Proxies { public_url, trusted: vec!["10.0.0.0/8".parse().unwrap()], realm };
    Arc::new(proxies).hop(peer.parse::<SocketAddr>().unwrap().ip()).unwrap()
}

fn headers(lines: &str) -> HeaderMap {
    let pairs = lines.split('|').filter_map(|line| line.split_once(' '));
    pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}

#[test]
fn the_client_is_the_nearest_address_that_is_not_trusted() {
    for (peer, lines, expected) in [
        (PROXY, "", PROXY),
        (STRANGER, "x-forwarded-for 192.0.2.1", STRANGER),
        (PROXY, "x-forwarded-for 1.1.1.1, 192.0.2.1, 10.0.0.2", "192.0.2.1:0"),
        (PROXY, "x-forwarded-for 1.1.1.1|x-forwarded-for 192.0.2.1:77", "192.0.2.1:77"),
        ("[::ffff:10.0.0.1]:1", "x-forwarded-for 2001:db8::1", "[2001:db8::1]:0"),
        (PROXY, "x-forwarded-for 1.1.1.1, unknown", PROXY),
        (PROXY, "forwarded for=1.1.1.1|x-forwarded-for 192.0.2.1", "192.0.2.1:0"),
        (PROXY, "forwarded for=1.1.1.1, proto=https;For=\"[2001:db8::1]\"", "[2001:db8::1]:0"),
        (PROXY, "forwarded for=1.1.1.1, proto=https", PROXY),
    ] {
        assert_eq!(
            hop(peer, None).client(peer.parse().unwrap(), &headers(lines)).to_string(),
            expected,
            "{lines}"
        );
    }
}

#[test]
fn nothing_that_a_client_sends_hides_what_the_proxy_appends() {
    let pieces: [&[u8]; 7] = [b",", b" ", b"\"", b"\xff", b"10.0.0.3", b"1.1.1.1", b";for="];
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..2000 {
        let mut value: Vec<u8> = (0..6).flat_map(|_| pieces[random.random_range(0..7)]).copied().collect();
        value.extend(b", 192.0.2.1");
        let headers = HeaderMap::from_iter([("x-forwarded-for".parse().unwrap(), value.try_into().unwrap())]);
        assert_eq!(hop(PROXY, None).client(PROXY.parse().unwrap(), &headers).to_string(), "192.0.2.1:0");
    }
}

#[test]
fn the_url_is_the_public_one_or_what_a_trusted_proxy_says() {
    let public = Some("https://r.test:8443");
    let told = "x-forwarded-proto https|x-forwarded-host told.test";
    for (peer, public_url, host, lines, expected) in [
        (PROXY, public, "127.0.0.1:5000", told, public),
        (STRANGER, public, "R.test", told, public),
        (STRANGER, public, "core:5000", told, None),
        (PROXY, public, "mounted.test", "", Some("https://mounted.test")),
        (PROXY, None, "core:5000", told, Some("https://told.test")),
        (PROXY, None, "core:5000", "forwarded proto=https;host=\"a.test:1\"", Some("https://a.test:1")),
        (PROXY, None, "core:5000", "x-forwarded-host a\"/b", None),
        (STRANGER, None, "realm.test", "", Some("https://realm.test")),
    ] {
        let seen = PublicUrl::at(host, false).unwrap();
        let used = hop(peer, public_url).used_url(&seen, &headers(lines), host == "mounted.test");
        assert_eq!(used.map(|url| url.to_string()).as_deref(), expected, "{peer} {host} {lines}");
    }
    for text in
        ["r.test", "r.test:5000", "ftp://r.test", "https://r.test/a", "https://a@r.test", "https://r.test?a"]
    {
        assert!(PublicUrl::try_from(text.to_owned()).is_err(), "{text}");
    }
}
