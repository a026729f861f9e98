//! Name resolution that returns only addresses which the guard allows.

use std::net::SocketAddr;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::net::lookup_host;

use super::{Forbidden, Guard};

/// Maximum number of addresses that are tried for a name.
const ADDRESSES_MAX: usize = 16;

/// The system's resolver behind a guard: connections are made only to addresses that were checked.
#[derive(Clone, Debug)]
pub struct GuardedResolver(pub Guard);

// === impl GuardedResolver ===

impl Resolve for GuardedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let guard = self.0.clone();
        Box::pin(async move {
            // The port is a placeholder, which the caller replaces.
            let found = lookup_host((name.as_str(), 0)).await?;
            let allowed = permitted(&guard, found)?;
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}

/// The addresses that may be reached or, if there are none, why the first one may not.
fn permitted(guard: &Guard, found: impl Iterator<Item = SocketAddr>) -> Result<Vec<SocketAddr>, Forbidden> {
    let mut refused = None;
    let mut allowed = Vec::new();
    for address in found.take(ADDRESSES_MAX) {
        match guard.check(address.ip()) {
            Ok(()) => allowed.push(address),
            Err(forbidden) => refused = refused.or(Some(forbidden)),
        }
    }
    match refused {
        Some(forbidden) if allowed.is_empty() => Err(forbidden),
        Some(_) | None => Ok(allowed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_permitted_addresses_are_given_out() {
        let addresses =
            |texts: &[&str]| -> Vec<SocketAddr> { texts.iter().map(|text| text.parse().unwrap()).collect() };
        let guard = Guard::default();
        let mixed = addresses(&["127.0.0.1:1", "1.1.1.1:1", "[::1]:1"]);
        assert_eq!(permitted(&guard, mixed.into_iter()), Ok(addresses(&["1.1.1.1:1"])));
        let near = addresses(&["10.0.0.1:1", "[::1]:1"]);
        let refused = permitted(&guard, near.into_iter()).unwrap_err();
        assert_eq!(refused.address.to_string(), "10.0.0.1");
    }
}
