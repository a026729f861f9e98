//! Tests of connection strings and the settings that they make.

use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::super::settings::Settings;
use super::*;

#[test]
fn a_url_means_the_same_as_its_pairs() {
    for (url, pairs) in [
        ("postgresql://", ""),
        ("postgres://u:p@h:1/d", "user=u password=p host=h port=1 dbname=d"),
        ("postgresql://a:1,[::1]:2,[::2],b/d", "host=a,::1,::2,b port=1,2,, dbname = 'd'"),
        ("postgresql:///d?host=a,b&port=1,2", "host=a port=1 host=b port=2 dbname=d"),
        ("postgresql://%2Frun%2Fpg/d", "host=/run/pg dbname=d"),
        ("postgresql://h/d?host=/run/pg&port=7", "host=/run/pg port=7 dbname=d"),
        (
            "postgresql://h:1/d?user=me@corp&sslrootcert=/ca",
            "host=h port=1 dbname=d user=me@corp sslrootcert=/ca",
        ),
        ("postgresql://u:a/b?c@d@h/d", "user=u password=a/b?c@d host=h dbname=d"),
        ("postgresql://h?options=-c%20a%3Db+c", r"host=h options=-c\ a=b+c"),
    ] {
        assert_eq!(parse(url).unwrap(), parse(pairs).unwrap(), "{url}");
    }
}

#[test]
fn parameters_have_the_names_and_units_of_libpq() {
    let text = "host=a,b port=7 tcp_user_timeout=9000 keepalives_count=3 target_session_attrs=primary gssencmode=disable";
    let settings = Settings::parse(text).unwrap();
    assert_eq!(
        settings.servers.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["a port 7", "b port 7"]
    );
    assert_eq!(settings.driver.get_tcp_user_timeout(), Some(&Duration::from_secs(9)));
    assert_eq!(settings.driver.get_keepalives_retries(), Some(3));
}

#[test]
fn a_mistake_is_named_without_the_password() {
    for (text, expected) in [
        ("postgresql://u:hush@h/d?sslmode=verify", "verify-full"),
        ("postgresql://u:hush@h/d?sslmod=require", "`sslmod`"),
        ("postgresql://u:hush/d", "port"),
        ("mysql://u:hush@h/d?a=b", "postgresql://"),
        ("password=very hush host=h", "key=value"),
        ("password='hush", "closing quote"),
        ("host=a,b,c port=1,2", "for each host"),
        ("target_session_attrs=standby", "primary"),
        ("sslcert=a.pem", "sslkey"),
        ("sslpassword=hush", "unencrypted"),
        ("passfile=a", "password_file"),
    ] {
        let error = Settings::parse(text).err().unwrap();
        assert!(error.contains(expected) && !error.contains("hush"), "{text}: {error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_password_reaches_the_driver_in_every_form(password in r"[ -~é\t]{1,12}") {
        let encoded = utf8_percent_encode(&password, NON_ALPHANUMERIC);
        let urls = [format!("postgres://u:{encoded}@h/d"), format!("postgres://h?password={encoded}")];
        for text in urls.into_iter().chain([pair("password", &password)]) {
            let settings = Settings::parse(&text).unwrap();
            prop_assert_eq!(settings.driver.get_password(), Some(password.as_bytes()));
        }
    }

    #[test]
    fn whatever_parses_can_be_written_as_pairs(text in r"(postgres://|host=)[a1é@:/?&=,%'\\\[\] ]{0,16}") {
        if let Ok(parameters) = parse(&text) {
            let written: String = parameters.iter().map(|(key, value)| pair(key, value)).collect();
            prop_assert_eq!(parse(&written), Ok(parameters));
        }
    }
}
