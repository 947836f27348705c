//! Explains TLS errors: what went wrong, and which end has to change what.

use std::error::Error as StdError;
use std::io;

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

use super::x509::Names;
use crate::transport::grpc::socket::{CertificateRefused, causes, is_closed_by_peer};

/// The algorithms of the crypto provider.
pub(super) const ALGORITHMS: &str = "use ECDSA on P-256 or P-384 with SHA-256 or SHA-384, Ed25519, or \
    RSA of 2048 to 4096 bits with SHA-256, SHA-384 or SHA-512";

pub(super) const OTHER_SECRET: &str = "the two ends share no secret: give all nodes and raftctl the \
    same secret, and each client one that was issued from it";
pub(super) const WRONG_PORT: &str = "its secret is not valid at this port: members and raftctl need \
    the secret of the cluster, and a client needs its own and the port for clients";
pub(super) const SECRET_REMOVED: &str = "the secret of this connection was removed from this node";
pub(super) const ALSO_MEMBER: &str = "the certificate of the client is also valid for members: issue \
    it from a CA that is only in client_ca (Config::tls)";

/// Whether a handshake has failed because either end refused the certificate of the other.
pub(super) fn is_about_certificate(error: &io::Error) -> bool {
    match find(error) {
        Some(Error::InvalidCertificate(_) | Error::NoCertificatesPresented) => true,
        Some(Error::AlertReceived(alert)) => refusal(*alert).is_some(),
        _ => false,
    }
}

/// Replaces a TLS error by its explanation, because the HTTP stack keeps only the text of an error.
/// A refusal of this node's certificate becomes a [`CertificateRefused`].
pub(super) fn reworded(error: io::Error) -> io::Error {
    if let Some(Error::AlertReceived(alert)) = find(&error)
        && let Some(refused) = refusal(*alert)
    {
        return io::Error::new(error.kind(), refused);
    }
    match ended(&error) {
        Some(reason) => io::Error::new(error.kind(), reason),
        None => error,
    }
}

/// Whether the peer responded to the TLS handshake with something other than TLS.
pub(super) fn speaks_no_tls(error: &io::Error) -> bool {
    match find(error) {
        Some(error) => matches!(error, Error::InvalidMessage(_)),
        None => is_closed_by_peer(error),
    }
}

/// Whether a handshake has failed on what the peer sent, and not because the connection ended.
pub(super) fn is_answer(error: &io::Error) -> bool {
    find(error).is_some_and(|error| *error != Error::AlertReceived(AlertDescription::CloseNotify))
}

/// Explains a failed handshake to the connecting end, which expected one of `names`. `shown` has
/// the names in the peer's certificate, if that was refused.
pub(super) fn dialled(error: &io::Error, names: &str, shown: Option<&Names>) -> String {
    let names = &shown
        .map_or_else(|| names.to_owned(), |shown| format!("{names}, but for {}", shown.describe()));
    if speaks_no_tls(error) {
        return "that node speaks no TLS: set Config::tls there; while a cluster \
            changes to TLS, set allow_plain on the nodes that have it"
            .to_owned();
    }
    handshake_failure(error, names)
}

