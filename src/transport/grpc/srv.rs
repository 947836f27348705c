//! Looks up SRV records, which the resolver of the standard library cannot do.
//!
//! It uses the DNS servers, search domains and timeouts of `/etc/resolv.conf`, or on Windows those
//! of the network adapters. It caches nothing, and ignores priorities and weights, because a node
//! contacts every target.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use resolv_conf::ScopedIp;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::socket::explain;

const PORT: u16 = 53;
/// Delay before the next server is queried in parallel. The first response is used.
const STAGGER: Duration = Duration::from_millis(700);
/// Upper limit of `options timeout`, in seconds, as in resolv.conf(5).
const MAX_TIMEOUT: u32 = 30;
/// Upper limit of `options attempts`.
const MAX_ATTEMPTS: u32 = 5;
/// Maximum targets per name. Further ones are ignored.
const MAX_TARGETS: usize = 256;

/// Returns the targets of the name's SRV records as `host:port`, at least one.
///
/// # Errors
/// The name has no SRV records, or no server responds.
pub(super) async fn lookup(name: &str) -> Result<Vec<String>, String> {
    let text = crate::base::tasks::blocking(system_settings).await??;
    // The system's resolver skips unknown lines, too.
    let (settings, _) = resolv_conf::Config::parse_with_errors(&text);
    Resolver::new(&settings).await?.search(name, &full_names(name, &settings)).await
}

#[cfg(not(windows))]
fn system_settings() -> Result<Vec<u8>, String> {
    const PATH: &str = "/etc/resolv.conf";
    match std::fs::read(PATH) {
        // Without the file, the system's resolver uses a server on this machine.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| format!("{PATH}: {}", explain(&error))),
    }
}

/// The DNS settings of Windows, in the format of resolv.conf(5).
#[cfg(windows)]
fn system_settings() -> Result<Vec<u8>, String> {
    let failed = |error| format!("cannot read the DNS settings of Windows: {error}");
    let mut adapters = ipconfig::get_adapters().map_err(failed)?;
    adapters.retain(|adapter| adapter.oper_status() == ipconfig::OperStatus::IfOperStatusUp);
    adapters.sort_by_key(ipconfig::Adapter::ipv4_metric);
    let servers =
        adapters.iter().flat_map(|a| a.dns_servers().iter().map(|ip| (*ip, a.ipv6_if_index())));
    let mut search = ipconfig::computer::get_search_list().map_err(failed)?;
    search.retain(|domain| !domain.trim().is_empty());
    if search.is_empty() {
        search.extend(ipconfig::computer::get_domain().map_err(failed)?);
    }
    Ok(as_resolv_conf(servers, &search).into_bytes())
}

