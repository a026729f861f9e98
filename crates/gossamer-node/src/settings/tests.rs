//! Which values of the environment are accepted, and which are not.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::*;

fn options(variables: &[(&str, &str)]) -> Result<Options, String> {
    let variable = |name: &str| {
        let found = variables.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| OsString::from(value))
    };
    Options::read(Environment(&variable)).map_err(|error| error.to_string())
}

#[test]
fn what_is_not_said_is_left_open() {
    let options = options(&[("GOSSAMER_LISTEN", "127.0.0.1:7000")]).unwrap();
    assert_eq!(options.listen, Some("127.0.0.1:7000".parse().unwrap()));
    assert!(options.bind.is_none() && options.data.is_none() && options.join.is_none());
}

#[test]
fn an_address_that_is_none_is_refused_by_name() {
    let error = options(&[("GOSSAMER_BIND", "here")]).unwrap_err();
    assert_eq!(error, "GOSSAMER_BIND is not an address and a port");
}

#[test]
fn a_token_is_never_printed() {
    let options = options(&[("GOSSAMER_JOIN", "gossamer1.secret")]).unwrap();
    assert!(!format!("{options:?}").contains("secret"));
}

#[test]
fn the_command_line_goes_before_the_environment() {
    let options = options(&[("GOSSAMER_DATA", "/there")]).unwrap().with(None, Some("/here".into()));
    assert_eq!(options.data, Some("/here".into()));
}

#[test]
fn a_workload_needs_cores_and_a_root_and_has_no_lasting_disk() {
    let pin = "ab".repeat(32);
    let whole = [(TOKEN_FILE, "token"), (CA_PIN, pin.as_str()), (CORES, "mesh, fd00::1,10.0.0.1:7,")];
    let given = options(&whole).unwrap();
    let cores: Vec<_> = given.cores.iter().map(ToString::to_string).collect();
    assert_eq!(cores, ["mesh:5002", "[fd00::1]:5002", "10.0.0.1:7"]);
    assert!(given.is_ephemeral && !options(&[]).unwrap().is_ephemeral);
    for (missing, _) in whole {
        let rest: Vec<_> = whole.into_iter().filter(|(name, _)| *name != missing).collect();
        assert!(options(&rest).unwrap_err().contains(missing), "{missing}");
    }
}

#[test]
fn a_wrong_value_is_refused_by_name() {
    for (name, value) in
        [(CORES, "http://a"), (ADVERTISE, "a:b"), (CA_PIN, "x"), (CA_FILE, "/absent"), (EPHEMERAL, "ja")]
    {
        assert!(options(&[(name, value)]).unwrap_err().starts_with(name), "{name}");
    }
    assert!(options(&[(ADVERTISE, "nat:7000")]).unwrap_err().starts_with("GOSSAMER_BIND"));
}

#[test]
fn the_manual_lists_exactly_the_variables_that_are_read() {
    let read = RefCell::new(BTreeSet::new());
    let record = |name| {
        read.borrow_mut().insert(name);
        None
    };
    assert!(Options::read(Environment(&record)).is_ok());

    let path = "../../docs/reference/settings.md";
    let page = std::fs::read_to_string(path).unwrap();
    let (_, section) = page.split_once("# Variables of plugins, sidecars and agents").unwrap();
    let rows = section.lines().take_while(|line| !line.starts_with('#'));
    let first_cells = rows.filter_map(|row| row.strip_prefix('|')?.split('|').next());
    let listed: BTreeSet<_> = first_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    assert_eq!(listed, read.into_inner());
}
