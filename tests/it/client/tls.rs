//! The certificates of clients, and their separation from those of members.

use std::path::Path;

use ::support::certificates::certificates;
use raftline::transport::Transport;
use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::{Secret, Tls};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use super::*;

fn node_with(tls: Tls) -> raftline::Result<(Raft<Machine<List>>, Handle<List>)> {
    Raft::typed(ANY_PORT, List::default(), logger(), Config { tls: Some(tls), ..volatile() })
}

fn with_client_ca(mut tls: Tls, path: &Path) -> Tls {
    tls.client_ca = Some(path.to_owned());
    tls
}

/// Whether the port for members answers a request with this certificate.
async fn is_admitted(tls: &Tls, addr: &str) -> bool {
    let mut options = GrpcOptions::default();
    options.tls = Some(tls.clone());
    let (transport, limit) = (GrpcTransport::mounted(options), Duration::from_secs(60));
    transport.call(addr, raftline::pb::Request::default(), limit).await.is_ok()
}

#[real(tls)]
async fn r39_each_port_accepts_only_its_own_certificates() {
    let dir = tempfile::tempdir().unwrap();
    let [member, mut outsider] =
        ["member", "client"].map(|name| certificates(&dir.path().join(name), "127.0.0.1"));
    let client_ca = std::mem::replace(&mut outsider.ca, member.ca.clone());
    let (raft, handle) = node_with(with_client_ca(member.clone(), &client_ca)).unwrap();
    let options = ServeOptions::default().authorize(|call| async move {
        let identity = call.identity.unwrap();
        assert_eq!(identity.ip_addresses, ["127.0.0.1"]);
        assert_eq!(identity.common_names.len(), 1);
        Ok(())
    });
    let port = handle.serve_clients(ANY_PORT, options).unwrap().to_string();
    let node = raft.spawn_lead(1);
    let client = |tls: Option<&Tls>| Client::<List>::new([&port], tls.cloned()).unwrap();
    assert_eq!(client(Some(&outsider)).propose(7).await.unwrap(), 1);
    assert!(is_admitted(&member, &node.addr).await);
    assert!(!is_admitted(&outsider, &node.addr).await);

    // An operator adds the CA of the clients to that of the members.
    let both = [&member.ca, &client_ca].map(|path| std::fs::read_to_string(path).unwrap()).concat();
    let refused = [client(None), client(Some(&member))].map(|client| impatient(&client));
    std::fs::write(&member.ca, both).unwrap();
    let (plain, as_member) = tokio::join!(refused[0].propose(8), refused[1].propose(9));
    assert_err!(plain, Error::Unreachable { .. });
    assert_err!(as_member, Error::Unreachable { .. });
    node.reports("is also a CA of the members").await;
    assert!(!is_admitted(&outsider, &node.addr).await);
    assert_eq!(handle.query(Query::All).await.unwrap(), [7]);
}

#[real(tls)]
async fn a_client_changes_its_secret_without_a_failed_write() {
    let dir = tempfile::tempdir().unwrap();
    let [of_node, of_client] = ["node", "client"].map(|name| dir.path().join(name));
    let [old, new] = [(); 2].map(|()| Secret::generate().unwrap());
    std::fs::write(&of_node, format!("{}\n{}", old.expose(), new.expose())).unwrap();
    std::fs::write(&of_client, old.for_client("before").unwrap().expose()).unwrap();
    let (raft, handle) = node_with(Tls::from_secret_file(&of_node)).unwrap();
    let (seen, names) = tokio::sync::watch::channel(Vec::<String>::new());
    let options = ServeOptions::default().authorize(move |call| {
        seen.send_replace(call.identity.unwrap().common_names.clone());
        async { Ok(()) }
    });
    let port = handle.serve_clients(ANY_PORT, options).unwrap().to_string();
    let _node = raft.spawn_lead(1);
    let connect = |file: &Path| Client::<List>::new([&port], Some(Tls::from_secret_file(file)));
    assert_fails(connect(&of_node).map(drop), "issue its own");
    let client = connect(&of_client).unwrap();
    let mut writes = client.propose(7).await.unwrap();
    assert_eq!(*names.borrow(), ["before"]);

    std::fs::write(&of_client, new.for_client("after").unwrap().expose()).unwrap();
    std::fs::write(&of_node, new.expose()).unwrap();
    within_limit(async {
        while *names.borrow() != ["after"] {
            writes += 1;
            assert_eq!(client.propose(7).await.unwrap(), writes);
        }
    })
    .await;
}

#[test]
fn r39_a_node_refuses_overlapping_cas_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let member = certificates(dir.path(), "127.0.0.1");
    let (_raft, handle) = node_with(member.clone()).unwrap();
    assert_fails(handle.serve_clients(ANY_PORT, ServeOptions::default()), "set client_ca");
    assert_fails(node_with(with_client_ca(member.clone(), &member.ca)), "also a CA of the members");

    let ca = |name: &str| {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    };
    let root = CertifiedIssuer::self_signed(ca("root"), KeyPair::generate().unwrap()).unwrap();
    let below = ca("below").signed_by(&KeyPair::generate().unwrap(), &root).unwrap();
    let [root_path, below_path] = ["root.pem", "below.pem"].map(|name| dir.path().join(name));
    std::fs::write(&root_path, root.pem()).unwrap();
    std::fs::write(&below_path, below.pem()).unwrap();
    assert_fails(node_with(with_client_ca(member.clone(), &below_path)), "not a self-signed root");
    let mut issued = with_client_ca(member, &root_path);
    issued.ca = below_path;
    assert_fails(node_with(issued), "has issued a CA of the members");
}
