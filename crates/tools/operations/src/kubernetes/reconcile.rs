//! Creates and renews the Secrets.

use certificates::{Authorities, DAY, Subject};
use cli_support::exit::Failure;
use local_cluster::certificates::CA_VALIDITY;
use serde::Serialize;

use super::secrets_api::{Secret, SecretsApi};

/// The Secrets that a cluster needs.
pub struct DesiredSecrets {
    /// The name of the Secret with the CAs.
    pub ca_name: String,
    /// The name of each other Secret, with the owner of its certificate.
    pub subjects: Vec<(String, Subject)>,
    /// The validity of new certificates.
    pub days: u32,
    /// Whether to replace current certificates too, except those of the CAs.
    pub renew: bool,
}

/// The result for one Secret.
#[derive(Serialize)]
pub struct SecretChange {
    pub secret: String,
    /// `created`, `renewed` or `unchanged`.
    pub change: &'static str,
}

/// Creates the missing Secrets, and renews those that are not current.
pub async fn reconcile_secrets(
    api: &SecretsApi,
    desired: DesiredSecrets,
) -> Result<Vec<SecretChange>, Failure> {
    let DesiredSecrets { ca_name, subjects, days, renew } = desired;
    let stored = api.get(&ca_name).await?;
    let authorities = match &stored {
        Some(secret) => Authorities::from_files(&ca_name, &secret.files()?),
        None => Authorities::create(CA_VALIDITY),
    };
    let authorities = authorities.map_err(Failure::failed)?;
    // Check all Secrets before the first change. Certificates of a new CA would separate the
    // nodes from each other and from all clients.
    let mut secrets = Vec::new();
    for (name, subject) in subjects {
        let existing = api.get(&name).await?;
        let files = existing.as_ref().map(Secret::files).transpose()?;
        if files.as_ref().is_some_and(|files| !authorities.are_trusted_by(files)) {
            let problem = if stored.is_some() { "has other CAs than" } else { "exists without" };
            return Err(Failure::failed(format!(
                "the Secret {name} {problem} the Secret {ca_name}; restore {ca_name} from a backup, or \
                     delete all of these Secrets and give the new CA to all clients"
            )));
        }
        secrets.push((name, subject, existing, files.unwrap_or_default()));
    }
    if stored.is_none() {
        api.create(&ca_name, &Secret::new(&ca_name, "Opaque").with_files(authorities.to_files())).await?;
    }
    let change = if stored.is_some() { "unchanged" } else { "created" };
    let mut changes = vec![SecretChange { secret: ca_name, change }];
    let valid_for = days * DAY;
    for (name, subject, existing, mut files) in secrets {
        if !renew && authorities.is_current(&subject, &files, valid_for) {
            changes.push(SecretChange { secret: name, change: "unchanged" });
            continue;
        }
        authorities.issue(&subject, &mut files, valid_for).map_err(Failure::failed)?;
        let change = if let Some(secret) = existing {
            api.update(&name, &secret.with_files(files)).await?;
            "renewed"
        } else {
            api.create(&name, &Secret::new(&name, "kubernetes.io/tls").with_files(files)).await?;
            "created"
        };
        changes.push(SecretChange { secret: name, change });
    }
    Ok(changes)
}
