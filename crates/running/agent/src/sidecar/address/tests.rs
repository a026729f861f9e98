//! Checks that plain HTTP stays on the machine.

use super::{Address, InvalidAddress};

#[test]
fn a_program_listens_on_loopback_or_on_a_socket() {
    for (text, shown) in [
        ("127.0.0.1:8080", "http://127.0.0.1:8080"),
        ("http://127.0.0.1:8080/", "http://127.0.0.1:8080"),
        ("localhost:80", "http://127.0.0.1:80"),
        ("[::1]:9000", "http://[::1]:9000"),
        ("unix:/run/notes.sock", "unix:/run/notes.sock"),
    ] {
        assert_eq!(text.parse::<Address>().unwrap().to_string(), shown);
    }
}

#[test]
fn what_others_could_read_is_refused() {
    assert!(matches!("10.0.0.7:80".parse::<Address>(), Err(InvalidAddress::NotLoopback(_))));
    assert!(matches!("0.0.0.0:80".parse::<Address>(), Err(InvalidAddress::NotLoopback(_))));
    assert!(matches!(
        format!("unix:/{}", "x".repeat(107)).parse::<Address>(),
        Err(InvalidAddress::TooLong(_))
    ));
    for text in ["", "unix:", "example.org:80", "8080"] {
        assert!(matches!(text.parse::<Address>(), Err(InvalidAddress::Unreadable(_))), "{text:?}");
    }
}
