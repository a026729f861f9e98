//! Who is refused if a request breaks the evaluator of a policy: everybody, or only the client that sent it.
//!
//! A policy runs before the client's rights are known, because it names the repository. So a client that has no rights,
//! or only some, must not be able to get a plugin quarantined for all its users.

use std::net::IpAddr;

use gossamer_policy::Input;
use gossamer_server_access::access::{self, Action, Principal};
use gossamer_server_base::extensions::ClientAddress;
use gossamer_server_routing::directory::Route;
use http::request::Parts;

use super::Gateway;

impl Gateway {
    pub(super) async fn attribute(&self, head: &Parts, route: &Route, input: &mut Input) {
        let principal = head.extensions.get().unwrap_or(&Principal::Anonymous);
        // A trusted policy is never quarantined, but its canary or shadow may be.
        if !route.policy.is_trusted() && self.speaks_for_plugin(principal, route).await {
            return;
        }
        let address = head.extensions.get::<ClientAddress>().filter(|_| principal.is_anonymous());
        // Behind a proxy all clients have one address, and one of them must not end the public's downloads.
        let target = (principal.is_anonymous() && head.method.is_safe()).then_some(&head.uri);
        input.attribute_to((input.principal.clone(), address.map(|address| network(address.0.ip())), target));
    }

    /// Whether the principal could stop the plugin or change all its repositories anyway.
    async fn speaks_for_plugin(&self, principal: &Principal, route: &Route) -> bool {
        match access::namespace(&route.plugin).filter(|_| !principal.is_anonymous()) {
            Some(namespace) => self.access.may(principal, Action::Push, &namespace).await,
            None => self.access.may_everywhere(principal, Action::Administer).await,
        }
    }
}

/// One host commonly has all IPv6 addresses with the same first half.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
        address @ IpAddr::V4(_) => address,
    }
}
