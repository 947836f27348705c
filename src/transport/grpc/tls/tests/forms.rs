//! Files as tools and editors write them: each form works, or the refusal names its cause.

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::SanType;

use super::*;

/// Ways to save a text without changing what it means.
const FORMS: [fn(&str) -> Vec<u8>; 12] = [
    |pem| format!("\u{feff}{pem}").into(),
    |pem| format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
    |pem| format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
    |pem| pem.trim_end().into(),
    |pem| pem.replace('\n', "\r\n").into(),
    |pem| pem.replace('\n', "\r").into(),
    |pem| format!("key: |\n  {}", pem.replace('\n', " \n\t")).into(),
    |pem| pem.replace('\n', " ").into(),
    |pem| pem.replace('\n', "").into(),
    |pem| format!("\"{}\"", pem.replace('\n', "\\r\\n").replace('/', "\\/")).into(),
    |pem| pem.replace('\n', "\\\\n").into(),
    |pem| format!("Bag Attributes\n    friendlyName: Zoë\n-----\n{pem}\n\n").into(),
];

#[test]
fn every_form_gives_the_same_certificates_and_key() {
    let (root, other) = (Ca::new(), Ca::new());
    let middle = root.intermediate(3000);
    let tls = middle.node();
    let (leaf, key) = (text(&tls.cert), text(&tls.key));
    for (number, form) in FORMS.iter().enumerate() {
        // The chain is reversed, too.
        std::fs::write(&tls.cert, [form(&middle.pem()), form(&leaf)].concat()).unwrap();
        std::fs::write(&tls.key, form(&key)).unwrap();
        std::fs::write(&tls.ca, [form(&other.pem()), form(&root.pem())].concat()).unwrap();
        let loaded = with(&tls).loaded().unwrap();
        let cas: Vec<_> = loaded.identity.chain.iter().map(|c| c.is_ca).collect();
        assert_eq!((cas, loaded.trust.roots.len()), (vec![false, true], 2), "form {number}");
    }
}

#[test]
fn a_ca_that_is_commented_out_is_not_trusted() {
    let (ca, old) = (Ca::new(), Ca::new());
    let tls = ca.node();
    let commented: String = old.pem().lines().map(|line| format!("# {line}\n")).collect();
    std::fs::write(&tls.ca, commented + &ca.pem()).unwrap();
    assert_eq!(with(&tls).loaded().unwrap().trust.roots.len(), 1);
}

#[test]
fn a_file_that_cannot_be_read_is_refused_with_its_cause() {
    let ca = Ca::new();
    let block = |label: &str| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
    let (pem, tls) = (ca.pem(), ca.node());
    let legacy = block("RSA PRIVATE KEY").replace("AAAA", "Proc-Type: 4,ENCRYPTED\n\nAAAA");
    let (plain, wide) = (pem.as_bytes(), FORMS[1](&pem));
    for (path, content, words) in [
        (&tls.ca, wide[2..].to_vec(), "with a byte order mark"),
        (&tls.ca, [plain, &wide].concat(), "mixes encodings"),
        (&tls.ca, [&wide, plain].concat(), "mixes encodings"),
        (&tls.ca, [&wide[..], b"\n", &wide, b"\n"].concat(), "mixes encodings"),
        (&tls.key, block("ENCRYPTED PRIVATE KEY").into_bytes(), "encrypted with a passphrase"),
        (&tls.key, legacy.into(), "encrypted with a passphrase"),
        (&tls.key, block("PRIVATE KEY").into(), "P-256 or P-384"),
        (&tls.key, block("PUBLIC KEY").into(), "holds a public key"),
        (&tls.cert, block("CERTIFICATE REQUEST").into(), "yet to sign"),
        (&tls.cert, block("CERTIFICATE").into(), "certificate 1 is not valid X.509"),
        (&tls.cert, ca.issuer.der().to_vec(), "DER or PKCS#12"),
        (&tls.cert, b"LS0tLS1CRUdJTiBDRVJU".to_vec(), "base64 -d"),
        (&tls.cert, Vec::new(), "is empty"),
        (&tls.cert, pem.repeat(33).into(), "more than 32"),
        (&tls.ca, format!("{pem}{}", &pem[..99]).into(), "block 2 has no END"),
        (&tls.ca, format!("{}{pem}", &pem[..99]).into(), "block 1 has no END"),
        (&tls.ca, format!("{pem}{}", &pem[9..]).into(), "block 2 has no valid BEGIN"),
        (&tls.ca, (pem.clone() + &block("TRUSTED CERTIFICATE")).into(), "openssl x509"),
        (&tls.ca, vec![b' '; (4 << 20) + 1], "larger than 4 MiB"),
    ] {
        let before = text(path);
        std::fs::write(path, content).unwrap();
        let error = refusal(&tls);
        assert!(error.contains(words) && error.contains(path.to_str().unwrap()), "{error}");
        std::fs::write(path, before).unwrap();
    }
}

