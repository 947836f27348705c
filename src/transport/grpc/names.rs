//! Normalizes and resolves the addresses of the gRPC transport.
//!
//! A name may resolve to several machines, as that of a headless Kubernetes service does. Each is
//! then addressed as `name@ip:port`: it is dialled by its IP address, and its certificate is
//! checked against the name. An entry `srv:name` stands for the targets of the name's SRV records.

use std::net::{SocketAddr, UdpSocket};

use super::lookup::{self, Found, IfSlow};
use super::srv;
use crate::base::tasks::join_all;
use crate::types::srv_name;

/// Returns the address in lower case, with the IP address and the port in their shortest forms.
///
/// # Errors
/// The reason why it can never be dialled.
pub(super) fn normalize(addr: &str) -> Result<String, String> {
    let port =
        addr.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    let Some((host, port)) = port.filter(|(_, port)| *port != 0) else {
        return Err(format!(
            "{addr:?} does not end in a port: write host:port, with a port from 1 to 65535"
        ));
    };
    if host.contains(',') {
        return Err(format!("{addr:?} is a list: give each address by itself"));
    }
    if let Ok(literal) = addr.parse::<SocketAddr>() {
        return Ok(literal.to_string());
    }
    if !is_possible_host(addr, host) {
        return Err(format!(
            "{addr:?} has neither an IP address nor a host name before its port: write only \
             host:port, such as kv-1:5000, 10.0.0.1:5000 or [fd00::1]:5000, without a node id or a \
             second port. The zone of an IPv6 address is a number"
        ));
    }
    Ok(format!("{}:{port}", host.to_ascii_lowercase()))
}

/// Whether a resolver could find this host, which is not written as a socket address.
fn is_possible_host(addr: &str, host: &str) -> bool {
    let is_name = |name: &str| name.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c));
    match host.split_once('@') {
        // Other products put a node id there.
        Some((name, _)) => is_name(name) && name.parse::<u64>().is_err() && literal(addr).is_some(),
        None => is_name(host) || host.parse::<std::net::Ipv6Addr>().is_ok(),
    }
}

/// The host of an address as it appears in a certificate: without the brackets of IPv6.
pub(super) fn host(addr: &str) -> &str {
    let host = match addr.split_once('@') {
        Some((name, _)) => name,
        None => addr.rsplit_once(':').map_or(addr, |(host, _)| host),
    };
    host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host)
}

/// The IP address and port of an address that needs no look-up.
pub(super) fn literal(addr: &str) -> Option<SocketAddr> {
    addr.split_once('@').map_or(addr, |(_, at)| at).parse().ok()
}

/// Resolves an address.
///
/// # Errors
/// The reason why it does not resolve.
pub(super) async fn resolve(addr: &str, if_slow: IfSlow) -> Found {
    if let Some(literal) = literal(addr) {
        return Ok(vec![literal]);
    }
    // An `srv:` address gets here only if `places` has found no other node in its SRV records.
    if let Some(name) = srv_name(addr) {
        let failure = srv::lookup(name).await.err();
        let reason = failure.as_deref().unwrap_or("its SRV records list no other node yet");
        return Err(format!("the name does not resolve ({reason})"));
    }
    normalize(addr)?;
    lookup::find(addr, if_slow).await
}

/// Returns one address for each machine behind a name, except this node, which listens on `listen`.
/// If the name stands for one machine, or no other is found, returns `addr` itself. One IPv4 and
/// one IPv6 address count as one machine.
pub(super) async fn places(addr: &str, listen: Option<SocketAddr>, if_slow: IfSlow) -> Vec<String> {
    let alone = || vec![addr.to_owned()];
    if let Some(name) = srv_name(addr) {
        let targets = srv::lookup(name).await.unwrap_or_default();
        let others = others_among(targets, listen, if_slow).await;
        return if others.is_empty() { alone() } else { others };
    }

    let Ok(mut all) = resolve(addr, if_slow).await else { return alone() };
    all.sort();
    all.dedup();

    let has_several = |v4: bool| all.iter().filter(|at| at.is_ipv4() == v4).count() > 1;
    if !has_several(true) && !has_several(false) {
        return alone();
    }

    // A machine may have an address in each family, so only one family is used.
    let use_ipv4 = has_several(true);
    let host = host(addr);
    let others = all.iter().filter(|at| at.is_ipv4() == use_ipv4 && !is_own(**at, listen));
    let others: Vec<String> = others.map(|at| format!("{host}@{at}")).collect();
    if others.is_empty() { alone() } else { others }
}

/// Removes the addresses that resolve to this node.
async fn others_among(
    addrs: Vec<String>,
    listen: Option<SocketAddr>,
    if_slow: IfSlow,
) -> Vec<String> {
    // These arguments come from a client outside the cluster. No address can be its own, so it need
    // not wait for the slowest look-up.
    if listen.is_none() && if_slow == IfSlow::UsePrevious {
        return addrs;
    }

    let other = |addr: String| async move {
        let found = resolve(&addr, if_slow).await.unwrap_or_default();
        (!found.into_iter().any(|at| is_own(at, listen))).then_some(addr)
    };
    join_all(addrs.into_iter().map(other)).await.into_iter().flatten().collect()
}

/// Whether this node listens there.
fn is_own(at: SocketAddr, listen: Option<SocketAddr>) -> bool {
    listen.is_some_and(|listen| {
        // Only an address of this machine can be bound.
        let is_here = || UdpSocket::bind((at.ip(), 0)).is_ok();
        // A node that listens on all interfaces has its port at every address of this machine.
        at == listen || listen.ip().is_unspecified() && at.port() == listen.port() && is_here()
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn equal_addresses_are_spelled_alike() {
        for (given, normalized) in [
            ("KV-2:5000", "kv-2:5000"),
            ("[0:0:0:0:0:0:0:1]:05000", "[::1]:5000"),
            ("10.0.0.1:5000", "10.0.0.1:5000"),
            ("kv@10.0.0.1:5000", "kv@10.0.0.1:5000"),
        ] {
            assert_eq!(normalize(given).unwrap(), normalized);
        }
        for bad in ["kv-1", "kv-1:0", "kv-1:99999", "kv-1:http", "a:1,b:2"] {
            assert!(normalize(bad).unwrap_err().contains(bad), "{bad}");
        }
    }

    #[test]
    fn the_zone_of_an_ipv6_address_must_be_a_number() {
        assert_eq!(normalize("[fe80::1%2]:5000").unwrap(), "[fe80::1%2]:5000");
        let error = normalize("[fe80::1%eth0]:5000").unwrap_err();
        assert!(error.contains("The zone of an IPv6 address is a number"), "{error}");
    }

    #[tokio::test]
    async fn one_of_many_machines_is_dialled_by_its_ip_and_known_by_the_common_name() {
        let place = "kv-all@[::1]:5000";
        assert_eq!(resolve(place, IfSlow::Wait).await.unwrap(), ["[::1]:5000".parse().unwrap()]);
        assert_eq!((host(place), host("[::1]:5000"), host("kv-1:5000")), ("kv-all", "::1", "kv-1"));
        assert_eq!(places("10.0.0.1:5000", None, IfSlow::Wait).await, ["10.0.0.1:5000"]);
        // Its IPv4 and its IPv6 address are one machine.
        assert_eq!(places("localhost:5000", None, IfSlow::Wait).await, ["localhost:5000"]);
    }
}
