//! Two ends of a connection on loopback, with certificates that the tests make.

mod forms;
mod probes;
mod renewal;
mod secrets;

use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    date_time_ymd,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::base::pb;
use crate::base::rng::sized;
use crate::transport::grpc::frames::Frames;
use crate::transport::grpc::{GrpcOptions, GrpcTransport, status};
use crate::transport::recorder::{peers, recorder};
use crate::transport::{Transport, TransportError};

/// A CA with a directory for the files that it issues.
struct Ca {
    issuer: CertifiedIssuer<'static, KeyPair>,
    dir: tempfile::TempDir,
}

impl Ca {
    fn new() -> Self {
        Self::until(4000)
    }

    fn until(year: i32) -> Self {
        Self::make(year, None)
    }

    /// Its certificates come with the root as `ca`, and without the intermediate certificate.
    fn intermediate(&self, until: i32) -> Self {
        Self::make(until, Some(self))
    }

    fn make(until: i32, parent: Option<&Self>) -> Self {
        let (dir, key) = (tempfile::tempdir().unwrap(), KeyPair::generate().unwrap());
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(until, 1, 1);
        params.distinguished_name.push(DnType::CommonName, dir.path().to_str().unwrap());
        let issuer = match parent {
            Some(parent) => CertifiedIssuer::signed_by(params, key, &parent.issuer).unwrap(),
            None => CertifiedIssuer::self_signed(params, key).unwrap(),
        };
        std::fs::write(dir.path().join("ca"), parent.map_or_else(|| issuer.pem(), Self::pem))
            .unwrap();
        Self { issuer, dir }
    }

    fn pem(&self) -> String {
        self.issuer.pem()
    }

    /// A certificate for these names until this year, as files.
    fn issue(&self, file: &str, names: &[&str], until: i32) -> Tls {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        self.issue_with(file, |params| {
            params.subject_alt_names = CertificateParams::new(names).unwrap().subject_alt_names;
            params.not_after = date_time_ymd(until, 1, 1);
        })
    }

    /// A certificate for localhost, with changes.
    fn issue_with(&self, file: &str, change: impl FnOnce(&mut CertificateParams)) -> Tls {
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let at = |name: String| self.dir.path().join(name);
        let (cert, own) = (at(format!("{file}.crt")), at(format!("{file}.key")));
        std::fs::write(&cert, certificate.pem()).unwrap();
        std::fs::write(&own, key.serialize_pem()).unwrap();
        Tls::new(cert, own, at("ca".to_owned()))
    }

    fn node(&self) -> Tls {
        self.issue("node", &["localhost", "127.0.0.1"], 3000)
    }
}

/// The TLS state of a node that starts with these files.
fn with(tls: &Tls) -> Arc<Security> {
    let security = unchecked(tls);
    security.check().unwrap();
    security
}

fn unchecked(tls: &Tls) -> Arc<Security> {
    Arc::new(Security::new(Some(tls.clone()), true, Logger::root(slog::Discard, slog::o!())))
}

fn text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap()
}

/// Why a node does not start with these files.
fn refusal(tls: &Tls) -> String {
    unchecked(tls).check().unwrap_err().to_string()
}

/// Connects as a node connects to node 1 at this host, and exchanges a byte each way.
async fn meet(from: &Security, to: &Arc<Security>, host: &str) -> Result<PeerCertificate, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = listener.local_addr().unwrap();
    let answering = async {
        // A peer without TLS is dialled again, without it.
        loop {
            let accepted = to.accept(listener.accept().await.unwrap().0).await;
            let Ok((mut io, shown)) = accepted else { continue };
            if io.read_u8().await.is_ok_and(|byte| byte == 7) {
                io.write_u8(7).await.unwrap();
                io.flush().await.unwrap();
                return (io, shown);
            }
        }
    };
    let asking = async {
        let addr = format!("{host}:{}", target.port());
        let mut io = from.dial(target, &addr, Some(1)).await.map_err(|e| e.reason)?;
        let told = |e: std::io::Error| ended(&e).unwrap_or_else(|| e.to_string());
        io.write_all(&[7]).await.map_err(told)?;
        io.flush().await.map_err(told)?;
        io.read_u8().await.map_err(told)?;
        Ok::<_, String>(io)
    };
    tokio::select! {
        Err(error) = asking => Err(error),
        answered = answering => Ok(answered.1),
    }
}

#[tokio::test]
#[ignore = "real tls"]
async fn both_ends_show_a_certificate_of_one_ca() {
    let ca = Ca::new();
    let (one, two) = (with(&ca.node()), with(&ca.node()));
    for host in ["localhost", "127.0.0.1"] {
        let shown = meet(&one, &two, host).await.unwrap();
        assert_eq!(shown.names.as_ref().unwrap().describe(), "localhost, 127.0.0.1");
        assert_eq!(two.admit(&shown, Some((1, "localhost:1"))), Ok(()));
    }
}