/// Explains why an established connection ended. With TLS 1.3, a client certificate is refused only
/// after the handshake. Returns `None` if TLS is not the cause.
pub(in crate::transport::grpc) fn ended(error: &(dyn StdError + 'static)) -> Option<String> {
    match find(error)? {
        Error::AlertReceived(alert) => Some(explain_alert(*alert)),
        other => Some(format!("TLS failed: {other}")),
    }
}

/// Explains a failed handshake to the accepting end.
pub(super) fn accepted(error: &(dyn StdError + 'static), is_client_port: bool) -> String {
    use CertificateError as E;
    const FOR_CLIENTS: &str = "a client needs a certificate from client_ca in Config::tls";
    match find(error) {
        Some(Error::NoCertificatesPresented) if is_client_port => {
            format!("it presents no certificate: {FOR_CLIENTS}")
        }
        Some(Error::InvalidCertificate(E::UnknownIssuer | E::BadSignature)) if is_client_port => {
            format!("its certificate is from another CA: {FOR_CLIENTS}")
        }
        Some(Error::InvalidCertificate(E::UnknownIssuer | E::BadSignature)) => {
            "its certificate is not signed by the CA in Config::tls of this node: a member \
            needs one from `ca`, and a client must use the port for clients"
                .to_owned()
        }
        Some(Error::InvalidCertificate(E::InvalidPurpose | E::InvalidPurposeContext { .. }))
            if is_client_port =>
        {
            "the extended key usage of its certificate needs clientAuth".to_owned()
        }
        Some(Error::NoCertificatesPresented) => {
            "it presents no certificate: a node needs one from the CA in Config::tls".to_owned()
        }
        _ => handshake_failure(error, "a node"),
    }
}

/// Why a handshake has failed. The other node's certificate must be made for `names`.
fn handshake_failure(error: &(dyn StdError + 'static), names: &str) -> String {
    if let Some(Error::InvalidCertificate(reason)) = find(error) {
        return explain_peer_certificate(reason, names);
    }
    ended(error)
        .unwrap_or_else(|| format!("the connection broke during the TLS handshake: {error}"))
}

/// Explains why this node refuses the peer's certificate.
fn explain_peer_certificate(reason: &CertificateError, names: &str) -> String {
    use CertificateError as E;
    match reason {
        E::Expired | E::ExpiredContext { .. } => {
            "its certificate has expired: renew it there".to_owned()
        }
        E::NotValidYet | E::NotValidYetContext { .. } => {
            "its certificate is not valid yet: compare the clocks of both machines".to_owned()
        }
        E::UnknownIssuer | E::BadSignature => {
            "its certificate is not signed by the CA in Config::tls \
            of this node: `ca` must have the CA of the nodes, also in the Tls of a client"
                .to_owned()
        }
        E::NotValidForName | E::NotValidForNameContext { .. } => format!(
            "its certificate is not made for {names}: issue one with that name, or add its actual \
             name to `names` in Config::tls"
        ),
        other => format!("its certificate {}", unusable(other)),
    }
}

/// Describes a defect of a certificate, as the end of a sentence about it.
pub(super) fn unusable(reason: &CertificateError) -> String {
    use CertificateError as E;
    match reason {
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
            "is not allowed for both ends of a connection: the extended key usage of a node, and of \
             its intermediate certificates, needs serverAuth and clientAuth"
                .to_owned()
        }
        E::UnsupportedSignatureAlgorithmContext { .. }
        | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            format!("is signed with an unsupported algorithm or CA key: {ALGORITHMS}")
        }
        E::Other(rule) => format!(
            "breaks a rule of X.509 ({rule}): a node needs version 3 with CA:FALSE and a \
             subjectAltName, and each issuer needs CA:TRUE and constraints that allow it"
        ),
        other => format!("is refused: {other}"),
    }
}

/// Why an open connection was ended. `whose`: the node whose certificate no longer verifies.
pub(super) fn withdrawn(whose: &str, error: &Error) -> String {
    use CertificateError as E;
    let what = match error {
        Error::InvalidCertificate(E::Expired | E::ExpiredContext { .. }) => {
            "has expired".to_owned()
        }
        Error::InvalidCertificate(E::UnknownIssuer | E::BadSignature) => {
            "is not signed by the CA in Config::tls of this node any more".to_owned()
        }
        other => format!("no longer verifies ({other})"),
    };
    format!("the certificate with which {whose} has connected {what}")
}

/// Explains an alert from the peer.
fn explain_alert(alert: AlertDescription) -> String {
    refusal(alert).map_or_else(|| format!("the other node ended TLS: {alert:?}"), |r| r.to_string())
}

/// Returns `None` for an alert that is not about the certificate.
fn refusal(alert: AlertDescription) -> Option<CertificateRefused> {
    use AlertDescription as A;
    let why = match alert {
        A::CertificateExpired => "it has expired, or the clocks differ: renew it",
        A::BadCertificate => {
            "it is not made for the host of this node's address, or not signed by the CA"
        }
        A::UnknownCA | A::DecryptError => {
            "it is not signed by the CA that the other node trusts at this port: `ca` for members \
             and raftctl, `client_ca` for clients; the secret of a client is valid only at the \
             port for clients"
        }
        A::CertificateRequired => "none was presented: set Config::tls on this node",
        A::UnsupportedCertificate => {
            "its extended key usage needs clientAuth, and serverAuth on a node"
        }
        A::CertificateUnknown => "it breaks a rule of X.509, which the log of the other node names",
        A::AccessDenied => "its name is not authorized",
        _ => return None,
    };
    Some(CertificateRefused(why))
}

/// Finds the rustls error among the causes of an error.
fn find<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a Error> {
    causes(Some(error)).find_map(|error| {
        // `io::Error::source` skips the wrapped error itself.
        let wrapped = || error.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref();
        error.downcast_ref().or_else(wrapped)
    })
}