/// Formats DNS servers, each with the index of its interface, and search domains.
#[cfg(any(windows, test))]
fn as_resolv_conf(servers: impl Iterator<Item = (IpAddr, u32)>, search: &[String]) -> String {
    let mut lines = vec![format!("search {}", search.join(" "))];
    for (ip, interface) in servers {
        let line = match ip {
            // Windows lists fec0:0:0:ffff::1 to 3 for an adapter that has no IPv6 server.
            IpAddr::V6(ip) if ip.segments()[..4] == [0xfec0, 0, 0, 0xffff] => continue,
            IpAddr::V6(ip) if ip.is_unicast_link_local() => format!("nameserver {ip}%{interface}"),
            _ => format!("nameserver {ip}"),
        };
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines.join("\n")
}

/// The names to ask for, in the order that resolv.conf(5) gives.
fn full_names(name: &str, settings: &resolv_conf::Config) -> Vec<String> {
    if name.ends_with('.') {
        return vec![name.to_owned()];
    }
    let domains = settings.get_last_search_or_domain();
    let mut names: Vec<String> = domains.map(|domain| format!("{name}.{domain}")).collect();
    let is_first = name.matches('.').count() >= settings.ndots as usize;
    names.insert(if is_first { 0 } else { names.len() }, name.to_owned());
    names
}

struct Resolver {
    /// The server that responded last comes first.
    servers: Vec<SocketAddr>,
    /// The timeout of each UDP or TCP exchange.
    timeout: Duration,
    /// Maximum queries per server and name.
    attempts: u32,
}

impl Resolver {
    async fn new(settings: &resolv_conf::Config) -> Result<Self, String> {
        let mut servers = Vec::new();
        let mut failure = String::new();
        for server in settings.get_nameservers_or_local() {
            let ScopedIp::V6(ip, Some(interface)) = &server else {
                servers.push(SocketAddr::new(server.into(), PORT));
                continue;
            };
            // The system converts the interface name to its index, without DNS.
            match crate::base::tasks::resolve(format!("{ip}%{interface}:{PORT}")).await {
                Ok(found) => servers.extend(found.first()),
                Err(e) => {
                    failure = format!("DNS server {server}: unknown interface ({})", explain(&e))
                }
            }
        }

        if servers.is_empty() {
            return Err(failure);
        }

        let timeout = Duration::from_secs(settings.timeout.clamp(1, MAX_TIMEOUT).into());
        Ok(Self { servers, timeout, attempts: settings.attempts.clamp(1, MAX_ATTEMPTS) })
    }

    /// Returns the targets of the first name that has any. `given` is the name without a search
    /// domain.
    async fn search(mut self, given: &str, names: &[String]) -> Result<Vec<String>, String> {
        let mut failure = None;
        let mut only_given = false;
        for name in names {
            if only_given && name != given {
                continue;
            }
            match self.ask_all(name).await {
                Ok(targets) if targets.is_empty() => {}
                Ok(targets) => return Ok(targets),
                Err(reason) => {
                    // The failed search domain may have records, and a later one could belong to
                    // another cluster. So skip the other search domains, and try only the name as
                    // given.
                    only_given |= name != given;
                    failure.get_or_insert(reason);
                }
            }
        }
        Err(failure.unwrap_or_else(|| "it has no SRV records".to_owned()))
    }

    /// Returns the first response of any server. It is empty if the name has no records, or all
    /// servers refuse the query.
    async fn ask_all(&mut self, name: &str) -> Result<Vec<String>, String> {
        let servers = self.servers.clone();
        let limit = self.timeout;
        let mut schedule = (0..self.attempts).flat_map(move |_| servers.clone());
        let mut asked = FuturesUnordered::new();
        let mut failure = None;

        loop {
            if let Some(server) = schedule.next() {
                asked.push(async move { (server, ask(server, name, limit).await) });
            }
            match timeout(STAGGER, asked.next()).await {
                Ok(Some((server, Ok(Some(targets))))) => {
                    // Move this server to the front: its key is `false`, which sorts first.
                    self.servers.sort_by_key(|other| *other != server);
                    return Ok(targets);
                }
                Ok(Some((server, Err(error)))) => {
                    failure = Some(format!("DNS server {server}: {}", explain(&error)));
                }
                // A server has refused, or all are slow. The next pass adds the next server.
                Ok(Some((_, Ok(None)))) | Err(_) => {}
                // Every query has ended without a response that counts.
                Ok(None) => return failure.map_or(Ok(Vec::new()), Err),
            }
        }
    }
}

/// Queries one server over UDP, and again over TCP if the response is truncated or unreadable.
/// Returns `None` if the server refuses the query.
async fn ask(server: SocketAddr, name: &str, limit: Duration) -> io::Result<Option<Vec<String>>> {
    let mut id = [0; 2];
    getrandom::fill(&mut id).map_err(|e| io::Error::other(e.to_string()))?;
    let mut query = Packet::new_query(u16::from_be_bytes(id));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(io::Error::other)?;
    query.questions.push(Question::new(name, TYPE::SRV.into(), CLASS::IN.into(), false));
    let bytes = query.build_bytes_vec().map_err(io::Error::other)?;

    let mut answer = timeout(limit, over_udp(server, &bytes)).await??;
    if Packet::parse(&answer).map_or(true, |p| p.has_flags(PacketFlag::TRUNCATION)) {
        answer = timeout(limit, over_tcp(server, &bytes)).await??;
    }

    let answer = Packet::parse(&answer).map_err(io::Error::other)?;
    match answer.rcode() {
        _ if answer.id() != query.id() => {
            Err(io::Error::other("the response does not match the query"))
        }
        RCODE::NoError | RCODE::NameError => Ok(Some(targets(&answer))),
        RCODE::Refused => Ok(None),
        code => Err(io::Error::other(format!("it returned {code:?}"))),
    }
}

fn targets(answer: &Packet<'_>) -> Vec<String> {
    let all = answer.answers.iter().filter_map(|record| match &record.rdata {
        RData::SRV(srv) => Some(format!("{}:{}", srv.target, srv.port).to_ascii_lowercase()),
        _ => None,
    });
    all.filter(|addr| crate::types::check_addr(addr).is_ok()).take(MAX_TARGETS).collect()
}

async fn over_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;

    let mut answer = Vec::with_capacity(u16::MAX.into());
    match socket.recv_buf(&mut answer).await {
        // Windows reports a closed UDP port as WSAECONNRESET.
        Err(e) if e.kind() == io::ErrorKind::ConnectionReset => {
            Err(io::ErrorKind::ConnectionRefused.into())
        }
        received => received.map(|_| answer),
    }
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(query.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), query].concat()).await?;
    let mut answer = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use simple_dns::ResourceRecord;
    use simple_dns::rdata::SRV;
    use tokio::net::TcpListener;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    /// The answer of a server that knows the name `_raft._tcp.kv.here`.
    fn answer(query: &[u8], hosts: &[String], code: RCODE) -> Vec<u8> {
        let mut reply = Packet::parse(query).unwrap().into_reply();
        let name = reply.questions[0].qname.clone();
        let is_broken = name.to_string().ends_with(".broken");
        *reply.rcode_mut() = if is_broken { RCODE::ServerFailure } else { code };
        for host in hosts.iter().filter(|_| name.to_string() == "_raft._tcp.kv.here") {
            let srv = SRV { priority: 0, weight: 0, port: 5000, target: Name::new_unchecked(host) };
            reply.answers.push(ResourceRecord::new(name.clone(), CLASS::IN, 1, RData::SRV(srv)));
        }
        reply.build_bytes_vec().unwrap()
    }

    async fn server(hosts: Vec<String>, code: RCODE) -> SocketAddr {
        let (tcp, udp) = loop {
            let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
            if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()).await {
                break (tcp, udp);
            }
        };
        let addr = udp.local_addr().unwrap();
        tokio::spawn(async move {
            let mut query = [0; 512];
            while let Ok((length, from)) = udp.recv_from(&mut query).await {
                let whole = answer(&query[..length], &hosts, code);
                if whole.len() <= 512 {
                    udp.send_to(&whole, from).await.unwrap();
                    continue;
                }
                let mut cut = Packet::parse(&query[..length]).unwrap().into_reply();
                cut.set_flags(PacketFlag::TRUNCATION);
                udp.send_to(&cut.build_bytes_vec().unwrap(), from).await.unwrap();
                let (mut stream, _) = tcp.accept().await.unwrap();
                stream.read_exact(&mut query[..length + 2]).await.unwrap();
                stream.write_u16(whole.len().try_into().unwrap()).await.unwrap();
                stream.write_all(&whole).await.unwrap();
            }
        });
        addr
    }

    async fn search(names: &[String], servers: &[SocketAddr]) -> Result<Vec<String>, String> {
        Resolver { servers: servers.to_vec(), timeout: LONG, attempts: 1 }.search("", names).await
    }

    fn names() -> [String; 2] {
        ["_raft._tcp.kv.there", "_raft._tcp.kv.here"].map(str::to_owned)
    }

    #[test]
    fn search_domains_come_first_unless_the_name_has_enough_dots() {
        let settings = resolv_conf::Config::parse("search x y\noptions ndots:2\n").unwrap();
        assert_eq!(full_names("a.b", &settings), ["a.b.x", "a.b.y", "a.b"]);
        assert_eq!(full_names("a.b.c", &settings), ["a.b.c", "a.b.c.x", "a.b.c.y"]);
        assert_eq!(full_names("a.", &settings), ["a."]);
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_failing_server_and_a_host_that_forges_text_are_passed_over() {
        let failing = server(Vec::new(), RCODE::ServerFailure).await;
        let hosts = ["KV-0.kv", "a\nb", "", "kv-1.kv"].map(str::to_owned).to_vec();
        let working = server(hosts, RCODE::NoError).await;
        let found = search(&names(), &[failing, working]).await.unwrap();
        assert_eq!(found, ["kv-0.kv:5000", "kv-1.kv:5000"]);
        assert!(search(&names(), &[failing]).await.unwrap_err().contains("ServerFailure"));
        assert!(search(&names()[..1], &[working]).await.unwrap_err().contains("no SRV"));
    }

    #[tokio::test]
    async fn the_settings_give_the_time_limits_and_the_interface() {
        let text = "nameserver fe80::53%1\nnameserver 10.0.0.1\noptions timeout:7 attempts:99\n";
        let resolver = Resolver::new(&resolv_conf::Config::parse(text).unwrap()).await.unwrap();
        let servers = ["[fe80::53%1]:53", "10.0.0.1:53"].map(|a| a.parse().unwrap());
        assert_eq!(resolver.servers, servers);
        assert_eq!((resolver.timeout.as_secs(), resolver.attempts), (7, MAX_ATTEMPTS));
    }

    #[test]
    fn the_adapters_of_windows_give_each_real_server_once() {
        let servers = ["10.0.0.1", "fec0:0:0:ffff::1", "fe80::53", "10.0.0.1"];
        let servers = servers.into_iter().map(|ip| (ip.parse().unwrap(), 7));
        let text = as_resolv_conf(servers, &["x".to_owned(), " y".to_owned()]);
        let settings = resolv_conf::Config::parse(text).unwrap();
        let servers: Vec<_> = settings.nameservers.iter().map(ToString::to_string).collect();
        assert_eq!(servers, ["10.0.0.1", "fe80::53%7"]);
        assert_eq!(full_names("a", &settings), ["a.x", "a.y", "a"]);
        system_settings().unwrap();
    }

    /// The first server answers only once the second one was asked.
    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_slow_server_is_still_heard_while_the_next_is_asked() {
        let slow = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let dead = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let servers = [slow.local_addr().unwrap(), dead.local_addr().unwrap()];
        let answering = async {
            let mut query = [0; 512];
            dead.recv(&mut query).await.unwrap();
            let (length, from) = slow.recv_from(&mut query).await.unwrap();
            let whole = answer(&query[..length], &["kv-0".to_owned()], RCODE::NoError);
            slow.send_to(&whole, from).await.unwrap();
        };
        let names = names();
        let (found, ()) = tokio::join!(search(&names[1..], &servers), answering);
        assert_eq!(found.unwrap(), ["kv-0:5000"]);
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn after_a_failing_search_domain_only_the_given_name_is_asked() {
        let servers = vec![server(vec!["kv-0".to_owned()], RCODE::NoError).await];
        let resolver = || Resolver { servers: servers.clone(), timeout: LONG, attempts: 2 };
        let names = ["_raft._tcp.kv.broken", "_raft._tcp.kv.here"].map(str::to_owned);
        for given in &names {
            assert_eq!(resolver().search(given, &names).await.unwrap(), ["kv-0:5000"]);
        }
        let other = resolver().search("_raft._tcp.kv", &names).await;
        assert!(other.unwrap_err().contains("ServerFailure"));
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_long_answer_comes_over_tcp_and_is_bounded() {
        let many = server((0..1000).map(|n| format!("kv-{n}")).collect(), RCODE::NoError).await;
        assert_eq!(search(&names(), &[many]).await.unwrap().len(), MAX_TARGETS);
    }
}