#[test]
fn a_certificate_that_peers_would_refuse_is_refused_at_the_start() {
    let (ca, other) = (Ca::new(), Ca::new());
    let middle = ca.intermediate(3000);
    let nameless =
        ca.issue_with("f", |p| (p.subject_alt_names, p.is_ca) = (vec![], IsCa::ExplicitNoCa));
    let dns = |name: &str| vec![SanType::DnsName(name.try_into().unwrap())];
    for (tls, words) in [
        (Tls { ca: other.node().ca, ..ca.node() }, "is not signed by the CA"),
        (middle.node(), "missing intermediate certificate"),
        (ca.issue_with("a", |p| p.extended_key_usages = vec![ServerAuth]), "and clientAuth"),
        (ca.issue_with("b", |p| p.extended_key_usages = vec![ClientAuth]), "serverAuth and"),
        (ca.issue_with("c", |p| p.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)), "CA:TRUE"),
        (ca.issue_with("d", |p| p.subject_alt_names = dns("*.kv")), "two labels"),
        (ca.issue_with("e", |p| p.subject_alt_names = dns("10.0.0.1")), "listed as IP"),
        (nameless, "no subjectAltName"),
    ] {
        let error = refusal(&tls);
        assert!(error.contains(words), "{error}");
    }
}

#[tokio::test]
#[ignore = "real tls"]
async fn a_program_that_only_asks_needs_no_certificate_of_a_node() {
    let ca = Ca::new();
    let tls = ca.issue_with("alice", |p| {
        (p.subject_alt_names, p.extended_key_usages) = (Vec::new(), vec![ClientAuth]);
    });
    meet(&unchecked(&tls), &with(&ca.node()), "localhost").await.unwrap();
}

#[test]
fn no_message_shows_a_part_of_the_key() {
    let ca = Ca::new();
    let fine = ca.node();
    // On Windows, rcgen ends lines with CRLF.
    let key = text(&fine.key).replace('\r', "");
    let body: String = key.lines().filter(|line| !line.starts_with('-')).collect();
    let secret = &body[70..90];
    let mut said = Vec::new();
    let damaged = ca.dir.path().join("damaged");
    for content in [
        key.replace('\n', " ").replace("KEY-----", "KEY----"),
        key.replacen("KEY-----\n", "KEY ", 1),
        key.replace("-----END", "!-----END"),
        key.replace("PRIVATE KEY", "CERTIFICATE"),
        key.replace("PRIVATE KEY", secret),
        body.clone(),
    ] {
        std::fs::write(&damaged, content).unwrap();
        said.push(refusal(&Tls { key: damaged.clone(), ..fine.clone() }));
        said.push(refusal(&Tls { cert: damaged.clone(), ..fine.clone() }));
        said.push(refusal(&Tls { ca: damaged.clone(), ..fine.clone() }));
    }
    for content in [key.clone(), key.replace('\n', " "), body.clone()] {
        let tls = Tls { key: content.into(), ..fine.clone() };
        said.extend([refusal(&tls), format!("{tls:?} {:?}", unchecked(&tls))]);
    }
    let numbers = format!("{:?}", secret.as_bytes()).replace(['[', ']'], "");
    for said in said {
        assert!(!said.contains(secret) && !said.contains(&numbers), "{said}");
    }
}
