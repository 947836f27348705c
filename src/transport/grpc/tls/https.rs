//! The certificate of the program's HTTPS server. It is read and renewed as that of a node is, but
//! needs no CA, because the clients show no certificate.

use std::path::Path;
use std::sync::{Arc, Mutex};

use slog::{Logger, info, warn};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::server::{ClientHello, ResolvesServerCert};
use tokio_rustls::rustls::sign::CertifiedKey;

use super::files::{Files, Identity};
use super::{RECHECK, chain};
use crate::base::crypto::provider;
use crate::base::lock::lock;
use crate::base::tasks;
use crate::config::Tls;

/// The certificate that each new HTTPS connection gets. It changes when its files do.
#[derive(Debug)]
pub(crate) struct ServerCertificate {
    paths: Tls,
    current: Mutex<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for ServerCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(lock(&self.current).clone())
    }
}

impl ServerCertificate {
    /// Reads the files. Wrong dates pass, so that they cannot keep a node from restarting.
    pub(crate) fn read(cert: &Path, key: &Path) -> Result<Arc<Self>, String> {
        // The path of the CA stays empty. Its read fails, and `identity` ignores that.
        let paths = Tls::new(cert, key, "");
        let current = Mutex::new(identity(&Files::read(&paths), &paths)?.key.clone());
        Ok(Arc::new(Self { paths, current }))
    }

    pub(crate) fn acceptor(self: Arc<Self>) -> Result<TlsAcceptor, String> {
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|e| format!("TLS cannot be set up: {e}"))?
            .with_no_client_auth()
            .with_cert_resolver(self);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Arc::new(config).into())
    }

    /// Takes renewed files, and logs why it cannot. Never returns.
    pub(crate) async fn follow_files(self: Arc<Self>, log: Logger) {
        let mut previous = None;
        let mut reported = None;
        loop {
            tokio::time::sleep(RECHECK).await;
            let paths = self.paths.clone();
            let Ok(files) = tasks::blocking(move || Files::read(&paths)).await else { continue };
            // Wait for two equal reads, because a half-written file may lack an intermediate
            // certificate.
            let earlier = previous.replace(files.clone());
            if earlier.as_ref() != Some(&files) {
                continue;
            }

            let problem = self.take(&files, &log).err();
            if let Some(reason) = problem.as_ref().filter(|_| problem != reported) {
                warn!(log, "the files for HTTPS cannot be used; the old certificate stays"; "reason" => %reason);
            }
            reported = problem;
        }
    }

    /// Starts using the certificate in these files, if it is valid now.
    fn take(&self, files: &Files, log: &Logger) -> Result<(), String> {
        let new = identity(files, &self.paths)?;
        let dates = new.chain.first().map(|leaf| leaf.not_before..=leaf.not_after);
        if !dates.is_some_and(|dates| dates.contains(&chain::now())) {
            return Err(format!("{} has expired, or is not valid yet", self.paths.cert.display()));
        }
        let old = std::mem::replace(&mut *lock(&self.current), new.key.clone());
        if old.cert != new.key.cert {
            info!(log, "renewed the certificate for HTTPS");
        }
        Ok(())
    }
}

fn identity(files: &Files, paths: &Tls) -> Result<Arc<Identity>, String> {
    files.identity(paths).map_err(|reason| reason.replace("Config::tls", "the settings"))
}
