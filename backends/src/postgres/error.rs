//! Converts PostgreSQL errors to store errors.

use std::{error::Error as _, fmt::Display, io};

use dacapo_core::store::StoreError;
use tokio_postgres::Error;

use crate::cluster::LOCKED;

/// Converts an error by its SQLSTATE. Any error that may have written something becomes [`StoreError::Io`].
pub(super) fn map(host: &impl Display, error: &Error) -> StoreError {
    let Some(refusal) = error.as_db_error() else { return map_client(host, error) };
    let message = refusal.message();
    let mistake = |help: &str| StoreError::NotAStore(format!("{host}: {message}; {help}"));
    match refusal.code().code() {
        // `integrity_constraint_violation`, `unique_violation`
        "23000" | "23505" => StoreError::Violation(refusal.detail().unwrap_or(message).to_owned()),
        "28P01" => mistake(PASSWORD_HELP),
        "28000" => mistake("check the user in the address, sslmode, and the server's pg_hba.conf"),
        "3D000" => mistake("create it with `createdb`, or name another one"),
        "42501" => mistake("grant that to this user, or connect as the owner of the log"),
        "42P07" | "42703" | "42710" => mistake("the schema holds something else than a log; name another log"),
        // `disk_full`
        "53100" if refusal.parsed_severity() == Some(tokio_postgres::error::Severity::Error) => {
            StoreError::Full(format!("{host}: {message}"))
        }
        // `lock_not_available`. The context of a wait for a row lock names a tuple. Without one, a table is locked.
        "55P03" if !refusal.where_().unwrap_or_default().contains(" tuple (") => {
            let is_values_table = [message, refusal.where_().unwrap_or_default()]
                .iter()
                .any(|it| it.contains("personal_values") || it.contains("values_at"));
            let table = if is_values_table { ", personal_values," } else { "" };
            StoreError::Io(format!("{LOCKED}{table} on {host}, as by VACUUM FULL; it goes on when that has ended"))
        }
        "55P03" => StoreError::Io(format!(
            "{host}: an earlier write still holds its lock; it may be waiting for a synchronous replica"
        )),
        // `data_corrupted`, `index_corrupted`
        "XX001" | "XX002" => StoreError::Damaged(format!("{host}: {message}")),
        code => StoreError::Io(format!("{host}: {message} (SQLSTATE {code})")),
    }
}

const PASSWORD_HELP: &str = "give the password by DACAPO_STORE_PASSWORD_FILE, PGPASSWORD or ~/.pgpass";

/// Whether the handshake was refused, as opposed to cut off.
pub(super) fn is_tls_error(error: &Error) -> bool {
    let inner = error.source().and_then(|cause| cause.downcast_ref::<io::Error>()).and_then(io::Error::get_ref);
    inner.is_some_and(<dyn std::error::Error + Send + Sync>::is::<rustls::Error>)
}

/// Converts an error of the client library, whose errors can be distinguished only by their messages.
fn map_client(host: &impl Display, error: &Error) -> StoreError {
    let cause = error.source().map_or_else(|| error.to_string(), ToString::to_string);
    if is_tls_error(error) || cause == "server does not support TLS" {
        StoreError::NotAStore(format!("{host}: {cause}; check sslmode, sslrootcert and the name of the host"))
    } else if cause == "server did not use channel binding" {
        StoreError::NotAStore(format!("{host}: {cause}, which channel_binding demands; it needs TLS and scram-sha-256"))
    } else if cause == "password missing" {
        StoreError::NotAStore(format!("{host} asks for a password; {PASSWORD_HELP}"))
    } else {
        StoreError::Io(format!("{host}: {cause}"))
    }
}