#[tokio::test]
#[ignore = "real tls"]
async fn each_end_says_what_is_wrong_and_who_has_to_change_it() {
    let ca = Ca::new();
    let other = Ca::new();
    let fine = ca.node();
    let expired = ca.issue("old", &["localhost"], 2001);
    let elsewhere = ca.issue("elsewhere", &["kv-9"], 3000);
    let cases = [
        (&fine, &other.node(), "is not signed by the CA in Config::tls of this node"),
        (&fine, &expired, "its certificate has expired"),
        (&fine, &elsewhere, "its certificate is not made for localhost, but for kv-9"),
        (&expired, &fine, "refuses this node's certificate: it has expired"),
    ];
    for (from, to, words) in cases {
        let error = meet(&with(from), &with(to), "localhost").await.unwrap_err();
        assert!(error.contains(words), "{error}");
    }
    let named = Tls { names: [(1, "kv-9".to_owned())].into(), ..fine.clone() };
    meet(&with(&named), &with(&elsewhere), "localhost").await.unwrap();
}

#[tokio::test]
#[ignore = "real tls"]
async fn a_plain_end_is_told_to_use_tls_unless_the_cluster_is_changing() {
    let ca = Ca::new();
    let (plain, required) = (Arc::<Security>::default(), with(&ca.node()));
    let changing = with(&Tls { allow_plain: true, ..ca.node() });
    let shown = meet(&plain, &required, "localhost").await.unwrap();
    let refusal = required.admit(&shown, None).unwrap_err().to_string();
    assert!(refusal.contains("this node requires TLS"), "{refusal}");
    assert_eq!(changing.admit(&shown, Some((1, "kv-1:1"))), Ok(()));

    let error = meet(&required, &plain, "localhost").await.unwrap_err();
    assert!(error.contains("speaks no TLS"), "{error}");
    assert!(!changing.plain_is_unneeded([1]), "who knows");
    let shown = meet(&changing, &required, "localhost").await.unwrap();
    assert!(shown.names.is_some(), "TLS where the other end speaks it");
    assert!(changing.plain_is_unneeded([1]) && !changing.plain_is_unneeded([1, 2]));
    let shown = meet(&changing, &plain, "localhost").await.unwrap();
    assert!(shown.names.is_none(), "plain");
    assert!(!changing.plain_is_unneeded([1]));
    assert!(!required.plain_is_unneeded([]), "it accepts no such connection");
}

#[tokio::test]
#[ignore = "real tls"]
async fn names_are_bound_to_members_and_operators_are_none() {
    let ca = Ca::new();
    let names = [(1, "kv-1".to_owned()), (2, "kv-2".to_owned())].into();
    let judge = with(&Tls { names, operators: vec!["alice".to_owned()], ..ca.node() });
    for (name, member, words) in [
        ("kv-1", Some((1, "elsewhere:1")), ""),
        ("KV-1", Some((1, "kv-1:1")), ""),
        ("kv-2", Some((1, "kv-2:1")), "node 1 must show a certificate for kv-1"),
        ("kv-2", Some((3, "kv-2:1")), "belongs to another node, not to 3"),
        ("kv-3", Some((3, "kv-3:1")), ""),
        ("kv-3", Some((3, "")), ""),
        ("kv-3", Some((4, "kv-4:1")), "node 4 must show a certificate for kv-4"),
        ("*.kv.svc", Some((4, "kv-4.kv.svc:1")), ""),
        ("*.kv.svc", Some((4, "kv-4.kv.svc.:1")), ""),
        ("*.kv.svc", Some((4, "a.kv-4.kv.svc:1")), "must show"),
        ("*.kv", Some((4, "kv-4.kv:1")), "a wildcard needs at least two labels"),
        ("kv-4.test", Some((4, "kv-4.test.:1")), ""),
        ("::1", Some((4, "[0:0::1]:1")), ""),
        ("alice", Some((3, "alice:1")), "is an operator's"),
        ("alice", None, ""),
    ] {
        let caller = unchecked(&ca.issue("caller", &[name], 3000));
        let shown = meet(&caller, &judge, "localhost").await.unwrap();
        let said = judge.admit(&shown, member).map_or_else(|e| e.to_string(), |()| String::new());
        assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{name}: {said}");
    }
    let alice = with(&ca.issue("alice", &["alice"], 3000));
    let sender = with(&Tls { operators: vec!["alice".to_owned()], ..ca.node() });
    let error = meet(&sender, &alice, "alice").await.unwrap_err();
    assert!(error.contains("is an operator's"), "{error}");
}

