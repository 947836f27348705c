//! Connections whose keys are derived from secrets.

use super::renewal::{connect, end, pass};
use super::*;

// Another implementation of HKDF and X.509 has made the second from the first. Every release must
// accept this pair.
const CLUSTER: &str =
    "raftline_secret1_000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f8fff0713";
const BILLING: &str = "raftline_client1_billing_202122232425262728292a2b2c2d2e2f303132333435363738\
    393a3b3c3d3e3fb1fec9081060df21b26dbc73a57bac4784f5bb55dcbb793e4a26bfc9f8f00\
    1d9ad1bd624dee1aaec1016bb902526551e5ccb7230112cf5ab8af213bb700a0997ef613be6\
    4ce9557099b4e9bd7596a1c73e76a38249b6d478b8b6914d8f211e047aa32b4d";

fn secret(text: &str) -> Tls {
    Tls::from_secret(text.parse().unwrap())
}

fn in_roles(tls: Tls, roles: &'static [Role]) -> Arc<Security> {
    Arc::new(Security::with_roles(Some(tls), roles, Logger::root(slog::Discard, slog::o!())))
}

#[tokio::test]
#[ignore = "real tls"]
async fn two_nodes_connect_if_they_share_a_secret_or_a_ca() {
    let ca = Ca::new();
    let other = Secret::generate().unwrap().expose();
    let nodes = [
        ("a", secret(CLUSTER)),
        ("b", secret(&other)),
        ("ab", secret(&format!("{CLUSTER},{other}"))),
        ("ac", Tls { secret: CLUSTER.parse().ok(), ..ca.node() }),
        ("bc", Tls { secret: other.parse().ok(), ..ca.node() }),
        ("c", ca.node()),
    ]
    .map(|(has, tls)| (has, with(&tls)));
    for (ours, from) in &nodes {
        assert_eq!(from.notice(), None);
        for (theirs, to) in &nodes {
            let met = meet(from, to, "localhost").await;
            let Some(shared) = ours.chars().find(|means| theirs.contains(*means)) else {
                assert_eq!(met.unwrap_err(), messages::OTHER_SECRET, "{ours} to {theirs}");
                continue;
            };
            let admitted = to.admit(&met.unwrap(), Some((1, "elsewhere:1")));
            assert_eq!(admitted.is_ok(), shared != 'c', "only a certificate is bound to a host");
        }
    }
}

#[tokio::test]
#[ignore = "real tls"]
async fn r67_the_secret_of_a_client_is_valid_only_under_its_name_and_at_its_port() {
    let node = with(&secret(CLUSTER));
    let port = in_roles(secret(CLUSTER), files::CLIENT_PORT);
    let client = in_roles(secret(BILLING), &[Role::Client]);
    let shown = meet(&client, &port, "any").await.unwrap();
    assert_eq!(shown.names.unwrap().common, ["billing"]);

    let mut renamed: Secret = BILLING.parse().unwrap();
    if let crate::config::Credential::Client { name, .. } = &mut renamed.0[0] {
        name.push('2');
    }
    let renamed = in_roles(Tls::from_secret(renamed), &[Role::Client]);
    for (from, to) in [(&client, &node), (&node, &port), (&renamed, &port), (&node, &client)] {
        meet(from, to, "any").await.unwrap_err();
    }
    BILLING.parse::<Secret>().unwrap().for_client("other").unwrap_err();

    let cluster: Secret = CLUSTER.parse().unwrap();
    let longest = "a_".repeat(32);
    let issued = secret(&cluster.for_client(&longest).unwrap().expose());
    let shown = meet(&in_roles(issued, &[Role::Client]), &port, "any").await.unwrap();
    assert_eq!(shown.names.unwrap().common, [longest]);
    cluster.for_client("two words").unwrap_err();
}

#[cfg(feature = "client")]
#[tokio::test]
#[ignore = "real tls"]
async fn r39_a_secret_does_not_open_the_port_for_clients_to_the_ca_of_members() {
    let ca = Ca::new();
    let member = with(&ca.node());
    let both = Tls { secret: CLUSTER.parse().ok(), ..ca.node() };
    let port = Arc::new(Security::for_client_port(Some(both), member.log.clone()));
    port.check().unwrap();
    meet(&member, &port, "localhost").await.unwrap_err();
}

#[tokio::test]
#[ignore = "real tls"]
async fn a_connection_ends_with_its_secret_and_a_damaged_file_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    std::fs::write(&path, CLUSTER).unwrap();
    let own = with(&Tls::from_secret_file(&path));
    let save = |text: &str| {
        std::fs::write(&path, text).unwrap();
        pass(&own, 2500);
        own.notice().unwrap_or_default()
    };
    let new = Secret::generate().unwrap().expose();
    let both = format!("{CLUSTER}\n{new}");
    let peer = with(&secret(&both));
    let (mut dialled, _far) = connect(&own, &peer).await;
    let (_far, mut accepted) = connect(&peer, &own).await;
    assert_eq!(save(&both), "");
    let (_far, mut later) = connect(&peer, &own).await;
    for damaged in ["", &new[..50], BILLING] {
        assert!(save(damaged).contains("the old secrets stay"));
    }
    assert_eq!([end(&mut dialled), end(&mut accepted)], ["", ""]);
    assert_eq!(save(&new), "");
    assert_eq!([end(&mut dialled), end(&mut accepted)], [messages::SECRET_REMOVED; 2]);
    assert_eq!(end(&mut later), "");
}

#[test]
fn r67_a_misplaced_secret_is_refused_and_not_shown() {
    for (tls, words) in [
        (Tls::from_secret_file(CLUSTER), "secret_file is a secret, not a path"),
        (Tls::new(CLUSTER, CLUSTER, CLUSTER), "cert is a secret, not a path"),
        (Tls { secret_file: Some("file".into()), ..secret(CLUSTER) }, "remove one"),
        (Tls { operators: vec!["alice".to_owned()], ..secret(CLUSTER) }, "cert is missing"),
        (secret(BILLING), "not that of a client"),
    ] {
        let shown = format!("{} {:?}", refusal(&tls), unchecked(&tls));
        assert!(shown.contains(words) && !Secret::occurs_in(&shown), "{shown}");
    }
    let mounted = in_roles(secret(CLUSTER), &[Role::Client]);
    assert!(mounted.check().unwrap_err().to_string().contains("a mounted node"));
}
