//! The settings of a plugin, a sidecar or an agent as a member of the mesh, and how they are read from the environment.
//!
//! To add one: add a field to [`Options`], read it in `Options::read`, and describe its variable
//! in the field's comment, from which `docs/reference/settings.md` is generated.

use std::env;
use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use gossamer_identity::Pin;

use crate::Address;

/// The default of `cluster.listen`.
const CORE_PORT: u16 = 5002;

const LISTEN: &str = "GOSSAMER_LISTEN";
const BIND: &str = "GOSSAMER_BIND";
const CORES: &str = "GOSSAMER_CORES";
const ADVERTISE: &str = "GOSSAMER_ADVERTISE";
const TOKEN_FILE: &str = "GOSSAMER_WORKLOAD_TOKEN_FILE";
const CA_FILE: &str = "GOSSAMER_MESH_CA_FILE";
const CA_PIN: &str = "GOSSAMER_MESH_CA_PIN";
const EPHEMERAL: &str = "GOSSAMER_EPHEMERAL";

/// The settings of a member.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Options {
    /// Variable `GOSSAMER_JOIN`: The token with which the node joins the mesh. It is needed once.
    pub join: Option<String>,
    /// Variable `GOSSAMER_JOIN_FILE`: A file that holds the join token. An agent has the key `join_file` for this.
    pub join_file: Option<PathBuf>,
    /// Variable `GOSSAMER_DATA`: The data directory. By default it is `gossamer-PLUGIN` in the working directory. An
    /// agent has the key `data` for this.
    pub data: Option<PathBuf>,
    /// Variable `GOSSAMER_LISTEN`: The TCP address on which the plugin listens for cores. By default it takes a free
    /// port.
    pub listen: Option<SocketAddr>,
    /// Variable `GOSSAMER_BIND`: The UDP address on which the node listens for gossip. By default it takes a free port.
    pub bind: Option<SocketAddr>,
    /// Variable `GOSSAMER_HEALTH`: The address on which the node serves `/livez`, `/readyz` and `/metrics`, without
    /// authentication. By default it does not serve them.
    pub health: Option<SocketAddr>,
    /// Variable `GOSSAMER_LOG`: The log filter, such as `gossamer_sdk=debug,warn`. The default is `info`.
    pub log: Option<String>,
    /// Variable `GOSSAMER_CORES`: The cores to contact besides those that the join token names, each as `HOST[:PORT]`,
    /// separated by commas.
    pub cores: Vec<Address>,
    /// Variable `GOSSAMER_ADVERTISE`: The host at which other nodes reach this one. By default it is the node's address
    /// on the route to the cores. With `HOST:PORT`, that port must lead to both `GOSSAMER_LISTEN` and `GOSSAMER_BIND`.
    /// An agent passes the host on to its plugins.
    ///
    /// Port 0 stands for the bound ones.
    pub advertise: Option<Address>,
    /// Variable `GOSSAMER_WORKLOAD_TOKEN_FILE`: A file with the JWT that a platform such as Kubernetes or Nomad gives
    /// the node, which joins with it in place of a token. It needs `GOSSAMER_CORES`, and `GOSSAMER_MESH_CA_FILE` or
    /// `GOSSAMER_MESH_CA_PIN`.
    ///
    /// Variable `GOSSAMER_MESH_CA_FILE`: A file with the root certificate of the mesh, by which a workload recognizes
    /// the cores.
    ///
    /// Variable `GOSSAMER_MESH_CA_PIN`: The pin of that root certificate, as `gossamer ca show` prints it, in place of
    /// the file.
    pub workload: Option<Workload>,
    /// Variable `GOSSAMER_EPHEMERAL`: Set it to `true` if the data directory may be lost when the process ends. That is
    /// the default for a node that joins as a workload.
    pub is_ephemeral: bool,
}

/// The identity that a platform gives the node, and the mesh to which it may be shown.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Workload {
    /// Read for every attempt, because platforms replace the token.
    pub token_file: PathBuf,
    pub pins: Vec<Pin>,
}

/// An environment variable has an invalid value.
#[derive(Debug, thiserror::Error)]
#[error("{variable} is not {expected}")]
pub struct InvalidOptions {
    variable: &'static str,
    expected: &'static str,
}

