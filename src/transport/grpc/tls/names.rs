//! Checks the names in a certificate against a node's address or its configured name.

use std::net::IpAddr;

use tokio_rustls::rustls::pki_types::CertificateDer;

use super::x509::{Certificate, Names};
use crate::config::Tls;
use crate::transport::grpc::names::host;
use crate::types::NodeId;

impl Names {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Self {
        Certificate::parse(certificate).map(|parsed| parsed.names).unwrap_or_default()
    }

    /// Whether the certificate is valid for any host at all.
    ///
    /// # Errors
    /// Why not, as the end of a sentence about the certificate.
    pub(super) fn check(&self) -> Result<(), String> {
        if !self.ips.is_empty() || self.dns.iter().any(|name| flaw(name).is_none()) {
            return Ok(());
        }
        Err(format!(
            "is made for {}: issue it again with the host of the node's address as subjectAltName",
            self.describe()
        ))
    }

    /// Lists the hosts for an error message, each with the reason if it can never match.
    pub(super) fn describe(&self) -> String {
        let dns = self.dns.iter().map(|name| match flaw(name) {
            Some(flaw) => format!("{} (invalid: {flaw})", name.escape_debug()),
            None => name.escape_debug().to_string(),
        });
        let all: Vec<String> = dns.chain(self.ips.iter().map(IpAddr::to_string)).collect();
        if all.is_empty() {
            return "no host (it has no subjectAltName, and the common name does not count)".into();
        }
        all.join(", ")
    }

    /// Whether the handshake accepts the certificate for this host.
    fn covers(&self, host: &str) -> bool {
        match host.parse() {
            Ok(ip) => self.ips.contains(&ip),
            Err(_) => self.dns.iter().any(|name| fits(name, host)),
        }
    }

    /// Whether the certificate belongs to an operator, which may send requests but not be a member.
    pub(super) fn is_operator(&self, tls: &Tls) -> bool {
        let ips = self.ips.iter().map(IpAddr::to_string);
        let mut all = self.dns.iter().chain(&self.common).cloned().chain(ips);
        let is_listed = |own: &str, name: &str| undotted(own).eq_ignore_ascii_case(undotted(name));
        all.any(|own| tls.operators.iter().any(|name| is_listed(&own, name)))
    }
}

/// Checks that a certificate with these names is valid for the member with this id and address.
///
/// # Errors
/// The reason and a remedy.
pub(super) fn check_member(tls: &Tls, has: &Names, node: NodeId, addr: &str) -> Result<(), String> {
    if has.is_operator(tls) {
        return Err(format!(
            "the certificate for {} is an operator's and cannot be used by a member \
             (Config::tls, operators)",
            has.describe()
        ));
    }

    let named = tls.names.get(&node);
    // The name is empty if the peer has sent no address.
    let name = named.map_or_else(|| host(addr), String::as_str);
    if !name.is_empty() && !has.covers(name) {
        return Err(format!(
            "node {node} must show a certificate for {name}, and shows one for {}: issue one with \
             that name, or add its actual name to `names` in Config::tls",
            has.describe()
        ));
    }

    // A node without an entry in `names` must not use the certificate of a node that has one.
    let mut others = tls.names.iter().filter(|(id, _)| **id != node);
    if named.is_none() && others.any(|(_, name)| has.covers(name)) {
        return Err(format!(
            "the certificate for {} belongs to another node, not to {node} (Config::tls, names)",
            has.describe()
        ));
    }
    Ok(())
}

/// Whether a DNS name in a certificate matches this host. `*.` matches one label.
fn fits(in_certificate: &str, host: &str) -> bool {
    let host = undotted(host);
    let rest = host.split_once('.').map(|(_, rest)| rest);
    // For a wildcard, compare both names without their first label.
    let (pattern, host) =
        in_certificate.strip_prefix("*.").zip(rest).unwrap_or((in_certificate, host));
    flaw(in_certificate).is_none() && pattern.eq_ignore_ascii_case(host)
}

/// A final dot only turns the search domains off: it is not part of the name.
fn undotted(host: &str) -> &str {
    host.strip_suffix('.').unwrap_or(host)
}

/// Why the handshake never matches this DNS name of a certificate.
fn flaw(name: &str) -> Option<&'static str> {
    let rest = name.strip_prefix("*.");
    if name.parse::<IpAddr>().is_ok() {
        Some("an IP address must be listed as IP, not as DNS")
    } else if name.ends_with('.') {
        Some("a name in a certificate has no final dot")
    } else if name.contains(':') {
        Some("a name in a certificate has no port")
    } else if rest.unwrap_or(name).contains('*') {
        Some("a wildcard must be the whole first label")
    } else if rest.is_some_and(|rest| !rest.contains('.')) {
        Some("a wildcard needs at least two labels after it")
    } else {
        None
    }
}
