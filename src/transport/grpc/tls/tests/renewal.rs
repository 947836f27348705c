//! Files that change while a node runs, certificates that expire, and what both do to open
//! connections.

use futures::FutureExt;
use rcgen::ExtendedKeyUsagePurpose::ServerAuth;

use tokio::time::Instant;

use super::*;

const DAY: Time = 24 * 3600;

fn year(year: i32) -> Time {
    date_time_ymd(year, 1, 1).unix_timestamp()
}

/// Reads the files, and verifies the open connections, in this year.
pub(super) fn pass(security: &Security, when: i32) {
    security.take(&Files::read(security.tls.as_ref().unwrap()), year(when));
    if let Some(verify) = security.review(year(when)) {
        verify();
    }
}

fn install(from: &Tls, to: &Tls) {
    std::fs::copy(&from.cert, &to.cert).unwrap();
    std::fs::copy(&from.key, &to.key).unwrap();
}

fn trust(tls: &Tls, cas: &[&Ca]) {
    std::fs::write(&tls.ca, cas.iter().map(|ca| ca.pem()).collect::<String>()).unwrap();
}

/// Both ends of an open connection.
pub(super) async fn connect(from: &Security, to: &Arc<Security>) -> (Io, Io) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dialling = from.dial(listener.local_addr().unwrap(), "localhost:1", Some(1));
    let accepting = async {
        let mut io = to.accept(listener.accept().await.unwrap().0).await.unwrap().0;
        io.flush().await.unwrap();
        io
    };
    let (dialled, accepted) = tokio::join!(dialling, accepting);
    (dialled.unwrap(), accepted)
}

/// The error with which a read fails at once. Empty if the connection is open.
pub(super) fn end(io: &mut (impl tokio::io::AsyncRead + Unpin)) -> String {
    io.read_u8().now_or_never().map_or_else(String::new, |read| read.unwrap_err().to_string())
}

#[test]
fn a_renewal_that_would_not_work_is_reported_and_the_old_certificate_stays() {
    let (ca, other) = (Ca::new(), Ca::new());
    let middle = ca.intermediate(3000);
    let tls = ca.issue("own", &["localhost"], 3000);
    let own = with(&tls);
    own.set_member(1, "localhost:1");
    let before = own.loaded().unwrap();
    for (new, words) in [
        (other.node(), "is not signed by the CA"),
        (middle.node(), "missing intermediate"),
        (ca.issue_with("a", |p| p.extended_key_usages = vec![ServerAuth]), "clientAuth"),
        (ca.issue("b", &["localhost"], 2400), "has expired"),
        (ca.issue("c", &["kv-2"], 3000), "must show a certificate for localhost"),
        (ca.issue_with("d", |p| p.not_before = date_time_ymd(2600, 1, 1)), "not valid yet"),
    ] {
        install(&new, &tls);
        pass(&own, 2500);
        let notice = own.notice_at(year(2500)).unwrap_or_default();
        assert!(notice.contains(words) && notice.contains("old certificate stays"), "{notice}");
        assert!(Arc::ptr_eq(&own.loaded().unwrap(), &before), "{words}");
    }
    pass(&own, 2601);
    assert_eq!(own.notice_at(year(2601)), None, "the last one is valid by now");
    assert_ne!(own.loaded().unwrap().identity.chain, before.identity.chain);
}

#[test]
fn the_good_half_of_an_update_is_taken() {
    let (old, new) = (Ca::new(), Ca::new());
    let tls = old.issue("own", &["kv-1"], 3000);
    let own = with(&tls);
    let state = || {
        pass(&own, 2500);
        let loaded = own.loaded().unwrap();
        let notice = own.notice().unwrap_or_default();
        (loaded.identity.names.describe(), loaded.trust.roots.len(), notice)
    };
    trust(&tls, &[&old, &new]);
    std::fs::remove_file(&tls.key).unwrap();
    let (name, roots, notice) = state();
    assert_eq!((name.as_str(), roots), ("kv-1", 2));
    assert!(notice.contains("the old certificate stays in use"), "{notice}");
    install(&new.issue("next", &["kv-2"], 3000), &tls);
    trust(&tls, &[&Ca::new()]);
    let (name, roots, notice) = state();
    assert_eq!((name.as_str(), roots), ("kv-2", 2));
    assert!(notice.contains("the old CAs stay trusted"), "{notice}");
    trust(&tls, &[&new]);
    assert_eq!(state(), ("kv-2".to_owned(), 1, String::new()));
}

