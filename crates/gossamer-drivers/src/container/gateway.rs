//! `host-gateway` in `extraHosts`. Podman before 4.7 takes the word, and writes it into `/etc/hosts` as it is.

use serde_json::Value;

use super::api::{Api, part};
use crate::manifest::HostAddress;
use crate::{Error, Task};

const ATTRIBUTE: &str = "compute_environment.extraHosts";

/// Replaces `host-gateway` by an address if the daemon would not, or refuses it.
pub(super) async fn resolve(api: &Api, task: &mut Task) -> Result<(), Error> {
    let network = task.config.get("network").and_then(Value::as_str).unwrap_or("bridge");
    let hosts = &mut task.resources.extra_hosts;
    if network == "host" || hosts.iter().all(|host| host.address != HostAddress::Gateway) {
        return Ok(());
    }
    if network == "none" {
        return Err(Error::refused(ATTRIBUTE, "host-gateway cannot be reached without a network"));
    }
    let version = api.get("/version").await.map_err(Error::failed("ask for the daemon's version"))?;
    if !is_old_podman(&version) {
        return Ok(());
    }
    let info = api.get("/info").await.map_err(Error::failed("ask how the daemon runs"))?;
    // Without root, a network's gateway is in a namespace of its own.
    let is_rootless = info.get("Rootless") == Some(&Value::Bool(true));
    let network = api.get(&format!("/networks/{}", part(network))).await.ok().filter(|_| !is_rootless);
    let gateway =
        network.and_then(|network| network.pointer("/IPAM/Config/0/Gateway")?.as_str()?.parse().ok());
    let gateway = gateway.ok_or_else(|| {
        Error::refused(
            ATTRIBUTE,
            "this Podman has no host-gateway in this network; give an address, or use Podman 4.7 or later",
        )
    })?;
    for host in hosts.iter_mut().filter(|host| host.address == HostAddress::Gateway) {
        host.address = HostAddress::Ip(gateway);
    }
    Ok(())
}

fn is_old_podman(version: &Value) -> bool {
    let text = |path| version.pointer(path).and_then(Value::as_str).unwrap_or_default();
    let numbers = text("/Version").split('.').map_while(|number| number.parse::<u32>().ok());
    text("/Components/0/Name").starts_with("Podman") && numbers.lt([4, 7])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn only_an_old_podman_needs_an_address() {
        for (name, version, expected) in [
            ("Podman Engine", "4.3.1", true),
            ("Podman Engine", "4.7.0", false),
            ("Podman Engine", "5.0.0-dev", false),
            ("Engine", "1.13.1", false),
        ] {
            let answer = json!({ "Version": version, "Components": [{ "Name": name }] });
            assert_eq!(super::is_old_podman(&answer), expected, "{answer}");
        }
    }
}
