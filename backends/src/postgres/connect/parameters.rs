//! How each libpq parameter, and its environment variable, is handled. A parameter that demands something is obeyed
//! or refused, never ignored.

use std::{collections::BTreeMap, env};

use super::{dialects::Dialect, forms::Pairs};

/// The values of the parameters, by name.
pub(super) type Parameters = BTreeMap<&'static str, String>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    /// This crate reads it.
    Own,
    /// The client library reads it.
    PassedOn,
    /// It demands nothing, and is ignored.
    Harmless,
    /// Only these values are supported. Any other is refused.
    Only(&'static [&'static str]),
}

/// Each parameter's name, its environment variable (empty if it has none), and its handling.
const KNOWN: &[(&str, &str, Use)] = &[
    ("log", "", Use::Own),
    ("host", "PGHOST", Use::Own),
    ("hostaddr", "PGHOSTADDR", Use::Own),
    ("port", "PGPORT", Use::Own),
    ("user", "PGUSER", Use::Own),
    ("dbname", "PGDATABASE", Use::Own),
    ("password", "", Use::Own),
    ("passfile", "PGPASSFILE", Use::Own),
    ("sslmode", "PGSSLMODE", Use::Own),
    ("sslrootcert", "PGSSLROOTCERT", Use::Own),
    ("sslcert", "PGSSLCERT", Use::Own),
    ("sslkey", "PGSSLKEY", Use::Own),
    ("ssl", "", Use::Only(&["true", "false"])),
    ("requiressl", "PGREQUIRESSL", Use::Only(&["0", "1"])),
    ("sslsni", "PGSSLSNI", Use::Only(&["0", "1"])),
    ("sslcertmode", "PGSSLCERTMODE", Use::Only(&["allow", "disable"])),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", Use::Only(&["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"])),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", Use::Only(&["TLSv1.2", "TLSv1.3"])),
    ("gssencmode", "PGGSSENCMODE", Use::Only(&["disable", "prefer"])),
    ("min_protocol_version", "PGMINPROTOCOLVERSION", Use::Only(&["3.0"])),
    ("replication", "", Use::Only(&["false", "off", "no", "0"])),
    // All hosts are asked for their roles, and the primary is used.
    ("target_session_attrs", "PGTARGETSESSIONATTRS", Use::Only(&["any", "read-write", "primary", "prefer-standby"])),
    ("require_auth", "PGREQUIREAUTH", Use::Only(&[])),
    ("requirepeer", "PGREQUIREPEER", Use::Only(&[])),
    ("sslcrl", "PGSSLCRL", Use::Only(&[])),
    ("sslcrldir", "PGSSLCRLDIR", Use::Only(&[])),
    ("sslpassword", "", Use::Only(&[])),
    // Its file may hold any of the others.
    ("service", "PGSERVICE", Use::Only(&[])),
    ("channel_binding", "PGCHANNELBINDING", Use::PassedOn),
    ("sslnegotiation", "PGSSLNEGOTIATION", Use::PassedOn),
    ("application_name", "", Use::PassedOn),
    ("connect_timeout", "", Use::PassedOn),
    ("keepalives", "", Use::PassedOn),
    ("keepalives_idle", "", Use::PassedOn),
    ("keepalives_interval", "", Use::PassedOn),
    ("options", "", Use::PassedOn),
    ("load_balance_hosts", "", Use::Harmless),
    ("client_encoding", "", Use::Harmless),
    ("fallback_application_name", "", Use::Harmless),
    ("keepalives_count", "", Use::Harmless),
    ("tcp_user_timeout", "", Use::Harmless),
    ("sslcompression", "", Use::Harmless),
    ("max_protocol_version", "", Use::Harmless),
    ("krbsrvname", "", Use::Harmless),
    ("gsslib", "", Use::Harmless),
    ("gssdelegation", "", Use::Harmless),
    // Providers add these for the pools of other drivers.
    ("pgbouncer", "", Use::Harmless),
    ("connection_limit", "", Use::Harmless),
    ("pool_timeout", "", Use::Harmless),
    ("supa", "", Use::Harmless),
];

/// An empty value resets a parameter to its default. For these it is refused: it is more likely a variable that was not set.
const NEVER_EMPTY: [&str; 4] = ["log", "ssl", "sslmode", "channel_binding"];

/// Validates the given parameters, and adds others from the environment. If `may_be_password`, errors omit unknown names.
pub(super) fn resolve(given: Pairs, dialect: Dialect, may_be_password: bool) -> Result<Parameters, String> {
    let variable = |name: &str| env::var(name).ok().filter(|value| !name.is_empty() && !value.is_empty());
    let mut parameters: Parameters = KNOWN.iter().filter_map(|(name, of, _)| Some((*name, variable(of)?))).collect();
    if parameters.contains_key("sslmode") {
        parameters.remove("requiressl");
    }
    if !dialect.reads_variables() {
        refuse_variables(&parameters, &given)?;
    }
    for (name, value) in given {
        let Some((name, ..)) = KNOWN.iter().find(|(known, ..)| *known == name) else {
            let name = if may_be_password { "one of its parameters" } else { &name };
            return Err(format!("{name} is unknown; the parameters are those of libpq, and log"));
        };
        // These two are older spellings of `sslmode`, so a later `sslmode` overrides them.
        if *name == "sslmode" {
            parameters.remove("ssl");
            parameters.remove("requiressl");
        }
        // This demands nothing, and takes no earlier demand back.
        if *name == "ssl" && value.eq_ignore_ascii_case("false") {
            continue;
        }
        if value.is_empty() && !NEVER_EMPTY.contains(name) {
            parameters.remove(name);
        } else {
            parameters.insert(name, value);
        }
    }
    for (name, variable, usage) in KNOWN {
        if let (Use::Only(values), Some(value)) = (usage, parameters.get(name))
            && !values.iter().any(|known| known.eq_ignore_ascii_case(value))
        {
            let variable = if variable.is_empty() { String::new() } else { format!(" (or the variable {variable})") };
            let others =
                if values.is_empty() { String::new() } else { format!(", or set it to {}", values.join(" or ")) };
            return Err(format!("{name}{variable} demands what Dacapo cannot do; leave it out{others}"));
        }
    }
    Ok(parameters)
}

/// Refuses a variable that would lead elsewhere than a driver that ignores it, or would switch TLS off.
fn refuse_variables(of_variables: &Parameters, given: &Pairs) -> Result<(), String> {
    for (name, variable, _) in KNOWN {
        let Some(value) = of_variables.get(name) else { continue };
        let matters = match *name {
            "host" | "hostaddr" | "dbname" => true,
            "port" => value != "5432",
            "sslmode" => value == "disable",
            _ => false,
        };
        if matters && given.iter().all(|(other, _)| other != name) {
            return Err(format!(
                "its driver ignores the variable {variable}, which psql obeys; put {name} into the address, or unset \
                 the variable"
            ));
        }
    }
    Ok(())
}

/// Formats the parameters that the client library reads as the query of a URL.
pub(super) fn passed_on(parameters: &Parameters) -> String {
    let names = KNOWN.iter().filter(|(.., usage)| *usage == Use::PassedOn).map(|(name, ..)| name);
    let pairs = names.filter_map(|name| Some(format!("{name}={}", dacapo_core::uri::encoded(parameters.get(name)?))));
    pairs.collect::<Vec<_>>().join("&")
}
