//! Sinks that are valid on their own may conflict with each other.

use super::*;

fn parse(text: &str) -> Config {
    #[derive(Deserialize)]
    struct File {
        nats: Vec<NatsConfig>,
    }
    Config { nats: toml::from_str::<File>(text).unwrap().nats }
}

fn check(text: &str) -> Result<(), InvalidSinks> {
    parse(text).check()
}

const BUS: &str = "[[nats]]\nname = \"ci\"\nurl = \"nats://x\"\n";

#[test]
fn names_are_unique() {
    assert_eq!(check(BUS), Ok(()));
    assert_eq!(check(&format!("{BUS}{BUS}")), Err(InvalidSinks::SameName("ci".parse().unwrap())));
}

#[test]
fn a_certificate_needs_its_key() {
    let half = "[[nats]]\nname = \"bus\"\nurl = \"tls://x\"\ncertificate_file = \"c\"\n";
    assert_eq!(check(half), Err(InvalidSinks::HalfACertificate("bus".parse().unwrap())));
}

#[test]
fn no_time_is_a_mistake() {
    assert_eq!(check(&format!("{BUS}timeout_ms = 0\n")), Err(InvalidSinks::NoTime("ci".parse().unwrap())));
}

/// The tables at the end of the shipped example, without the first `#` of each line.
#[test]
fn the_example_is_understood_and_names_every_key() {
    let example = include_str!("../../../../../config/core.toml");
    let tables = &example[example.find("# [[nats]]").unwrap()..];
    let lines: Vec<_> = tables.lines().map(|line| line.strip_prefix("# ").unwrap_or(line)).collect();
    let config = parse(&lines.join("\n"));
    assert_eq!(config.check(), Ok(()));
    assert_eq!(config.nats.len(), 1);
    for key in
        format!("{config:#?}").lines().filter_map(|line| line.trim().split_once(": ")).map(|pair| pair.0)
    {
        assert!(tables.contains(&format!("{key} =")) || key == "nats", "{key} is not shown");
    }
}