#[tokio::test]
#[ignore = "real tls"]
async fn new_files_are_used_and_broken_ones_are_reported() {
    let ca = Ca::new();
    let tls = ca.issue("own", &["kv-1"], 3000);
    let (own, peer) = (with(&tls), with(&ca.node()));
    let says = || {
        own.take(&Files::read(&tls), chain::now());
        own.notice().unwrap_or_default()
    };
    assert_eq!(says(), "");
    std::fs::write(&tls.cert, "nonsense").unwrap();
    assert!(says().contains("holds no certificate in PEM"), "{}", says());
    meet(&own, &peer, "localhost").await.unwrap();
    own.set_member(1, "kv-3:5000");
    ca.issue("own", &["kv-2"], 3000);
    assert!(says().contains("node 1 must show a certificate for kv-3, and shows one for kv-2"));
    own.set_member(1, "kv-2:5000");
    assert_eq!(says(), "");
    let shown = meet(&own, &peer, "localhost").await.unwrap();
    assert_eq!(shown.names.as_ref().unwrap().dns, ["kv-2"]);
}

/// With TLS 1.3 the refusal comes after the handshake, and races with the request.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "real tls"]
async fn a_call_with_a_refused_certificate_says_so_every_time() {
    let ca = Ca::new();
    let other = Ca::new();
    let options = |tls| GrpcOptions { tls: Some(tls), ..GrpcOptions::default() };
    let two = GrpcTransport::bind("127.0.0.1:0".parse().unwrap(), options(ca.node())).unwrap();
    let (handler, _events) = recorder(2);
    two.start(handler.arc()).unwrap();
    let one = GrpcTransport::mounted(options(Tls { ca: ca.node().ca, ..other.node() }));
    let addr = two.local_addr().unwrap().to_string();
    for size in (0..30).step_by(sized(4, 1)).map(|n| n << 14) {
        let request = pb::Request { order: vec![0; size].into(), ..Default::default() };
        let error = one.call(&addr, request, Duration::from_secs(60)).await.unwrap_err();
        assert!(matches!(error, TransportError::Unreachable { .. }), "{error}");
        assert!(error.to_string().contains("refuses this node's certificate"), "{error}");
    }
}

#[test]
fn files_that_cannot_be_used_are_named() {
    let ca = Ca::new();
    let (one, two) = (ca.issue("one", &["a"], 3000), ca.issue("two", &["a"], 3000));
    let names = [(3, "kv-3:1".to_owned())].into();
    let missing = Path::new("/nowhere/at/all").to_path_buf();
    for (tls, words) in [
        (Tls { cert: missing.clone(), ..one.clone() }, "/nowhere/at/all: "),
        (Tls { key: missing, ..one.clone() }, "/nowhere/at/all: "),
        (Tls { key: one.cert.clone(), ..one.clone() }, "one.crt: no private key in PEM"),
        (Tls { ca: one.key.clone(), ..one.clone() }, "one.key: holds no certificate"),
        (Tls { key: two.key, ..one.clone() }, "cannot be used together"),
        (Tls { names, ..one }, "\"kv-3:1\" of node 3 is neither"),
    ] {
        let error = refusal(&tls);
        assert!(error.starts_with("config: tls: ") && error.contains(words), "{error}");
    }
}

#[tokio::test]
#[ignore = "real tls"]
async fn bare_frames_need_the_certificate_of_the_member() {
    let ca = Ca::new();
    let tls = Some(Tls { names: [(1, "kv-1".to_owned())].into(), ..ca.node() });
    let options = GrpcOptions { tls, ..GrpcOptions::default() };
    let two = GrpcTransport::bind("127.0.0.1:0".parse().unwrap(), options.clone()).unwrap();
    let (at, (handler, _events)) = (two.local_addr().unwrap(), recorder(2));
    two.start(handler.arc()).unwrap();
    let peers = peers(1, &[(2, "localhost:1")]);
    let hello = pb::Hello { from_node: 1, ..peers.hello(&peers.others[0]) };
    for (name, words) in
        [(None, "requires TLS"), (Some("kv-9"), "must show"), (Some("kv-1"), "welcome")]
    {
        let caller = name.map(|name| with(&ca.issue("caller", &[name], 3000))).unwrap_or_default();
        let io = caller.dial(at, "localhost:1", Some(2)).await.unwrap();
        let mut frames = Frames::dialled(io, options.accepted_keepalive());
        frames.push(pb::Batch { hello: Some(hello.clone()), ..Default::default() });
        let said = match frames.receive::<pb::Welcome>().await {
            Ok(_) => "welcome".to_owned(),
            Err(end) => status::refusal(&end).unwrap().to_string(),
        };
        assert!(said.contains(words), "{said}");
    }
}

#[tokio::test]
#[ignore = "real tls"]
async fn a_peer_that_hangs_up_during_the_handshake_is_no_failure() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (bytes, is_logged) in [(&[0x16, 3, 1][..], false), (&[0x16; 100], true)] {
        let security = with(&Ca::new().node());
        let mut io = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        io.write_all(bytes).await.unwrap();
        drop(io);
        assert!(security.accept(listener.accept().await.unwrap().0).await.is_err());
        assert_eq!(lock(&security.failures).admit().is_none(), is_logged);
    }
}
