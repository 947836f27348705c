//! Which characters an address of a member may contain, whatever the transport.
//!
//! Addresses come from operators and peers, and appear in logs, web pages and command output. So
//! they must not contain characters that end a line, open a tag or change the text direction.

/// The longest address in bytes.
pub(crate) const MAX_ADDR: usize = 1 << 10;

/// Checks whether a member may have this address.
///
/// # Errors
/// A description of the problem, with an example of a valid address.
pub(crate) fn check_addr(addr: &str) -> Result<(), String> {
    if addr.len() > MAX_ADDR {
        return Err(format!("an address of {} bytes is too long: at most {MAX_ADDR}", addr.len()));
    }
    let fits = |c: char| c.is_alphanumeric() || ".-_:[]%~+@,=#".contains(c);
    if let Some(c) = addr.chars().find(|c| !fits(*c)) {
        return Err(format!(
            "{addr:?} is not a host:port address, such as 10.0.0.1:5000: it must not contain {c:?}"
        ));
    }
    if addr.rsplit_once(':').is_none_or(|(host, _)| host.is_empty()) {
        return Err(format!("{addr:?} is not a host:port address, such as 10.0.0.1:5000"));
    }
    Ok(())
}

/// Whether an address names the machine itself, as an IP address or as `localhost`.
pub(crate) fn is_loopback(addr: &str) -> bool {
    match addr.parse::<std::net::SocketAddr>() {
        Ok(at) => at.ip().to_canonical().is_loopback(),
        Err(_) => {
            addr.rsplit_once(':').is_some_and(|(host, _)| host.eq_ignore_ascii_case("localhost"))
        }
    }
}

/// The DNS name in a seed address that stands for SRV records, such as `srv:_raft._tcp.kv`. None
/// for `srv:5000`, where `srv` is a host name.
pub(crate) fn srv_name(seed: &str) -> Option<&str> {
    seed.strip_prefix("srv:")
        .filter(|name| name.contains(char::is_alphabetic) && !name.contains(':'))
}

/// What the membership of a group stores in place of an address. Messages are routed by node id,
/// and users see the address of the node.
pub(crate) fn placeholder_addr(node: super::NodeId) -> String {
    format!("node-{node}")
}

/// Names a node, with its address if that is known.
pub(crate) fn node_name(id: super::NodeId, addr: &str) -> String {
    if addr.is_empty() { format!("node {id}") } else { format!("node {id} at {addr}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_holds_nothing_that_forges_text() {
        for good in ["h:1", "10.0.0.1:5000", "[::1]:5000", "[fe80::1%eth0]:1", "kv-1.kv_x:1", "ü:1"]
        {
            assert_eq!(check_addr(good), Ok(()), "{good}");
        }
        let long = format!("{}:1", "a".repeat(MAX_ADDR));
        let forged = ["x\nid=66 role=leader:1", "<b>:1", "a b:1", "a\u{202e}:1", "a\u{1b}[2J:1"];
        let others =
            ["", "nowhere", ":1", "http://h:1", "a&b:1", "a\"b:1", "$(x):1", long.as_str()];
        for bad in forged.into_iter().chain(others) {
            let error = check_addr(bad).expect_err(bad);
            assert!(!error.contains(['\n', '\u{1b}', '\u{202e}']), "{error:?}");
        }
    }
}
