//! Everything that only this process can reach is forbidden, in any notation.

use super::*;

fn check(address: &str) -> Result<(), &'static str> {
    Guard::default().check(address.parse().unwrap()).map_err(|forbidden| forbidden.kind)
}

#[test]
fn the_world_passes() {
    for address in ["1.1.1.1", "93.184.216.34", "2606:4700::1111", "64:ff9b::1.1.1.1", "::ffff:8.8.8.8"] {
        assert_eq!(check(address), Ok(()), "{address}");
    }
}

#[test]
fn what_is_near_is_forbidden() {
    for address in [
        "127.0.0.1",
        "127.255.0.9",
        "0.0.0.0",
        "0.1.2.3",
        "10.0.0.1",
        "172.16.0.1",
        "172.31.255.255",
        "192.168.1.1",
        "169.254.169.254",
        "169.254.170.2",
        "100.64.0.1",
        "100.100.100.200",
        "192.0.0.192",
        "198.18.0.1",
        "224.0.0.1",
        "239.255.255.255",
        "255.255.255.255",
        "168.63.129.16",
        "::1",
        "::",
        "fe80::1",
        "fec0::1",
        "fc00::1",
        "fd00:ec2::254",
        "ff02::1",
        "2001::1",
        "2001:db8::1",
    ] {
        assert!(check(address).is_err(), "{address}");
    }
}

#[test]
fn an_address_within_an_address_is_judged_as_itself() {
    for address in [
        "::ffff:127.0.0.1",
        "::ffff:169.254.169.254",
        "64:ff9b::10.0.0.1",
        "2002:7f00:0001::",
        "2002:c0a8:0101::1",
        "::127.0.0.1",
        "64:ff9b:1::1",
    ] {
        assert!(check(address).is_err(), "{address}");
    }
}

#[test]
fn edges_of_ranges_are_exact() {
    for address in
        ["9.255.255.255", "11.0.0.0", "172.15.255.255", "172.32.0.0", "100.63.255.255", "100.128.0.0"]
    {
        assert_eq!(check(address), Ok(()), "{address}");
    }
}

#[test]
fn what_the_operator_names_passes_and_nothing_beside_it() {
    let network = |text: &str| text.parse::<Network>().unwrap();
    let guard = Guard::allowing([network("127.0.0.1"), network("10.1.0.0/16"), network("fd00::/8")]);
    for allowed in ["127.0.0.1", "10.1.255.1", "fd00::7", "::ffff:10.1.0.1"] {
        assert_eq!(guard.check(allowed.parse().unwrap()), Ok(()), "{allowed}");
    }
    for forbidden in ["127.0.0.2", "10.2.0.1", "fc00::7", "169.254.169.254"] {
        assert!(guard.check(forbidden.parse().unwrap()).is_err(), "{forbidden}");
    }
}

#[test]
fn a_network_is_an_address_and_a_length() {
    for text in ["0.0.0.0/0", "::/0", "10.0.0.0/8", "10.1.2.3", "10.1.2.3/32", "::1/128"] {
        assert!(text.parse::<Network>().is_ok(), "{text}");
    }
    for text in ["", "10.0.0.0/33", "10.0.0.1/8", "::1/129", "::1/64", "example.org", "10.0.0.0/", "1.2.3/8"]
    {
        assert_eq!(text.parse::<Network>(), Err(InvalidNetwork), "{text}");
    }
    let everything: Network = "0.0.0.0/0".parse().unwrap();
    assert!(everything.contains("255.1.2.3".parse().unwrap()));
    assert!(!everything.contains("::1".parse().unwrap()));
}
