//! What the parameters of a connection string mean. Each one is honoured or refused.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use tokio_postgres::Config;

use super::conninfo::{self, Parameters};
use crate::outage::describe;

/// The timeout for connecting to one address, login included, unless the URL sets one.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// How long bytes may remain unacknowledged before a connection counts as lost, unless the URL sets another limit.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(20);

const DEFAULT_HOST: &str = "/var/run/postgresql";
const DEFAULT_PORT: u16 = 5_432;

/// Parameters that the driver does not know, with the values that describe what a core does anyway.
const FIXED: [(&str, &[&str]); 7] = [
    ("target_session_attrs", &["primary", "read-write", "any"]),
    ("gssencmode", &["disable", "prefer"]),
    ("client_encoding", &["UTF8", "UTF-8", "auto"]),
    ("sslcompression", &["0"]),
    ("sslcertmode", &["allow"]),
    ("ssl_max_protocol_version", &["TLSv1.3"]),
    ("ssl", &["true"]),
];

/// Parameters of libpq that are refused, with what to do instead.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("passfile", "set password_file"),
    ("service", "write its parameters into the URL"),
    ("sslpassword", "give sslkey an unencrypted key"),
    ("sslcrldir", "set sslcrl"),
];

pub(crate) struct Settings {
    pub(super) servers: Vec<Server>,
    /// `None` if TLS is disabled.
    pub(super) tls: Option<TlsSettings>,
    pub(super) connect_max: Duration,
    /// Everything but the server and TLS.
    pub(super) driver: Config,
    /// Read for each connection, so that the password can be replaced.
    pub(super) password_file: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Server {
    /// A name, an address, or the folder of a unix socket.
    pub(super) host: String,
    /// Used instead of resolving `host`.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

pub(super) struct TlsSettings {
    pub(super) checks_name: bool,
    pub(super) sends_name: bool,
    pub(super) needs_tls13: bool,
    pub(super) is_direct: bool,
    /// By default, the system's authorities.
    pub(super) roots: Option<PathBuf>,
    pub(super) revoked: Option<PathBuf>,
    /// A client certificate and its key.
    pub(super) identity: Option<(PathBuf, PathBuf)>,
}

// === impl Settings ===

impl Settings {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut parameters = conninfo::parse(text)?;
        if let Some((key, remedy)) = UNSUPPORTED.iter().find(|(key, _)| parameters.contains_key(*key)) {
            return Err(format!("{key} is not supported; {remedy}"));
        }
        for (key, values) in FIXED {
            choice(&mut parameters, key, values)?;
        }
        let (servers, tls) = (servers(&mut parameters)?, tls(&mut parameters)?);
        let driver = driver(parameters)?;
        let connect_max = driver.get_connect_timeout().copied().unwrap_or(CONNECT_MAX);
        Ok(Self { servers, tls, connect_max, driver, password_file: None })
    }

    /// Identifies the database, without secrets.
    pub(crate) fn place(&self) -> String {
        let hosts: Vec<_> = self.servers.iter().map(|server| server.host.as_str()).collect();
        format!(
            "postgresql database {} on {}",
            self.driver.get_dbname().unwrap_or_default(),
            hosts.join(", ")
        )
    }
}

// === impl Server ===

impl Server {
    pub(super) fn is_socket(&self) -> bool {
        self.address.is_none() && self.host.starts_with('/')
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} port {}", self.host, self.port)
    }
}

fn servers(parameters: &mut Parameters) -> Result<Vec<Server>, String> {
    let [hosts, addresses, ports] = ["host", "hostaddr", "port"].map(|key| {
        let list = parameters.remove(key);
        list.iter().flat_map(|list| list.split(',')).map(|item| item.trim().to_owned()).collect::<Vec<_>>()
    });
    let count = hosts.len().max(addresses.len()).max(1);
    let fits = |list: &[String]| list.is_empty() || list.len() == count;
    if !(fits(&hosts) && fits(&addresses) && (fits(&ports) || ports.len() == 1)) {
        return Err("lists in port and hostaddr need one entry for each host".to_owned());
    }
    let server = |index: usize| {
        let [host, address, port] = [&hosts, &addresses, &ports]
            .map(|list| list.get(index).or(list.first()).filter(|item| !item.is_empty()));
        Ok(Server {
            host: host.or(address).map_or(DEFAULT_HOST, String::as_str).to_owned(),
            address: address
                .map(|text| text.parse())
                .transpose()
                .map_err(|_| "hostaddr must be an IP address")?,
            port: port
                .map_or(Ok(DEFAULT_PORT), |text| text.parse())
                .map_err(|_| "port must be a number up to 65535")?,
        })
    };
    (0..count).map(server).collect()
}

/// Unlike in libpq, `allow`, `prefer` and `require` verify the server too, since an attacker on the network could claim
/// not to support TLS, or present any certificate.
fn tls(parameters: &mut Parameters) -> Result<Option<TlsSettings>, String> {
    let mode = choice(
        parameters,
        "sslmode",
        &["verify-full", "verify-ca", "require", "prefer", "allow", "disable"],
    )?;
    let version =
        choice(parameters, "ssl_min_protocol_version", &["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"])?;
    let identity = match (parameters.remove("sslcert"), parameters.remove("sslkey")) {
        (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
        (None, None) => None,
        (Some(_), None) | (None, Some(_)) => return Err("sslcert and sslkey must be set together".to_owned()),
    };
    let settings = TlsSettings {
        checks_name: mode != Some("verify-ca"),
        sends_name: choice(parameters, "sslsni", &["0", "1"])? != Some("0"),
        needs_tls13: version == Some("TLSv1.3"),
        is_direct: parameters.get("sslnegotiation").is_some_and(|value| value == "direct"),
        roots: parameters.remove("sslrootcert").filter(|roots| roots != "system").map(PathBuf::from),
        revoked: parameters.remove("sslcrl").map(PathBuf::from),
        identity,
    };
    Ok((mode != Some("disable")).then_some(settings))
}

/// Passes the remaining parameters to the driver, which refuses those that it does not know.
fn driver(mut parameters: Parameters) -> Result<Config, String> {
    let name = parameters.remove("fallback_application_name").unwrap_or_else(|| "gossamer".to_owned());
    parameters.entry("application_name".to_owned()).or_insert(name);
    if let Some(count) = parameters.remove("keepalives_count") {
        parameters.insert("keepalives_retries".to_owned(), count);
    }
    let text: String = parameters.iter().map(|(key, value)| conninfo::pair(key, value)).collect();
    let mut config: Config = text.parse().map_err(|error| describe(&error))?;
    // libpq counts milliseconds and the driver seconds. Configurations of both kinds exist, and no useful value is
    // ambiguous.
    let unacknowledged = match config.get_tcp_user_timeout().map(Duration::as_secs) {
        Some(number @ 1_000..) => Duration::from_millis(number),
        Some(number) => Duration::from_secs(number),
        None => UNACKNOWLEDGED_MAX,
    };
    config.tcp_user_timeout(unacknowledged);
    Ok(config)
}

/// Takes a parameter that must have one of `values`.
fn choice(
    parameters: &mut Parameters,
    key: &str,
    values: &[&'static str],
) -> Result<Option<&'static str>, String> {
    let Some(given) = parameters.remove(key) else { return Ok(None) };
    let known = values.iter().copied().find(|value| value.eq_ignore_ascii_case(&given));
    known.map(Some).ok_or_else(|| format!("{key} must be one of: {}", values.join(", ")))
}
