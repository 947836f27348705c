//! Checks the certificate of this node as its peers will, and warns before it expires.

use tokio_rustls::rustls::{CertificateError, Error};

use super::chain::{Role, Trust};
use super::messages;
use super::x509::{Certificate, Time, date};
use crate::config::Tls;

const HOUR: Time = 3600;
const DAY: Time = 24 * HOUR;
/// The expiry warning begins in the last fifth of a certificate's lifetime. Automatic issuers renew
/// it before that.
const WARNING_SHARE: Time = 5;
/// The expiry warning begins at most this long before a certificate expires.
const MAX_WARNING: Time = 30 * DAY;

/// The certificates on whose dates this node depends.
pub(super) struct Validity {
    /// The certificate chain of this node, from the file `cert`.
    chain: Vec<Certificate>,
    /// The CA that has signed the chain, from the file `ca`.
    root: Option<Certificate>,
}

/// Verifies the chain of this node in these roles. A chain that is valid at another time passes:
/// [`Validity::fault`] reports that.
///
/// # Errors
/// Why peers with the same CAs would refuse it, and what to do.
pub(super) fn verify(
    tls: &Tls,
    chain: &[Certificate],
    trust: &Trust,
    roles: &[Role],
    now: Time,
) -> Result<Validity, String> {
    let refused = |reason: String| format!("the certificate {} {reason}", tls.cert.display());
    let leaf = chain.first().ok_or_else(|| refused("is missing".to_owned()))?;
    if leaf.is_ca {
        return Err(refused(
            "is a CA certificate (basicConstraints CA:TRUE), which a node cannot present: issue one \
             with CA:FALSE"
                .to_owned(),
        ));
    }

    let verify_at = |time| roles.iter().try_for_each(|role| trust.verify(chain, *role, time));
    let time = match verify_at(now) {
        Ok(()) => now,
        Err(error) => {
            // If the chain is valid at any time, it is valid at one of its own start or end dates.
            let mut dates = chain.iter().flat_map(|c| [c.not_before, c.not_after]);
            let valid = dates.find(|date| verify_at(*date).is_ok());
            valid.ok_or_else(|| refused(explain(tls, chain, &error)))?
        }
    };

    if roles.contains(&Role::Server) {
        leaf.names.check().map_err(refused)?;
    }
    Ok(Validity { chain: trust.needed(chain, time), root: trust.root_of(chain, time) })
}

fn explain(tls: &Tls, chain: &[Certificate], error: &Error) -> String {
    use CertificateError as E;
    if let Error::InvalidCertRevocationList(error) = error {
        let ca = tls.ca.display();
        return format!(
            "does not fit a revocation list in {ca} ({error:?}): remove the list of an earlier CA of that name, or of one that may not sign lists"
        );
    }
    let Error::InvalidCertificate(error) = error else { return format!("is refused: {error}") };
    let cert = tls.cert.display();
    let ca = tls.ca.display();
    match error {
        E::Revoked => format!("is revoked by a list in {ca}: issue a new one"),
        E::UnknownIssuer => {
            let is_last = |c: &&Certificate| {
                c.issuer == c.subject || chain.iter().all(|other| other.subject != c.issuer)
            };
            let issuer = chain.iter().find(is_last).map_or("", |last| &last.issuer);
            format!(
                "is not signed by the CA in {ca}: its issuer {issuer:?} is unknown; append the \
                 missing intermediate certificate to {cert}, or add the CA to {ca}"
            )
        }
        E::BadSignature => format!(
            "is not signed by the CA in {ca}: the issuer of that name has another key, or an RSA key \
             below 2048 bits; add the right CA to {ca}, or issue the certificate again"
        ),
        E::Expired | E::ExpiredContext { .. } => {
            "has expired, or an intermediate certificate has: renew it".to_owned()
        }
        E::NotValidYet | E::NotValidYetContext { .. } => {
            "is not valid yet: check the clock of this machine".to_owned()
        }
        other => messages::unusable(other),
    }
}

impl Validity {
    /// Why peers refuse the chain at this time. None: they accept it.
    pub(super) fn fault(&self, tls: &Tls, now: Time) -> Option<String> {
        self.named(tls).find_map(|(name, certificate)| {
            if now > certificate.not_after {
                let date = date(certificate.not_after);
                return Some(format!("{name} has expired, on {date}: other nodes refuse it"));
            }
            (now < certificate.not_before).then(|| {
                let date = date(certificate.not_before);
                format!("{name} is not valid yet (valid from {date}): wait, or check the clock")
            })
        })
    }

    /// A warning about the certificate that expires first, if one is close to its expiry.
    pub(super) fn warning(&self, tls: &Tls, now: Time) -> Option<String> {
        let ca = tls.ca.display();
        let root =
            self.root.iter().map(|c| (format!("the CA certificate {:?} in {ca}", c.subject), c));
        let is_due = |c: &Certificate| {
            let share = c.not_after.saturating_sub(c.not_before) / WARNING_SHARE;
            c.not_after.saturating_sub(now) < share.min(MAX_WARNING)
        };
        let due = self.named(tls).chain(root).filter(|(_, certificate)| is_due(certificate));
        let (name, certificate) = due.min_by_key(|(_, certificate)| certificate.not_after)?;

        let date = date(certificate.not_after);
        // Coarse units, because each change of the text is logged.
        let left = match certificate.not_after.saturating_sub(now) {
            // Only a CA gets here, because `fault` reports the expiry of the other certificates
            // first.
            ..0 => return Some(format!("{name} has expired, on {date}: replace the CA")),
            left if left < 2 * HOUR => "less than 2 hours".to_owned(),
            left if left < 2 * DAY => format!("{} hours", left / HOUR),
            left => format!("{} days", left / DAY),
        };
        Some(format!("{name} expires in {left}, on {date}"))
    }

    /// Each certificate of the chain, with the words that name it in a message.
    fn named<'a>(&'a self, tls: &'a Tls) -> impl Iterator<Item = (String, &'a Certificate)> {
        let file = tls.cert.display();
        self.chain.iter().enumerate().map(move |(index, c)| match index {
            0 => (format!("the certificate {file}"), c),
            _ => (format!("the intermediate certificate {:?} in {file}", c.subject), c),
        })
    }
}
