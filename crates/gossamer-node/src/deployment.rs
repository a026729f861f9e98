//! What a platform tells a node through its environment: where the cores are, who the node is, whether its disk lasts.
//!
//! Programs construct [`Options`](crate::Options) field by field, so these settings cannot be among them.

use std::ffi::OsString;
use std::path::PathBuf;

use gossamer_identity::Pin;

use crate::options::{text, variable};
use crate::{Address, InvalidOptions};

/// The default of `cluster.listen`.
const CORE_PORT: u16 = 5002;

const CORES: &str = "GOSSAMER_CORES";
const ADVERTISE: &str = "GOSSAMER_ADVERTISE";
const TOKEN_FILE: &str = "GOSSAMER_WORKLOAD_TOKEN_FILE";
const CA_FILE: &str = "GOSSAMER_MESH_CA_FILE";
const CA_PIN: &str = "GOSSAMER_MESH_CA_PIN";
const EPHEMERAL: &str = "GOSSAMER_EPHEMERAL";

/// The settings of a node that depend on where it is deployed.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Deployment {
    /// Where cores are, besides what a token says.
    pub cores: Vec<Address>,
    /// What others dial. Port 0 stands for the bound ones.
    pub advertise: Option<Address>,
    pub workload: Option<Workload>,
    /// Whether the data directory may end with the process. By default it may if the node joins as a workload.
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

impl Deployment {
    pub fn from_environment() -> Result<Self, InvalidOptions> {
        Self::from_variables(variable)
    }

    fn from_variables(variable: impl Fn(&'static str) -> Option<OsString>) -> Result<Self, InvalidOptions> {
        let text = |name| text(name, variable(name));
        let invalid = |variable, expected| InvalidOptions { variable, expected };
        let cores = list(text(CORES)?, |core| Address::with_default_port(core, CORE_PORT).ok());
        let cores = cores.ok_or(invalid(CORES, "a list of HOST[:PORT], separated by commas"))?;
        let advertise = text(ADVERTISE)?.map(|text| Address::with_default_port(text.trim(), 0));
        let advertise = advertise.transpose().map_err(|_| invalid(ADVERTISE, "HOST or HOST:PORT"))?;
        if advertise.as_ref().is_some_and(|address| address.port() != 0) {
            let missing =
                ["GOSSAMER_BIND", "GOSSAMER_LISTEN"].into_iter().find(|name| variable(name).is_none());
            missing
                .map_or(Ok(()), |name| Err(invalid(name, "set, which a port in GOSSAMER_ADVERTISE needs")))?;
        }
        let pins = list(text(CA_PIN)?, |pin| pin.parse().ok());
        let mut pins: Vec<Pin> =
            pins.ok_or(invalid(CA_PIN, "a list of pins, as `gossamer ca show` prints them"))?;
        if let Some(path) = variable(CA_FILE) {
            let read = gossamer_disk::text::read(path).ok().and_then(|pem| Pin::all_in(&pem));
            pins.extend(read.ok_or(invalid(CA_FILE, "a readable file with certificates in PEM"))?);
        }
        let workload = match (variable(TOKEN_FILE), pins.is_empty(), cores.is_empty()) {
            (None, true, _) => None,
            (None, false, _) => return Err(invalid(TOKEN_FILE, "set, and only it needs the CA of the mesh")),
            (Some(_), true, _) => {
                return Err(invalid(CA_FILE, "set, nor GOSSAMER_MESH_CA_PIN: a workload needs one"));
            }
            (Some(_), false, true) => return Err(invalid(CORES, "set, which a workload needs")),
            (Some(path), false, false) => Some(Workload { token_file: path.into(), pins }),
        };
        let is_ephemeral = match text(EPHEMERAL)?.as_deref() {
            None => workload.is_some(),
            Some("true" | "1") => true,
            Some("false" | "0") => false,
            Some(_) => return Err(invalid(EPHEMERAL, "true or false")),
        };
        Ok(Self { cores, advertise, workload, is_ephemeral })
    }
}

fn list<T>(text: Option<String>, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    text.unwrap_or_default().split([',', ' ', '\n']).filter(|item| !item.is_empty()).map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<Deployment, String> {
        let variable =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.into());
        Deployment::from_variables(variable).map_err(|error| error.to_string())
    }

    #[test]
    fn a_workload_needs_cores_and_a_root_and_has_no_lasting_disk() {
        let pin = "ab".repeat(32);
        let whole = [(TOKEN_FILE, "token"), (CA_PIN, pin.as_str()), (CORES, "mesh, fd00::1,10.0.0.1:7,")];
        let deployment = read(&whole).unwrap();
        let cores: Vec<_> = deployment.cores.iter().map(ToString::to_string).collect();
        assert_eq!(cores, ["mesh:5002", "[fd00::1]:5002", "10.0.0.1:7"]);
        assert!(deployment.is_ephemeral && !read(&[]).unwrap().is_ephemeral);
        for (missing, _) in whole {
            let rest: Vec<_> = whole.into_iter().filter(|(name, _)| *name != missing).collect();
            assert!(read(&rest).unwrap_err().contains(missing), "{missing}");
        }
    }

    #[test]
    fn a_wrong_value_is_refused_by_name() {
        for (name, value) in
            [(CORES, "http://a"), (ADVERTISE, "a:b"), (CA_PIN, "x"), (CA_FILE, "/absent"), (EPHEMERAL, "ja")]
        {
            assert!(read(&[(name, value)]).unwrap_err().starts_with(name), "{name}");
        }
        assert!(read(&[(ADVERTISE, "nat:7000")]).unwrap_err().starts_with("GOSSAMER_BIND"));
    }
}