#[test]
fn the_steps_of_a_ca_replacement_may_come_in_any_order() {
    let (old, new) = (Ca::new(), Ca::new());
    let next = new.node();
    for order in ["+c-", "c+-", "+-c", "c-", "-c"] {
        let tls = old.node();
        trust(&tls, &[&old]);
        let own = with(&tls);
        for step in order.chars() {
            match step {
                '+' => trust(&tls, &[&old, &new]),
                '-' => trust(&tls, &[&new]),
                _ => install(&next, &tls),
            }
            pass(&own, 2500);
            assert!(own.loaded().unwrap().validity.is_ok(), "{order}: after {step}");
        }
        let loaded = own.loaded().unwrap();
        assert_eq!(loaded.trust.roots, unchecked(&next).loaded().unwrap().trust.roots, "{order}");
        assert_eq!(own.notice(), None, "{order}");
    }
}

#[test]
fn a_file_that_is_being_written_and_a_lack_of_descriptors_change_nothing() {
    let (ca, other) = (Ca::new(), Ca::new());
    let tls = ca.node();
    trust(&tls, &[&ca, &other]);
    let (own, whole) = (with(&tls), Files::read(&tls));
    trust(&tls, &[&ca]);
    own.reread(Files::read(&tls), Some(whole), year(2500));
    let failed = Files::read_with(&tls, |_| Err(crate::storage::vfs::out_of_files()));
    own.reread(failed.clone(), Some(failed), year(2500));
    assert_eq!((own.loaded().unwrap().trust.roots.len(), own.notice()), (2, None));
    own.reread(Files::read(&tls), Some(Files::read(&tls)), year(2500));
    assert_eq!(own.loaded().unwrap().trust.roots.len(), 1);
}

#[test]
fn a_file_of_another_user_is_not_called_a_wrong_path() {
    let tls = Tls::from_secret_file("secret");
    let files = Files::read_with(&tls, |_| Err(std::io::ErrorKind::PermissionDenied.into()));
    let error = files.secret(&tls).unwrap_err();
    assert!(error.contains("owner") && !error.contains("correct the path"), "{error}");
}

#[test]
fn the_warning_comes_in_the_last_fifth_of_the_lifetime_and_at_most_30_days_ahead() {
    let ca = Ca::new();
    for (lifetime, ahead, words) in [
        (3600, 720, "less than 2 hours"),
        (5 * DAY, DAY, "23 hours"),
        (365 * DAY, 30 * DAY, "29 days"),
    ] {
        let own = with(&ca.issue_with("own", |p| {
            p.not_after = date_time_ymd(2500, 1, 1);
            p.not_before = p.not_after - Duration::from_secs(lifetime.try_into().unwrap());
        }));
        let before_end = |left| own.notice_at(year(2500) - left).unwrap_or_default();
        assert_eq!([before_end(lifetime), before_end(ahead)], ["", ""]);
        assert!(before_end(ahead - 1).contains(&format!("expires in {words}")), "{words}");
        assert!(before_end(-1).contains("has expired"));
        assert!(before_end(lifetime + 1).contains("not valid yet"));
    }
}

#[test]
fn only_the_certificates_in_use_are_reported() {
    let (root, expired) = (Ca::until(2700), Ca::until(2001));
    let (middle, former) = (root.intermediate(2600), root.intermediate(2001));
    let tls = middle.node();
    std::fs::write(&tls.cert, text(&tls.cert) + &former.pem() + &middle.pem()).unwrap();
    trust(&tls, &[&expired, &root]);
    let own = with(&tls);
    assert_eq!(own.notice_at(year(2500)), None);
    for (time, words) in [(year(2600) - 9 * DAY, "expires in 9 days"), (year(2601), "has expired")]
    {
        let notice = own.notice_at(time).unwrap();
        assert!(notice.starts_with("the intermediate") && notice.contains(words), "{notice}");
    }
    let notice = with(&root.node()).notice_at(year(2701)).unwrap();
    assert!(notice.starts_with("the CA certificate") && !notice.contains("refuse"), "{notice}");
}

