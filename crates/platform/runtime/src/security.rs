//! Sets up TLS for a server and watches its certificates.

use std::{path::Path, sync::Arc, time::Duration};

use common::NodeName;
use http_api::Check;
use settings::services_json::{ListenerEntry, SecurityConfig, SecurityMode};
use transport::{CertificateError, CertificateExpiry, Tls};

use crate::{StartError, TaskKind, Tasks, blocking, clock, listen, metrics::scrape::Scrape};

/// How often a connection rechecks that its client's credentials are still valid.
pub const CREDENTIAL_CHECK_INTERVAL: Duration = Duration::from_secs(4);

/// How often the certificate files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

// `docs/operate/security.md` promises that a revocation ends open connections within ten seconds.
const _: () = assert!(RELOAD_INTERVAL.saturating_add(CREDENTIAL_CHECK_INTERVAL).as_secs() < 10);

/// How often to warn about a certificate that is about to expire.
const WARNING_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Certificates that expire within this time are reported.
const EXPIRES_SOON_S: u64 = 30 * 24 * 3600;

const SECONDS_PER_DAY: u64 = 24 * 3600;

/// Checks that a process may listen on `hosts`. Addresses that other machines can reach are allowed
/// only if `security.mode` is set explicitly.
///
/// # Errors
/// Returns [`StartError::Configuration`] with the setting that is missing.
pub async fn check_hosts(
    security: &SecurityConfig,
    hosts: impl IntoIterator<Item = String>,
) -> Result<(), StartError> {
    if security.is_mode_set || security.mode != SecurityMode::Off {
        return Ok(());
    }
    for host in hosts {
        let addresses = listen::resolve(&host, 0).await?;
        if let Some(address) = addresses.iter().find(|address| !address.ip().to_canonical().is_loopback()) {
            return Err(StartError::Configuration(format!(
                "other machines can connect to `{host}` ({}), but `security.mode` is not set in services.json. \
                 Set it to `required` to encrypt connections and restrict access; docs/operate/security.md explains \
                 how. Set it to `off` if all clients in this network may read and change everything",
                address.ip()
            )));
        }
    }
    Ok(())
}

/// Applies these settings to all connections of this process, which identifies itself as `name`.
/// Call this before opening any connection.
///
/// # Errors
/// Returns [`CertificateError`]. The process should exit with code 2.
pub fn start(
    security: &SecurityConfig,
    name: NodeName,
    listeners: &[ListenerEntry],
    tasks: &Tasks,
) -> Result<(), CertificateError> {
    if security.mode == SecurityMode::Off {
        return Ok(());
    }
    let tls =
        Arc::new(Tls::load_with_listeners(security.mode, Path::new(&security.directory), name, listeners)?);
    transport::limit_buffer_memory(crate::memory::MemoryShare::TlsBuffers.bytes());
    if transport::install(Arc::clone(&tls)) {
        tracing::info!(
            event = "tls.started",
            mode = %security.mode,
            directory = security.directory,
            "connections are encrypted"
        );
        tasks.spawn(TaskKind::Background, "tls.certificates", move |_| watch(tls));
    }
    Ok(())
}

/// Reloads changed certificates, and logs those that expire soon.
async fn watch(tls: Arc<Tls>) {
    let mut last_error = None;
    let mut last_warning: Option<tokio::time::Instant> = None;
    loop {
        if last_warning.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            last_warning = Some(tokio::time::Instant::now());
            for expiry in tls.expiries().iter().filter(|expiry| expires_soon(expiry)) {
                tracing::warn!(event = "tls.expires", file = expiry.file, "{}", describe(expiry));
            }
        }
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let reloading = Arc::clone(&tls);
        let error = match blocking::run(move || reloading.reload()).await {
            Ok(false) => None,
            Ok(true) => {
                tracing::info!(event = "tls.reloaded", "new connections use the changed certificates");
                last_warning = None;
                None
            }
            Err(error) => Some(error.to_string()),
        };
        if let Some(error) = error.as_ref().filter(|_| error != last_error) {
            tracing::error!(event = "tls.invalid", "keeping the previous certificates: {error}");
        }
        last_error = error;
    }
}

/// The `certificates` check for `/readyz`. `None` if TLS is off.
pub fn check() -> Option<Check> {
    let first = transport::installed()?.expiries().into_iter().min_by_key(|expiry| expiry.expires_at)?;
    let name = "certificates".to_owned();
    Some(Check { name, ok: true, detail: describe(&first), degraded: expires_soon(&first) })
}

fn seconds_left(expiry: &CertificateExpiry) -> u64 {
    expiry.expires_at.saturating_sub(clock::unix_ms() / 1000)
}

fn expires_soon(expiry: &CertificateExpiry) -> bool {
    seconds_left(expiry) < EXPIRES_SOON_S
}

fn describe(expiry: &CertificateExpiry) -> String {
    match seconds_left(expiry) {
        0 => format!("{} {}", expiry.file, Check::HAS_EXPIRED),
        left => format!("{} expires in {} days", expiry.file, left / SECONDS_PER_DAY),
    }
}

/// Reports certificates and accepted connections, if TLS is on.
pub(crate) fn write_metrics(scrape: &mut Scrape) {
    let Some(tls) = transport::installed() else { return };
    let expiries = tls.expiries();
    let mut each = scrape.each(&expiries, |expiry| vec![("file", expiry.file.clone())]);
    each.gauge(
        "dmq_certificate_expires_seconds",
        "Time until a certificate expires, in seconds",
        seconds_left,
    );
    let accepted = tls.accepted();
    let counts = [("yes", accepted.encrypted), ("no", accepted.plain), ("failed", accepted.failed)];
    let mut each = scrape.each(&counts, |(tls, _)| vec![("tls", (*tls).to_owned())]);
    each.counter("dmq_accepted_connections", "Connections of clients, by their encryption", |(_, count)| {
        *count
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn other_machines_can_connect_only_after_a_decision() {
        let check = async |security: SecurityConfig, host: &str| {
            check_hosts(&security, ["127.0.0.1".to_owned(), host.to_owned()]).await
        };
        for host in ["localhost", "127.0.0.2", "::1"] {
            check(SecurityConfig::default(), host).await.unwrap();
        }
        for host in ["0.0.0.0", "::", "192.0.2.1"] {
            let error = check(SecurityConfig::default(), host).await.unwrap_err();
            assert!(matches!(&error, StartError::Configuration(text) if text.contains("`security.mode`")));
            check(SecurityConfig { is_mode_set: true, ..SecurityConfig::default() }, host).await.unwrap();
            let required = SecurityConfig { mode: SecurityMode::Required, ..SecurityConfig::default() };
            check(required, host).await.unwrap();
        }
    }
}