/// Looks up variables by their names. Tests replace the environment of the process.
#[derive(Clone, Copy)]
pub(crate) struct Environment<'a>(&'a dyn Fn(&'static str) -> Option<OsString>);

// === impl Options ===

impl Options {
    /// Reads every variable.
    pub fn from_environment() -> Result<Self, InvalidOptions> {
        Self::read(Environment::of_process())
    }

    /// Replaces the options that are given here.
    pub fn with(self, join_file: Option<PathBuf>, data: Option<PathBuf>) -> Self {
        Self { join_file: join_file.or(self.join_file), data: data.or(self.data), ..self }
    }

    fn read(environment: Environment<'_>) -> Result<Self, InvalidOptions> {
        let cores = list(environment.text(CORES)?, |core| Address::with_default_port(core, CORE_PORT).ok());
        let cores = cores.ok_or(invalid(CORES, "a list of HOST[:PORT], separated by commas"))?;
        let advertise = advertise(environment)?;
        let workload = workload(environment, &cores)?;
        let is_ephemeral = match environment.text(EPHEMERAL)?.as_deref() {
            None => workload.is_some(),
            Some("true" | "1") => true,
            Some("false" | "0") => false,
            Some(_) => return Err(invalid(EPHEMERAL, "true or false")),
        };
        Ok(Self {
            join: environment.text("GOSSAMER_JOIN")?,
            join_file: environment.path("GOSSAMER_JOIN_FILE"),
            data: environment.path("GOSSAMER_DATA"),
            listen: environment.local_address(LISTEN)?,
            bind: environment.local_address(BIND)?,
            health: environment.local_address("GOSSAMER_HEALTH")?,
            log: environment.text("GOSSAMER_LOG")?,
            cores,
            advertise,
            workload,
            is_ephemeral,
        })
    }
}

/// Whether an agent has started this process, and tells the cores of its death.
pub(crate) fn is_supervised() -> bool {
    Environment::of_process().get("GOSSAMER_SUPERVISED").is_some_and(|value| value == "1" || value == "true")
}

/// Leaves out the join token, which is a secret.
impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("data", &self.data)
            .field("cores", &self.cores)
            .finish_non_exhaustive()
    }
}

fn advertise(environment: Environment<'_>) -> Result<Option<Address>, InvalidOptions> {
    let Some(text) = environment.text(ADVERTISE)? else { return Ok(None) };
    let address =
        Address::with_default_port(text.trim(), 0).map_err(|_| invalid(ADVERTISE, "HOST or HOST:PORT"))?;
    if address.port() != 0
        && let Some(unset) = [BIND, LISTEN].into_iter().find(|name| environment.get(name).is_none())
    {
        return Err(invalid(unset, "set, which a port in GOSSAMER_ADVERTISE needs"));
    }
    Ok(Some(address))
}

fn workload(environment: Environment<'_>, cores: &[Address]) -> Result<Option<Workload>, InvalidOptions> {
    let pins = list(environment.text(CA_PIN)?, |pin| pin.parse().ok());
    let mut pins: Vec<Pin> =
        pins.ok_or(invalid(CA_PIN, "a list of pins, as `gossamer ca show` prints them"))?;
    if let Some(path) = environment.path(CA_FILE) {
        let read = gossamer_disk::text::read(path).ok().and_then(|pem| Pin::all_in(&pem));
        pins.extend(read.ok_or(invalid(CA_FILE, "a readable file with certificates in PEM"))?);
    }
    match environment.path(TOKEN_FILE) {
        None if pins.is_empty() => Ok(None),
        None => Err(invalid(TOKEN_FILE, "set, and only it needs the CA of the mesh")),
        Some(_) if pins.is_empty() => {
            Err(invalid(CA_FILE, "set, nor GOSSAMER_MESH_CA_PIN: a workload needs one"))
        }
        Some(_) if cores.is_empty() => Err(invalid(CORES, "set, which a workload needs")),
        Some(token_file) => Ok(Some(Workload { token_file, pins })),
    }
}

fn list<T>(text: Option<String>, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    text.unwrap_or_default().split([',', ' ', '\n']).filter(|item| !item.is_empty()).map(parse).collect()
}

fn invalid(variable: &'static str, expected: &'static str) -> InvalidOptions {
    InvalidOptions { variable, expected }
}

// === impl Environment ===

impl Environment<'_> {
    /// That of this process. An empty variable counts as unset.
    pub(crate) fn of_process() -> Self {
        Self(&|name| env::var_os(name).filter(|value| !value.is_empty()))
    }

    fn get(self, name: &'static str) -> Option<OsString> {
        (self.0)(name)
    }

    fn path(self, name: &'static str) -> Option<PathBuf> {
        self.get(name).map(PathBuf::from)
    }

    fn text(self, name: &'static str) -> Result<Option<String>, InvalidOptions> {
        self.get(name).map(OsString::into_string).transpose().map_err(|_| invalid(name, "text"))
    }

    /// An address to listen on. A name is resolved at once.
    fn local_address(self, name: &'static str) -> Result<Option<SocketAddr>, InvalidOptions> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let address: Address = text.parse().map_err(|_| invalid(name, "an address and a port"))?;
        address.resolve_first().map(Some).map_err(|_| invalid(name, "a name that this machine can resolve"))
    }
}

#[cfg(test)]
mod tests;