#[test]
fn a_revocation_list_refuses_only_what_it_names_even_after_its_expiry() {
    let (ca, other) = (Ca::new(), Ca::new());
    let numbered =
        |file, number: u64| ca.issue_with(file, |p| p.serial_number = Some(number.into()));
    let (stolen, kept) = (numbered("stolen", 1), numbered("kept", 2));
    let long_ago = date_time_ymd(2001, 1, 1);
    let list = rcgen::CertificateRevocationListParams {
        this_update: long_ago,
        next_update: date_time_ymd(2002, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![rcgen::RevokedCertParams {
            serial_number: 1.into(),
            revocation_time: long_ago,
            reason_code: None,
            invalidity_date: None,
        }],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let list = list.signed_by(&ca.issuer).unwrap().pem().unwrap();
    let chains =
        [&stolen, &kept, &other.node()].map(|tls| with(tls).loaded().unwrap().identity.clone());
    std::fs::write(&kept.ca, ca.pem() + &other.pem() + &list).unwrap();

    let node = with(&kept);
    assert_eq!(node.notice(), None);
    let trust = node.loaded().unwrap().trust.clone();
    for role in [Role::Client, Role::Server] {
        let passes =
            chains.each_ref().map(|id| trust.verify(&id.chain, role, chain::now()).is_ok());
        assert_eq!(passes, [false, true, true], "{role:?}");
    }
    assert!(refusal(&stolen).contains("is revoked"));
}

#[test]
fn a_damaged_revocation_list_is_not_ignored_in_silence() {
    let ca = Ca::new();
    let list = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n";
    let tls = ca.node();
    std::fs::write(&tls.ca, ca.pem() + list).unwrap();
    assert!(with(&tls).notice().unwrap().contains("has no effect"));
}

#[tokio::test]
#[ignore = "real tls"]
async fn a_connection_outlives_a_renewal_and_ends_with_the_certificate_of_either_end() {
    let ca = Ca::new();
    let tls = ca.issue("short", &["localhost"], 2600);
    let (short, long) = (with(&tls), with(&ca.node()));
    let (mut a, mut b) = connect(&short, &long).await;
    let (mut c, mut d) = connect(&long, &short).await;
    ca.issue("short", &["localhost"], 3000);
    pass(&short, 2500);
    pass(&long, 2500);
    assert_eq!([end(&mut a), end(&mut b), end(&mut c), end(&mut d)], ["", "", "", ""]);
    let (mut e, mut f) = connect(&short, &long).await;
    pass(&short, 2601);
    pass(&long, 2601);
    let expired = |whose| format!("the certificate with which {whose} has connected has expired");
    assert_eq!([end(&mut a), end(&mut d)], ["this node"; 2].map(expired));
    assert_eq!([end(&mut b), end(&mut c)], ["the other node"; 2].map(expired));
    assert_eq!([end(&mut e), end(&mut f)], ["", ""]);
    assert!(a.write_all(&[1]).await.is_err());
}

#[tokio::test]
#[ignore = "real tls"]
async fn a_connection_ends_with_an_intermediate_certificate_or_with_its_ca() {
    let (root, other) = (Ca::new(), Ca::new());
    let middle = root.intermediate(2600);
    let (tls, below, apart) = (root.node(), middle.node(), other.node());
    std::fs::write(&below.cert, text(&below.cert) + &middle.pem()).unwrap();
    trust(&tls, &[&root, &other]);
    trust(&apart, &[&root, &other]);
    let own = with(&tls);
    let (_far, mut first) = connect(&with(&below), &own).await;
    let (mut second, _far) = connect(&own, &with(&apart)).await;
    trust(&tls, &[&root]);
    pass(&own, 2500);
    assert!(end(&mut second).contains("is not signed by the CA"));
    assert_eq!(end(&mut first), "");
    pass(&own, 2601);
    assert!(end(&mut first).contains("has expired"));
}

#[tokio::test(start_paused = true)]
async fn a_connection_is_replaced_once_shortly_before_it_expires() {
    use crate::transport::grpc::state::State;
    let (began, hour) = (Instant::now(), Duration::from_secs(3600));
    let state = State::new(Some(hour));
    assert!(state.is_usable(Duration::MAX));
    state.retired().await;
    let left = hour - began.elapsed();
    assert!((1..=4).contains(&left.as_secs()) && !state.is_usable(Duration::MAX), "{left:?}");
    tokio::time::timeout(hour, State::new(Some(left)).retired()).await.unwrap_err();
}
