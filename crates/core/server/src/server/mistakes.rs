//! Foresees the failures that a core meets only when it writes, listens or connects, none of which a check may do.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;

use gossamer_identity::{Identity, Pin};
use gossamer_node::Chain;
use gossamer_server_issuer::issuer::entering;

use super::{Addresses, Setup};
use crate::health::ServedCertificate;
use crate::layout::Layout;
use crate::listeners::tls;

/// The packaged unit creates this before the core starts.
const UNIT_LOGS: &str = "/var/log/gossamer";

impl Setup {
    /// What [`check`](Self::check) has no error for, but would stop the core or leave a part of it useless. `token` is as
    /// for [`start`](Self::start).
    pub fn mistakes(&self, token: Option<&str>) -> Vec<String> {
        let mut mistakes = self.impossible_values();
        mistakes.extend(self.tls_expiry(true));
        mistakes.extend(self.check_membership(token).err());
        mistakes.extend(self.check_decision_log().err());
        for nats in self.settings.sink_config().nats {
            let own = tls::Config {
                certificate: nats.certificate_file.clone(),
                key: nats.key_file.clone(),
                ..tls::Config::default()
            };
            let checked = check_authorities(nats.ca_file.as_deref()).and_then(|()| check_certificate(&own));
            mistakes.extend(checked.err().map(|reason| format!("nats {}: {reason}", nats.name)));
        }
        if let Some(postgres) = &self.settings.registry.postgres {
            let checked = check_authorities(postgres.ca.as_deref());
            mistakes.extend(checked.err().map(|reason| format!("registry.postgres.ca: {reason}")));
        }
        mistakes
    }

    /// What is wrong only later, or only if the file is meant for this machine as it is now.
    pub(super) fn doubts(&self) -> Vec<String> {
        let mut doubts = Vec::from_iter(self.tls_expiry(false));
        let Addresses { http, mesh, cluster } = self.listen;
        for (key, mut address) in [("listen", http), ("mesh_listen", mesh), ("cluster.listen", cluster)] {
            address.set_port(0);
            if UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable) {
                doubts.push(format!(
                    "{key}: this machine has no address {}, so the core cannot start here",
                    address.ip()
                ));
            }
        }
        for all in ["0.0.0.0/0", "::/0"] {
            if all.parse().is_ok_and(|all| self.settings.trusted_proxies.contains(&all)) {
                doubts.push(format!(
                    "trusted_proxies: with {all}, every client chooses the address that is logged for it, and can guess \
                     passwords without being slowed; name only the networks of the proxies"
                ));
            }
        }
        if self.settings.drain_ms.is_some_and(|drain| drain > self.settings.grace_ms / 2) {
            doubts.push(
                "drain_ms is part of grace_ms, and leaves requests little time; raise grace_ms".to_owned(),
            );
        }
        if let Some(file) = &self.settings.join_file
            && self.root.is_none()
            && matches!(entering::token(None, Some(file)), Ok(None))
            && matches!(self.stored_identity(), Ok(None))
        {
            doubts.push(format!("the core has not joined, and there is no token in {}", file.display()));
        }
        doubts
    }

    fn impossible_values(&self) -> Vec<String> {
        let settings = &self.settings;
        let Addresses { http, mesh, .. } = self.listen;
        let rules = [
            (collide(http, mesh), "listen and mesh_listen need different ports"),
            (
                self.metrics_listen.is_some_and(|metrics| collide(metrics, http) || collide(metrics, mesh)),
                "metrics_listen needs a port of its own",
            ),
            (
                self.also_listen.iter().enumerate().any(|(position, address)| {
                    let mut others = self
                        .also_listen
                        .iter()
                        .take(position)
                        .chain(&self.metrics_listen)
                        .chain([&http, &mesh]);
                    others.any(|other| collide(*address, *other))
                }),
                "each address of also_listen needs a port of its own",
            ),
            (settings.certificate_seconds == 0, "certificate_seconds must be more than 0"),
            (settings.connections.open_max == 0, "connections.open_max = 0 accepts no connection"),
            (
                settings.registry.postgres.is_some() && settings.registry.objects.is_none(),
                "registry.postgres needs registry.objects: cores that share a catalog must share their blobs",
            ),
        ];
        rules.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }

    fn tls_expiry(&self, is_refused: bool) -> Option<String> {
        let expiry = ServedCertificate::open(&self.settings.tls).ok()??.expiry()?;
        (expiry.is_refused == is_refused)
            .then(|| format!("tls: {}. {}", expiry.text, ServedCertificate::ADVICE))
    }

    /// Whether the token and the data directory belong to the configured mesh.
    fn check_membership(&self, token: Option<&str>) -> Result<(), String> {
        let settings = &self.settings;
        if let (Ok(Some(token)), None) = (entering::token(token, settings.join_file.as_deref()), &self.root) {
            entering::check(&settings.mesh, &token).map_err(|error| error.to_string())?;
        }
        let Some(identity) = self.stored_identity()? else { return Ok(()) };
        let data = settings.data.display();
        if identity.id().mesh != settings.mesh {
            return Err(format!(
                "{data} belongs to the mesh {}, and `mesh` cannot be changed",
                identity.id().mesh
            ));
        }
        if self.root.as_ref().is_some_and(|root| !identity.pins().contains(&root.pin())) {
            return Err(format!("{data} belongs to another root than ca.certificate"));
        }
        Ok(())
    }

    fn stored_identity(&self) -> Result<Option<Identity>, String> {
        let layout = Layout::at(&self.settings.data).map_err(|error| error.to_string())?;
        Identity::load(&layout.identity()).map_err(|error| Chain(&error).to_string())
    }

    fn check_decision_log(&self) -> Result<(), String> {
        let Some(file) = &self.settings.decisions.log.file else { return Ok(()) };
        if file.is_dir() {
            return Err(format!("decisions.log.file: {} is a directory", file.display()));
        }
        let is_created =
            |directory: &Path| self.settings.data.starts_with(directory) || directory == Path::new(UNIT_LOGS);
        match file.parent().filter(|directory| !directory.is_dir() && !is_created(directory)) {
            Some(missing) => Err(format!("decisions.log.file: create the directory {}", missing.display())),
            None => Ok(()),
        }
    }
}

fn collide(one: SocketAddr, other: SocketAddr) -> bool {
    let is_any =
        one.is_ipv4() == other.is_ipv4() && (one.ip().is_unspecified() || other.ip().is_unspecified());
    (one.ip() == other.ip() || is_any) && one.port() == other.port() && one.port() != 0
}

fn check_authorities(file: Option<&Path>) -> Result<(), String> {
    let Some(file) = file else { return Ok(()) };
    let pem = gossamer_disk::text::read(file)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    Pin::all_in(&pem).map(drop).ok_or_else(|| format!("{} contains no certificate in PEM", file.display()))
}

/// A client's certificate and key must fit each other and be in date, just as those of a server.
fn check_certificate(files: &tls::Config) -> Result<(), String> {
    let certificate = ServedCertificate::open(files).map_err(|error| Chain(&error).to_string())?;
    match certificate.and_then(|certificate| certificate.expiry()) {
        Some(expiry) if expiry.is_refused => Err(expiry.text),
        Some(_) | None => Ok(()),
    }
}
